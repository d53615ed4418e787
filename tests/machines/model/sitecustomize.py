"""With this folder on PYTHONPATH, each Python has the machine of `machine_model.py`."""

import machine_model

machine_model.change()

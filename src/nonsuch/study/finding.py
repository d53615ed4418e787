"""The name by which pickled results of earlier releases refer to a class of `loading.py`."""

from nonsuch.study.loading import _UserCode as _Own  # noqa: F401

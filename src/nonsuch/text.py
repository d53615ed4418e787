"""The names by which stored pickles of tables and pictures refer to `support/text/`."""

import sys

from nonsuch.support.text import drawing, rows

sys.modules.update({f"{__name__}.drawing": drawing, f"{__name__}.rows": rows})

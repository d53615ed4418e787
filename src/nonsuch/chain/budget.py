"""The public name of the token buckets, which are in `support/basics/token_buckets.py`."""

from nonsuch.support.basics.token_buckets import Budget, ErrorBudget, Reports

__all__ = ["Budget", "ErrorBudget", "Reports"]

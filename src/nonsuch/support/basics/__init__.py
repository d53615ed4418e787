"""Small parts that know nothing of proof of work."""

from typing import TYPE_CHECKING

from nonsuch.support.basics.submodules import lazy_submodules

if not TYPE_CHECKING:  # A type checker would accept every name.
    __getattr__ = lazy_submodules(__name__)

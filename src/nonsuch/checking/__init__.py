"""`nonsuch check`: play the rest of a network against one program, and name its mistakes.

A `Role` lists the steps for one kind of program. Each step gets a `Trial`, with which it starts the
program anew, talks to it and waits. A step that returns is right; else it raises `Wrong`, `Advice`
or `CannotTell`. A `history_step` plays random lists of events.
"""

from nonsuch.checking.links import Datagrams, Link, Listener
from nonsuch.checking.results import Advice, CannotTell, Skipped, Wrong
from nonsuch.checking.roles import Role, history_step, step
from nonsuch.checking.trial import Trial

__all__ = [
    "Advice",
    "CannotTell",
    "Datagrams",
    "Link",
    "Listener",
    "Role",
    "Skipped",
    "Trial",
    "Wrong",
    "history_step",
    "step",
]

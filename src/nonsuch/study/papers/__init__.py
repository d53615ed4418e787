"""Published tables and figures, one file for each paper. Each file has a function `paper`.

The numbers are copied from the version of the paper that its `source` names.
"""

from __future__ import annotations

from collections.abc import Mapping

__all__ = ["PAPERS"]

PAPERS: Mapping[str, str] = {
    "nakamoto": "Nakamoto 2008: the probability that an attacker catches up",
    "rosenfeld": "Rosenfeld 2014: the exact probability of a double spend",
    "eyal": "Eyal and Sirer 2013: the revenue of selfish mining",
    "sapirshtein": "Sapirshtein and others 2015: the optimal selfish strategy",
    "decker": "Decker and Wattenhofer 2013: the forks of Bitcoin",
    "gervais": "Gervais and others 2016: stale blocks by block interval",
}
"""What each file has, in the order in which a list shows them."""

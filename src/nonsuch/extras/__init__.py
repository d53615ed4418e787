"""Bitcoin, contests, homework and the browser's tab. Nothing outside this folder imports it.

`nonsuch.registry` names the extras by their import paths. Without this folder, all else works.
"""

"""Nonsuch in a browser's tab, without a server. `docs/play.py` builds its static files.

`page/` has the page around the lesson and the dashboard, and a web worker that runs `tab.py` with
Pyodide.
"""

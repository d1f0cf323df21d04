"""One module for each tool that has the proxy in its own configuration files. `wget.py` is a good one to read first.

Each module ends with a `ProxyTool` (see `tool.py`), which says how those files are written and read. `catalog.py` lists
them. Login shells, Docker and the agent also need edits by `proxy/overrides/` and restarts, so they are in `proxy/`.
"""

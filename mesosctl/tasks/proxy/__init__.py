"""The guide's chapters "Proxy", "Wget Proxy", "Docker Proxy", "Maven Proxy" and "Git Proxy".

Each tool that can use a proxy has one module here, which ends with a `ProxyTool` (`tool.py`). `tools.py` lists them,
and `wget.py` is a good one to read first. The proxy's URL and its exceptions are formatted by `common/proxy_url.py` and
`common/no_proxy.py`, because Docker, Mesos and monitoring need them too, and this folder builds on those.
"""

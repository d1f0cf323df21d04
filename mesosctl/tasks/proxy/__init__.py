"""The guide's chapters "Proxy", "Wget Proxy", "Docker Proxy", "Maven Proxy" and "Git Proxy".

Begin with `tools`, which lists a module for each tool. The proxy's URL and its exceptions are formatted by
`common/proxy_url.py` and `common/no_proxy.py`, because Docker, Mesos and monitoring need them too, and this folder
builds on those.
"""

"""Configures the programs on each host to use the inventory's HTTP proxy.

This covers the chapters "Proxy", "Wget Proxy", "Docker Proxy", "Maven Proxy" and "Git Proxy" of the install guide.
Each tool that can use a proxy has one module, here or in `tools/`, and `configuration.py` lists them all.
`overrides/` disables a host's older settings.

The proxy's URL and its exceptions are formatted in `common/proxy_url.py` and `common/no_proxy.py`. Those are outside
this package, because the code for Docker, Mesos and monitoring needs them too, and this package imports that code.
"""

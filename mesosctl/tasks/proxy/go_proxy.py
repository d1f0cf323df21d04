"""Predicts which proxy a Go program, such as the Docker daemon, uses for a URL.

This reimplements net/http's ProxyFromEnvironment (golang.org/x/net/http/httpproxy). An entry of NO_PROXY is `*`, a
network, an IP address, or a name. A name matches itself and its subdomains, or only its subdomains if it has a leading
dot. Addresses and names may have a port. localhost and loopback addresses are always reached directly.
"""

import ipaddress
from urllib.parse import urlsplit

DEFAULT_PORTS = {"http": 80, "https": 443}


def proxy_for(address: str, *, http: str, https: str, no_proxy: str) -> str:
    """Return the proxy for the http or https URL `address`, or "" for a direct connection."""
    parts = urlsplit(address)
    host = (parts.hostname or "").rstrip(".").lower()
    port = parts.port or DEFAULT_PORTS.get(parts.scheme, 0)
    proxy = {"http": http, "https": https}.get(parts.scheme, "")
    if not proxy or host == "localhost" or _is_loopback(host):
        return ""

    rules = [rule.strip().lower() for rule in no_proxy.split(",")]
    return "" if any(rule and _matches_rule(rule, host, port) for rule in rules) else proxy


def _is_loopback(host: str) -> bool:
    address = _parse_ip_address(host)
    return address is not None and address.is_loopback


def _parse_ip_address(text: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        return ipaddress.ip_address(text.strip("[]"))
    except ValueError:
        return None


def _matches_rule(rule: str, host: str, port: int) -> bool:
    """Return whether one entry of NO_PROXY matches a host and port."""
    if rule == "*":
        return True

    address = _parse_ip_address(host)
    if "/" in rule:
        try:
            return address is not None and address in ipaddress.ip_network(rule, strict=False)
        except ValueError:
            return False

    # A rule may end with a port, as in `example.com:8080`. The port must then match, and only the part before it is
    # compared with the host.
    name, colon, rule_port = rule.rpartition(":")
    is_bare_ipv6 = ":" in name and not name.endswith("]")
    if colon and rule_port.isdecimal() and not is_bare_ipv6:
        if int(rule_port) != port:
            return False
        rule = name

    if _parse_ip_address(rule) is not None:
        return _parse_ip_address(rule) == address

    rule = rule.removeprefix("*") if rule.startswith("*.") else rule
    if rule.startswith("."):  # only subdomains match
        return host.endswith(rule)
    return host == rule or host.endswith(f".{rule}")

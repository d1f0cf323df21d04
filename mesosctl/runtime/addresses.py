"""Formats hosts and ports for use in URLs."""

from __future__ import annotations


def format_url_host(host: str) -> str:
    """Return a host as it is written in a URL.

    An IPv6 address is put in brackets, so that its colons are not mistaken for the one before the port.
    """
    return f"[{host}]" if ":" in host else host


def format_host_and_port(host: str, port: int) -> str:
    return f"{format_url_host(host)}:{port}"

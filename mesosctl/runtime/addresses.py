"""Formats hosts and ports for use in URLs."""

from __future__ import annotations


def host_text(host: str) -> str:
    """Return a host as it is written in a URL.

    An IPv6 address is put in brackets, so that its colons are not mistaken for the one before the port.
    """
    return f"[{host}]" if ":" in host else host


def address_text(host: str, port: int) -> str:
    return f"{host_text(host)}:{port}"

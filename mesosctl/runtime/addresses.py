"""Writes hosts and ports as URLs need them."""

from __future__ import annotations


def host_text(host: str) -> str:
    """Put an IPv6 address in brackets, so that its colons are not taken for the one before a port."""
    return f"[{host}]" if ":" in host else host


def address_text(host: str, port: int) -> str:
    return f"{host_text(host)}:{port}"

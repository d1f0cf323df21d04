"""Collects warnings about the operator's SSH configuration, so that a command can print each of them once at its end.

The warnings arise in the threads that connect to the hosts, and many hosts usually share one.
"""

_hosts_by_warning: dict[str, dict[str, None]] = {}
"""The hosts that each warning concerns. The inner dict serves as a set that keeps the order."""
_examples_by_warning: dict[str, str] = {}


def record(warning: str, host: str = "", *, example: str = "") -> None:
    """Remember a warning about one host, or about no host in particular.

    `{hosts}` in the warning stands for all of its hosts, and `{example}` for the first host's `example`.
    """
    _examples_by_warning.setdefault(warning, example)
    hosts = _hosts_by_warning.setdefault(warning, {})
    if host:
        hosts[host] = None


def take_all() -> dict[str, list[str]]:
    """Return the hosts of each warning that has been recorded, and forget the warnings."""
    hosts_by_text = {}
    for warning in list(_hosts_by_warning):
        text = warning.replace("{example}", _examples_by_warning.pop(warning, ""))
        hosts_by_text[text] = list(_hosts_by_warning.pop(warning))
    return hosts_by_text

"""The meaning of the variables `http_proxy`, `no_proxy` and the like, for the fetcher and for tasks."""

from __future__ import annotations

from collections.abc import Mapping

REPLACED_NO_PROXY = "MESOS_NO_PROXY_REPLACED"
"""Marks a task whose own `no_proxy` has replaced the host's.

mesosctl otherwise recognises the tasks that have its proxy by their `no_proxy`.
"""

_NAMES = frozenset(("http_proxy", "https_proxy", "ftp_proxy", "all_proxy", "no_proxy"))


def override_variables(inherited: Mapping[str, str], own: Mapping[str, str]) -> dict[str, str]:
    """Return the `inherited` environment, updated with a task's `own` variables.

    Programs disagree on whether `no_proxy` or `NO_PROXY` counts, and some read only one of them. So a task's own proxy
    variable also replaces the inherited one in the other spelling.
    """
    proxies = {name.lower(): value for name, value in own.items() if name.lower() in _NAMES}
    replaced = {name: proxies[name.lower()] for name in inherited if name.lower() in proxies}
    if "no_proxy" in replaced:
        replaced[REPLACED_NO_PROXY] = "1"
    return {**inherited, **replaced, **own}

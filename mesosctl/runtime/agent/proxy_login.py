"""Keeps the proxy's user name and password from executors and tasks. Only the fetcher gets them."""

from __future__ import annotations

import re
from collections.abc import MutableMapping

PRIVATE_LOGIN_VARIABLE = "MESOSCTL_PRIVATE_PROXY_LOGIN"
"""mesosctl sets this variable for the agent, unless the inventory's `proxy.credentials_for` includes tasks."""

_PROXY_VARIABLE = re.compile(r"(https?|ftp|all)_proxy", re.IGNORECASE)


def withdraw_proxy_login(environment: MutableMapping[str, str]) -> dict[str, str]:
    """Remove private credentials from the proxy variables in `environment`, and return the variables as they were.

    The agent does this to its own environment before it starts the fork server. Filtering each executor's variables
    would not be enough, because /proc shows a forked process with the environment of its parent.
    """
    if not environment.pop(PRIVATE_LOGIN_VARIABLE, ""):
        return {}

    with_login = {name: url for name, url in environment.items() if _PROXY_VARIABLE.fullmatch(name)}
    for name, url in with_login.items():
        environment[name] = re.sub(r"^(\w+://)?.*@", r"\1", url)
    return with_login

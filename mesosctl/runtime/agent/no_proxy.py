"""Keeps the agent's `no_proxy` up to date. It lists the cluster's hosts, so it changes whenever one joins or leaves.

mesosctl looks for this module in a host's release, to tell whether such a change needs a restart of the agent.
"""

from __future__ import annotations

import shlex
from collections.abc import MutableMapping
from contextlib import suppress
from pathlib import Path

FILE_VARIABLE = "MESOSCTL_PROXY_FILE"
"""The shell script from which the agent has got its proxy variables. The script itself sets this variable."""

_PREFIX = "export no_proxy="


def reread_no_proxy(environment: MutableMapping[str, str]) -> bool:
    """Copy the script's present `no_proxy` into `environment`, and return whether it has changed.

    If the script has been removed or damaged, the variables stay as they are.
    """
    if FILE_VARIABLE not in environment:
        return False

    with suppress(OSError, ValueError):
        lines = Path(environment[FILE_VARIABLE]).read_text(encoding="utf-8").splitlines()
        [assignment] = (line for line in lines if line.startswith(_PREFIX))
        [value] = shlex.split(assignment.removeprefix(_PREFIX))
        if value != environment.get("no_proxy"):
            environment["no_proxy"] = environment["NO_PROXY"] = value
            return True
    return False

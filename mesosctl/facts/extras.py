"""The facts that cost a host extra work, and are gathered only for those who declare that they need them.

Until then their fields hold a `NotGathered`, so that "nobody has looked" is never taken for "there is none".
"""

from __future__ import annotations

from dataclasses import replace
from enum import Enum
from typing import Any, NoReturn

from mesosctl.facts import Facts


class Extra(Enum):
    """Facts that are gathered together. The values are their fields in `Facts`."""

    OCCUPANTS = ("occupants",)
    PACKAGES = ("packages",)
    PREFLIGHT = (
        *("listeners", "names", "port_probes", "cloud_init_hosts", "cgroup", "memory_cgroup", "clusterd"),
        "root_login",
    )
    PREREQUISITES = (
        *("cpus", "memory_mb", "disk_free_mb", "mounts", "container", "hardening", "java", "docker", "sources"),
        *("unoffered_packages", "time_synchronised", "time_service", "sudo_logs_input", "certificates", "lock"),
    )
    """The rest of the preflight check, which explains no fault of a running cluster."""

    def is_in(self, facts: Facts) -> bool:
        return not isinstance(getattr(facts, self.value[0]), NotGathered)


class NotGathered:
    """Stands in for a fact that the host was not asked for. Any use is a bug, and raises RuntimeError."""

    def __init__(self, name: str) -> None:
        self._name = name

    def _fail(self, *_: object) -> NoReturn:
        raise RuntimeError(f"the fact {self._name} was not gathered")

    __bool__ = __len__ = __iter__ = __getitem__ = __getattr__ = __str__ = __eq__ = __hash__ = _fail


_MISSING = {name: NotGathered(name) for extra in Extra for name in extra.value}


def without(facts: Facts, *extras: Extra) -> Facts:
    """Return the facts in which these extras cannot be read."""
    missing: dict[str, Any] = {name: _MISSING[name] for extra in extras for name in extra.value}
    return replace(facts, **missing)

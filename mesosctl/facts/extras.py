"""Lists the facts about a host that are expensive to gather, and so are gathered only on request.

These facts come in groups (`Extra`), and each command declares which groups it needs. The fields of the other groups
hold a `NotGathered` placeholder, which raises an error when it is used. That way, a fact that nobody has gathered is
never mistaken for an empty value.
"""

from __future__ import annotations

from dataclasses import replace
from enum import Enum
from typing import Any, NoReturn

from mesosctl.facts import Facts


class Extra(Enum):
    """A group of facts that are gathered together. Each value lists the group's fields in `Facts`."""

    OCCUPANTS = ("occupants",)
    """The files, directories and listening processes of other programs that are in mesosctl's way."""
    PACKAGES = ("packages",)
    """Which other packages would be removed or upgraded by installing the missing ones."""
    SOURCES = ("sources",)
    """Which package sources work, and whether they have the missing packages."""
    PREFLIGHT = (
        *("listeners", "names", "port_probes", "cloud_init_hosts", "cgroup", "memory_cgroup", "clusterd"),
        "root_login",
    )
    """Facts that `mesosctl check` examines before an installation, and that can also explain a running cluster's
    fault.
    """
    PREREQUISITES = (
        *("cpus", "memory_mb", "disk_free_mb", "mounts", "container", "hardening", "java", "docker"),
        *("time_synchronised", "time_service", "sudo_logs_input", "certificates", "lock"),
    )
    """The other facts of `mesosctl check`. They only show whether a host is fit for an installation."""

    def is_in(self, facts: Facts) -> bool:
        """Return whether this group has been gathered in `facts`."""
        # A group is gathered as a whole, so its first field stands for all.
        return not isinstance(getattr(facts, self.value[0]), NotGathered)


class NotGathered:
    """A placeholder for a fact that was not gathered. Any use of it is a bug, and raises RuntimeError."""

    def __init__(self, name: str) -> None:
        self._name = name

    def _fail(self, *_: object) -> NoReturn:
        raise RuntimeError(f"the fact {self._name} was not gathered")

    __bool__ = __len__ = __iter__ = __getitem__ = __getattr__ = __str__ = __eq__ = __hash__ = _fail


_MISSING = {name: NotGathered(name) for extra in Extra for name in extra.value}


def mark_not_gathered(facts: Facts, *extras: Extra) -> Facts:
    """Return a copy of `facts` in which the fields of these groups hold `NotGathered`."""
    missing: dict[str, Any] = {name: _MISSING[name] for extra in extras for name in extra.value}
    return replace(facts, **missing)

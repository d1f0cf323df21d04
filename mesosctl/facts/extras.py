"""Lists the facts about a host that are expensive to gather, so that not every command gathers them.

These facts come in groups. An `Extra` is gathered on request, and a `Skippable` unless a command has no use for it. The
fields of the other groups hold a `NotGathered` placeholder, which raises an error when it is used. That way, a fact
that nobody has gathered is never mistaken for an empty value.
"""

import functools
from collections.abc import Iterable
from dataclasses import replace
from enum import Enum
from typing import Any, NoReturn

from mesosctl.facts import Facts


class FactGroup(Enum):
    """A group of facts that are gathered together. Each value lists the group's fields in `Facts`."""

    def is_in(self, facts: Facts) -> bool:
        """Return whether this group has been gathered in `facts`."""
        # A group is gathered as a whole, so its first field stands for all.
        return not isinstance(getattr(facts, self.value[0]), NotGathered)


class Extra(FactGroup):
    """A group of facts that is gathered only on request."""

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
        *("memory_mb", "disk_free_mb", "mounts", "container", "hardening", "docker"),
        *("time_synchronised", "time_service", "sudo_logs_input", "certificates", "lock"),
    )
    """The other facts of `mesosctl check`. They only show whether a host is fit for an installation."""


class Skippable(FactGroup):
    """A group of facts that only some stages use. Nothing that is stored about a cluster may depend on one."""

    PYTHON = ("pythons", "libc")
    INSTALLED_PACKAGES = ("installed_packages",)
    DOCKER = ("docker_engine", "docker_start")
    """Also includes the fields of `network` from which a network for Docker's bridge is chosen."""
    PROXY_OVERRIDES = ("proxy_overrides",)


ALL_SKIPPABLE = frozenset(Skippable)
_SOFTWARE = (Skippable.PYTHON, Skippable.INSTALLED_PACKAGES)
_UNUSED_BY_STAGE = {
    **dict.fromkeys(("access", "selinux", "cleanup"), ALL_SKIPPABLE),
    **dict.fromkeys(("prepare", "proxy", "proxy-agents", "proxy-ingress", "proxy-alerts"), _SOFTWARE),
    **dict.fromkeys(("zookeeper", "masters", "agents", "marathons"), (*_SOFTWARE, Skippable.PROXY_OVERRIDES)),
    "configure": (Skippable.INSTALLED_PACKAGES, Skippable.PROXY_OVERRIDES),
}
"""The groups that neither a stage nor its safety checks use. A stage that is not listed gets all groups."""


def find_unused_facts(stages: Iterable[str]) -> frozenset[Skippable]:
    """Return the groups of facts that none of the stages with these names uses."""
    return ALL_SKIPPABLE.intersection(*(_UNUSED_BY_STAGE.get(stage, ()) for stage in stages))


class NotGathered:
    """A placeholder for a fact that was not gathered. Any use of it is a bug, and raises RuntimeError."""

    def __init__(self, name: str) -> None:
        self._name = name

    def _fail(self, *_: object) -> NoReturn:
        raise RuntimeError(f"the fact {self._name} was not gathered")

    __bool__ = __len__ = __iter__ = __getitem__ = __getattr__ = __str__ = __eq__ = __hash__ = _fail


def mark_not_gathered(facts: Facts, *groups: FactGroup) -> Facts:
    """Return a copy of `facts` in which the fields of these groups hold `NotGathered`."""
    missing = {name: _get_placeholder(name) for group in groups for name in group.value}
    if Skippable.DOCKER in groups:
        for_bridge = {name: _get_placeholder(name) for name in ("peers", "bridge_flags", "has_mtu_flag")}
        missing["network"] = replace(facts.network, **for_bridge)
    return replace(facts, **missing)


@functools.cache
def _get_placeholder(name: str) -> Any:
    return NotGathered(name)

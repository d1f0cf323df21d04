"""Asks hosts which updates they lack, and whether they need a reboot."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass

from mesosctl.engine.probe import ask
from mesosctl.engine.run import Run
from mesosctl.engine.scripts import script
from mesosctl.facts import Facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host
from mesosctl.operations.upgrade import package_versions
from mesosctl.resources.program import STATE_DIR
from mesosctl.resources.types import Updates
from mesosctl.support.text import some
from mesosctl.tasks.common.proxy_url import environment
from mesosctl.templates.filters import sh

REQUESTED = "/run/mesosctl-reboot-requested"
"""Exists from the start of `mesosctl reboot` until the host has rebooted, which empties /run."""
DRAINED = f"{STATE_DIR}/drained-for-patching"
"""Names the operation that keeps the agent drained. An agent that its operator has drained stays drained."""
ON_REQUEST = "requested"

_ENGINE = re.compile(r"(docker|moby|containerd)([.-].*)?|runc")
"""Packages whose update restarts the Docker engine, and with it the containers."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Needs:
    updates: tuple[str, ...] = ()
    """Names of packages."""
    unread: str = ""
    """Why the list of updates may be incomplete."""
    reboot: str = ""
    """Why the host needs a reboot as it is now."""
    is_requested: bool = False
    drained_by: str = ""
    """`patch` or `reboot`, if one of them has drained the agent and not yet returned it to service."""

    @property
    def restarts_containers(self) -> bool:
        return any(_ENGINE.fullmatch(name) for name in self.updates)

    @property
    def any(self) -> bool:
        return bool(self.updates or self.reboot or self.drained_by)


def updates(cluster: Cluster, host: Host, facts: Facts) -> Updates:
    """All updates but those of Mesos and ZooKeeper, which `mesosctl upgrade` installs with a way back."""
    services = package_versions.services_of(cluster, host, facts, software=package_versions.CLUSTER_SOFTWARE)
    held = tuple(package_versions.named(word, facts.package_manager)[0] for word in services)
    return Updates(manager=facts.package_manager, held=held, proxy=environment(cluster))


def gather(run: Run, facts: Mapping[str, Facts], *, with_updates: bool) -> dict[str, Needs]:
    """Changes nothing, not even the hosts' package lists."""

    def program(host: Host) -> str:
        # A reboot alone asks no package manager, and so needs no proxy.
        resource = updates(run.cluster, host, facts[host.name]) if with_updates else Updates(manager="")
        held = " ".join(resource.held)
        variables = {"requested": REQUESTED, "drained": DRAINED, "manager": resource.manager, "held": held}
        exports = "".join(f"export {name}={sh(value)}\n" for name, value in resource.proxy)
        return exports + script("operations/patch/needs.sh", variables)

    return {name: read(answer) for name, answer in ask(run, "updates", program).items()}


def read(answer: PrintedValues) -> Needs:
    outdated = answer.first("outdated").split()
    reasons = (
        answer.first("requested") and ON_REQUEST,
        answer.first("reason"),
        outdated and f"old libraries are in use by {some(outdated, 'programs')}",
    )
    return Needs(
        updates=tuple(answer.first("updates").split()),
        unread=answer.first("unread"),
        reboot=next((str(reason) for reason in reasons if reason), ""),
        is_requested=bool(answer.first("requested")),
        drained_by=answer.first("drained"),
    )

"""Refuses to replace masters, agents and Marathons that mesosctl did not install, unless the operator accepts that."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Role
from mesosctl.tasks.refusal import Refusal, some

SERVICES = {Role.MASTER: "mesos-master", Role.AGENT: "mesos-agent", Role.MARATHON: "marathon"}


def refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Refusal]:
    for role, service in SERVICES.items():
        hosts = [host.name for host in cluster.with_role(role) if host.name in facts]
        running = [name for name in hosts if service in facts[name].mesos.strangers]
        if running:
            yield Refusal(
                "mesos-foreign",
                some(running, "hosts"),
                f"a {service} runs that mesosctl did not install",
                f"give the role {role} to other hosts; to replace it by a service with the settings of the inventory, "
                "accept this: tasks and data are kept",
                may_be_accepted=True,
            )
        missing = [name for name in running if not facts[name].mesos.present.get(service)]
        if missing and cluster.distribution == "preinstalled":
            yield _without_program(cluster, role, some(missing, "hosts"))


def _without_program(cluster: Cluster, role: Role, where: str) -> Refusal:
    """The running server would be stopped, and its service could not start."""
    if role is Role.MARATHON:
        path, key = f"{cluster.marathon.home}/bin/start", "marathon.home"
    else:
        path, key = f"{cluster.mesos.prefix}/sbin/{SERVICES[role]} (nor in bin)", "mesos.prefix"
    return Refusal(
        "mesos-program",
        where,
        f"there is no {path}, which the service would run",
        f"correct {key}; or make that file a script which runs the program with the arguments that it gets",
    )

"""Names as a component: its place in the cluster, and what it reports."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence

from mesosctl.facts import Facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.types import Directory, FileReverted, Resource
from mesosctl.shared.marathon_model.names_trouble import NamesTrouble, findings_of, may_lack_marathon
from mesosctl.support.frozen import frozen
from mesosctl.support.text import plural, printable
from mesosctl.tasks.common import endpoint, runtime_programs
from mesosctl.tasks.component import Component, Entries, Folders
from mesosctl.tasks.names import service
from mesosctl.tasks.status import Description, Health, HostStatus, Probe, RoleState, asked

_SHOWN_PROBLEMS = 3
_RESTART = "restart Docker on that host (drain it first, unless `docker info` shows live restore: its containers end)"
_DOCKER_RULES = f"if Docker's rules were flushed, {_RESTART}; otherwise"
_FIXES: dict[str, str] = {
    NamesTrouble.ROUTE: "`ip rule` and `ip route show table all` on that host show what takes precedence",
    NamesTrouble.BRIDGE: f"{_RESTART}, and keep its network manager away from docker0",
    NamesTrouble.FIREWALL: "let that host's firewall admit Docker's bridges to this address, by UDP and TCP",
    NamesTrouble.CONTAINER_VIPS: f"{_DOCKER_RULES} let its firewall forward from Docker's bridges to {service.SERVICE}",
    NamesTrouble.SYSTEMD_RESOLVED: "make `resolvectl status` work on that host: it needs D-Bus and systemd-resolved",
    NamesTrouble.TASKS: "open the agents' port range (by default 31000-32000) for the other agents",
}
"""For troubles that a restart of the service does not end."""


@frozen(kw_only=True)
class ResolverFinding:
    code: str
    """A `NamesTrouble`."""
    message: str


@frozen(kw_only=True)
class ResolverState:
    resolving: bool
    apps: int = 0
    vips: int = 0
    trouble: str = ""
    """Why some tasks cannot use it, or why its names may be out of date."""
    trouble_code: str = ""
    findings: tuple[ResolverFinding, ...] = ()
    """All troubles, the gravest first."""
    problems: tuple[str, ...] = ()
    """Those of single apps."""

    @property
    def state(self) -> RoleState:
        return RoleState.RESOLVING if self.resolving else RoleState.NONE


@frozen(kw_only=True)
class Resolvers:
    """The verdict on the names of all agents. An app's wrong label is not their fault."""

    missing: tuple[str, ...]
    resolving: int
    apps: int = 0
    vips: int = 0
    trouble: str = ""
    trouble_code: str = ""
    problems: tuple[str, ...] = ()

    @property
    def fix(self) -> str:
        """For the trouble; "" if it is to restart the service."""
        return _FIXES.get(self.trouble_code, "")

    @property
    def healthy(self) -> bool:
        return not self.missing and not self.trouble

    @property
    def only_lacks_marathon(self) -> bool:
        return not self.missing and may_lack_marathon(self.trouble_code)

    def describe(self, unasked: frozenset[str]) -> Description:
        if not self.resolving:
            return Description("not resolving", level="bad", missing=self.missing)
        more = len(self.problems) - _SHOWN_PROBLEMS
        return Description.of(
            self.healthy,
            f"{plural(self.apps, 'app')} and {plural(self.vips, 'VIP')} on {plural(self.resolving, 'agent')}",
            *map(printable, self.problems[:_SHOWN_PROBLEMS]),
            *([f"{more} more in status --output json"] if more > 0 else []),
            missing=self.missing,
            trouble=printable(self.trouble),
        )


def ask(cluster: Cluster, host: Host) -> str:
    return f'! {service.resolves(cluster)} || tell names "$({service.REPORT})"\n'


def read(answer: PrintedValues) -> ResolverState:
    try:
        report = json.loads(answer.first("names"))
    except ValueError:
        return ResolverState(resolving=False)
    findings = tuple(ResolverFinding(code=code, message=message) for code, message in findings_of(report))
    return ResolverState(
        resolving=True,
        apps=report["apps"],
        vips=report["vips"],
        trouble=report["trouble"],
        trouble_code=findings[0].code if findings else "",
        findings=findings,
        problems=tuple(report["problems"]),
    )


def judge(cluster: Cluster, hosts: Sequence[HostStatus]) -> Resolvers | None:
    statuses = asked(cluster, Role.NAMES, hosts)
    if not statuses:
        return None
    standings = {name: status.standings.get(Role.NAMES) for name, status in statuses.items()}
    working = {name: state for name, state in standings.items() if isinstance(state, ResolverState) and state.resolving}
    # A host's own trouble comes first: all of them lack Marathon while it is down.
    troubled = [name for name, state in working.items() if state.trouble]
    worst = min(troubled, key=lambda name: may_lack_marathon(working[name].trouble_code), default=None)
    return Resolvers(
        missing=tuple(name for name in statuses if name not in working),
        resolving=len(working),
        apps=max((state.apps for state in working.values()), default=0),
        vips=max((state.vips for state in working.values()), default=0),
        trouble=f"{worst}: {working[worst].trouble}" if worst else "",
        trouble_code=working[worst].trouble_code if worst else "",
        problems=tuple(dict.fromkeys(problem for state in working.values() for problem in state.problems)),
    )


def _is_symptom(resolvers: Resolvers, healths: Mapping[str, Health | None]) -> bool:
    marathons = healths.get("marathon")
    return marathons is not None and not marathons.healthy and resolvers.only_lacks_marathon


def _rollback_loss(cluster: Cluster) -> str:
    return (
        "the previous version has no names: tasks will not resolve .mesos or reach VIPs; remove `names` from the "
        "inventory"
    )


def _leftovers(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    if service.FOLDER not in facts.ownership.paths:
        return []
    files = (FileReverted(path=path) for path in service.FILES)
    return [Directory(path=service.FOLDER), service.APPARMOR, *files, service.NETWORK]


COMPONENT = Component(
    role=Role.NAMES,
    service=service.SERVICE,
    program=runtime_programs.NAMES,
    title="Names",
    stage="names",
    group="mesos_names",
    removed_by=("names_service",),
    folders=lambda cluster, host: Folders(data=(cluster.names.data_dir,)),
    entries=Entries(data=service.DATA_ENTRIES),
    memory_mb=lambda cluster: 96,
    log=lambda cluster: "/dev/null",  # the journal has everything
    address=lambda cluster, host: endpoint(service.network_of(cluster.names).resolver, 53),
    rollback_loss=_rollback_loss,
    leftovers=_leftovers,
    probe=Probe(
        title="Names",
        key="names",
        summary_key="names",
        ask=ask,
        read=read,
        judge=judge,
        is_symptom=_is_symptom,
        is_at_fault=lambda state: not state.resolving or bool(state.trouble),
        fix=lambda resolvers: resolvers.fix,
    ),
    refusals=service.refusals,
)

"""Service discovery ("names") as a component that mesosctl manages: its status, and what to remove on a reset.

On each agent's host, the service `mesos-names` (the *resolver*) serves the DNS names and virtual IP addresses (VIPs) of
Marathon's apps. It reports *troubles*, which are faults of the resolver or its host, and *problems*, which are mistakes
in single apps.

`COMPONENT`, at the end of the file, is what the rest of mesosctl uses. `mesosctl status` and `doctor` work in three
steps. `ask` returns the shell commands that query one host. `read` parses their output into a `ResolverState`. `judge`
combines the states of all hosts into `Resolvers`.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence

from mesosctl.facts import Facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.types import Directory, FileReverted, Resource
from mesosctl.shared.marathon_model.names_trouble import NamesTrouble, may_lack_marathon, parse_findings
from mesosctl.support.frozen import frozen
from mesosctl.support.text import plural, printable
from mesosctl.tasks.common import endpoint, runtime_programs
from mesosctl.tasks.component import Component, Entries, Folders
from mesosctl.tasks.names import service
from mesosctl.tasks.status import Description, Health, HostStatus, Probe, RoleState, select_role_statuses

_MAX_SHOWN_PROBLEMS = 3
_RESTART_DOCKER_ADVICE = (
    "restart Docker on that host (drain it first, unless `docker info` shows live restore: its containers end)"
)
_FLUSHED_RULES_ADVICE = f"if Docker's rules were flushed, {_RESTART_DOCKER_ADVICE}; otherwise"
_FIXES: dict[str, str] = {
    NamesTrouble.ROUTE: "`ip rule` and `ip route show table all` on that host show what takes precedence",
    NamesTrouble.BRIDGE: f"{_RESTART_DOCKER_ADVICE}, and keep its network manager away from docker0",
    NamesTrouble.FIREWALL: "let that host's firewall admit Docker's bridges to this address, by UDP and TCP",
    NamesTrouble.CONTAINER_VIPS: (
        f"{_FLUSHED_RULES_ADVICE} let its firewall forward from Docker's bridges to {service.SERVICE}"
    ),
    NamesTrouble.SYSTEMD_RESOLVED: "make `resolvectl status` work on that host: it needs D-Bus and systemd-resolved",
    NamesTrouble.TASKS: "open the agents' port range (by default 31000-32000) for the other agents",
}
"""The advice for each trouble that restarting the service does not fix."""


@frozen(kw_only=True)
class ResolverFinding:
    """One trouble that a resolver reports."""

    code: str
    """A `NamesTrouble`."""
    message: str


@frozen(kw_only=True)
class ResolverState:
    """The state of the resolver on one host, as it reports it."""

    resolving: bool
    """Whether the resolver answers DNS queries."""
    apps: int = 0
    """The number of apps that have tasks. `vips` is the number of VIPs."""
    vips: int = 0
    trouble: str = ""
    """Why some tasks cannot use the resolver, or why its names may be out of date. It is "" if all is well."""
    trouble_code: str = ""
    """The `NamesTrouble` of the most serious trouble, or "" if there is none."""
    findings: tuple[ResolverFinding, ...] = ()
    """All troubles, the most serious first."""
    problems: tuple[str, ...] = ()
    """The problems of single apps, such as a wrong label."""

    @property
    def state(self) -> RoleState:
        return RoleState.RESOLVING if self.resolving else RoleState.NONE


@frozen(kw_only=True)
class Resolvers:
    """The health of the resolvers on all hosts together. A mistake in an app's label does not make them unhealthy."""

    missing: tuple[str, ...]
    """The hosts whose resolver does not answer."""
    resolving: int
    """The number of resolvers that answer."""
    apps: int = 0
    vips: int = 0
    trouble: str = ""
    """One host's trouble, as "HOST: MESSAGE", or "" if no host has any."""
    trouble_code: str = ""
    problems: tuple[str, ...] = ()

    @property
    def fix(self) -> str:
        """The advice for `trouble`, or "" if the usual advice to restart the service applies."""
        return _FIXES.get(self.trouble_code, "")

    @property
    def healthy(self) -> bool:
        return not self.missing and not self.trouble

    @property
    def only_lacks_marathon(self) -> bool:
        """Whether all resolvers answer, and their trouble may just be that they cannot reach Marathon."""
        return not self.missing and may_lack_marathon(self.trouble_code)

    def describe(self, unasked: frozenset[str]) -> Description:
        """Return the summary that `mesosctl status` prints. `unasked`, the hosts that did not respond, is not used
        here.
        """
        if not self.resolving:
            return Description("not resolving", level="bad", missing=self.missing)
        hidden_problems = len(self.problems) - _MAX_SHOWN_PROBLEMS
        return Description.from_health(
            self.healthy,
            f"{plural(self.apps, 'app')} and {plural(self.vips, 'VIP')} on {plural(self.resolving, 'agent')}",
            *map(printable, self.problems[:_MAX_SHOWN_PROBLEMS]),
            *([f"{hidden_problems} more in status --output json"] if hidden_problems > 0 else []),
            missing=self.missing,
            trouble=printable(self.trouble),
        )


def ask(cluster: Cluster, host: Host) -> str:
    """Return a shell command that prints the resolver's status report, but only if the resolver answers a DNS query.

    The shell function `tell` prints a value under a key, here `names`. The surrounding script defines it.
    """
    return f'! {service.build_dns_check(cluster)} || tell names "$({service.PRINT_STATUS})"\n'


def read(answer: PrintedValues) -> ResolverState:
    """Parse the output of the command from `ask`. Without a valid report, the resolver counts as not resolving."""
    try:
        report = json.loads(answer.first("names"))
    except ValueError:
        return ResolverState(resolving=False)
    findings = tuple(ResolverFinding(code=code, message=message) for code, message in parse_findings(report))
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
    """Combine the states of all resolvers. Return None if there are none, or if not all hosts were queried."""
    statuses = select_role_statuses(cluster, Role.NAMES, hosts)
    if not statuses:
        return None

    states = {name: status.standings.get(Role.NAMES) for name, status in statuses.items()}
    working = {name: state for name, state in states.items() if isinstance(state, ResolverState) and state.resolving}

    # Only one trouble is shown. Prefer a trouble that is specific to its host, because while Marathon is down, all
    # hosts report that they cannot reach it. `min` does so, since False sorts before True.
    troubled = [name for name, state in working.items() if state.trouble]
    shown_host = min(troubled, key=lambda name: may_lack_marathon(working[name].trouble_code), default=None)

    return Resolvers(
        missing=tuple(name for name in statuses if name not in working),
        resolving=len(working),
        apps=max((state.apps for state in working.values()), default=0),
        vips=max((state.vips for state in working.values()), default=0),
        trouble=f"{shown_host}: {working[shown_host].trouble}" if shown_host else "",
        trouble_code=working[shown_host].trouble_code if shown_host else "",
        problems=tuple(dict.fromkeys(problem for state in working.values() for problem in state.problems)),
    )


def _is_symptom(resolvers: Resolvers, healths: Mapping[str, Health | None]) -> bool:
    """Return whether the resolvers are unhealthy only because Marathon is, so that `doctor` need not report them.

    `healths` has the health of each component of the cluster, by name.
    """
    marathon_health = healths.get("marathon")
    return marathon_health is not None and not marathon_health.healthy and resolvers.only_lacks_marathon


def _describe_rollback_loss(cluster: Cluster) -> str:
    return (
        "the previous version has no names: tasks will not resolve .mesos or reach VIPs; remove `names` from the "
        "inventory"
    )


def _list_leftovers(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return what `mesosctl reset` has to remove as well, if mesosctl has ever set up the resolver on this host."""
    # `ownership.paths` are the paths that mesosctl has created or changed on the host.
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
    # There is no log file: everything goes to the journal.
    log=lambda cluster: "/dev/null",
    address=lambda cluster, host: endpoint(service.split_network(cluster.names).resolver, 53),
    rollback_loss=_describe_rollback_loss,
    leftovers=_list_leftovers,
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

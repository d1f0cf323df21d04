"""Finds out why a cluster is not healthy: causes first, each with its evidence and the command that fixes it.

It works on the results of the preflight check and of `status`. Problems that another cause explains are left out: a
service on a full disk, or a quorum that is lost because its hosts cannot be reached.
"""

from __future__ import annotations

import base64
import shlex
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta

from cryptography import x509

from mesosctl.engine.failure_causes import NO_SPACE
from mesosctl.engine.probe import ask
from mesosctl.engine.run import Run
from mesosctl.facts import Facts
from mesosctl.facts.mesos import Configured
from mesosctl.inspection.check import CheckResult
from mesosctl.inspection.status import ClusterStatus
from mesosctl.model import Cluster, Role
from mesosctl.model.state import ClusterState
from mesosctl.problems import Severity
from mesosctl.security import vault
from mesosctl.tasks import set_aside
from mesosctl.tasks.certificate_expiry import renewal
from mesosctl.tasks.components import COMPONENTS
from mesosctl.tasks.ingress import acme
from mesosctl.tasks.ingress.component import PORT_IN_USE
from mesosctl.tasks.mesos.agent import DOCKER_STOPPED, NOT_MOUNTED
from mesosctl.tasks.mesos.configuration import configuration_directory
from mesosctl.tasks.mesos.interpreter import PYTHON_REPLACED
from mesosctl.tasks.mesos.master import Masters, MasterState
from mesosctl.tasks.monitoring.component import UNDELIVERED
from mesosctl.tasks.safety_checks import zookeeper_members, zookeeper_split
from mesosctl.tasks.status import Health
from mesosctl.tasks.zookeeper.component import NO_SESSION, Ensemble, EnsembleVerdict
from mesosctl.tasks.zookeeper.members import server_data
from mesosctl.text import SHOWN, plural

EXPIRES_SOON = timedelta(days=14)
BOOTSTRAP = "mesosctl bootstrap"
CHECKS = ("ssh", "sudo", "clock-skew", "ports", "node-ports", "cgroups", "names", "proxy")
"""Preflight checks whose errors keep a running cluster from its work, in this order."""
PROBLEMS = {
    NO_SPACE: "full disk",
    NOT_MOUNTED: "a disk is not mounted",
    PYTHON_REPLACED: "Python was replaced",
    NO_SESSION: "ZooKeeper opens no sessions",
    PORT_IN_USE: "another program has a service port",
    UNDELIVERED: "alerts do not arrive",
}
PORT_TAKEN = ("address already in use", "another program listens")
"""What the services log when they exit because of it."""
COMMANDS = {
    NO_SPACE: "`mesosctl exec --limit {hosts} 'du -h /var | sort -h | tail'` shows the largest folders",
    "clock-skew": "`mesosctl check --fix --limit {hosts}` starts one if none is running",
    "ports": "`mesosctl exec --limit {hosts} ss -ltnp` shows what is listening",
    "unregistered": "`mesosctl logs mesos-agent --limit {hosts}` shows why",
}
"""Commands that help with causes whose fix is the operator's decision."""


@dataclass(frozen=True, slots=True)
class Cause:
    """Something that is wrong, on one or several hosts."""

    id: str
    what: str
    hosts: tuple[str, ...]
    evidence: str
    fix: str


def diagnose(
    cluster: Cluster,
    facts: Mapping[str, Facts],
    findings: Iterable[CheckResult],
    status: ClusterStatus,
    now: datetime | None = None,
    certificates: Mapping[str, str] | None = None,
) -> list[Cause]:
    """The causes, those that explain others first. `certificates` are those that the hosts have installed."""
    now = now or datetime.now(UTC)
    disasters = [
        Cause(id=disaster.id, what=disaster.what, hosts=disaster.hosts, evidence=disaster.evidence, fix=disaster.fix)
        for disaster in status.disasters
    ]
    lost, checks = disasters or list(_lost_data(cluster, facts)), list(_checks(findings))
    declared = list(_certificates(cluster, now))
    causes = [
        *lost,
        *checks,
        *_ensembles(cluster, facts),
        *_problems(status, _hosts(lost), _hosts(cause for cause in checks if cause.id == "ports")),
        *declared,
        *_installed(certificates or {}, _hosts(declared), now),
        *_paths(cluster, facts),
    ]
    if not disasters:  # the rest would be their symptoms
        causes += _services(status, _hosts(causes))
        causes += _agents(status, _hosts(causes))
        causes += _health(cluster, status, _hosts(causes))
        causes += _orphans(status)
    return [_with_command(cause) for cause in _merged(cluster, causes)]


def effects(status: ClusterStatus) -> list[str]:
    """What the causes mean for the whole cluster, a line each."""
    ensemble = status.healths.get("ensemble")
    if status.disasters:
        return ["Running tasks are not affected, but none of them is replaced if it ends"]
    if isinstance(ensemble, Ensemble) and ensemble.verdict is EnsembleVerdict.NO_QUORUM:
        return ["ZooKeeper has lost its quorum: tasks keep running, but none is started or replaced"]
    if isinstance(ensemble, Ensemble) and ensemble.verdict is EnsembleVerdict.SPLIT:
        return [f"ZooKeeper has more than one leader ({', '.join(ensemble.leaders)}): their data are diverging"]
    return []


def installed_certificates(run: Run) -> dict[str, str]:
    """The certificate on each host, as PEM. A host that missed a renewal has another one than this machine."""
    if not run.cluster.mesos.tls:
        return {}
    path = shlex.quote(f"{configuration_directory(run.cluster)}/certificate.pem")
    answers = ask(run, "certificates", lambda host: f'tell pem "$(base64 -w 0 {path} 2>/dev/null)"\n')
    encoded = {name: answer.first("pem") for name, answer in answers.items()}
    return {name: base64.b64decode(text).decode(errors="replace") for name, text in encoded.items() if text}


def _hosts(causes: Iterable[Cause]) -> set[str]:
    return {host for cause in causes for host in cause.hosts}


def _with_command(cause: Cause) -> Cause:
    command = COMMANDS.get(cause.id, "").format(hosts=",".join(cause.hosts[:SHOWN]))
    return replace(cause, fix="; ".join(filter(None, (cause.fix, command))))


def _lost_data(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Cause]:
    """ZooKeeper servers without the data that they had."""
    kept = any(server_data(cluster, host_facts).commits for host_facts in facts.values())
    for directory, names in zookeeper_members.emptied(cluster, facts).items():
        evidence = f"{directory} is empty" + ("; other servers have the data" if kept else "")
        fix = f"{BOOTSTRAP}, then mesosctl start-cluster" if kept else zookeeper_members.RESTORE
        yield Cause(
            id="zookeeper-data", what="ZooKeeper has lost its data", hosts=tuple(names), evidence=evidence, fix=fix
        )


def _checks(findings: Iterable[CheckResult]) -> Iterator[Cause]:
    errors = [finding for finding in findings if finding.severity is Severity.ERROR and finding.check in CHECKS]
    titles = {"ssh": "unreachable", "sudo": "no root access", "clock-skew": "wrong clock", "ports": "port taken"}
    titles |= {"node-ports": "blocked connections", "cgroups": "no control groups", "names": "names do not resolve"}
    titles |= {"proxy": "the proxy refuses the login"}
    for finding in sorted(errors, key=lambda finding: CHECKS.index(finding.check)):
        yield Cause(
            id=finding.check,
            what=titles[finding.check],
            hosts=(finding.host,),
            evidence=finding.message,
            fix=finding.fix,
        )


def _problems(status: ClusterStatus, explained: set[str], port_taken: set[str]) -> Iterator[Cause]:
    """Full and missing disks, and services that keep exiting; not those that exit because of a disk or a port that is
    taken, or on hosts whose trouble is explained."""
    for host in status.hosts:
        of_disks = [problem for problem in host.problems if problem.cause in (NO_SPACE, NOT_MOUNTED)]
        for problem in of_disks or ([] if host.host in explained else host.problems):
            if host.host in port_taken and any(words in problem.message.lower() for words in PORT_TAKEN):
                continue
            if problem.cause in (acme.CAUSE, set_aside.CAUSE, DOCKER_STOPPED):
                continue  # `work_causes` names it last, because it explains nothing else on the host
            what, fix = PROBLEMS.get(problem.cause, "service keeps exiting"), problem.fix
            if "Incompatible agent info" in problem.message:
                what = "agent refuses its configuration"
                fix = f"`{BOOTSTRAP}`, with the attributes, resources and port that it had before in the inventory"
            yield Cause(id=problem.cause, what=what, hosts=(host.host,), evidence=problem.message, fix=fix)


def _certificates(cluster: Cluster, now: datetime) -> Iterator[Cause]:
    """Of the certificates that this machine would install."""
    if cluster.secure:
        yield from _of_vault(cluster, now)
    elif tls := cluster.mesos.tls:
        fix = f"replace {tls.certificate}, then {BOOTSTRAP}"
        for host in cluster.hosts:
            if host.certificate:
                yield from _certificate(host.certificate, host.name, fix, now)


def _of_vault(cluster: Cluster, now: datetime) -> Iterator[Cause]:
    """Certificates of a secured cluster that end, and changes of its security that were not finished."""
    stored = vault.read(ClusterState(cluster.state_dir))
    certified = stored.hosts if stored else {}
    ends = {name: datetime.fromtimestamp(certificate.until, UTC) for name, certificate in certified.items()}
    fix = renewal(cluster, {name for name, end in ends.items() if end <= now})
    for name, end in ends.items():
        if cause := _ending(end, name, fix, now):
            yield cause
    if cluster.moving:
        evidence = "the inventory has `secure: moving`: requests without a password are still accepted"
        yield Cause(id="moving", what="not completely secured", hosts=(), evidence=evidence, fix="mesosctl secure")
    if stored and stored.rotating:
        evidence = "passwords that are being replaced are still accepted"
        command = "mesosctl recover secrets" if stored.is_recovering else "mesosctl secure --rotate"
        yield Cause(id="rotation", what="unfinished rotation", hosts=(), evidence=evidence, fix=command)


def _installed(certificates: Mapping[str, str], explained: set[str], now: datetime) -> Iterator[Cause]:
    for name, pem in certificates.items():
        if name not in explained:
            yield from _certificate(pem, name, BOOTSTRAP, now)


def _certificate(pem: str, host: str, fix: str, now: datetime) -> Iterator[Cause]:
    try:
        end = x509.load_pem_x509_certificate(pem.encode()).not_valid_after_utc
    except ValueError as error:
        yield Cause(id="certificate", what="invalid certificate", hosts=(host,), evidence=str(error), fix=fix)
        return
    if cause := _ending(end, host, fix, now):
        yield cause


def _ending(end: datetime, host: str, fix: str, now: datetime) -> Cause | None:
    if end - now > EXPIRES_SOON:
        return None
    what = "expired certificate" if end <= now else "certificate expires soon"
    return Cause(id="certificate", what=what, hosts=(host,), evidence=f"valid until {end:%Y-%m-%d}", fix=fix)


def _ensembles(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Cause]:
    """Servers that are configured for another ensemble than the inventory declares."""
    ensemble = {host.address.strip("[]") for host in cluster.with_role(Role.ZOOKEEPER)}
    split = {name: refusal for refusal in zookeeper_split.refusals(cluster, facts) for name in refusal.hosts}
    for name, host_facts in facts.items():
        peers = {peer.address.strip("[]") for peer in host_facts.zookeeper.peers.values()}
        if name in split:
            yield Cause(
                id="ensemble",
                what="split from the ensemble",
                hosts=(name,),
                evidence=split[name].text,
                fix=split[name].fix,
            )
        elif cluster.host(name).has(Role.ZOOKEEPER) and peers and peers != ensemble:
            evidence = f"zoo.cfg has the servers {_list(peers)}, the inventory {_list(ensemble)}"
            yield Cause(
                id="ensemble", what="configured for another ensemble", hosts=(name,), evidence=evidence, fix=BOOTSTRAP
            )


def _paths(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Cause]:
    """Programs that keep their state, or look for the masters, at another path than the inventory declares."""

    def configured(role: Role) -> dict[str, Configured]:
        programs = {
            name: getattr(host_facts.mesos, role) for name, host_facts in facts.items() if cluster.host(name).has(role)
        }
        return {name: program for name, program in programs.items() if program}

    what = "wrong path in ZooKeeper"
    for role, key, declared, refusal in (
        (Role.MASTER, "mesos", cluster.mesos.zk_path, "mesos-registry"),
        (Role.MARATHON, "marathon", cluster.marathon.zk_path, "marathon-zk-path"),
    ):
        paths = {name: program.zk_path for name, program in configured(role).items() if program.zk_path}
        most_agree = 2 * list(paths.values()).count(declared) > len(cluster.with_role(role))
        for name, path in paths.items():
            if path != declared:
                fix = f"`{BOOTSTRAP} --accept {refusal}` gives up what is stored at {path}"
                if not most_agree:
                    fix = f"if the cluster's state is there, set `{key}.zk_path: {path}` in the inventory; {fix}"
                yield Cause(
                    id="zk-path",
                    what=what,
                    hosts=(name,),
                    evidence=f"{role} uses {path}, the inventory declares {declared}",
                    fix=fix,
                )
    known = {"", cluster.mesos.zk_path, *(program.zk_path for program in configured(Role.MASTER).values())}
    for role in (Role.AGENT, Role.MARATHON):
        for name, program in configured(role).items():
            if program.masters_path not in known:
                evidence = f"{role} looks for the masters at {program.masters_path}, not at {cluster.mesos.zk_path}"
                yield Cause(id="zk-path", what=what, hosts=(name,), evidence=evidence, fix=BOOTSTRAP)


def _agents(status: ClusterStatus, explained: set[str]) -> Iterator[Cause]:
    """Agents that run, and are not registered although a master leads."""
    masters = status.healths.get("masters")
    if not (isinstance(masters, Masters) and masters.leaders):
        return
    for host in status.hosts:
        standing = host.standings.get(Role.AGENT)
        if standing and not standing.columns[0] and host.host not in explained:
            evidence = f"it is running, but the leading master on {masters.leaders[0]} does not list it"
            yield Cause(
                id="unregistered", what="agent is not registered", hosts=(host.host,), evidence=evidence, fix=""
            )


def _services(status: ClusterStatus, explained: set[str]) -> Iterator[Cause]:
    """Services that do not run, on hosts without another problem."""
    for host in status.hosts:
        if host.host in explained:
            continue
        for service in host.services:
            if service.state == "missing":
                yield Cause(
                    id="not-installed",
                    what=f"{service.name} is not installed",
                    hosts=(host.host,),
                    evidence="",
                    fix=BOOTSTRAP,
                )
            elif service.state != "active":
                evidence = f"it is {service.state}"
                yield Cause(
                    id="stopped",
                    what=f"{service.name} is not running",
                    hosts=(host.host,),
                    evidence=evidence,
                    fix="mesosctl start-cluster",
                )
            elif not service.enabled:
                evidence = "it would not start after a reboot"
                yield Cause(
                    id="disabled",
                    what=f"{service.name} is disabled",
                    hosts=(host.host,),
                    evidence=evidence,
                    fix=BOOTSTRAP,
                )


def _health(cluster: Cluster, status: ClusterStatus, explained: set[str]) -> Iterator[Cause]:
    """Components that are not healthy although their hosts have no problem listed above."""
    unasked = frozenset(host.host for host in status.hosts if host.failure)
    for component in COMPONENTS:
        health = status.healths.get(component.probe.summary_key)
        hosts = tuple(host.name for host in cluster.with_role(component.role))
        if not health or health.healthy or explained.intersection(hosts):
            continue
        if component.probe.is_symptom(health, status.healths) or _only_misses_agents(cluster, health, explained):
            continue

        description = health.describe(unasked)
        restart = f"mesosctl logs {component.service} shows why; mesosctl restart {component.service} restarts it"
        yield Cause(
            id=f"{component.role}-unhealthy",
            what=f"{component.title} not healthy",
            hosts=hosts,
            evidence="; ".join(filter(None, (description.trouble, description.verdict, *description.details))),
            fix=component.probe.fix(health) or restart,
        )


def _only_misses_agents(cluster: Cluster, health: Health, explained: set[str]) -> bool:
    """Whether this is about masters that would be healthy with the agents that are already listed."""
    if not isinstance(health, Masters):
        return False
    absent = [host for host in cluster.with_role(Role.AGENT) if host.name in explained]
    return replace(health, agents=health.agents + len(absent)).healthy


def _orphans(status: ClusterStatus) -> Iterator[Cause]:
    """Frameworks that are gone. Marathon is not among them while it is listed as a cause of its own."""
    masters, marathons = status.healths.get("masters"), status.healths.get("marathon")
    address = masters.address if isinstance(masters, Masters) else "MASTER"
    for host in status.hosts:
        state = host.standings.get(Role.MASTER)
        if not isinstance(state, MasterState):
            continue
        ownerless = state.disconnected
        if marathons and not marathons.healthy and "marathon" not in (state.subscribed or ()):
            ownerless -= 1
        if ownerless > 0:
            evidence = f"{plural(state.disconnected, 'framework')} disconnected; {address}/frameworks has the ids"
            fix = (
                "start the framework again. Or end its tasks: for a Marathon that lost its state with `mesosctl "
                f"recover without-backup --end-tasks`, for another framework with a POST to {address}/teardown"
            )
            yield Cause(id="no-owner", what="tasks without an owner", hosts=(host.host,), evidence=evidence, fix=fix)


def _merged(cluster: Cluster, causes: Iterable[Cause]) -> list[Cause]:
    """Merge the same cause on several hosts."""
    hosts_by_cause: dict[tuple[str, str, str, str], list[str]] = {}
    for cause in causes:
        hosts = hosts_by_cause.setdefault((cause.id, cause.what, cause.evidence, cause.fix), [])
        hosts += [host for host in cause.hosts if host not in hosts]
    order = {host.name: place for place, host in enumerate(cluster.hosts)}
    return [
        Cause(
            id=id,
            what=what,
            hosts=tuple(sorted(hosts, key=lambda name: order.get(name, -1))),
            evidence=evidence,
            fix=fix,
        )
        for (id, what, evidence, fix), hosts in hosts_by_cause.items()
    ]


def _list(addresses: Iterable[str]) -> str:
    return ", ".join(sorted(addresses))

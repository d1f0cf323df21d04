"""Finds out why a cluster is not healthy: causes first, each with its evidence and the command that fixes it.

It works on the results of the preflight check and of `status`. Problems that another cause explains are left out: a
service on a full disk, or a quorum that is lost because its hosts cannot be reached.
"""

from __future__ import annotations

import base64
import shlex
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from cryptography import x509

from mesosctl.engine.failure_causes import NO_SPACE
from mesosctl.engine.probe import ask
from mesosctl.engine.run import Run
from mesosctl.facts import Facts
from mesosctl.facts.mesos import Configured
from mesosctl.inspection import unfinished_upgrade
from mesosctl.inspection.status import ClusterStatus
from mesosctl.model import Cluster, Role
from mesosctl.model.state import ClusterState
from mesosctl.problems import Problem, Severity, merged
from mesosctl.security import vault
from mesosctl.support.text import SHOWN, plural
from mesosctl.tasks.common import configuration_directory, set_aside
from mesosctl.tasks.component import Component
from mesosctl.tasks.components import COMPONENTS
from mesosctl.tasks.ingress import acme
from mesosctl.tasks.mesos.agent import DOCKER_STOPPED, NOT_MOUNTED
from mesosctl.tasks.mesos.master import Masters, MasterState
from mesosctl.tasks.monitoring.certificate_expiry import renewal
from mesosctl.tasks.safety_checks import authority, zookeeper_members, zookeeper_split
from mesosctl.tasks.status import Health
from mesosctl.tasks.zookeeper.component import Ensemble, EnsembleVerdict
from mesosctl.tasks.zookeeper.members import emptied, server_data

EXPIRES_SOON = timedelta(days=14)
BOOTSTRAP = "mesosctl bootstrap"
CHECKS = {
    "ssh": "unreachable",
    "sudo": "no root access",
    "address": "wrong address",
    "clock-skew": "wrong clock",
    "ports": "port taken",
    "node-ports": "blocked connections",
    "cgroups": "no control groups",
    "names": "names do not resolve",
    "proxy": "the proxy refuses the login",
}
"""The preflight checks whose errors keep a running cluster from its work, in this order and with their titles."""
COMMANDS = {
    NO_SPACE: "`mesosctl exec --limit {hosts} 'du -h /var | sort -h | tail'` shows the largest folders",
    "clock-skew": "`mesosctl check --fix --limit {hosts}` starts one if none is running",
    "ports": "`mesosctl exec --limit {hosts} ss -ltnp` shows what is listening",
    "unregistered": "`mesosctl logs mesos-agent --limit {hosts}` shows why",
}
"""Commands that help with causes whose fix is the operator's decision."""


ENDS_SOON = "certificate expires soon"


def diagnose(
    cluster: Cluster,
    facts: Mapping[str, Facts],
    findings: Iterable[Problem],
    status: ClusterStatus,
    now: datetime | None = None,
    certificates: Mapping[str, str] | None = None,
) -> list[Problem]:
    """The causes, those that explain others first. `certificates` are those that the hosts have installed."""
    now = now or datetime.now(UTC)
    lost, checks = status.disasters or list(_lost_data(cluster, facts)), list(_checks(findings))
    reverted = list(_reverted(cluster, facts))
    declared = list(_certificates(cluster, now))
    causes = [
        *lost,
        *checks,
        *reverted,
        *_ensembles(cluster, facts),
        *_problems(status, _hosts([*lost, *reverted]), checks),
        *declared,
        *_installed(certificates or {}, _hosts(declared), now),
        *_paths(cluster, facts),
    ]
    if not status.disasters:  # the rest would be their symptoms
        causes += _services(status, faulty_hosts(causes))
        causes += _agents(status, faulty_hosts(causes))
        causes += _health(cluster, status, faulty_hosts(causes))
        causes += _orphans(status)
        causes += unfinished_upgrade.problems(status.hosts)
    return [_with_command(_in_inventory_order(cluster, cause)) for cause in merged(causes)]


def faulty_hosts(causes: Iterable[Problem]) -> set[str]:
    """The hosts on which something is broken already. A certificate that has yet to expire breaks nothing."""
    return _hosts(cause for cause in causes if cause.title != ENDS_SOON)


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


def _hosts(causes: Iterable[Problem]) -> set[str]:
    return {host for cause in causes for host in cause.hosts}


def _with_command(cause: Problem) -> Problem:
    command = COMMANDS.get(cause.id, "").format(hosts=",".join(cause.hosts[:SHOWN]))
    return replace(cause, fix="; ".join(filter(None, (cause.fix, command))))


def _lost_data(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """ZooKeeper servers without the data that they had."""
    kept = any(server_data(cluster, host_facts).commits for host_facts in facts.values())
    for directory, names in emptied(cluster, facts).items():
        evidence = f"{directory} is empty" + ("; other servers have the data" if kept else "")
        fix = f"{BOOTSTRAP}, then mesosctl start-cluster" if kept else zookeeper_members.RESTORE
        yield Problem("zookeeper-data", tuple(names), evidence, fix, title="ZooKeeper has lost its data")


def _reverted(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    if hosts := authority.behind(cluster, facts):
        yield Problem(authority.RETIRED_SECRETS, hosts, authority.BEHIND, BOOTSTRAP, title="outdated secrets")


def _checks(findings: Iterable[Problem]) -> Iterator[Problem]:
    errors = [finding for finding in findings if finding.severity is Severity.ERROR]
    return (replace(error, title=title) for id, title in CHECKS.items() for error in errors if error.id == id)


def _problems(status: ClusterStatus, explained: set[str], checks: Iterable[Problem]) -> Iterator[Problem]:
    """Full and missing disks, and services that keep exiting; not those that exit because of a disk or a port that is
    taken, or on hosts whose trouble is explained."""
    failed = {(check.id, name) for check in checks for name in check.hosts}
    for host in status.hosts:
        of_disks = [problem for problem in host.problems if problem.id in (NO_SPACE, NOT_MOUNTED)]
        for problem in of_disks or ([] if host.host in explained else host.problems):
            # `work_causes` names these last, because they explain nothing else on the host.
            comes_last = problem.id in (acme.CAUSE, set_aside.CAUSE, DOCKER_STOPPED)
            if not comes_last and (problem.symptom_of, host.host) not in failed:
                yield problem


def _certificates(cluster: Cluster, now: datetime) -> Iterator[Problem]:
    """Of the certificates that this machine would install."""
    if cluster.secure:
        yield from _of_vault(cluster, now)
    elif tls := cluster.mesos.tls:
        fix = f"replace {tls.certificate}, then {BOOTSTRAP}"
        for host in cluster.hosts:
            if host.certificate:
                yield from _certificate(host.certificate, host.name, fix, now)


def _of_vault(cluster: Cluster, now: datetime) -> Iterator[Problem]:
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
        yield Problem("moving", (), evidence, "mesosctl secure", title="not completely secured")
    if stored and stored.rotating:
        evidence = "passwords that are being replaced are still accepted"
        command = "mesosctl recover secrets" if stored.is_recovering else "mesosctl secure --rotate"
        yield Problem("rotation", (), evidence, command, title="unfinished rotation")


def _installed(certificates: Mapping[str, str], explained: set[str], now: datetime) -> Iterator[Problem]:
    for name, pem in certificates.items():
        if name not in explained:
            yield from _certificate(pem, name, BOOTSTRAP, now)


def _certificate(pem: str, host: str, fix: str, now: datetime) -> Iterator[Problem]:
    try:
        end = x509.load_pem_x509_certificate(pem.encode()).not_valid_after_utc
    except ValueError as error:
        yield Problem("certificate", (host,), str(error), fix, title="invalid certificate")
        return
    if cause := _ending(end, host, fix, now):
        yield cause


def _ending(end: datetime, host: str, fix: str, now: datetime) -> Problem | None:
    if end - now > EXPIRES_SOON:
        return None
    what = "expired certificate" if end <= now else ENDS_SOON
    return Problem("certificate", (host,), f"valid until {end:%Y-%m-%d}", fix, title=what)


def _ensembles(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Servers that are configured for another ensemble than the inventory declares."""
    ensemble = {host.address.strip("[]") for host in cluster.with_role(Role.ZOOKEEPER)}
    split = {name: refusal for refusal in zookeeper_split.refusals(cluster, facts) for name in refusal.hosts}
    for name, host_facts in facts.items():
        peers = {peer.address.strip("[]") for peer in host_facts.zookeeper.peers.values()}
        if name in split:
            yield replace(split[name], id="ensemble", title="split from the ensemble")
        elif cluster.host(name).has(Role.ZOOKEEPER) and peers and peers != ensemble:
            evidence = f"zoo.cfg has the servers {_list(peers)}, the inventory {_list(ensemble)}"
            yield Problem("ensemble", (name,), evidence, BOOTSTRAP, title="configured for another ensemble")


def _paths(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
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
                yield Problem(
                    "zk-path", (name,), f"{role} uses {path}, the inventory declares {declared}", fix, title=what
                )
    known = {"", cluster.mesos.zk_path, *(program.zk_path for program in configured(Role.MASTER).values())}
    for role in (Role.AGENT, Role.MARATHON):
        for name, program in configured(role).items():
            if program.masters_path not in known:
                evidence = f"{role} looks for the masters at {program.masters_path}, not at {cluster.mesos.zk_path}"
                yield Problem("zk-path", (name,), evidence, BOOTSTRAP, title=what)


def _agents(status: ClusterStatus, explained: set[str]) -> Iterator[Problem]:
    """Agents that run, and are not registered although a master leads."""
    masters = status.healths.get("masters")
    if not (isinstance(masters, Masters) and masters.leaders):
        return
    for host in status.hosts:
        standing = host.standings.get(Role.AGENT)
        if standing and not standing.state.works and host.host not in explained:
            evidence = f"it is running, but the leading master on {masters.leaders[0]} does not list it"
            yield Problem("unregistered", (host.host,), evidence, title="agent is not registered")


def _services(status: ClusterStatus, explained: set[str]) -> Iterator[Problem]:
    """Services that do not run, on hosts without another problem."""
    for host in status.hosts:
        if host.host in explained:
            continue
        for service in host.services:
            if service.state == "missing":
                yield Problem("not-installed", (host.host,), "", BOOTSTRAP, title=f"{service.name} is not installed")
            elif service.state != "active":
                evidence = f"it is {service.state}"
                yield Problem(
                    "stopped", (host.host,), evidence, "mesosctl start-cluster", title=f"{service.name} is not running"
                )
            elif not service.enabled:
                evidence = "it would not start after a reboot"
                yield Problem("disabled", (host.host,), evidence, BOOTSTRAP, title=f"{service.name} is disabled")


def _health(cluster: Cluster, status: ClusterStatus, explained: set[str]) -> Iterator[Problem]:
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
        sound = _sound_hosts(component, status)
        restart = f"mesosctl logs {component.service} shows why; mesosctl restart {component.service} restarts it"
        yield Problem(
            f"{component.role}-unhealthy",
            tuple(name for name in hosts if name not in sound),
            "; ".join(filter(None, (description.trouble, description.verdict, *description.details))),
            component.probe.fix(health) or restart,
            title=f"{component.title} not healthy",
        )


def _sound_hosts(component: Component, status: ClusterStatus) -> set[str]:
    standings = {host.host: host.standings.get(component.role) for host in status.hosts}
    return {name for name, standing in standings.items() if standing and not component.probe.is_at_fault(standing)}


def _only_misses_agents(cluster: Cluster, health: Health, explained: set[str]) -> bool:
    """Whether this is about masters that would be healthy with the agents that are already listed."""
    if not isinstance(health, Masters):
        return False
    absent = [host for host in cluster.with_role(Role.AGENT) if host.name in explained]
    return replace(health, agents=health.agents + len(absent)).healthy


def _orphans(status: ClusterStatus) -> Iterator[Problem]:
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
            yield Problem("no-owner", (host.host,), evidence, fix, title="tasks without an owner")


def _in_inventory_order(cluster: Cluster, cause: Problem) -> Problem:
    order = {host.name: place for place, host in enumerate(cluster.hosts)}
    return replace(cause, hosts=tuple(sorted(cause.hosts, key=lambda name: order.get(name, -1))))


def _list(addresses: Iterable[str]) -> str:
    return ", ".join(sorted(addresses))

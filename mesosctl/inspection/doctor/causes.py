"""Works out why a cluster is unhealthy, for `mesosctl doctor`.

There are three inputs: the hosts' facts, the problems that `mesosctl check` has found (`findings`), and the result of
`mesosctl status` (`status`). `run.py` collects these inputs.

The output is a list of "causes". A cause is a `Problem`, with evidence and a fix, that is not merely a symptom of
another problem. For example, if a service fails because its disk is full, only the disk is a cause. To filter out
symptoms, many functions here get `explained_hosts`, the names of the hosts that already have a cause.
"""

import base64
import shlex
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from cryptography import x509

from mesosctl.engine.failure_causes import NO_SPACE, REPAIR_DATA
from mesosctl.engine.probe import ask
from mesosctl.engine.run import Run
from mesosctl.facts import Facts
from mesosctl.facts.mesos import ServiceConfiguration
from mesosctl.inspection.doctor import unfinished_upgrade
from mesosctl.inspection.status.status import ClusterStatus
from mesosctl.model import Cluster, Role
from mesosctl.model.state import ClusterState
from mesosctl.problems import Problem, Severity, merge_problems
from mesosctl.security import vault
from mesosctl.security.certificates import read_expiry
from mesosctl.support.refused_logins import is_refused_login
from mesosctl.support.text import MAX_LISTED_NAMES, plural
from mesosctl.tasks.common import configuration_directory, set_aside
from mesosctl.tasks.component import Component
from mesosctl.tasks.components import COMPONENTS
from mesosctl.tasks.ingress import acme
from mesosctl.tasks.mesos.agent import DOCKER_STOPPED, NOT_MOUNTED
from mesosctl.tasks.mesos.master import MastersHealth, MasterState
from mesosctl.tasks.mesos.package import find_installed_runtime
from mesosctl.tasks.safety_checks import authority, zookeeper_members, zookeeper_split
from mesosctl.tasks.status import Health
from mesosctl.tasks.zookeeper import divergence, outsiders
from mesosctl.tasks.zookeeper.component import Ensemble, EnsembleVerdict
from mesosctl.tasks.zookeeper.members import find_emptied_servers, get_server_data

EXPIRES_SOON = timedelta(days=14)
BOOTSTRAP = "mesosctl bootstrap"
CHECK_TITLES = {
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
"""The findings of `mesosctl check` that stop a running cluster from working. Each id maps to the title to show.

The findings are reported in this order.
"""
DIAGNOSTIC_COMMANDS = {
    NO_SPACE: "`mesosctl exec --limit {hosts} 'du -h /var | sort -h | tail'` shows the largest folders",
    "clock-skew": "`mesosctl check --fix --limit {hosts}` starts one if none is running",
    "ports": "`mesosctl exec --limit {hosts} ss -ltnp` shows what is listening",
    "unregistered": "`mesosctl logs mesos-agent --limit {hosts}` shows why",
}
"""For causes that have no single fix, a command that helps the operator to investigate. The key is the cause's id."""


EXPIRES_SOON_TITLE = "certificate expires soon"
"""The title of the cause for a certificate that expires soon. Unlike other causes, it has not broken anything yet."""


def diagnose(
    cluster: Cluster,
    facts: Mapping[str, Facts],
    findings: Iterable[Problem],
    status: ClusterStatus,
    now: datetime | None = None,
    certificates: Mapping[str, str] | None = None,
) -> list[Problem]:
    """Return the causes of a cluster's trouble. A cause that can lead to other causes is listed before them.

    `findings` come from `mesosctl check`. `certificates` has the certificate that is installed on each host, as PEM.
    """
    now = now or datetime.now(UTC)
    zookeeper_losses = status.disasters or list(_find_emptied_zookeepers(cluster, facts))
    check_errors = [_retitle_refused_login(error, status) for error in _select_check_errors(findings)]
    outdated_secrets = list(_find_outdated_secrets(cluster, facts))
    incomplete_runtimes = list(_find_incomplete_runtimes(cluster, facts))
    unreadable = [host.host for host in status.hosts if any(problem.fix == REPAIR_DATA for problem in host.problems)]
    zookeeper_outsiders = list(outsiders.find_problems(cluster, facts, unreadable))
    explained_hosts = _collect_hosts([*zookeeper_losses, *zookeeper_outsiders, *outdated_secrets, *incomplete_runtimes])
    certificate_causes = list(_check_declared_certificates(cluster, now))

    # First come the causes that can make services fail.
    causes = [
        *zookeeper_losses,
        *zookeeper_outsiders,
        *check_errors,
        *outdated_secrets,
        *_check_ensemble_members(cluster, facts),
        *divergence.find_problems(cluster, facts),
        *incomplete_runtimes,
        *_select_host_problems(status, explained_hosts, check_errors),
        *certificate_causes,
        *_check_installed_certificates(certificates or {}, _collect_hosts(certificate_causes), now),
        *_check_zookeeper_paths(cluster, facts),
    ]

    # Then come the failures of services, on the hosts that have no cause so far. These checks are skipped if ZooKeeper
    # has lost its data or its quorum, because all such failures would be symptoms of that loss.
    if not status.disasters:
        causes += _check_services(status, find_faulty_hosts(causes))
        causes += _find_unregistered_agents(status, find_faulty_hosts(causes))
        causes += _check_component_health(cluster, status, find_faulty_hosts(causes))
        causes += _find_disconnected_frameworks(status)
        causes += unfinished_upgrade.find_problems(status.hosts)

    return [_add_diagnostic_command(_sort_hosts(cluster, cause)) for cause in merge_problems(causes)]


def find_faulty_hosts(causes: Iterable[Problem]) -> set[str]:
    """Return the hosts on which these causes have broken something. A certificate that expires soon does not count."""
    return _collect_hosts(cause for cause in causes if cause.title != EXPIRES_SOON_TITLE)


def describe_effects(status: ClusterStatus) -> list[str]:
    """Return the consequences of ZooKeeper's failure for the whole cluster, as lines of text, or an empty list."""
    ensemble = status.healths.get("ensemble")
    if status.disasters:
        return ["Running tasks are not affected, but none of them is replaced if it exits"]
    if isinstance(ensemble, Ensemble) and ensemble.verdict is EnsembleVerdict.NO_QUORUM:
        return ["ZooKeeper has lost its quorum: tasks keep running, but none is started or replaced"]
    if isinstance(ensemble, Ensemble) and ensemble.verdict is EnsembleVerdict.SPLIT:
        return [f"ZooKeeper has more than one leader ({', '.join(ensemble.leaders)}): their data are diverging"]
    return []


def fetch_installed_certificates(run: Run) -> dict[str, str]:
    """Return the certificate that is installed on each host, as PEM.

    The copy on this machine is not enough, because a host may have missed a renewal.
    """
    if not run.cluster.mesos.tls:
        return {}
    path = shlex.quote(f"{configuration_directory(run.cluster)}/certificate.pem")
    # The shell function `tell KEY VALUE` sends a value back to mesosctl.
    answers = ask(run, "certificates", lambda host: f'tell pem "$(base64 -w 0 {path} 2>/dev/null)"\n')
    encoded = {name: answer.first("pem") for name, answer in answers.items()}
    return {name: base64.b64decode(text).decode(errors="replace") for name, text in encoded.items() if text}


def _collect_hosts(causes: Iterable[Problem]) -> set[str]:
    return {host for cause in causes for host in cause.hosts}


def _add_diagnostic_command(cause: Problem) -> Problem:
    """Return the cause with its command from `DIAGNOSTIC_COMMANDS`, if any, appended to the fix."""
    command = DIAGNOSTIC_COMMANDS.get(cause.id, "").format(hosts=",".join(cause.hosts[:MAX_LISTED_NAMES]))
    return replace(cause, fix="; ".join(filter(None, (cause.fix, command))))


def _find_emptied_zookeepers(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield a cause for ZooKeeper servers whose data directory once had data, and is empty now."""
    is_data_left = any(get_server_data(cluster, host_facts).commits for host_facts in facts.values())
    for directory, names in find_emptied_servers(cluster, facts).items():
        evidence = f"{directory} is empty" + ("; other servers have the data" if is_data_left else "")
        fix = f"{BOOTSTRAP}, then mesosctl start-cluster" if is_data_left else zookeeper_members.RESTORE_ADVICE
        yield Problem("zookeeper-data", tuple(names), evidence, fix, title="ZooKeeper has lost its data")


def _find_outdated_secrets(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield a cause for the hosts that have missed a rotation of the cluster's secrets, and still use the old
    secrets.
    """
    if hosts := authority.find_hosts_behind(cluster, facts):
        yield Problem(
            authority.RETIRED_SECRETS, hosts, authority.HOST_BEHIND_MESSAGE, BOOTSTRAP, title="outdated secrets"
        )


def _select_check_errors(findings: Iterable[Problem]) -> Iterator[Problem]:
    """Yield the findings that are errors and are listed in `CHECK_TITLES`, in the order of that table.

    A finding gets its title from the table, unless it has a more precise title already.
    """
    errors = [finding for finding in findings if finding.severity is Severity.ERROR]
    for id, title in CHECK_TITLES.items():
        yield from (replace(error, title=error.title or title) for error in errors if error.id == id)


def _retitle_refused_login(error: Problem, status: ClusterStatus) -> Problem:
    """Return the error with another title if it is about hosts that are up, but have refused the SSH login."""
    refusing_hosts = {host.host for host in status.hosts if is_refused_login(host.failure)}
    is_refusal = error.id == "ssh" and refusing_hosts.issuperset(error.hosts)
    return replace(error, title="login refused") if is_refusal else error


def _find_incomplete_runtimes(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    for name, host_facts in facts.items():
        runtime = find_installed_runtime(cluster, host_facts)
        if runtime and runtime.missing_file:
            evidence = f"{runtime.missing_file} is missing"
            yield Problem("not-installed", (name,), evidence, BOOTSTRAP, title="the runtime is incomplete")


def _select_host_problems(
    status: ClusterStatus, explained_hosts: set[str], check_errors: Iterable[Problem]
) -> Iterator[Problem]:
    """Yield the problems that `mesosctl status` has found on each host, such as services that keep exiting.

    Symptoms are left out:

    - On a host with a full or unmounted disk, only the disk's problem is reported.
    - For any other host in `explained_hosts`, nothing is reported.
    - A problem is omitted if one of the `check_errors` on the same host explains it, such as a port that is in use.
    """
    failed_checks = {(check.id, name) for check in check_errors for name in check.hosts}
    for host in status.hosts:
        disk_problems = [problem for problem in host.problems if problem.id in (NO_SPACE, NOT_MOUNTED)]
        if not disk_problems and host.host in explained_hosts:
            continue

        for problem in disk_problems or host.problems:
            # Three kinds of problem cannot explain any other problem, so `work_causes.py` lists them at the end
            # instead. They are a failed order of an ACME certificate, stored data that a server has set aside as
            # unusable, and a stopped Docker engine.
            comes_last = problem.id in (acme.CAUSE, set_aside.CAUSE, DOCKER_STOPPED)
            if not comes_last and (problem.symptom_of, host.host) not in failed_checks:
                yield problem


def _check_declared_certificates(cluster: Cluster, now: datetime) -> Iterator[Problem]:
    """Yield a cause for each expired, expiring or invalid certificate among those that this machine would install."""
    if cluster.secure:
        yield from _check_vault(cluster, now)
    elif tls := cluster.mesos.tls:
        fix = f"replace {tls.certificate}, then {BOOTSTRAP}"
        for host in cluster.hosts:
            if host.certificate:
                yield from _check_certificate(host.certificate, host.name, fix, now)


def _check_vault(cluster: Cluster, now: datetime) -> Iterator[Problem]:
    """Yield the causes in this machine's vault.

    Three things are reported: certificates that expire, an unfinished run of `mesosctl secure`, and an unfinished
    rotation of the passwords.
    """
    stored = vault.read(ClusterState(cluster.state_dir))
    for name, certificate in stored.hosts.items() if stored else ():
        expiry = datetime.fromtimestamp(certificate.until, UTC)
        ends_with_ca = stored and expiry >= read_expiry(stored.generations[0].authority)
        if cause := _check_expiry(expiry, name, "mesosctl secure --rotate" if ends_with_ca else BOOTSTRAP, now):
            yield cause

    if cluster.moving:
        evidence = "the inventory has `secure: moving`: requests without a password are still accepted"
        yield Problem("moving", (), evidence, "mesosctl secure", title="not completely secured")
    if stored and stored.rotating:
        evidence = "passwords that are being replaced are still accepted"
        command = "mesosctl recover secrets" if stored.is_recovering else "mesosctl secure --rotate"
        yield Problem("rotation", (), evidence, command, title="unfinished rotation")


def _check_installed_certificates(
    certificates: Mapping[str, str], explained_hosts: set[str], now: datetime
) -> Iterator[Problem]:
    for name, pem in certificates.items():
        if name not in explained_hosts:
            yield from _check_certificate(pem, name, BOOTSTRAP, now)


def _check_certificate(pem: str, host: str, fix: str, now: datetime) -> Iterator[Problem]:
    try:
        expiry = x509.load_pem_x509_certificate(pem.encode()).not_valid_after_utc
    except ValueError as error:
        yield Problem("certificate", (host,), str(error), fix, title="invalid certificate")
        return
    if cause := _check_expiry(expiry, host, fix, now):
        yield cause


def _check_expiry(expiry: datetime, host: str, fix: str, now: datetime) -> Problem | None:
    """Return a cause if a certificate has expired or will expire soon, and otherwise None."""
    if expiry - now > EXPIRES_SOON:
        return None
    title = "expired certificate" if expiry <= now else EXPIRES_SOON_TITLE
    return Problem("certificate", (host,), f"valid until {expiry:%Y-%m-%d}", fix, title=title)


def _check_ensemble_members(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield a cause for each ZooKeeper server that is not in the ensemble that the inventory declares.

    Either the server has split from the ensemble, or its zoo.cfg lists the wrong servers.
    """
    ensemble = {host.address.strip("[]") for host in cluster.with_role(Role.ZOOKEEPER)}
    split = {name: refusal for refusal in zookeeper_split.find_refusals(cluster, facts) for name in refusal.hosts}

    for name, host_facts in facts.items():
        peers = {peer.address.strip("[]") for peer in host_facts.zookeeper.peers.values()}
        if name in split:
            yield replace(split[name], id="ensemble", title="split from the ensemble")
        elif cluster.host(name).has(Role.ZOOKEEPER) and peers and peers != ensemble:
            evidence = (
                f"zoo.cfg has the servers {_format_addresses(peers)}, the inventory {_format_addresses(ensemble)}"
            )
            yield Problem("ensemble", (name,), evidence, BOOTSTRAP, title="configured for another ensemble")


def _check_zookeeper_paths(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield a cause for each program whose path in ZooKeeper differs from the inventory.

    Two kinds of paths are checked. `zk_path` is where a master or Marathon keeps its own state. `masters_path` is where
    an agent or Marathon looks for the masters.
    """

    def list_programs(role: Role) -> dict[str, ServiceConfiguration]:
        """Return the current configuration of a role's program on each host that has it."""
        programs = {
            name: getattr(host_facts.mesos, role) for name, host_facts in facts.items() if cluster.host(name).has(role)
        }
        return {name: program for name, program in programs.items() if program}

    title = "wrong path in ZooKeeper"
    # Changing `zk_path` loses the stored state. So `bootstrap` refuses that change, unless the operator passes
    # `--accept` with the id of the safety check. The fix therefore quotes that id.
    for role, key, declared, check_id in (
        (Role.MASTER, "mesos", cluster.mesos.zk_path, "mesos-registry"),
        (Role.MARATHON, "marathon", cluster.marathon.zk_path, "marathon-zk-path"),
    ):
        paths = {name: program.zk_path for name, program in list_programs(role).items() if program.zk_path}
        host_count = len(cluster.with_role(role))
        most_agree = list(paths.values()).count(declared) > host_count / 2
        for name, path in paths.items():
            if path != declared:
                fix = f"`{BOOTSTRAP} --accept {check_id}` gives up what is stored at {path}"
                # Unless most hosts use the declared path, it may be the inventory that is wrong.
                if not most_agree:
                    fix = f"if the cluster's state is there, set `{key}.zk_path: {path}` in the inventory; {fix}"
                yield Problem(
                    "zk-path", (name,), f"{role} uses {path}, the inventory declares {declared}", fix, title=title
                )

    # A master that uses a wrong path has been reported above. Do not also report the agents and Marathons that look for
    # the masters at that same path.
    known_paths = {"", cluster.mesos.zk_path, *(program.zk_path for program in list_programs(Role.MASTER).values())}
    for role in (Role.AGENT, Role.MARATHON):
        for name, program in list_programs(role).items():
            if program.masters_path not in known_paths:
                evidence = f"{role} looks for the masters at {program.masters_path}, not at {cluster.mesos.zk_path}"
                yield Problem("zk-path", (name,), evidence, BOOTSTRAP, title=title)


def _find_unregistered_agents(status: ClusterStatus, explained_hosts: set[str]) -> Iterator[Problem]:
    """Yield a cause for each agent that is running, but is not registered although a master leads."""
    masters = status.healths.get("masters")
    if not (isinstance(masters, MastersHealth) and masters.leaders):
        return

    for host in status.hosts:
        standing = host.standings.get(Role.AGENT)
        if standing and not standing.state.works and host.host not in explained_hosts:
            evidence = f"it is running, but the leading master on {masters.leaders[0]} does not list it"
            yield Problem("unregistered", (host.host,), evidence, title="agent is not registered")


def _check_services(status: ClusterStatus, explained_hosts: set[str]) -> Iterator[Problem]:
    """Yield a cause for each service that is missing, stopped or disabled, on hosts without another cause."""
    for host in status.hosts:
        if host.host in explained_hosts:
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


def _check_component_health(cluster: Cluster, status: ClusterStatus, explained_hosts: set[str]) -> Iterator[Problem]:
    """Yield a cause for each unhealthy component, unless a cause on its hosts or in another component explains that."""
    unreachable = frozenset(host.host for host in status.hosts if host.failure)
    for component in COMPONENTS:
        # `component.probe` describes how `mesosctl status` queries the component and interprets the answers.
        health = status.healths.get(component.probe.summary_key)
        hosts = tuple(host.name for host in cluster.with_role(component.role))
        if not health or health.healthy or explained_hosts.intersection(hosts):
            continue
        if component.probe.is_symptom(health, status.healths) or _only_misses_agents(cluster, health, explained_hosts):
            continue

        description = health.describe(unreachable)
        healthy_hosts = _find_healthy_hosts(component, status)
        restart = f"mesosctl logs {component.service} shows why; mesosctl restart {component.service} restarts it"
        yield Problem(
            f"{component.role}-unhealthy",
            tuple(name for name in hosts if name not in healthy_hosts),
            "; ".join(filter(None, (description.trouble, description.verdict, *description.details))),
            component.probe.fix(health) or restart,
            title=f"{component.title} not healthy",
        )


def _find_healthy_hosts(component: Component, status: ClusterStatus) -> set[str]:
    """Return the hosts whose own report shows that they are not to blame for a component's trouble."""
    standings = {host.host: host.standings.get(component.role) for host in status.hosts}
    return {name for name, standing in standings.items() if standing and not component.probe.is_at_fault(standing)}


def _only_misses_agents(cluster: Cluster, health: Health, explained_hosts: set[str]) -> bool:
    """Whether `health` describes masters that are only unhealthy because some agents are missing for a known reason.

    The reason is known if the agent's host is in `explained_hosts`.
    """
    if not isinstance(health, MastersHealth):
        return False
    absent = [host for host in cluster.with_role(Role.AGENT) if host.name in explained_hosts]
    # Would the masters be healthy if those agents were registered?
    return replace(health, agents=health.agents + len(absent)).healthy


def _find_disconnected_frameworks(status: ClusterStatus) -> Iterator[Problem]:
    """Yield a cause if a master has disconnected frameworks, so that nobody manages those frameworks' tasks.

    A disconnected Marathon does not count if it is also unhealthy, because an unhealthy Marathon is reported
    separately.
    """
    marathons = status.healths.get("marathon")

    for host in status.hosts:
        state = host.standings.get(Role.MASTER)
        if not isinstance(state, MasterState):
            continue

        unexplained_count = state.disconnected
        is_marathon_disconnected = marathons and not marathons.healthy and "marathon" not in (state.subscribed or ())
        if is_marathon_disconnected:
            unexplained_count -= 1

        if unexplained_count > 0:
            evidence = f"{plural(state.disconnected, 'framework')} disconnected"
            fix = "start the framework again; `mesosctl framework list` shows which it is"
            yield Problem("no-owner", (host.host,), evidence, fix, title="tasks without an owner")


def _sort_hosts(cluster: Cluster, cause: Problem) -> Problem:
    """Return the cause with its hosts in the order of the inventory."""
    order = {host.name: position for position, host in enumerate(cluster.hosts)}
    return replace(cause, hosts=tuple(sorted(cause.hosts, key=lambda name: order.get(name, -1))))


def _format_addresses(addresses: Iterable[str]) -> str:
    return ", ".join(sorted(addresses))

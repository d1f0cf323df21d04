"""Finds the problems for `mesosctl doctor` that only show when the cluster tries to run apps.

Most causes here come from two sources. The first source is the *probes*, which are test tasks that `doctor` launches on
the agents. The second source is `status.troubled_apps`, which has Marathon's diagnoses of the apps that do not work.

A diagnosis has a field `cause` too, but that field is only a short code such as "resources". The text here calls that
code the app's *reason*.

An app that is broken through its own fault is not a cause. `doctor` only lists the app, and the cluster stays healthy.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.inspection.doctor.causes import EXPIRES_SOON_TITLE
from mesosctl.inspection.probes.agent_probes import AgentProbe, ProbeVerdict
from mesosctl.inspection.status.status import ClusterStatus
from mesosctl.model import Cluster, Role
from mesosctl.problems import Problem, Severity
from mesosctl.shared.lost_data import advise_on_lost_volume
from mesosctl.shared.marathon_model.answers.diagnosis import AppStatus, Diagnosis
from mesosctl.shared.marathon_model.answers.serving import UrlReason
from mesosctl.support.expiry import AUTHORITY, BROWSER, KEYSTORE
from mesosctl.support.text import MAX_LISTED_NAMES, join_first_lines, list_some, printable
from mesosctl.tasks.common import agent_hostname, set_aside
from mesosctl.tasks.ingress import acme
from mesosctl.tasks.marathon import secret_keys
from mesosctl.tasks.mesos.agent import DOCKER_STOPPED, suggest_starting_docker
from mesosctl.tasks.mesos.master import MastersHealth, MasterState
from mesosctl.tasks.monitoring.certificate_expiry import report_expiring_certificates
from mesosctl.tasks.ports import list_outgoing_connections

JOB_BLOCKED = "job-blocked"

_RUNTIME_FAULT = re.compile(
    r"namespace \{.*\} does not exist|failed to start shim|unable to retrieve OCI runtime error"
    r"|OCI runtime create failed: \S+ did not terminate successfully"
)
"""Matches Docker's errors for a runc or containerd that is too old, missing or crashing. They have no error codes."""
_LACK_OF_AGENTS_REASONS = ("resources", "ports", "constraint", "no-offers")
"""The reasons for waiting that one more agent might remove."""
_OWN_FAULTS = (
    "port-closed",
    *("constraint", "resources", "ports", "role", "gpus-reserved", "secret", "set-aside"),
    *(UrlReason.BAD_LABEL, UrlReason.TAKEN, UrlReason.PORT_NOT_ALLOWED, UrlReason.OTHER_GROUP),
    *(UrlReason.NO_HTTPS, UrlReason.NO_TASKS, UrlReason.TASKS_UNREACHABLE),
)
"""The reasons that are the app's own fault, because they follow from its definition.

If an app waits or cannot be reached for any other reason, that is the cluster's fault.
"""


def list_drained_agents(status: ClusterStatus) -> tuple[str, ...]:
    """Return the agents that are drained or being drained."""
    masters = status.healths.get("masters")
    return (*masters.drained, *masters.draining) if isinstance(masters, MastersHealth) else ()


def find_apps_awaiting_agents(cluster: Cluster, status: ClusterStatus) -> Iterator[Problem]:
    """Yield causes for apps that wait for an agent which is drained, or is no longer in the inventory.

    An app may wait because its volume is on that agent. It may also wait because no other agent has room for it.
    """
    agents = {name for host in cluster.with_role(Role.AGENT) for name in host.aliases}
    awaiting_volume = [app for app in status.troubled_apps if app.cause == "volume"]
    awaiting_room = [app for app in status.troubled_apps if app.cause in _LACK_OF_AGENTS_REASONS]

    for host in sorted({host for app in awaiting_volume for host in app.hosts}):
        apps = [app for app in awaiting_volume if host in app.hosts]
        if host in list_drained_agents(status):
            yield _make_app_cause(
                "drained-volume", "a drained agent holds a volume", (host,), apps, f"mesosctl undrain {host}"
            )
        elif host not in agents:
            ways_back = advise_on_lost_volume(apps[0].id, is_given_up=False)
            fix = f"{ways_back}. To bring the host back, add it to the inventory again"
            yield _make_app_cause("lost-volume", "a volume is outside the cluster", (host,), apps, fix)

    if awaiting_room and (hosts := list_drained_agents(status)):
        fix = (
            f"if the maintenance is over: {'; '.join(f'mesosctl undrain {host}' for host in hosts[:MAX_LISTED_NAMES])}"
        )
        yield _make_app_cause("drained", "apps wait while an agent is drained", hosts, awaiting_room, fix)


def find_stopped_docker_engines(
    cluster: Cluster, facts: Mapping[str, Facts], status: ClusterStatus
) -> Iterator[Problem]:
    """Yield a cause for agents that accept Docker tasks while their engine is stopped.

    The probes do not notice a stopped engine, because their tasks use no image. If mesosctl does not manage Docker
    (`docker.source: none`), the operator may have stopped the engine on purpose. Such an engine is only reported once
    it makes an app fail or wait.
    """
    failing = {host for app in status.troubled_apps if app.cause in ("launch", "docker") for host in app.hosts}
    hosts = []
    for host in cluster.with_role(Role.AGENT):
        if host.name not in facts or "docker" not in cluster.agent(host).containerizers:
            continue
        engine = facts[host.name].docker_engine
        is_needed = cluster.docker.source != "none" or agent_hostname(cluster, host) in failing
        is_installed = bool(engine.path)
        if is_installed and is_needed and not engine.running:
            hosts.append(host.name)

    if hosts:
        evidence = "no app with an image starts there"
        yield Problem(
            DOCKER_STOPPED, tuple(hosts), evidence, suggest_starting_docker(hosts), title="Docker is not running"
        )


def find_broken_runtimes(troubled_apps: Iterable[Diagnosis]) -> Iterator[Problem]:
    """Yield a cause for agents whose Docker engine runs, but cannot start containers."""
    apps = [app for app in troubled_apps if app.failing and _RUNTIME_FAULT.search(app.failing.error)]
    if hosts := tuple(sorted({host for app in apps for host in app.hosts})):
        fix = (
            "install versions of runc and containerd that suit this Docker; to see the present ones: "
            f"mesosctl exec --limit {hosts[0]} -- docker version"
        )
        yield _make_app_cause("container-runtime", "the host's runtime cannot start containers", hosts, apps, fix)


def find_cut_off_agents(status: ClusterStatus, explained_hosts: Collection[str]) -> Iterator[Problem]:
    """Yield a cause for agents that the master cannot reach, but whose tasks Marathon still counts.

    The hosts in `explained_hosts` already have another cause, and are skipped.
    """
    states = (host.standings.get(Role.MASTER) for host in status.hosts)
    names = (name for state in states if isinstance(state, MasterState) for name in state.cut_off)
    if hosts := tuple(name for name in dict.fromkeys(names) if name not in explained_hosts):
        evidence = "it is not connected to the master, so its tasks can be neither seen nor stopped"
        yield Problem(
            "cut-off", hosts, evidence, _explain_reconnecting(hosts[0]), title="tasks on an agent that is cut off"
        )


def find_withheld_offers(
    facts: Mapping[str, Facts], apps: Iterable[Diagnosis], agents_with_room: Sequence[str]
) -> Iterator[Problem]:
    """Yield a cause if apps get no offers, although the agents with these names have resources to spare."""
    if not agents_with_room:
        return

    title, fix = "the master withholds the free resources", "check the masters' flags, and the roles' quotas"
    whitelists = {host.mesos.master.flags.get("whitelist", "*") for host in facts.values() if host.mesos.master}
    if whitelists - {"*"}:
        fix = f"list the agents under these names in the masters' whitelist, {min(whitelists - {'*'})}"
    ids = tuple(app.id for app in apps if app.cause == "no-offers")
    evidence = printable(f"Marathon gets no offers for {list_some(ids, 'apps')}")
    yield Problem("offers-withheld", tuple(agents_with_room), evidence, fix, title=title, apps=ids)


def find_stuck_apps(
    cluster: Cluster, troubled_apps: Iterable[Diagnosis], crowded_out: Collection[str] = ()
) -> Iterator[Problem]:
    """Yield causes for correctly defined apps that cannot run. Apps with the same reason share a cause.

    The caller uses this function only if nothing else seems wrong with the cluster. `crowded_out` has the ids of the
    apps that lack resources only because other tasks are using those resources.
    """
    by_reason: dict[str, list[Diagnosis]] = {}
    for app in troubled_apps:
        if app.cause == "held":
            # "held" means that a mesosctl command keeps the app stopped. There is nothing to report here:
            # `find_held_apps_and_jobs` reports the apps that a restore holds, and other commands release their apps by
            # themselves.
            continue
        lacks_secrets = app.cause == "secret" and not secret_keys.are_used(cluster)
        is_blameless = app.status in (AppStatus.WAITING, AppStatus.UNSERVED) and app.cause not in _OWN_FAULTS
        if lacks_secrets or is_blameless or app.id in crowded_out:
            by_reason.setdefault(app.cause, []).append(app)

    for reason, apps in by_reason.items():
        hosts = tuple(sorted({host for app in apps for host in app.hosts}))
        match reason:
            case "volume":
                fix = advise_on_lost_volume(apps[0].id, is_given_up=False)
                yield _make_app_cause("missing-volume", "an agent does not offer a volume", hosts, apps, fix)
            case "unreachable":
                fix = _explain_reconnecting(hosts[0] if hosts else "HOST")
                yield _make_app_cause("cut-off", "tasks on an agent that is cut off", hosts, apps, fix)
            case "secret":
                fix = "set marathon.secrets to true in the inventory, then run: mesosctl bootstrap"
                yield _make_app_cause("secrets-off", "apps need secrets, which are turned off", hosts, apps, fix)
            case "no-offers":
                fix = "add an agent, or scale other apps down"
                yield _make_app_cause("full", "all agents are full", hosts, apps, fix)
            case "resources":
                fix = "add an agent, or scale other apps down"
                yield _make_app_cause("full", "the agents that are large enough are full", hosts, apps, fix)
            case _:
                fix = f"mesosctl app show {apps[0].id}"
                yield _make_app_cause("apps-stuck", "apps are stuck because of the cluster", hosts, apps, fix)


def find_held_apps_and_jobs(status: ClusterStatus) -> Iterator[Problem]:
    """Yield causes for the apps that a restore keeps stopped, and for jobs that are blocked by an unreachable host.

    These apps and jobs will not run again until the operator acts.
    """
    for app in status.held_apps or ():
        if app.fix:
            evidence, fix = printable(f"{app.id}: {app.message}"), printable(app.fix)
            yield Problem("held", (), evidence, fix, title="an instance waits for its data", apps=(app.id,))

    if apps := [app for app in status.held_apps or () if not app.fix]:
        evidence = join_first_lines([f"{app.id}: {app.message}" for app in apps])
        fix = "wait for the restore; if it was interrupted, run the same command again"
        ids = tuple(app.id for app in apps)
        yield Problem("held", (), evidence, fix, title="a restore holds apps stopped", apps=ids)

    if jobs := status.blocked_jobs:
        lines = [f"{job.id} starts no run while {job.run_id} is active on the unreachable {job.host}" for job in jobs]
        stop = f"mesosctl job stop {jobs[0].id} {jobs[0].run_id}"
        fix = f"bring the host back; or, if the run cannot still be working there, stop it: {stop}"
        hosts = tuple(dict.fromkeys(job.host for job in jobs))
        ids = tuple(job.id for job in jobs)
        yield Problem(JOB_BLOCKED, hosts, join_first_lines(lines), fix, title="jobs miss their runs", apps=ids)


def _explain_reconnecting(host: str) -> str:
    return (
        "put the host into the inventory if it is missing, and run mesosctl bootstrap; if it is permanently lost, "
        f"then: mesosctl remove {host} --force"
    )


def summarize_failed_probes(probes: Iterable[AgentProbe]) -> Iterator[Problem]:
    """Yield one cause for each way in which probes have failed: the launch, the log or the port."""
    failed: dict[ProbeVerdict, list[AgentProbe]] = {}
    for probe in probes:
        if probe.failed:
            failed.setdefault(probe.verdict, []).append(probe)

    for verdict, failed_probes in failed.items():
        hosts = tuple(probe.host for probe in failed_probes)
        title = "tasks' logs cannot be read"
        fix = f"mesosctl logs mesos-agent --limit {','.join(hosts[:MAX_LISTED_NAMES])} shows why"
        if verdict is ProbeVerdict.LAUNCH:
            title = "tasks cannot be launched"
        elif verdict is ProbeVerdict.PORT:
            title = "a firewall blocks the tasks' ports"
            fix = "open the agent's port range (by default 31000-32000) for Marathon's hosts, which check the tasks"

        yield Problem(
            verdict,
            hosts,
            "\n".join(f"{probe.host}: {probe.message}" for probe in failed_probes[:MAX_LISTED_NAMES]),
            fix,
            title=title,
        )


def is_covered_by_probes(
    cause: Problem, cluster: Cluster, facts: Mapping[str, Facts], probes: Iterable[AgentProbe]
) -> bool:
    """Whether `cause` is about blocked connections between hosts, and only repeats what the probes have found.

    `doctor` tests the connections between hosts, and reports failures as the cause `node-ports`. Both that test and the
    probes can notice a firewall that blocks the tasks' ports. The probes' cause is more useful, because it points to
    the host whose firewall must be changed.
    """
    if cause.id != "node-ports":
        return False

    blocked = {probe.host for probe in probes if probe.verdict is ProbeVerdict.PORT}
    for name in cause.hosts:
        for other, port in list_outgoing_connections(cluster, cluster.host(name)):
            outcome = facts[name].port_probes.get((other.address, port.number), "open")
            # `port.last` is set only for a range of ports, and the only such range is the tasks' ports. A failed
            # connection to that range is explained if the probes have found the same host blocked. A refused connection
            # is harmless too, because the test uses the range's first port, where no task needs to listen.
            is_explained = bool(port.last) and (other.name in blocked or outcome == "refused")
            if outcome != "open" and not is_explained:
                return False
    return bool(blocked)


def find_expiring_ca(cluster: Cluster, status: ClusterStatus) -> Iterator[Problem]:
    """Yield a cause if the cluster's certificate authority has expired, or is about to."""
    for notice in status.list_expiry_notices(cluster):
        if notice.id == "authority" and notice.severity is Severity.ERROR:
            yield replace(notice, title="expired certificate authority")
        elif notice.id == "authority" and AUTHORITY in status.expiring_certificate_kinds:
            yield replace(notice, title=EXPIRES_SOON_TITLE)


def find_expiring_marathon_certificates(cluster: Cluster, status: ClusterStatus) -> Iterator[Problem]:
    """Yield a cause if `browser_certificate` or the certificate of Marathon's keystore has expired, or is about to."""
    kinds = status.expiring_certificate_kinds & {BROWSER, KEYSTORE}
    expiries = {host.host: [expiry for expiry in host.certificates if expiry.kind in kinds] for host in status.hosts}
    for notice in report_expiring_certificates(cluster, expiries):
        yield replace(notice, title="expired certificate" if notice.severity is Severity.ERROR else EXPIRES_SOON_TITLE)


def find_failed_acme_orders(status: ClusterStatus) -> Iterator[Problem]:
    """Yield causes for the ACME certificate orders that have failed. Failures with the same fix share a cause."""
    by_fix: dict[str, list[tuple[str, str]]] = {}
    for host in status.hosts:
        for problem in host.problems:
            if problem.id == acme.CAUSE:
                by_fix.setdefault(problem.fix, []).append((host.host, problem.text))

    for fix, failures in by_fix.items():
        hosts = tuple(dict.fromkeys(host for host, _ in failures))
        evidence = "\n".join(f"{host}: {message}" for host, message in failures[:MAX_LISTED_NAMES])
        yield Problem(acme.CAUSE, hosts, evidence, fix, title="failed certificate orders")


def find_set_aside_items(status: ClusterStatus) -> Iterator[Problem]:
    """Return the problems about stored data, such as an app or a volume, that a server has set aside as unusable."""
    return (problem for host in status.hosts for problem in host.problems if problem.id == set_aside.CAUSE)


def _make_app_cause(id: str, title: str, hosts: tuple[str, ...], apps: Sequence[Diagnosis], fix: str) -> Problem:
    """Return a cause whose evidence is Marathon's diagnosis of these apps."""
    evidence = join_first_lines([f"{app.id} is {app.status}: {app.message}" for app in apps])
    return Problem(id, hosts, evidence, fix, title=title, apps=tuple(app.id for app in apps))

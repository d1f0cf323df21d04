"""Checks after an operation that the apps and pods which worked before it still work.

`select_working_apps` chooses the apps to check, from a list that Marathon gave before the first change. It chooses only
apps whose instances were all ready. `await_working` then polls Marathon until these apps have recovered. An app has
recovered when it has as many ready instances as before, and the ingress serves the same URLs. If somebody changes or
scales an app in the meantime, that app is no longer checked.
"""

import hashlib
import json
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from mesosctl.clients.answers import AppOrPod, decode_answer
from mesosctl.clients.specs import definition_of, is_pod
from mesosctl.clients.state import AppState, build_states
from mesosctl.errors import MesosctlError
from mesosctl.model import Host, Role
from mesosctl.operations.context import ClusterReader
from mesosctl.operations.dependents import listing
from mesosctl.operations.dependents.listing import Listing, WorkingApp
from mesosctl.shared.marathon_model.answers.diagnosis import AppStatus
from mesosctl.shared.marathon_model.answers.serving import AppUrl, UrlState
from mesosctl.shared.marathon_model.answers.status import AppAnswer, PodAnswer
from mesosctl.support.refused_logins import is_refused_login
from mesosctl.support.text import MAX_LISTED_NAMES, list_some, plural
from mesosctl.tasks.mesos.service import AGENT
from mesosctl.transport import TransportError

SETTLE_SECONDS = 180.0
"""How long apps may take to work again: a leader may have to be elected, and tasks replaced."""
REPORT_SECONDS = 20.0
"""How long the ingress may take to tell Marathon's new leader which URLs it serves. A missing report is no error."""
QUIET_SECONDS = 5.0
"""How long to wait before printing which apps are being waited for."""
POLL_SECONDS = 0.5
RECENT_CRASH_SECONDS = 900.0

TASK_ENDING_REFUSALS = frozenset(
    {"agent-removed", "agent-work-dir", "agent-tls", "agent-authentication", "agent-containers"}
)
"""The ids of the refusals that mean "the tasks on these hosts will be stopped"."""
APP_LOSING_REFUSALS = frozenset({"marathon-zk-path", "marathon-principal", "marathon-removed"})
"""The ids of the refusals that mean "Marathon will lose all its apps"."""


class BrokenAppsError(MesosctlError):
    """Apps that worked before an operation have not recovered."""


class Shortfall(NamedTuple):
    """Why an app does not count as working yet."""

    reason: str
    is_certain: bool = True
    """False if the operation may not be to blame: the app crashed before too, or its state or a URL's is unknown."""


def select_working_apps(
    context: ClusterReader,
    before: Listing,
    inherited: Mapping[str, WorkingApp],
    *,
    named: Collection[str],
    lost: Collection[str],
) -> dict[str, WorkingApp]:
    """Return the apps and pods that worked before the operation and must work after it, by id.

    The `inherited` apps worked before an earlier operation, which has not confirmed that they still do.

    An app is omitted if the operator already knows that it will be harmed. That is the case if:

    - its id is in `named`, which has the apps that the operation's plan has warned about;
    - an accepted refusal lists it;
    - it has an instance on an agent that loses its tasks. For example, the agent may be on one of the `lost` hosts,
      which the operator has given up.
    """
    accepted = context.accepted.problems
    if any(problem.id in APP_LOSING_REFUSALS for problem in accepted):
        return {}

    named = {*named, *(app for problem in accepted for app in problem.apps)}
    apps = {id: _summarize(app) for id, app in decode_states(before).items() if _is_working(app)}
    apps |= {id: app for id, app in inherited.items() if id not in apps or apps[id].revision == app.revision}
    hosts_losing_tasks = _find_agents_losing_tasks(context, lost)
    return {id: app for id, app in apps.items() if id not in named and hosts_losing_tasks.isdisjoint(app.hosts)}


def _summarize(app: AppState) -> WorkingApp:
    return WorkingApp(
        revision=_read_revision(app),
        instances=app.desired_instances,
        hosts=frozenset(instance.host for instance in app.placed),
        served_routes=frozenset((url.port_index, url.host_name) for url in app.urls if url.state == UrlState.SERVED),
        unserved_urls=frozenset(url.url for url in app.urls if url.state != UrlState.SERVED),
        has_crashed=_has_crashed_lately(app),
    )


def _has_crashed_lately(app: AppState) -> bool:
    return app.failure is not None and app.failure.state == "TASK_FAILED" and app.failure.age < RECENT_CRASH_SECONDS


def _find_agents_losing_tasks(context: ClusterReader, lost_hosts: Collection[str]) -> set[str]:
    """Return the host names of the agents that will lose their tasks, or have already lost them.

    These agents are unreachable, stopped, or covered by an accepted refusal. Marathon may still list their tasks as
    running.
    """
    facts, agents = context.facts, context.cluster.with_role(Role.AGENT)

    def hostnames(hosts: Collection[Host]) -> set[str]:
        """Return every name by which Marathon may know these hosts."""
        configured = (facts[host.name].mesos.agent for host in hosts if host.name in facts)
        names = {agent.flags.get("hostname", "") for agent in configured if agent}
        return names.union(*(host.aliases for host in hosts))

    unreachable = [
        host for host in context.cluster.hosts if host.name in lost_hosts or host.name in context.unreachable
    ]
    stopped = [host for host in agents if host.name in facts and not listing.may_run(facts[host.name], AGENT)]
    # If a refusal lists apps, the operator has accepted harm to only those apps. The other apps on its hosts must still
    # work afterwards.
    task_ending_refusals = (
        problem for problem in context.accepted.problems if problem.id in TASK_ENDING_REFUSALS and not problem.apps
    )
    warned_names = {name for problem in task_ending_refusals for name in problem.hosts}
    warned = [host for host in context.cluster.hosts if host.name in warned_names]
    return warned_names | hostnames([*unreachable, *stopped, *warned])


def await_working(
    context: ClusterReader, expected: Mapping[str, WorkingApp], *, excluded_hosts: Collection[str]
) -> dict[str, WorkingApp]:
    """Poll Marathon until each of the `expected` apps has been seen working once.

    Raises MesosctlError if some apps do not work within `SETTLE_SECONDS`. If the only open question is whether the
    ingress serves some URLs, the wait ends with a warning after `REPORT_SECONDS`. The `excluded_hosts` are not
    contacted. Returns the apps that stay unchecked because SSH has lost the hosts of Marathon.
    """
    hosts = listing.select_marathon_hosts(context, excluded_hosts=excluded_hosts)
    if not (hosts and expected):
        return {}

    began = time.monotonic()
    has_announced_wait = False
    pending = dict.fromkeys(expected, Shortfall("Marathon does not answer"))
    while True:
        current = _fetch_listing(context, hosts)
        if isinstance(current, Listing):
            pending = _find_shortfalls(context, {id: expected[id] for id in pending}, decode_states(current))
        else:
            pending = dict.fromkeys(pending, current)
        if not pending:
            return {}

        waited = time.monotonic() - began
        if waited >= REPORT_SECONDS and not any(shortfall.is_certain for shortfall in pending.values()):
            context.events.warn(
                "\n".join(["warning: cannot tell whether these are still served:", *_format_shortfalls(pending)])
            )
            return {} if isinstance(current, Listing) else {id: expected[id] for id in pending}
        if waited >= SETTLE_SECONDS:
            raise _make_broken_apps_error(
                context, {id: shortfall for id, shortfall in pending.items() if shortfall.is_certain}
            )
        if waited >= QUIET_SECONDS and not has_announced_wait:
            has_announced_wait = True
            context.events.warn(
                "\n".join(
                    [f"Waiting up to {SETTLE_SECONDS:g} s for these to work again:", *_format_shortfalls(pending)]
                )
            )
        time.sleep(POLL_SECONDS)


def _fetch_listing(context: ClusterReader, hosts: Sequence[Host]) -> Listing | Shortfall:
    """Return Marathon's apps, or why they are unknown. For a refused login, raise an error."""
    try:
        return listing.fetch_listing(context, hosts, must_reach=True) or Shortfall("Marathon does not answer")
    except TransportError as refusal:
        if not is_refused_login(refusal):
            return Shortfall(f"not checked, because SSH reaches no Marathon: {refusal.what}", is_certain=False)
        what = f"{refusal.what}\nThe changes were made, but the apps could not be checked afterwards."
        fix = "\n  ".join(filter(None, (refusal.fix, "when you can log in again, run: mesosctl app list")))
        raise TransportError(refusal.cause, what, host=refusal.host, fix=fix) from None


def _find_shortfalls(
    context: ClusterReader, expected: Mapping[str, WorkingApp], current: Mapping[str, AppState]
) -> dict[str, Shortfall]:
    """Return a shortfall for each expected app that does not work yet, by id.

    Apps that somebody has destroyed, changed or scaled in the meantime are left out.
    """
    if destroyed := [id for id in expected if id not in current]:
        context.events.warn(f"note: Marathon no longer has {list_some(destroyed, 'apps')}")
    unchanged = (id for id in expected if id in current and _read_revision(current[id]) == expected[id].revision)
    return {id: shortfall for id in unchanged if (shortfall := _find_shortfall(expected[id], current[id]))}


def _find_shortfall(before: WorkingApp, now: AppState) -> Shortfall | None:
    """Return why the app works less well now than before the operation, or None if it has recovered."""
    # Between two crashes, the app may look ready. `cause` is Marathon's explanation of what is wrong.
    if now.crash_loop:
        return Shortfall(now.cause, is_certain=not before.has_crashed)
    # After a master's failover, some agents may not have reconnected yet. Their tasks look ready, but that is only the
    # tasks' last known state.
    if now.diagnosis and now.diagnosis.absent_hosts:
        return Shortfall(now.cause)
    if now.ready_count < before.instances:
        counts = f"{now.ready_count} of {plural(before.instances, 'instance')} ready"
        return Shortfall(f"{counts}: {now.cause}" if now.cause else counts)

    # A URL is lost if the ingress served it before and does not now. URLs are matched by their route (port and host
    # name). A service port has one URL on each ingress host, all with the same route. So also exclude each URL that was
    # already unserved before the operation.
    lost_urls: list[AppUrl] = []
    for url in now.urls:
        was_served = (url.port_index, url.host_name) in before.served_routes and url.url not in before.unserved_urls
        if was_served and url.state != UrlState.SERVED:
            lost_urls.append(url)
    if not lost_urls:
        return None

    # If possible, report a URL that is known not to be served, rather than a URL whose state is unknown.
    worst = min(lost_urls, key=lambda url: url.state == UrlState.UNKNOWN)
    return Shortfall(f"{worst.url or 'its port'}: {worst.message}", is_certain=worst.state != UrlState.UNKNOWN)


def decode_states(listed: Listing) -> dict[str, AppState]:
    # An `AppOrPod` pairs the decoded answer with its raw JSON.
    apps = (AppOrPod(decode_answer(app, AppAnswer, "Marathon"), app) for app in listed.apps)
    pods = (AppOrPod(decode_answer(pod, PodAnswer, "Marathon"), pod) for pod in listed.pods)
    return build_states([*apps, *pods])


def _is_working(app: AppState) -> bool:
    """Whether an app or a pod has all its instances ready, and is not being deployed."""
    if app.deployments or (app.diagnosis and app.diagnosis.status != AppStatus.RUNNING):
        return False
    if is_pod(app.spec) and not all(instance.ready for instance in app.active):
        # On Apache's Marathon, an instance that is not ready is the only sign that a pod is being deployed.
        return False
    return 0 < app.desired_instances <= app.ready_count


def _read_revision(app: AppState) -> str:
    """Return a checksum that changes when somebody changes or scales the app.

    The app's version would not do, because draining an agent scales the app up and back down. That changes the version,
    but leaves this value as it was.
    """
    changed_at = (app.spec.get("versionInfo") or {}).get("lastConfigChangeAt", app.version)
    revision = definition_of(app.spec) if is_pod(app.spec) else (changed_at, app.desired_instances)
    return hashlib.sha256(json.dumps(revision, sort_keys=True).encode()).hexdigest()[:16]


def _format_shortfalls(pending: Mapping[str, Shortfall]) -> Iterator[str]:
    """Yield a line for each of the first few apps, and then the number of the others."""
    for id in sorted(pending)[:MAX_LISTED_NAMES]:
        yield f"  - {id}: {pending[id].reason}"
    if len(pending) > MAX_LISTED_NAMES:
        yield f"  - and {len(pending) - MAX_LISTED_NAMES} more"


def _make_broken_apps_error(context: ClusterReader, broken: Mapping[str, Shortfall]) -> MesosctlError:
    headline = f"{context.action} has made all its changes, but these apps worked before and do not now:"
    return BrokenAppsError(
        "\n".join([headline, *_format_shortfalls(broken)]),
        fix="`mesosctl doctor` shows the cause, and `mesosctl audit` lists the changes",
    )

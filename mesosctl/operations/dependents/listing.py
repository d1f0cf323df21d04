"""Fetches the list of Marathon's apps, pods and jobs, for the checks before and after an operation.

mesosctl logs in to a Marathon host over SSH, and makes the HTTP requests from there with the password that is stored on
that host. This works even while passwords and CAs are being replaced, or if the operator's machine has lost its copy of
the credentials.

A `Run` reuses the operation's SSH connections, so fetching the list takes only one round trip.
"""

from collections.abc import Collection, Sequence
from typing import Any

import msgspec

from mesosctl.clients.probe_app import is_probe_app
from mesosctl.engine.probe import ask_one
from mesosctl.engine.run import Run
from mesosctl.facts import Facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host, Role
from mesosctl.operations.context import ClusterReader
from mesosctl.support.frozen import frozen
from mesosctl.support.refused_logins import raise_if_refused
from mesosctl.tasks.common.local_http import pack_output, unpack_ok_response
from mesosctl.tasks.installed import with_installed_access
from mesosctl.tasks.marathon import service
from mesosctl.tasks.marathon.configuration import NAME as MARATHON
from mesosctl.transport import TransportError

Json = dict[str, Any]

_APPS = "/v2/apps?embed=apps.tasks&embed=apps.deployments&embed=apps.diagnosis&embed=apps.lastTaskFailure"
_PODS = "/v2/pods/::status"
_JOBS = "/v1/jobs"
_TIMEOUT = 60.0


@frozen(kw_only=True)
class Listing:
    """Marathon's apps, pods and jobs. They are kept as raw JSON, because most operations need not decode them."""

    apps: Sequence[Json] = ()
    pods: Sequence[Json] = ()
    jobs: Sequence[Json] = ()
    has_probe_app: bool = False
    """Whether an interrupted run has left its test app behind. That app is not among the `apps`."""


class WorkingApp(msgspec.Struct, frozen=True, kw_only=True):
    """What an app or a pod has to do again after an operation. It may be stored, and has no part of the definition."""

    revision: str
    """A checksum that changes when somebody changes or scales the app."""
    instances: int
    hosts: frozenset[str]
    served_routes: frozenset[tuple[int, str | None]]
    """The port index and the host name of each URL that the ingress served."""
    unserved_urls: frozenset[str]
    has_crashed: bool = False
    """Whether a task had failed shortly before the operation. Further crashes then cause only a warning."""


def was_marathon_ever_started(context: ClusterReader) -> bool:
    """Whether the gathered facts show that the cluster's Marathon was ever started.

    If no Marathon host has reported facts, a started service on any other host counts as evidence.
    """
    hosts, facts = context.cluster.with_role(Role.MARATHON), context.facts
    if any(host.name in facts for host in hosts):
        return any(MARATHON in host_facts.started | host_facts.running for host_facts in facts.values())
    return bool(hosts) and any(host_facts.started for host_facts in facts.values())


def may_run(facts: Facts, name: str) -> bool:
    """Whether the service `name` may be running on the host.

    Only systemd reports reliably what is running. On a host without systemd, the answer is True if the service was ever
    started.
    """
    return name in (facts.running if facts.init == "systemd" else facts.started)


def select_marathon_hosts(context: ClusterReader, *, excluded_hosts: Collection[str]) -> list[Host]:
    """Return the reachable Marathon hosts, except `excluded_hosts`. Hosts with a running Marathon come first."""
    excluded = {*excluded_hosts, *context.unreachable}
    hosts = [host for host in context.cluster.with_role(Role.MARATHON) if host.name not in excluded]

    def may_run_marathon(host: Host) -> bool:
        return host.name in context.facts and may_run(context.facts[host.name], MARATHON)

    return sorted(hosts, key=lambda host: not may_run_marathon(host))


def fetch_from_running(
    context: ClusterReader, *, excluded_hosts: Collection[str], with_jobs: bool = False
) -> Listing | None:
    """Fetch the listing like `fetch_listing`, but skip the hosts whose facts show that Marathon is stopped."""
    facts = context.facts
    hosts = select_marathon_hosts(context, excluded_hosts=excluded_hosts) if was_marathon_ever_started(context) else []
    candidates = [host for host in hosts if host.name not in facts or may_run(facts[host.name], MARATHON)]
    return fetch_listing(context, candidates, with_jobs=with_jobs)


def fetch_listing(
    context: ClusterReader, hosts: Sequence[Host], *, with_jobs: bool = False, must_reach: bool = False
) -> Listing | None:
    """Ask the Marathons on these hosts in turn, and return the first listing.

    Return None if none of them gives a listing, for example because no leader is elected. Raise TransportError if
    no Marathon could be asked, and a host has refused the login or `must_reach` is true.
    """
    if not hosts:
        return None
    with context.on(*hosts).open_run() as run:
        run.known_facts = context.facts
        return fetch_in_run(run, hosts, with_jobs=with_jobs, must_reach=must_reach)


def fetch_in_run(
    run: Run, hosts: Sequence[Host], *, with_jobs: bool = False, must_reach: bool = False
) -> Listing | None:
    """Like `fetch_listing`, but use the connections of a run that is already open."""
    errors: list[TransportError] = []
    for host in hosts:
        # Marathon keeps its installed port and protocol until the operation restarts it.
        installed = with_installed_access(run.cluster, run.facts.get(host.name) or run.known_facts.get(host.name))
        programs = (_build_program(cluster, host, with_jobs=with_jobs) for cluster in (installed, run.cluster))
        try:
            for program in dict.fromkeys(programs):
                if listing := _parse_listing(ask_one(run, host, program, PrintedValues, timeout=_TIMEOUT)):
                    return listing
        except TransportError as error:
            errors.append(error)

    if len(errors) == len(hosts):
        for failure in errors:
            raise_if_refused(failure)
        if must_reach:
            raise errors[0]
    return None


def _build_program(cluster: Cluster, host: Host, *, with_jobs: bool) -> str:
    """Return the shell program that requests the listing on a Marathon host.

    The program prints each response with the shell function `tell KEY VALUE`. To save time, the pods are requested and
    printed in the background while the apps are requested. The apps are kept in a variable until the background job has
    ended, because two long lines that are printed at once would get mixed up.
    """

    def get(path: str) -> str:
        return f'"$({pack_output(service.build_get_command(cluster, host, path))})"'

    lines = [f"tell pods {get(_PODS)} &", f"_apps={get(_APPS)}", "wait", 'tell apps "$_apps"']
    if with_jobs:
        lines.append(f"tell jobs {get(_JOBS)}")
    return "".join(f"{line}\n" for line in lines)


def _parse_listing(answer: PrintedValues) -> Listing | None:
    """Return the listing that the host's program has printed, or None if the apps or the pods are missing."""
    apps, pods = unpack_ok_response(answer.first("apps")), unpack_ok_response(answer.first("pods"))
    if not (isinstance(apps, dict) and isinstance(apps.get("apps"), list) and isinstance(pods, list)):
        return None
    # The jobs may be missing, because Apache's Marathon does not support them.
    jobs = unpack_ok_response(answer.first("jobs"))
    return Listing(
        apps=[app for app in apps["apps"] if not is_probe_app(app)],
        has_probe_app=any(map(is_probe_app, apps["apps"])),
        pods=pods,
        jobs=jobs if isinstance(jobs, list) else (),
    )

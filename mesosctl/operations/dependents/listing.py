"""Marathon's apps, pods and jobs, as one of its own hosts gets them.

The host asks with the password that it has, so this also works while passwords and authorities change, and on a control
machine that has lost them. It takes one round trip on a connection that the survey has opened already.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Any

from mesosctl.engine.probe import ask_one
from mesosctl.engine.run import Run
from mesosctl.facts import Facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host, Role
from mesosctl.operations.context import ClusterReader
from mesosctl.tasks.common.local_http import document_in, packed
from mesosctl.tasks.marathon import service
from mesosctl.tasks.marathon.configuration import NAME as MARATHON
from mesosctl.transport import TransportError

Json = dict[str, Any]

_APPS = "/v2/apps?embed=apps.tasks&embed=apps.deployments&embed=apps.diagnosis"
_PODS = "/v2/pods/::status"
_JOBS = "/v1/jobs"
_TIMEOUT = 60.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Listing:
    """Marathon's answers. They stay JSON, because a run that changes nothing hardly reads them."""

    apps: Sequence[Json] = ()
    pods: Sequence[Json] = ()
    jobs: Sequence[Json] = ()


def has_run(context: ClusterReader) -> bool:
    """Whether the surveyed hosts show that the cluster's Marathon was ever started."""
    hosts, facts = context.cluster.with_role(Role.MARATHON), context.facts
    if any(host.name in facts for host in hosts):
        return any(MARATHON in host_facts.started | host_facts.running for host_facts in facts.values())
    return bool(hosts) and any(host_facts.started for host_facts in facts.values())


def may_run(facts: Facts, name: str) -> bool:
    """Whether a service is running. Only systemd says so for sure."""
    return name in (facts.running if facts.init == "systemd" else facts.started)


def marathon_hosts(context: ClusterReader, *, without: Collection[str]) -> list[Host]:
    """The hosts worth asking; first those where the survey found Marathon running."""
    excluded = {*without, *context.unreachable}
    hosts = [host for host in context.cluster.with_role(Role.MARATHON) if host.name not in excluded]
    return sorted(
        hosts, key=lambda host: not (host.name in context.facts and may_run(context.facts[host.name], MARATHON))
    )


def as_surveyed(context: ClusterReader, *, without: Collection[str], with_jobs: bool = False) -> Listing | None:
    """Like `ask`, but does not try Marathons that the survey found stopped."""
    facts = context.facts
    hosts = marathon_hosts(context, without=without) if has_run(context) else []
    candidates = [host for host in hosts if host.name not in facts or may_run(facts[host.name], MARATHON)]
    return ask(context, candidates, with_jobs=with_jobs)


def ask(context: ClusterReader, hosts: Sequence[Host], *, with_jobs: bool = False) -> Listing | None:
    """The first answer of these hosts' Marathons; None if none has a leader."""
    if not hosts:
        return None
    with context.on(*hosts).open_run() as run:
        return ask_in(run, hosts, with_jobs=with_jobs)


def ask_in(run: Run, hosts: Sequence[Host], *, with_jobs: bool = False) -> Listing | None:
    """Like `ask`, over the connections of a run that is under way."""
    for host in hosts:
        program = _program(run.cluster, host, with_jobs=with_jobs)
        try:
            answer = ask_one(run, host, program, PrintedValues, timeout=_TIMEOUT)
        except TransportError:
            continue
        if listing := _read(answer):
            return listing
    return None


def _program(cluster: Cluster, host: Host, *, with_jobs: bool) -> str:
    """Apps and pods are requested at the same time, but printed in turn: long lines would get mixed up."""

    def get(path: str) -> str:
        return f'"$({packed(service.get_path(cluster, host, path))})"'

    lines = [f"tell pods {get(_PODS)} &", f"_apps={get(_APPS)}", "wait", 'tell apps "$_apps"']
    if with_jobs:
        lines.append(f"tell jobs {get(_JOBS)}")
    return "".join(f"{line}\n" for line in lines)


def _read(answer: PrintedValues) -> Listing | None:
    apps, pods = document_in(answer.first("apps")), document_in(answer.first("pods"))
    if not (isinstance(apps, dict) and isinstance(apps.get("apps"), list) and isinstance(pods, list)):
        return None
    jobs = document_in(answer.first("jobs"))  # earlier releases have none
    return Listing(apps=apps["apps"], pods=pods, jobs=jobs if isinstance(jobs, list) else ())

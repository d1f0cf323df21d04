"""Formats the part of a command's summary that says what the user now has."""

from collections.abc import Iterator
from dataclasses import replace

from mesosctl.cli.output.phrases import format_on_hosts
from mesosctl.cli.output.plan_lines import collect_sections, condense_lines
from mesosctl.model import Cluster, Role
from mesosctl.model.purpose import Topic
from mesosctl.model.report import Action, Report, Status
from mesosctl.support.text import host_list, plural

MAX_DONE_LINES = 5
"""A longer list of changes would only repeat the plan, so the summary leaves it out."""
_SERVICE_STATES = {Action.RESTART: "Restarted", Action.START: "Started", Action.ENABLE: "Enabled at boot"}
_ROLE_NOUNS = {Role.ZOOKEEPER: "ZooKeeper server", Role.MASTER: "master", Role.AGENT: "agent"}


def format_achievements(report: Report) -> Iterator[str]:
    """Yield what a run has completed on the hosts that have not failed, and the new state of all services."""
    if report.interrupted:
        return
    succeeded = replace(report, hosts={name: host for name, host in report.hosts.items() if not host.failure})

    done = []
    for heading, lines in collect_sections(succeeded, Status.CHANGED).items():
        # The other headings are stages, whose changes have no words for users.
        if isinstance(heading, Topic) and heading is not Topic.SERVICES:
            done += condense_lines(lines)
    if len(done) <= MAX_DONE_LINES:
        yield from (f"Done: {line.text} {line.format_hosts(report)}" for line in done)

    yield from _format_services(report, len(report.hosts))


def _format_services(report: Report, host_count: int) -> Iterator[str]:
    """Yield lines such as `Restarted: docker, mesos-agent on a1-a2`."""
    hosts_by_service: dict[tuple[str, str], dict[str, None]] = {}
    for host, result in report.results():
        states = [state for action, state in _SERVICE_STATES.items() if action in result.actions]
        if states and result.status is Status.CHANGED:
            hosts_by_service.setdefault((states[0], result.subject), {})[host] = None

    services_by_line: dict[tuple[str, tuple[str, ...]], list[str]] = {}
    for (state, service), hosts in hosts_by_service.items():
        services_by_line.setdefault((state, tuple(hosts)), []).append(service)
    for (state, names), services in sorted(services_by_line.items(), key=lambda item: item[0][0], reverse=True):
        yield f"{state}: {', '.join(services)} {format_on_hosts(names, host_count)}"


def describe_installed_cluster(cluster: Cluster) -> str:
    """Return what a cluster consists of after `bootstrap` has set up all its hosts."""
    counts = [plural(len(hosts), noun) for role, noun in _ROLE_NOUNS.items() if (hosts := cluster.with_role(role))]
    return f"The cluster is set up with {', '.join(counts)}."


def describe_proxy(cluster: Cluster, report: Report) -> str:
    """Return which proxy the hosts have after `proxy set`, without its credentials."""
    proxy = cluster.proxy
    urls = dict.fromkeys(str(url) for url in (proxy.http, proxy.https, proxy.ftp) if url)
    return f"The proxy of {host_list(report.hosts, 40)} is now {' and '.join(urls)}" if urls else ""

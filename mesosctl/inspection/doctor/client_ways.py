"""The part of `mesosctl doctor` that tests whether clients can reach apps: by URL, DNS name and virtual IP (VIP).

`run_probes` runs the test scripts ("probes") of `probe_clients.py`. The hosts with the role `ingress` (the HTTP load
balancer) test the URLs. The hosts with the role `names` (the DNS service) test DNS names and VIPs. `ClientProbeResults`
holds the results, and turns the failures into the problems that `doctor` lists.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from mesosctl.engine.probe import ask
from mesosctl.engine.run import Run
from mesosctl.inspection.probes import probe_clients
from mesosctl.inspection.probes.probe_clients import NameProbe, NameResult, UrlProbe
from mesosctl.model import Host, Role
from mesosctl.problems import Problem
from mesosctl.support.text import MAX_LISTED_NAMES, join_first_lines

_URL_FIXES = {
    "task": (
        "check that the task listens on its port, without TLS and in the protocol of HAPROXY_n_BACKEND_PROTOCOL, and "
        "that no firewall blocks this host's connections to the agent's port range"
    ),
}
"""Advice for a URL that is not served.

The key is the probe's `fault`, which says where the request failed. `task` means that the app's task did not answer.
"""
_PROXY_EXEMPTION_FIX = (
    "`mesosctl proxy set` exempts them; if you set the agents' proxy yourself, add .mesos and "
    ".l4lb.thisdcos.directory to their no_proxy"
)
"""Advice for tasks that send requests for the cluster's own DNS names to the HTTP proxy."""
_HOST_LOOKUP_FIX = (
    "the tasks resolve DNS names in the same way as their host: turn off nscd's cache of hosts, and keep `dns` or "
    "`resolve` for hosts in /etc/nsswitch.conf; otherwise `mesosctl logs mesos-names` may show why"
)
"""Advice for the case that names resolve in containers, but not for tasks that run outside of containers."""
_DEFAULT_FIX = "`mesosctl logs {0} --limit {1}` may show why; `mesosctl restart {0} --limit {1}` restarts it"
"""The default advice, with placeholders for the service and the hosts."""


@dataclass(frozen=True, slots=True)
class ClientProbeResults:
    """The results of the probes for DNS names and VIPs (`names`), and for the ingress (`urls`)."""

    names: tuple[NameProbe, ...] = ()
    urls: tuple[UrlProbe, ...] = ()

    def find_causes(self, troubled_apps: Collection[str]) -> Iterator[Problem]:
        """Yield one problem for each kind of failure that the probes found.

        `troubled_apps` has the ids of the apps that `doctor` already lists as broken. It is no surprise if the task of
        such an app does not answer, so that failure is not reported again for the app's URL.
        """
        # PROXIED means that a task would send requests for the cluster's own names to the HTTP proxy.
        if proxied := [probe for probe in self.names if probe.result is NameResult.PROXIED]:
            yield _make_problem(
                "names-unusable", "tasks cannot use DNS names or VIPs", proxied, "mesos-agent", _PROXY_EXEMPTION_FIX
            )

        if failed := [probe for probe in self.names if probe.failure and probe.result is not NameResult.PROXIED]:
            only_host_lookups_fail = all(
                (probe.client, probe.result) == ("command", NameResult.NO_NAME) for probe in failed
            )
            fix = _HOST_LOOKUP_FIX if only_host_lookups_fail else ""
            yield _make_problem("names-unusable", "tasks cannot use DNS names or VIPs", failed, "mesos-names", fix)

        by_fault: dict[str, list[UrlProbe]] = {}
        for probe in self.urls:
            if probe.failure and not (probe.fault == "task" and probe.app in troubled_apps):
                by_fault.setdefault(probe.fault, []).append(probe)
        for fault, probes in by_fault.items():
            yield _make_problem(
                "url-not-served", "URLs are not served", probes, "mesos-ingress", _URL_FIXES.get(fault, "")
            )


def run_probes(run: Run, faulty: Collection[str]) -> ClientProbeResults:
    """Run the probes on the hosts with the role `names` or `ingress`, and return the results.

    `run` provides the SSH connections. `faulty` has the names of the hosts that are already known to have a problem.
    These hosts are skipped, because their probes would only time out.
    """

    def build_program(host: Host) -> str:
        programs = {
            Role.NAMES: probe_clients.build_names_program(run.cluster),
            Role.INGRESS: probe_clients.build_urls_program(),
        }
        # Run each probe in a subshell, and send each line of its output back with the shell function `tell KEY VALUE`.
        # The key is the role, so that `answer.all(role)` below returns the output of that role's probe.
        return "".join(
            f'(\n{text}\n) </dev/null | while read -r _line; do tell {role} "$_line"; done\n'
            for role, text in programs.items()
            if host.has(role)
        )

    hosts = [host for host in run.alive if host.name not in faulty and (host.has(Role.NAMES) or host.has(Role.INGRESS))]
    answers = ask(run, "clients", build_program, hosts=hosts) if hosts else {}

    names: list[NameProbe] = []
    urls: list[UrlProbe] = []
    for host in hosts:
        if answer := answers.get(host.name):
            names += probe_clients.parse_name_results(host.name, "\n".join(answer.all(Role.NAMES)))
            if host.has(Role.INGRESS):
                urls += probe_clients.parse_url_results(host.name, answer.first(Role.INGRESS))
    return ClientProbeResults(tuple(names), tuple(urls))


def _make_problem(id: str, title: str, failed: Sequence[NameProbe | UrlProbe], service: str, fix: str = "") -> Problem:
    """Return one problem that lists the first few failed probes.

    If `fix` is empty, the advice is to read the log of `service`, and to restart that service.
    """
    hosts = tuple(dict.fromkeys(probe.host for probe in failed))
    evidence = join_first_lines([f"{probe.host}: {probe.failure}" for probe in failed])
    fix = fix or _DEFAULT_FIX.format(service, ",".join(hosts[:MAX_LISTED_NAMES]))
    return Problem(id, hosts, evidence, fix, title=title)

"""Finds the package sources that a host reaches with its present settings, but would not reach with the inventory's."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from mesosctl.engine.run import Run
from mesosctl.engine.scripts import render_script
from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.proxy import proxy_answers, proxy_trial
from mesosctl.inspection.proxy.proxy_answers import BYPASS, DIRECT, Download
from mesosctl.model import Host, Proxy
from mesosctl.tasks.common import no_proxy


class LostSource(NamedTuple):
    """The successful download of a package index by the present route, and its failed download by the new one."""

    present: Download
    new: Download

    @property
    def is_caused_by_no_proxy(self) -> bool:
        return BYPASS in (self.present.route, self.new.route)

    def describe(self) -> str:
        return (
            f"{self.new.title} works {_describe_route(self.present.route)}, "
            f"but not {_describe_route(self.new.route)}: {self.new.reason}"
        )


def _describe_route(route: str) -> str:
    return "without a proxy" if route in (BYPASS, DIRECT) else f"through {route}"


def gather(run: Run, hosts: Sequence[Host], answers: Mapping[str, PrintedValues]) -> dict[str, list[LostSource]]:
    """Return the sources that each of `hosts` would lose. `answers` is the output of the proxy test, by host name.

    A host is contacted only if one of its sources has failed that test, or if it was left out after a refused login.
    """
    proxy = run.cluster.proxy
    trials = [trial for answer in answers.values() for trial in proxy_answers.parse_trials(proxy, answer)]
    refused_login = proxy_trial.find_refused_login(trials)
    failed_proxy = refused_login.proxy if refused_login else ""
    failures = {
        name: {source.name: source for source in proxy_answers.parse_sources(answer) if not source.has_arrived}
        for name, answer in answers.items()
    }

    def build_for_host(host: Host) -> str:
        failed_sources = list(failures.get(host.name, ()))
        return build_program(proxy, no_proxy.format_for_environment(run.cluster), failed_sources, failed_proxy)

    present_answers = proxy_trial.ask_one_host_first(
        run,
        [host for host in hosts if failed_proxy or failures.get(host.name)],
        build_for_host,
        is_login_refused=_is_login_refused,
    )

    losses: dict[str, list[LostSource]] = {}
    for name, answer in present_answers.items():
        working = {source.name: source for source in proxy_answers.parse_sources(answer) if source.has_arrived}
        for present in working.values():
            refused = present._replace(route=failed_proxy, outcome="status", detail="407")
            new = failures.get(name, {}).get(present.name, refused)
            losses.setdefault(name, []).append(LostSource(present, new))
    return losses


def _is_login_refused(answer: PrintedValues) -> bool:
    return {source.status for source in proxy_answers.parse_sources(answer)} == {"407"}


def build_program(proxy: Proxy, exceptions: str, failed_sources: Sequence[str], failed_proxy: str = "") -> str:
    """Return the shell program that tries the failed sources with the host's present settings."""
    variables = {"failed_sources": " ".join(failed_sources), "failed_proxy": failed_proxy}
    functions = proxy_trial.build_source_functions(proxy, exceptions)
    return functions + render_script("inspection/proxy/proxy_losses.sh", variables)

"""Tells the operator which older proxies `proxy unset` brings back, and whether they still answer."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from mesosctl.facts import Facts
from mesosctl.facts.proxy import TrialResult
from mesosctl.inspection.proxy import proxy_trial
from mesosctl.model import Cluster, Host, Proxy, ProxyUrl
from mesosctl.operations.context import ClusterReader
from mesosctl.settings.formats import PROXY_ADDRESS
from mesosctl.settings.kinds import Wrong
from mesosctl.support.text import host_list
from mesosctl.tasks.proxy.overrides.edits import plan_restoration
from mesosctl.tasks.proxy.overrides.kinds import KINDS


def announce_restored_proxies(context: ClusterReader) -> None:
    """Print each proxy that the hosts will return to. Warn of one that may have been retired in the meantime."""
    hosts_by_url: dict[ProxyUrl, dict[str, Host]] = defaultdict(dict)
    paths_by_url: dict[ProxyUrl, set[str]] = defaultdict(set)
    for host in context.reached_hosts:
        for url, path in _find_restored_urls(context.cluster, context.facts[host.name]):
            hosts_by_url[url][host.name] = host
            paths_by_url[url].add(path)

    for url, hosts in hosts_by_url.items():
        if cut_off := _find_cut_off_hosts(context, list(hosts.values()), url):
            context.events.warn(
                f"warning: {host_list(cut_off, 60)} will return to the older proxy {url}, which does not answer, so "
                "downloads will fail\n"
                f"  → to use no proxy at all, delete it from {', '.join(sorted(paths_by_url[url]))} afterwards"
            )
        else:
            context.events.say(f"{host_list(hosts, 60)} will return to the older proxy {url}")


def _find_restored_urls(cluster: Cluster, facts: Facts) -> Iterator[tuple[ProxyUrl, str]]:
    """Yield the proxies that a host's edited files will have again, each without credentials and with its file."""
    for file in facts.proxy_overrides.files:
        if not file.note:
            continue
        for setting in KINDS[file.kinds[0]].find_settings(plan_restoration(cluster, file).text):
            if setting.subject not in ("http", "https", "any"):
                continue
            try:
                yield PROXY_ADDRESS.parse(setting.value).url, file.path
            except Wrong:
                continue  # not an address, such as apt's DIRECT


def _find_cut_off_hosts(context: ClusterReader, hosts: Sequence[Host], url: ProxyUrl) -> list[str]:
    with context.on(*hosts).open_run() as run:
        trials = proxy_trial.gather(run, proxy=Proxy(http=url, https=url))
    return [name for name, found in trials.items() if any(trial.result is TrialResult.UNREACHABLE for trial in found)]

"""Finds the settings that win over mesosctl's by their effect: a tool takes another route than the inventory declares.

Such a route is called a *detour*. The tools are run as in `proxy test`, for a few addresses, so it does not matter in
which file or syntax the setting is written.
"""

from collections.abc import Collection, Iterable, Iterator

from mesosctl.engine.probe import ask
from mesosctl.engine.run import Run
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.proxy import ProxyOverride
from mesosctl.inspection.proxy import proxy_routes
from mesosctl.inspection.proxy.proxy_routes import Route, Way
from mesosctl.model import Cluster, Host
from mesosctl.tasks.common import no_proxy
from mesosctl.tasks.proxy.configuration import TOOLS
from mesosctl.tasks.proxy.tools.tool import ProxyTool


def gather(run: Run) -> dict[str, list[Route]]:
    """Return the routes that the tools of each host take to a few addresses, by host name."""
    if not run.cluster.proxy.configured:
        return {}
    answers = ask(run, "proxy routes", lambda host: build_program(run.cluster, host))
    return {
        host.name: parse_routes(run.cluster, host, answers[host.name]) for host in run.hosts if host.name in answers
    }


def build_program(cluster: Cluster, host: Host, switch: str = "") -> str:
    """Return the shell program that runs the tools which get the proxy, or only the tool with this `switch`."""
    tools = [tool for tool in TOOLS if tool.is_configured_on(cluster, host) and switch in ("", tool.switch)]
    # A service that is only asked for its settings may be waiting for its restart, and has checks of its own.
    probes = [probe for tool in tools for probe in tool.probes if not probe.find_proxy]
    return proxy_routes.build_routes_script(*_list_urls(cluster, host), probes)


def parse_routes(cluster: Cluster, host: Host, answer: PrintedValues) -> list[Route]:
    """Return the routes in the output of `build_program`."""
    return list(proxy_routes.parse_routes(cluster, host, answer, *_list_urls(cluster, host)))


def _list_urls(cluster: Cluster, host: Host) -> tuple[list[str], list[str]]:
    """Return the web and git:// URLs of an external server, of the host itself, and of a server in no_proxy."""
    internal = [f"www.{domain}" for domain in no_proxy.list_declared_exceptions(cluster).domains[:1]]
    # Some tools cannot match an IPv6 address, which no older setting is to blame for.
    if no_proxy.covers(cluster, host.address) and ":" not in host.address:
        internal.insert(0, host.address)
    return proxy_routes.split_urls([*proxy_routes.EXTERNAL_URLS, *(f"http://{name}/" for name in internal)])


def find_detours(
    cluster: Cluster, host: Host, routes: Iterable[Route], explained: Collection[str]
) -> Iterator[ProxyOverride]:
    """Yield one override for each tool that gets the inventory's proxy, but takes a detour.

    `explained` has the tools for which a wrong setting is already known, as in `ProxyOverride.tool`.
    """
    reported = set(explained)
    for route in routes:
        tool, probe = proxy_routes.find_probe(route.tool)
        name = probe.name if tool.switch == "packages" else tool.switch
        follows_variables = "profile" in explained and probe.reads_variables and not route.is_outside_login
        if not route.wrong or not tool.is_configured_on(cluster, host) or name in reported or follows_variables:
            continue

        reported.add(name)
        yield ProxyOverride(tool=name, path="", message=_describe(route), fix=_advise(tool, route))


def _advise(tool: ProxyTool, route: Route) -> str:
    # git's file can express only some ports and depths of a domain, whereas the variable covers them all.
    if route.is_outside_login and route.declared is Way.DIRECT:
        return "run `mesosctl proxy set`; if that changes nothing, first add this server and its port to no_proxy"

    fix = f"if `mesosctl proxy set` does not correct this, remove the older proxy settings of {route.tool}"
    paths = ", ".join(path for files in tool.files for path in files.paths)
    return f"{fix}; look first in {paths}" if paths else fix


def _describe(route: Route) -> str:
    actual = "directly" if route.way is Way.DIRECT else f"through {route.via}"
    declared = "directly" if route.declared is Way.DIRECT else "through the inventory's proxy"
    where = " outside login shells" if route.is_outside_login else ""
    return f"{route.tool} connects to {route.address} {actual}{where}, but should connect {declared}"

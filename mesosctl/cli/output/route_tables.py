"""Formats the tables of `proxy test`, which show whether each tool reaches an address directly or through the proxy."""

from collections.abc import Iterator, Mapping, Sequence, Set

import click

from mesosctl.cli.screen import get_line_width, wrap_text
from mesosctl.inspection.proxy import proxy_routes
from mesosctl.inspection.proxy.proxy_routes import Route, Way
from mesosctl.support.text import host_list

COLOURS = {Way.DIRECT: "green", Way.PROXY: "cyan", Way.UNKNOWN: "bright_black"}


def format_route_tables(routes_by_host: Mapping[str, tuple[frozenset[str], list[Route]]]) -> Iterator[str]:
    """Yield the lines of one table for each group of hosts that have the same tools and routes.

    `routes_by_host` maps each host to the names of its installed tools and to its routes.
    """
    groups: dict[tuple[frozenset[str], tuple[Route, ...]], list[str]] = {}
    for host, (installed, routes) in routes_by_host.items():
        groups.setdefault((installed, tuple(routes)), []).append(host)

    # A probe is the code that tests one tool, and it has the same name as that tool.
    probes = proxy_routes.list_probes()
    for (installed, group_routes), hosts in groups.items():
        yield click.style(host_list(hosts, 80), bold=True)
        yield from _format_route_table(group_routes, [probe.name for probe in probes if probe.name in installed])
        absent = [probe.name for probe in probes if probe.is_reported_if_missing and probe.name not in installed]
        if absent:
            yield f"  not installed: {', '.join(absent)}"
        yield ""


def _format_route_table(routes: Sequence[Route], tools: Sequence[str]) -> Iterator[str]:
    """Yield a table with a row for each address and a column for each tool, followed by its legend."""
    tested_addresses = {route.address for route in routes}
    cells = {(route.tool, _choose_row_address(route, tested_addresses)): route for route in routes}
    addresses = list(dict.fromkeys(address for _, address in cells))
    widths = {tool: len(tool) for tool in tools}
    for route in routes:
        widths[route.tool] = max(widths[route.tool], len(click.unstyle(_format_cell(route))))

    # If the terminal is narrow, the columns move closer. An address that still does not fit gets a line of its own.
    longest = max(map(len, addresses), default=0)
    room = get_line_width() - len("  ") - sum(widths.values())
    gap = 2 if longest + 2 * len(tools) <= room else 1
    address_width = max(0, min(longest, room - gap * len(tools)))

    def format_row(address: str, texts: Sequence[str]) -> str:
        row = f"  {address:<{address_width}}"
        for tool, text in zip(tools, texts, strict=True):
            row += " " * gap + text + " " * (widths[tool] - len(click.unstyle(text)))
        return row.rstrip()

    yield format_row("", tools)
    for address in addresses:
        fits = len(address) <= address_width
        if not fits:
            yield f"  {address}"
        yield format_row(address if fits else "", [_format_cell(cells.get((tool, address))) for tool in tools])
    yield from (wrap_text(line, indent=4) for line in _format_legend(routes))


def _format_legend(routes: Sequence[Route]) -> Iterator[str]:
    """Yield the proxies that the routes use, and an explanation of each mark in the table.

    `!` marks a route that differs from what the inventory declares (`route.wrong`). `*` marks a route that differs for
    a good reason: the tool cannot be configured for the declared route, and `route.excuse` explains why. `?` marks an
    unknown route.
    """
    proxies = sorted({route.via for route in routes if route.via and not route.other_proxy})
    if proxies:
        yield f"  proxy: {', '.join(proxies)}"
    for excuse in sorted({route.excuse for route in routes if route.excuse}):
        excused = dict.fromkeys(route.tool for route in routes if route.excuse == excuse)
        yield f"  * declared as direct; {', '.join(excused)}: {excuse}"
    for tool, via in dict.fromkeys((route.tool, route.via) for route in routes if route.other_proxy):
        yield click.style(f"  ! {tool} uses {via} instead of the inventory's proxy", fg="red")
    if any(route.wrong and not route.other_proxy for route in routes):
        yield click.style("  ! not as declared", fg="red")
    if tools := dict.fromkeys(route.tool for route in routes if route.is_outside_login):
        yield f"  {', '.join(tools)}: some routes are shown as under cron or systemd; in login shells they differ"
    if any(route.way is Way.UNKNOWN for route in routes):
        yield "  ? unknown: the Docker daemon is not running, or the host cannot isolate a tool from the network"


def _choose_row_address(route: Route, tested_addresses: Set[str]) -> str:
    """Return the address of the row that shows this route.

    A git:// address shares the row of the matching http:// address, if the http:// address was tested too.
    """
    http_address = route.address.replace("git://", "http://")
    return http_address if http_address in tested_addresses else route.address


def _format_cell(route: Route | None) -> str:
    """Return the coloured cell for a route, with one of the marks that `_format_legend` explains."""
    if route is None:
        return ""
    mark = "!" if route.wrong else "*" if route.excuse else ""
    text = "?" if route.way is Way.UNKNOWN else f"{route.way}{mark}"
    return click.style(text, fg="red" if route.wrong else COLOURS[route.way])

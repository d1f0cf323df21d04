"""Formats the tables of `proxy test`, which show whether each tool reaches an address directly or through the proxy."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence, Set

import click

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
    address_width = max(map(len, addresses), default=0) + 2

    yield f"  {'':<{address_width}}" + "".join(f"{tool:<9}" for tool in tools)
    for address in addresses:
        row = (_format_cell(cells.get((tool, address))) for tool in tools)
        yield f"  {address:<{address_width}}{''.join(row)}".rstrip()
    yield from _format_legend(routes)


def _format_legend(routes: Sequence[Route]) -> Iterator[str]:
    """Yield the proxies that the routes use, and an explanation of each mark in the table.

    `!` marks a route that differs from what the inventory declares (`route.wrong`). `*` marks a route that differs for
    a good reason: the tool cannot be configured for the declared route, and `route.excuse` explains why. `?` marks an
    unknown route.
    """
    proxies = sorted({route.via for route in routes if route.via})
    if proxies:
        yield f"  proxy: {', '.join(proxies)}"
    for excuse in sorted({route.excuse for route in routes if route.excuse}):
        excused = dict.fromkeys(route.tool for route in routes if route.excuse == excuse)
        yield f"  * declared as direct; {', '.join(excused)}: {excuse}"
    if any(route.wrong for route in routes):
        yield click.style("  ! not as declared", fg="red")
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
        return f"{'':<9}"
    mark = "!" if route.wrong else "*" if route.excuse else ""
    text = "?" if route.way is Way.UNKNOWN else f"{route.way}{mark}"
    return click.style(f"{text:<9}", fg="red" if route.wrong else COLOURS[route.way])

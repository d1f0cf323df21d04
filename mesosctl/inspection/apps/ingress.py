"""The URLs at which the ingress serves an app, and what is wrong with its labels."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from typing import Any, NamedTuple

from mesosctl.clients.marathon import MarathonClient
from mesosctl.marathon_model.acme_names import may_order
from mesosctl.model import Cluster, Role
from mesosctl.model.state import ClusterState
from mesosctl.tasks.common import endpoint
from mesosctl.tasks.ingress.settings import Ingress


class PublishedApp(NamedTuple):
    urls: tuple[str, ...] = ()
    problems: tuple[str, ...] = ()
    trial: str = ""
    """A command that fetches the first HTTPS URL without DNS, and trusts the cluster's authority."""


def published(marathon: MarathonClient, cluster: Cluster | None, id: str) -> PublishedApp:
    """Without an inventory only host names are known, and the usual ports are assumed."""
    if cluster and not cluster.with_role(Role.INGRESS):
        return PublishedApp()
    answer = marathon.ingress(id)
    if not answer or not (cluster or answer["attached"]):
        return PublishedApp()
    settings = cluster.settings(Ingress) if cluster else Ingress()
    has_tls = settings.has_https(cluster) if cluster else marathon.url.startswith("https:")
    urls, problems, trial = list[str](), list(answer["problems"].get(id, ())), ""
    for route in answer["routes"]:
        groups, port = set(route.get("groups") or ["internal"]), route.get("port")
        is_public = not groups.isdisjoint(settings.groups)
        if not is_public and "internal" not in groups:
            problems += [f"port {route['index']} is not served: its group is not in ingress.groups"] if cluster else []
            continue
        of_route = list(_by_name(route, settings, has_tls=has_tls))
        for name, url in zip(route.get("hosts", ()), of_route, strict=True):
            if settings.acme and may_order(name, settings.acme.domains):
                continue
            if cluster and cluster.secure and _is_certified(cluster, name):
                trial = trial or _curl(cluster, url)
            elif cluster and cluster.secure and not settings.certificates:
                problems.append(f"no certificate has the name {name}; add it to ingress.domains, and run bootstrap")
        if of_route and route.get("redirects") and cluster and not has_tls:
            problems.append(f"port {route['index']} redirects to HTTPS, but the ingress has no certificate")
        if cluster and port and any(first <= port <= last for first, last in settings.ranges):
            scheme = route.get("mode", "tcp")
            of_route += [f"{scheme}://{endpoint(host.address, port)}" for host in cluster.with_role(Role.INGRESS)]
        elif cluster and port:
            problems.append(f"port {port} is not served: it is not in ingress.service_ports")
        urls += [url if is_public else f"{url} (internal networks only)" for url in of_route]
    return PublishedApp(tuple(urls), tuple(dict.fromkeys(problems)), trial)


def _is_certified(cluster: Cluster, name: str) -> bool:
    """Whether the cluster's authority has certified a name. A wildcard stands for one label."""
    own = (each for host in cluster.with_role(Role.INGRESS) for each in (host.name, host.address))
    return not {name, f"*.{name.partition('.')[2]}"}.isdisjoint((*cluster.settings(Ingress).domains, *own))


def _curl(cluster: Cluster, url: str) -> str:
    address, port = cluster.with_role(Role.INGRESS)[0].address, cluster.settings(Ingress).https_port
    authorities = str(ClusterState(cluster.state_dir).authorities)
    return shlex.join(["curl", "--cacert", authorities, "--connect-to", f"::{endpoint(address, port)}", url])


def _by_name(route: dict[str, Any], settings: Ingress, *, has_tls: bool) -> Iterator[str]:
    scheme, port, usual = ("https", settings.https_port, 443) if has_tls else ("http", settings.http_port, 80)
    for host in route.get("hosts", ()):
        yield f"{scheme}://{host}{f':{port}' * (port != usual)}{route.get('paths', ['/'])[0]}"

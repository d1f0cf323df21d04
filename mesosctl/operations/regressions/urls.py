"""Requests the apps' URLs as a client would, and tells whether the ingress turns that client away.

Each ingress host connects to its own address in the cluster, so the ingress sees a client from the hosts' network. No
request has a password, uses a proxy or follows a redirect. Whatever status the app itself answers counts as success.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import chain, zip_longest
from urllib.parse import urlsplit

from mesosctl.clients.endpoints import get_ca_certificates
from mesosctl.engine.probe import ask_without_failing
from mesosctl.engine.scripts import render_script
from mesosctl.model import Cluster, Host, Role
from mesosctl.operations.dependents.listing import Json
from mesosctl.operations.regressions.baseline import UrlRequest
from mesosctl.operations.regressions.observer import Observer
from mesosctl.support.text import bracket_ipv6
from mesosctl.tasks.ingress import name_certificates, service
from mesosctl.templates.filters import sh

SAMPLE_SIZE = 24
"""How many requests each ingress host gets at most."""
AWAITS_ACME = "it waits for a certificate from ACME"
SILENT = "there is no answer"
_FAULTS = {
    "refused": "the connection is refused",
    "closed": "the connection is closed at once",
    "forbidden": "the ingress answers 403 to a client in the hosts' own network",
    "unknown": "the ingress answers 404, as it has no such route",
    "unavailable": "the ingress answers 503, as it reaches no instance",
    "late": "the ingress answers 504, as the app takes longer than `ingress.timeout`",
}


def list_requests(cluster: Cluster, apps: Iterable[Json]) -> Iterator[UrlRequest]:
    """Yield the requests for the URLs that the apps' labels ask for, on each ingress host."""
    for app in apps:
        version = (app.get("versionInfo") or {}).get("lastConfigChangeAt", "")
        for url in (app.get("diagnosis") or {}).get("urls", ()):
            if not (url["url"] and url.get("required", True)):
                continue
            parts, name = urlsplit(url["url"]), url.get("hostName", "")
            yield from (
                UrlRequest(
                    app=app["id"],
                    version=version,
                    ingress=host.name,
                    scheme=scheme,
                    name=name,
                    service_port=0 if name else parts.port or 0,
                    path=parts.path or "/",
                )
                for host in cluster.with_role(Role.INGRESS)
                for scheme in (("http", "https") if name else (parts.scheme,))
            )


def choose_sample(cluster: Cluster, apps: Sequence[Json]) -> set[UrlRequest]:
    """Return up to `SAMPLE_SIZE` requests for each ingress host, spread over the groups, domains and schemes."""
    kinds: dict[tuple[str, ...], list[UrlRequest]] = {}
    for app in apps:
        group = (app.get("labels") or {}).get("HAPROXY_GROUP", "")
        for request in list_requests(cluster, [app]):
            kinds.setdefault((request.ingress, group, request.scheme, request.name.partition(".")[2]), []).append(
                request
            )

    in_turn = dict.fromkeys(filter(None, chain.from_iterable(zip_longest(*kinds.values()))))
    return set(list(in_turn)[: SAMPLE_SIZE * len(cluster.with_role(Role.INGRESS))])


def send_requests(observer: Observer, requests: Collection[UrlRequest], *, seconds: int) -> dict[UrlRequest, str]:
    """Return the fault of each request, or "" if it has none. Requests whose host cannot be asked are left out."""
    numbered = list(enumerate(requests))

    def build_script(host: Host) -> str:
        url_host = bracket_ipv6(host.address)
        variables = {
            "address": host.address,
            "url_host": url_host,
            "folder": service.FOLDER,
            "run_dir": service.RUN_DIR,
            "seconds": str(seconds),
        }
        calls = (
            f"request {number} {sh(url.scheme)} {url.service_port} {sh(url.name or url_host)} {sh(url.path)} &\n"
            for number, url in numbered
            if url.ingress == host.name
        )
        return "".join((render_script("operations/regressions/urls.sh", variables), *calls, "wait\n"))

    hosts = [host for host in observer.list_reachable_hosts() if any(url.ingress == host.name for url in requests)]
    answers, failures = ask_without_failing(observer.run, hosts, build_script)
    for name, failure in failures.items():
        observer.note_unanswered(f"the URLs on {name} were not checked: {failure.message}")

    return {
        request: _find_fault(observer.cluster, request, answers[request.ingress].all(f"url{number}"))
        for number, request in numbered
        if request.ingress in answers
    }


def _find_fault(cluster: Cluster, request: UrlRequest, lines: Sequence[str]) -> str:
    """Return the fault that the lines from `urls.sh` show, or "" if they show success."""
    if fault := next((_FAULTS[line] for line in lines if line in _FAULTS), ""):
        return fault
    if ("connected" if request.scheme == "tcp" else "answered") not in lines:
        return SILENT
    if request.scheme != "https":
        return ""

    flaw = name_certificates.find_flaw("\n".join(lines), request.name, get_ca_certificates(cluster))
    return AWAITS_ACME if flaw and name_certificates.is_left_to_acme(cluster, request.name) else flaw

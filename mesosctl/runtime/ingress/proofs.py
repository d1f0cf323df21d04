"""Tests the ingress's host names as a client would, with a TLS handshake and a request to the running HAProxy.

Each test request (a "probe") carries a secret token that HAProxy recognizes. After each change, the ingress checks that
every host name gets the right certificate and the right backend. HAProxy answers these probes itself, so no task is
disturbed. The command `mesos-ingress --probe` goes further, and also reaches one task behind each name.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import hashlib
import ssl
from enum import StrEnum
from typing import NamedTuple

import msgspec

from mesosctl.runtime import raw_http
from mesosctl.runtime.ingress.plan import ProxyPlan, WebPorts
from mesosctl.shared import client_tls
from mesosctl.shared.marathon_model.answers.serving import route_key

SERVED_FILE = "served.json"
PROBE_HEADER, ROUTE_HEADER = "mesosctl-probe", "mesosctl-route"
PROBE_STATUS = 604
"""The status of a successful probe. It is in no class of HTTP, so that probes do not count as an app's requests."""

_ANSWER_SECONDS = 8.0
_PARALLEL_PROBES = 32
_RETRY_PAUSE_SECONDS = (0.05, 0.5)
"""The pauses before a failed probe is repeated.

Just after a reload, HAProxy's old worker may still accept the connection, and answer with the old configuration.
"""
_LOOPBACK_FOR_WILDCARD = {"0.0.0.0": "127.0.0.1", "::": "::1"}


class ProbeDepth(StrEnum):
    """How far a probe travels."""

    ROUTE = "route"
    """HAProxy answers by itself, from the backend that it has chosen."""
    TASK = "task"
    """A task receives `OPTIONS /`, and any response counts as success."""


class ProbeStep(StrEnum):
    """The step at which a probe has failed."""

    CONNECTION = "connection"
    CERTIFICATE = "certificate"
    ROUTE = "route"
    NO_TASK = "no-task"
    TASK = "task"


class ProbeFailure(NamedTuple):
    """Describes why a host name failed its test. `fault` is the step that failed."""

    fault: ProbeStep
    message: str
    is_taken: bool = False
    """Whether the name's requests go to another app. The cause is then a conflict between apps, and not this host."""


class ServedName(msgspec.Struct, frozen=True, kw_only=True):
    """A host name and a path, with what a client should get at that URL: an app's port, and a certificate.

    `index` is the position of the port among the app's ports.
    """

    app: str
    index: int
    host: str
    path: str
    certificate: str
    """The SHA-256 of the certificate, or "" without HTTPS."""
    certified: bool
    """Whether that certificate is valid for the host name."""

    @property
    def url(self) -> str:
        return self.host if self.path == "/" else self.host + self.path


class ServedNames(msgspec.Struct, frozen=True, kw_only=True):
    """Everything needed to probe the ingress.

    The running ingress saves this object in `SERVED_FILE`, where `mesos-ingress --probe` reads it. Only root may read
    that file, because of the secret token.
    """

    address: str
    ports: WebPorts
    token: str
    names: list[ServedName]
    without_tasks: list[str]
    """The `route_key` of each route that has no tasks."""


class _ProbeResponse(NamedTuple):
    """The HTTP status of a probe, the key of the route that answered, and the SHA-256 of the certificate."""

    status: int
    route: str
    certificate: str


def list_served_names(plan: ProxyPlan, token: str) -> ServedNames:
    """Return every host name and path that `plan` serves, with the address and token for probing them."""
    has_https = plan.ports.https is not None
    certificates = plan.certificates
    names: list[ServedName] = []
    for backend in plan.backends:
        route = backend.route
        for host in route.hosts:
            fingerprint = certificates.served_for(host).fingerprint if has_https else ""
            certified = has_https and certificates.find_matching(host) is not None
            names += [
                ServedName(
                    app=route.app, index=route.index, host=host, path=path, certificate=fingerprint, certified=certified
                )
                for path in route.paths or ["/"]
            ]

    routes_without_tasks = (backend.route for backend in plan.backends if not any(backend.slots))
    address = plan.settings.addresses[0]
    return ServedNames(
        address=_LOOPBACK_FOR_WILDCARD.get(address, address),
        ports=plan.ports,
        token=token,
        names=names,
        without_tasks=[route_key(route.app, route.index) for route in routes_without_tasks],
    )


async def find_route_failure(served: ServedNames, name: ServedName) -> ProbeFailure | None:
    """Check that a name gets the right certificate and backend at every open port. Return the failure, or None.

    A failed probe is repeated twice before it counts.
    """
    for pause in _RETRY_PAUSE_SECONDS:
        if not await _probe_route(served, name):
            return None
        await asyncio.sleep(pause)
    return await _probe_route(served, name)


async def probe_all(served: ServedNames) -> list[dict[str, object]]:
    """Probe every name all the way to one of its tasks, and return a dict for each.

    The dict has the fields of the `ServedName`, plus `fault` and `message`, which are empty on success.
    """
    semaphore = asyncio.Semaphore(_PARALLEL_PROBES)
    routes_without_tasks = set(served.without_tasks)

    async def probe(name: ServedName) -> dict[str, object]:
        async with semaphore:
            failure = await find_route_failure(served, name)
            if not failure and route_key(name.app, name.index) in routes_without_tasks:
                failure = ProbeFailure(ProbeStep.NO_TASK, f"{name.url} has no ready task")
            failure = failure or await _probe_task(served, name)
        fault, message = (failure.fault, failure.message) if failure else ("", "")
        return {**msgspec.structs.asdict(name), "fault": fault, "message": message}

    return await asyncio.gather(*map(probe, served.names))


async def _probe_route(served: ServedNames, name: ServedName) -> ProbeFailure | None:
    """Probe a name once at each open port, and return the first failure, or None."""
    for port in filter(None, served.ports):
        try:
            response = await _send_probe(served, port, name, ProbeDepth.ROUTE)
        except OSError as error:
            return ProbeFailure(ProbeStep.CONNECTION, f"{name.url} fails at port {port}: {_describe_error(error)}")
        if port == served.ports.https and response.certificate != name.certificate:
            return ProbeFailure(
                ProbeStep.CERTIFICATE, f"{name.host} gets another certificate than the one chosen for it"
            )
        if not response.route:
            return ProbeFailure(ProbeStep.ROUTE, f"requests for {name.url} reach no app (status {response.status})")
        if response.route != route_key(name.app, name.index):
            app, _, index = response.route.rpartition(":")
            return ProbeFailure(
                ProbeStep.ROUTE, f"requests for {name.url} go to {app} (port index {index})", is_taken=True
            )
    return None


async def _probe_task(served: ServedNames, name: ServedName) -> ProbeFailure | None:
    """Send a probe through HAProxy to one of the name's tasks. Return a failure if no task answers, or else None."""
    if not (port := served.ports.https or served.ports.http):
        return ProbeFailure(ProbeStep.CONNECTION, "the ports of HTTP and HTTPS are closed")
    try:
        status = (await _send_probe(served, port, name, ProbeDepth.TASK)).status
    except OSError as error:
        return ProbeFailure(ProbeStep.TASK, f"no task answers at {name.url}: {_describe_error(error)}")
    # Whatever a task answers to a probe, HAProxy replaces the status. Any other status therefore comes from HAProxy
    # itself, and means that no task has answered.
    if status == PROBE_STATUS:
        return None
    return ProbeFailure(ProbeStep.TASK, f"no task answers at {name.url}: status {status}")


async def _send_probe(served: ServedNames, port: int, name: ServedName, depth: ProbeDepth) -> _ProbeResponse:
    """Send one probe to HAProxy at `port`, and return its response. Raises OSError if HAProxy does not respond."""
    tls, server_name = (get_probe_tls_context(), name.host) if port == served.ports.https else (None, None)
    request = raw_http.format_request(
        "OPTIONS", name.path, {"Host": name.host, PROBE_HEADER: f"{depth}-{served.token}"}
    )

    async with asyncio.timeout(_ANSWER_SECONDS):
        reader, writer = await asyncio.open_connection(served.address, port, ssl=tls, server_hostname=server_name)
        with contextlib.closing(writer):
            certificate = writer.get_extra_info("ssl_object").getpeercert(binary_form=True) if tls else b""
            writer.write(request)
            try:
                status, headers = await raw_http.read_head(reader)
            except (EOFError, ValueError):
                raise ConnectionError("no answer in HTTP") from None

    return _ProbeResponse(status, headers.get(ROUTE_HEADER, ""), hashlib.sha256(certificate).hexdigest())


@functools.cache
def get_probe_tls_context() -> ssl.SSLContext:
    """Return the TLS context for probes.

    It verifies nothing, because the probe itself compares the server's certificate with the expected certificate.
    """
    return client_tls.create_unverified_context()


def _describe_error(error: OSError) -> str:
    return str(error) or "no answer in time"

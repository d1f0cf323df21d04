"""Marathon's service: enabled by `bootstrap`, started by `start-cluster`, and queried over its own HTTP API.

Endpoints: `/v2/leader` and `/metrics` of Marathon's documentation (docs/docs/rest-api, docs/docs/metrics.md).
"""

from __future__ import annotations

import re

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.types import Resource, Service
from mesosctl.tasks.common import endpoint
from mesosctl.tasks.common.local_http import basic, get
from mesosctl.tasks.marathon.configuration import NAME, credentials_file, log_file
from mesosctl.tasks.marathon.flags import marathon_flags
from mesosctl.tasks.mesos.releases import outdated
from mesosctl.templates.filters import sh

TITLE = "Marathon's service"

READY_TIMEOUT = 300
"""Seconds until one Marathon leads and this one knows which."""
_CREDENTIAL = basic('"$MARATHON_HTTP_CREDENTIALS"')


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    if not host.has(Role.MARATHON):
        return []

    member = standing(cluster, host)
    service = Service(
        name=NAME,
        manager=facts.init,
        start=NAME in facts.mesos.strangers,
        ready=f'[ -n "$({member})" ]',
        ready_timeout=READY_TIMEOUT,
        port=cluster.marathon.client_port,
        member=member,
        log=log_file(cluster),
    )
    return [service, outdated()]


def standing(cluster: Cluster, host: Host) -> str:
    """A sh command that prints the state of the host's Marathon, `leader` or `follower`, or nothing if it knows no
    leader: followers forward the request."""
    own = re.escape(_advertised(cluster, host))
    say_leader = rf's|.*"leader" *: *"{own}".*|leader|p;t'
    say_follower = 's|.*"leader" *: *"[^"].*|follower|p'
    return f"{get_path(cluster, host, '/v2/leader')} | sed -n -e {sh(say_leader)} -e {sh(say_follower)}"


def metrics(cluster: Cluster, host: Host) -> str:
    """A sh command that prints the answer of the host's Marathon to `/metrics`."""
    return get_path(cluster, host, "/metrics")


def troubled(cluster: Cluster, host: Host) -> str:
    """A sh command that prints the diagnoses of the apps and pods that are in trouble."""
    before_0_4 = "status=failing&status=waiting&status=unhealthy"  # those releases ignore `troubled`
    return get_path(cluster, host, f"/v2/diagnoses?troubled=true&{before_0_4}")


def set_aside_items(cluster: Cluster, host: Host) -> str:
    """A sh command that prints the stored items that Marathon cannot act on."""
    return get_path(cluster, host, "/v2/set-aside")


def address(cluster: Cluster, host: Host) -> str:
    """The URL of a host's Marathon for clients and browsers."""
    return f"{'https' if cluster.marathon.https_only else 'http'}://{_advertised(cluster, host)}"


def framework(cluster: Cluster) -> str:
    """The name that Marathon registers with."""
    return cluster.marathon.flags.get("framework_name", NAME)


def _advertised(cluster: Cluster, host: Host) -> str:
    return endpoint(marathon_flags(cluster, host)["hostname"], cluster.marathon.client_port)


def get_path(cluster: Cluster, host: Host, path: str) -> str:
    """A sh command that prints the answer of the host's Marathon to a GET."""
    flags, tls = cluster.marathon.flags, cluster.marathon.https_only
    file = sh(credentials_file(cluster))
    return get(
        flags.get("https_address" if tls else "http_address", host.address),
        str(cluster.marathon.client_port),
        path,
        tls=tls,
        credential=f". {file}; {_CREDENTIAL}" if "http_credentials" in flags else "",
    )

"""The ingress on a host: HAProxy's package, and the runtime's controller, which runs it under a unit of our own.

The controller reads its settings and certificates again when they change, so only a new release restarts it.

No SELinux boolean such as `haproxy_connect_any` is set. By the rules of Fedora's policy, the controller and its HAProxy
run as `unconfined_service_t`, not as `haproxy_t`.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.vault import ingress_principal
from mesosctl.problems import Problem
from mesosctl.resources.types import Directory, File, FileReverted, Resource, Service, ServiceRemoved
from mesosctl.tasks import ports
from mesosctl.tasks.common import endpoint, runtime_programs
from mesosctl.tasks.common.local_http import get
from mesosctl.tasks.ingress import acme
from mesosctl.tasks.mesos import logins
from mesosctl.tasks.mesos.package import bundled_release
from mesosctl.tasks.mesos.python import has_own_marathon
from mesosctl.tasks.packages import balancers
from mesosctl.tasks.sections.ingress import Ingress
from mesosctl.templates import render

TITLE = "Ingress"

SERVICE = runtime_programs.INGRESS.service
UNIT = f"/etc/systemd/system/{SERVICE}.service"
FOLDER, RUN_DIR = f"/etc/{SERVICE}", f"/run/{SERVICE}"
SETTINGS_FILE, STATUS_FILE = f"{FOLDER}/settings.json", f"{RUN_DIR}/status.json"
IDENTITY_FILE, POLICY_FILE = f"{FOLDER}/identity.json", f"{FOLDER}/policy.json"
PROBE = f"$(sed -n 's/^ExecStart=//p' {UNIT}) --probe"
"""A sh command that sends a request for each host name to a task, and prints the results as JSON."""
DATA_ENTRIES = ("routes.json", ".routes.json.new", "acme/")
_OLDEST = {"debian": 12, "ubuntu": 22, "redhat": 9}
"""The first releases with HAProxy 2.4."""


class IngressUnit(NamedTuple):
    cluster: str
    program: str
    settings: str


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    if not host.has(Role.INGRESS):
        if SERVICE not in facts.enabled:
            return []
        removed = ServiceRemoved(name=SERVICE, manager=facts.init)
        return [removed, *(FileReverted(path=path) for path in (UNIT, *written_files(facts)))]
    chains, data_dir = certificates(cluster, host), cluster.settings(Ingress).data_dir
    plain_files = {IDENTITY_FILE: _identity(cluster, host), POLICY_FILE: _policy(cluster)}
    secret_files = {**chains, SETTINGS_FILE: _settings(cluster, host, list(chains))}
    unit = IngressUnit(cluster.name, f"{bundled_release(cluster)}/{runtime_programs.INGRESS.path}", SETTINGS_FILE)
    ready = f"[ -f {STATUS_FILE} ] && {answers(cluster)}"
    return [
        *balancers.of_service(cluster, Role.INGRESS, facts),
        Directory(path=FOLDER, mode="0700"),
        Directory(path=data_dir, mode="0700", service=SERVICE, key="ingress.data_dir", entries=DATA_ENTRIES),
        *(File(path=path, content=content, mode="0600", reread_by=(SERVICE,)) for path, content in plain_files.items()),
        *(
            File(path=path, content=content, mode="0600", secret=True, reread_by=(SERVICE,))
            for path, content in secret_files.items()
        ),
        *(FileReverted(path=path) for path in written_files(facts) if path not in (*plain_files, *secret_files)),
        File(path=UNIT, content=render(UNIT[1:], unit), notify=(SERVICE,)),
        Service(name=SERVICE, manager=facts.init, ready=ready, member=f"! {{ {ready}; }} || echo serving", start=False),
    ]


def written_files(facts: Facts) -> list[str]:
    return sorted(path for path in facts.ownership.paths if path.startswith(f"{FOLDER}/"))


def answers(cluster: Cluster) -> str:
    """A sh command that succeeds if HAProxy answers a request."""
    return f"{get('127.0.0.1', str(cluster.settings(Ingress).http_port), '/')} | grep -q '^No app has this host name'"


def certificates(cluster: Cluster, host: Host) -> dict[str, str]:
    """Chains with their keys, by path. A name gets the first valid one that has it."""
    given = enumerate(cluster.settings(Ingress).certificates, 1)
    chains = {f"{FOLDER}/certificate-{number}.pem": f"{secret.reveal()}\n" for number, secret in given}
    if cluster.vault and (own := cluster.vault.hosts.get(ingress_principal(host.name))):
        chains[f"{FOLDER}/cluster.pem"] = "".join(own.identity)
    return chains


def _settings(cluster: Cluster, host: Host, chains: list[str]) -> str:
    declared, marathon = cluster.settings(Ingress), cluster.marathon
    scheme = "https" if marathon.https_only else "http"
    taken = (port for port in ports.incoming(cluster, host) if port.program != SERVICE)
    document = {
        "marathons": [
            f"{scheme}://{endpoint(server.address, marathon.client_port)}"
            for server in cluster.with_role(Role.MARATHON)
        ],
        "login": _login(cluster, host),
        "authorities": (cluster.mesos.tls and cluster.mesos.tls.ca) or "",
        "work_dir": declared.data_dir,
        "run_dir": RUN_DIR,
        "http_port": declared.http_port,
        "https_port": declared.https_port,
        "certificates": chains,
        "service_ports": declared.ranges,
        "reserved_ports": [(port.number, port.last or port.number) for port in taken],
        "groups": declared.groups,
        "internal_networks": declared.internal_networks,
        "timeout": declared.timeout,
    }
    if declared.acme:
        document["acme"] = acme.settings(cluster, host, declared.acme, chains[: len(declared.certificates)])
    return json.dumps(document, indent=2) + "\n"


def _identity(cluster: Cluster, host: Host) -> str:
    """What the host tells Marathon about itself and its peers."""
    hosts = [peer.name for peer in cluster.with_role(Role.INGRESS)]
    document = {"name": host.name, "address": host.address, "hosts": hosts}
    if host.ip != host.address:
        document["ip"] = host.ip
    return json.dumps(document, indent=2) + "\n"


def _policy(cluster: Cluster) -> str:
    """The settings that release 0.3 would refuse in the file of settings."""
    declared = cluster.settings(Ingress)
    document = {
        "trusted_proxies": declared.trusted_proxies,
        "private_ports": declared.private_ports,
        "strict_headers": declared.strict_headers or bool(declared.trusted_proxies),
        "strict_paths": declared.strict_paths,
        "cookie_per_app": declared.cookie_per_app,
    }
    return json.dumps(document, indent=2) + "\n"


def _login(cluster: Cluster, host: Host) -> str:
    """Only a secured cluster has logins with limited rights."""
    if cluster.vault and logins.flags(cluster, Role.MARATHON):
        name = ingress_principal(host.name)
        return f"{name}:{cluster.vault.derived_passwords(name)[0]}"
    return cluster.marathon.flags.get("http_credentials", "")


def can_run_haproxy(facts: Facts) -> bool:
    release = re.match(r"\d+", facts.os_version)
    oldest = _OLDEST.get("redhat" if facts.family == "redhat" else facts.os_id, 0)
    return facts.init == "systemd" and not (release and int(release[0]) < oldest)


def refusals(cluster: Cluster, host: Host, facts: Facts) -> Iterator[Problem]:
    if host.has(Role.INGRESS) and not can_run_haproxy(facts):
        yield Problem(
            "ingress-system",
            (host.name,),
            "the ingress needs systemd and HAProxy 2.4: Debian 12, Ubuntu 22.04, RHEL 9 or later",
            "remove the role ingress from this host",
        )
    if has_own_marathon(cluster, host, facts) and cluster.with_role(Role.INGRESS):
        yield Problem(
            "ingress-system",
            (host.name,),
            f"the ingress needs the Marathon that mesosctl installs, and {cluster.marathon.home} has another one",
            "remove the role ingress from all hosts",
        )

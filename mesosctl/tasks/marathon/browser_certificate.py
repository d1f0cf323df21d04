"""Installs the inventory's `browser_certificate` on Marathon's hosts, and describes what that changes for clients.

Marathon reads the file again when it changes, so a renewal restarts nothing. `runtime/marathon/browser_certificate.py`
explains its format.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.browser_names import select_browser_hosts
from mesosctl.model.state import ClusterState
from mesosctl.resources.types import File, FileReverted, Resource
from mesosctl.security.certificates import read_chain, read_dns_names
from mesosctl.support.text import printable

FILE = "conf/browser.pem"
"""The path within Marathon's home."""


def get_path(cluster: Cluster) -> str:
    return f"{cluster.marathon.home}/{FILE}"


def get_pem(cluster: Cluster) -> str:
    """Return the declared chain and key, or "" if there are none or this command has not loaded them."""
    return (cluster.browser_certificate.value or "") if cluster.browser_certificate else ""


def list_urls(cluster: Cluster) -> list[str]:
    """Return the URLs at which Marathon presents the certificate."""
    entries = select_browser_hosts(cluster, read_dns_names(pem)) if (pem := get_pem(cluster)) else {}
    return [f"https://{entry}" for entry in entries if not entry.endswith(f":{cluster.mesos.master.port}")]


def format_file(cluster: Cluster) -> str:
    """Return the content of the file on the hosts, or "" if the inventory has no such certificate."""
    if not cluster.browser_certificate:
        return ""
    pem = cluster.browser_certificate.reveal().replace("\ufeff", "")
    names = sorted(set(select_browser_hosts(cluster, read_dns_names(pem)).values()))
    return f"names: {' '.join(names)}\n{pem}\n"


def read_names(file: str) -> list[str]:
    return file.partition("\n")[0].split()[1:]


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the file or its removal, and the removal of the copies in Marathon's former homes."""
    path = get_path(cluster)
    former = [FileReverted(path=f"{home}/{FILE}") for home in facts.mesos.homes if home != cluster.marathon.home]
    if not (cluster.browser_certificate and host.has(Role.MARATHON)):
        return [*former, FileReverted(path=path)]
    return [*former, File(path=path, content=format_file(cluster), mode="0600", secret=True, reread_by=("marathon",))]


def describe_issuer_changes(cluster: Cluster, files: Iterable[tuple[str, str]]) -> Iterator[str]:
    """Yield a warning for each name whose issuer changes. `files` has each host's present and future file."""
    changes: dict[str, str | None] = {}
    for present_file, future_file in files:
        present, future = _map_names_to_issuers(present_file), _map_names_to_issuers(future_file)
        changes |= {name: future.get(name) for name in present | future if present.get(name) != future.get(name)}

    for name, issuer in sorted(changes.items()):
        root = "the root of that CA" if issuer else ClusterState(cluster.state_dir).authorities
        source = issuer or "the cluster's own CA"
        yield printable(
            f"Marathon's certificate for {name} will come from {source}: browsers and pipelines that use this name "
            f"must trust {root}"
        )


def _map_names_to_issuers(file: str) -> dict[str, str]:
    chain = read_chain(file) if file else []
    return dict.fromkeys(read_names(file), chain[0].issuer.rfc4514_string()) if chain else {}

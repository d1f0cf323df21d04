"""Installs the inventory's `browser_certificate` on Marathon's hosts, and describes what that changes for clients.

Marathon reads the file again when it changes, so a renewal restarts nothing. `runtime/marathon/browser_certificate.py`
explains its format.
"""

from collections.abc import Iterable, Iterator

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.browser_names import select_browser_hosts
from mesosctl.model.state import ClusterState
from mesosctl.resources.types import File, FileReverted, Resource
from mesosctl.security.certificates import find_top_issuer, read_chain, read_dns_names
from mesosctl.support.text import printable

FILE = "conf/browser.pem"
"""The path within Marathon's home."""


def get_path(cluster: Cluster) -> str:
    return f"{cluster.marathon.home}/{FILE}"


def get_pem(cluster: Cluster) -> str:
    """Return the declared chain and key, or "" if there are none or this command has not loaded them."""
    return (cluster.browser_certificate.value or "") if cluster.browser_certificate else ""


def describe_url(cluster: Cluster) -> str:
    """Return where Marathon presents the certificate, for a message, or "" if it does not."""
    entries = select_browser_hosts(cluster, read_dns_names(pem)) if (pem := get_pem(cluster)) else {}
    port = cluster.marathon.client_port
    direct = [f"https://{entry}" for entry in entries if entry.endswith(f":{port}")]
    indirect = [f"https://{name}:{port} (or your proxy for that port)" for name in entries.values()]
    return next(iter(direct + indirect), "")


def format_file(cluster: Cluster) -> str:
    """Return the content of the file on the hosts, or "" if the inventory has no such certificate."""
    if not cluster.browser_certificate:
        return ""
    pem = cluster.browser_certificate.reveal()
    names = sorted(set(select_browser_hosts(cluster, read_dns_names(pem)).values()))
    return f"names: {' '.join(names)}\n{pem}\n"


def read_names(file: str) -> list[str]:
    return file.partition("\n")[0].split()[1:]


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the file or its removal, and the removal of the copies in Marathon's former homes."""
    path = get_path(cluster)
    homes = facts.mesos.marathon_homes
    former = [FileReverted(path=f"{home}/{FILE}") for home in homes if home != cluster.marathon.home]
    if not (cluster.browser_certificate and host.has(Role.MARATHON)):
        return [*former, FileReverted(path=path)]
    return [*former, File(path=path, content=format_file(cluster), mode="0600", secret=True, reread_by=("marathon",))]


def describe_issuer_changes(cluster: Cluster, files: Iterable[tuple[str, str]]) -> Iterator[str]:
    """Yield a warning for each name whose issuer changes. `files` has each host's present and future file."""
    changes: dict[str, tuple[str, str] | None] = {}
    for present_file, future_file in files:
        present, future = _map_names_to_issuers(present_file), _map_names_to_issuers(future_file)
        changes |= {name: future.get(name) for name in present | future if present.get(name) != future.get(name)}

    for name, issuers in sorted(changes.items()):
        source, root = issuers or ("the cluster's own CA", ClusterState(cluster.state_dir).authorities)
        yield printable(
            f"Marathon's certificate for {name} will come from {source}: browsers and pipelines that use this name "
            f"must trust {root}"
        )


def _map_names_to_issuers(file: str) -> dict[str, tuple[str, str]]:
    """Return for each name the CA that has issued its certificate, and the CA at which the file's chain ends."""
    if not (file and (chain := read_chain(file))):
        return {}
    return dict.fromkeys(read_names(file), (chain[0].issuer.rfc4514_string(), find_top_issuer(chain).rfc4514_string()))

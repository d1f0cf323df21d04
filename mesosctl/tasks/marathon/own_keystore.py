"""Handles a keystore that the operator has copied to Marathon's hosts, and named in the flag `ssl_keystore_path`.

Marathon reads it only when it starts. So mesosctl writes a checksum, the *stamp*, into a file whose change restarts
Marathon. The stamp also tells the safety checks whether a keystore is new.
"""

import base64
import hashlib

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.types import File, FileReverted, Resource
lazy from mesosctl.shared.keystore import Keystore, parse_keystore


def get_trusted_cas(cluster: Cluster) -> str:
    """Return the CAs by which the cluster's own clients verify Marathon, or "" if they use HTTP or have none."""
    return (cluster.mesos.tls.ca or "") if cluster.mesos.tls and cluster.marathon.https_only else ""


def build_stamp_file(cluster: Cluster, host: Host, facts: Facts) -> Resource:
    path = f"{cluster.marathon.home}/conf/keystore.sha256"
    if not (cluster.own_keystore and host.has(Role.MARATHON)):
        return FileReverted(path=path)
    return File(
        path=path, content=f"{_compute_stamp(cluster, facts)}\n", mode="0600", secret=True, notify=("marathon",)
    )


def is_installed(cluster: Cluster, facts: Facts) -> bool:
    """Return whether the host's Marathon is already set up with this keystore. Without a stamp, its path decides."""
    flags = facts.mesos.marathon.flags if facts.mesos.marathon else {}
    has_same_path = flags.get("ssl_keystore_path") == cluster.own_keystore
    return has_same_path and facts.tls.keystore_stamp in ("", _compute_stamp(cluster, facts))


def _compute_stamp(cluster: Cluster, facts: Facts) -> str:
    """Return a checksum of the keystore and of the settings that decide whether it works."""
    password = cluster.marathon.flags.get("ssl_keystore_password", "")
    return hashlib.sha256(f"{facts.tls.keystore} {password} {get_trusted_cas(cluster)}".encode()).hexdigest()


def load(cluster: Cluster, facts: Facts) -> Keystore:
    """Return the content of a host's keystore. Raises ValueError."""
    if not facts.tls.keystore:
        raise ValueError("the file is missing or empty")
    password = cluster.marathon.flags.get("ssl_keystore_password")
    return parse_keystore(base64.b64decode(facts.tls.keystore), password, cluster.own_keystore)

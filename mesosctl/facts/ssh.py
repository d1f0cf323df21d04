"""Facts about the SSH server of a host, and the keys that the server accepts.

`facts/ssh.sh` collects the facts. `variables` supplies that script's input, and `read` parses the script's output.
"""

import base64
import hashlib
from collections.abc import Mapping
from dataclasses import field

from mesosctl.facts.answer import PrintedValues
from mesosctl.model import NODE_KEY, Cluster, Host, Role, Secret
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.support.frozen import frozen

_HOST_KEY_TYPES = ("ssh-ed25519", "ecdsa-sha2-nistp256", "ecdsa-sha2-nistp384", "ecdsa-sha2-nistp521", "ssh-rsa")
"""The types in the order of mesosctl's own client, so that `hosts trust` later stores the key that was reported."""


@frozen(kw_only=True)
class SshFacts:
    """Facts about the SSH server of a host and the keys that it accepts."""

    login: str = ""
    """The user as whom mesosctl has logged in before using sudo, or "" if mesosctl has logged in as root."""
    login_method: str = ""
    """How mesosctl has logged in, as a value of `transport.LoginMethod`. The connection reports this, not the host."""
    port: int | None = None
    """The port on which sshd listens, or None if mesosctl did not connect by SSH.

    If sshd listens on several ports, the port that the inventory declares is preferred.
    """
    has_client_drop_ins: bool = True
    """On a master, whether the system's ssh_config includes the files in ssh_config.d."""
    authorized_keys: Mapping[str, str] = field(default_factory=dict)
    """By user, the path of the authorized_keys file that sshd reads, or `none` if it reads no such file."""
    operator_keys: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """By user, the operator keys in the authorized_keys file.

    There is a key for each control machine that has set up the host.
    """
    has_node_key: bool = False
    """Whether the host is a master that has the private half of a nodes' key."""
    node_key: Secret | None = None
    """That private key, if it differs from the control machine's copy. Otherwise None."""
    host_key: str = ""
    """The public key of the host's sshd, as `TYPE BASE64`. It is read only if mesosctl knows no key of this host."""
    known_hosts: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """On a master, the host keys that mesosctl has installed, by name or address. They are read only if needed."""


def variables(cluster: Cluster, host: Host) -> dict[str, str]:
    """Return the shell variables that `facts/ssh.sh` reads.

    `node_key` is the path of the nodes' private key on a master. `node_key_sum` is the digest of the control machine's
    copy of that key. The script compares the digests, so that the key is only sent back if it differs.
    """
    private = cluster.keys.node_private
    content = f"{private.reveal().strip()}\n" if private else ""
    return {
        "ssh_port": str(host.ssh.port),
        "node_key": NODE_KEY if host.has(Role.MASTER) else "",
        "node_key_sum": hashlib.sha256(content.encode()).hexdigest(),
        "wants_host_key": "" if host.host_keys else "1",
        "wants_known_hosts": "1" if host.has(Role.MASTER) and _lacks_host_keys(cluster) else "",
    }


@once_per_cluster
def _lacks_host_keys(cluster: Cluster) -> bool:
    return not all(host.host_keys for host in cluster.hosts)


def read(answer: PrintedValues) -> SshFacts:
    """Parse the output of `facts/ssh.sh`."""
    operator_keys: dict[str, tuple[str, ...]] = {}
    for user, key in _split_by_user(answer.all("operator_key")):
        operator_keys[user] = (*operator_keys.get(user, ()), key)

    # The script prints `same` instead of the key if the key's digest is `node_key_sum`.
    node_key = answer.first("node_key")
    differing_key = None
    if node_key not in ("", "same"):
        # `Secret` keeps the key out of logs. Its `reference` says where the value came from.
        differing_key = Secret(reference="the masters", value=base64.b64decode(node_key).decode(errors="replace"))

    port = answer.first("ssh_port")
    return SshFacts(
        login=answer.first("login"),
        port=int(port) if port.isdecimal() else None,
        has_client_drop_ins=not answer.first("no_client_drop_ins"),
        authorized_keys=dict(_split_by_user(answer.all("authorized_keys"))),
        operator_keys=operator_keys,
        has_node_key=bool(node_key),
        node_key=differing_key,
        host_key=_choose_host_key(answer),
        known_hosts=_read_known_hosts(answer),
    )


def _choose_host_key(answer: PrintedValues) -> str:
    """Return the preferred one of the printed keys, without its comment."""
    keys = {kind: f"{kind} {rest.split()[0]}" for kind, rest in answer.pairs("host_key") if rest}
    return next((keys[kind] for kind in _HOST_KEY_TYPES if kind in keys), "")


def _read_known_hosts(answer: PrintedValues) -> dict[str, tuple[str, ...]]:
    """Parse lines of known_hosts, whose first field is `a,b` or `[a]:2222,[b]:2222`."""
    keys: dict[str, tuple[str, ...]] = {}
    for names, key in answer.pairs("known_host"):
        for name_and_port in names.split(","):
            name = name_and_port.removeprefix("[").partition("]")[0]
            keys[name] = (*keys.get(name, ()), key)
    return keys


def _split_by_user(values: list[str]) -> list[tuple[str, str]]:
    """Split each value `USER:TEXT`. A user's name may contain spaces, but no colon."""
    parts = (value.strip().partition(":") for value in values)
    return [(user, text) for user, _, text in parts]

"""How OpenSSH's client on a master reaches the nodes, without taking anything from root's own `ssh`.

The start scripts have a configuration of their own, so root's ~/.ssh/config and theirs do not affect each other.
A plain `ssh NODE` gets the node's port, and the nodes' key if that opens a shell, from the system's configuration.
OpenSSH reads that after root's own, and does not warn of keys in it that do not exist. Format: ssh_config(5).
"""

from __future__ import annotations

import textwrap
from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.model import NODE_KEY, SCRIPTS_SSH_CONFIG, Cluster, Host, Role
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.resources.types import Block, File, FileReverted, Resource
from mesosctl.tasks.common import is_in_dns, is_named_after_foreign_address, root
from mesosctl.tasks.earlier_releases import root_ssh_config
from mesosctl.templates import render

KNOWN_HOSTS = "/etc/ssh/ssh_known_hosts"
SYSTEM_CONFIG = "/etc/ssh/ssh_config"
DROP_IN = "/etc/ssh/ssh_config.d/90-mesosctl.conf"
USUAL_PORT = 22
DEFAULT_KEYS = ("id_rsa", "id_ecdsa", "id_ecdsa_sk", "id_ed25519", "id_ed25519_sk", "id_xmss", "id_dsa")
"""The files in ~/.ssh that OpenSSH tries if no configuration names a key, in its order."""
_NAMES_WIDTH = 900
"""Old versions of OpenSSH refuse a line of more than 1,024 characters."""


class Node(NamedTuple):
    address: str
    port: int


class ScriptsConfig(NamedTuple):
    nodes: tuple[Node, ...]
    """Those whose port is not the usual one."""
    known_hosts: str
    system_config: str


class NodeGroup(NamedTuple):
    names: str
    """Separated by commas."""
    port: int


class SystemConfig(NamedTuple):
    groups: tuple[NodeGroup, ...]
    key: str
    """Empty if root's logins are not to use the nodes' key."""
    default_keys: tuple[str, ...]


def node_key_path(facts: Facts) -> str:
    """The path of the nodes' private key on a master."""
    return f"{root(facts).home}/{NODE_KEY}"


def resources(cluster: Cluster, host: Host, facts: Facts, *, has_key: bool) -> list[Resource]:
    """`has_key`: whether a master has the nodes' private key."""
    scripts_config = f"{root(facts).home}/{SCRIPTS_SSH_CONFIG}"
    of_scripts: Resource = FileReverted(path=scripts_config)
    of_system = dict.fromkeys((DROP_IN, SYSTEM_CONFIG), "")

    if has_key and host.has(Role.MASTER):
        of_scripts = File(path=scripts_config, content=_scripts_config(cluster), mode="0600")
        # sshd accepts a restricted key, and then refuses the command. Root's password would never be asked for.
        key = "" if cluster.hardening.restrict_node_key else node_key_path(facts)
        of_system[DROP_IN if facts.ssh.has_client_drop_ins else SYSTEM_CONFIG] = _system_config(cluster, key)

    blocks = [Block(path=path, name="nodes", content=content) for path, content in of_system.items()]
    return [of_scripts, *blocks, root_ssh_config.removed(facts)]


def names_among_peers(host: Host) -> list[str]:
    """What the other hosts call a host, without a name that means another machine to them."""
    if is_in_dns(host):
        return list(host.aliases)
    if is_named_after_foreign_address(host) or _is_named_after_gateway(host):
        return [host.address]
    return list(dict.fromkeys([host.name, host.address]))


def _is_named_after_gateway(host: Host) -> bool:
    """Whether the name is that of a machine which forwards a port to this host."""
    if host.ssh.address:
        return host.ssh.address.startswith(f"{host.name}:")
    return host.name == host.entry and host.ssh.port not in (USUAL_PORT, host.sshd_port)


@once_per_cluster
def _scripts_config(cluster: Cluster) -> str:
    nodes = tuple(Node(host.address, host.sshd_port) for host in cluster.hosts if host.sshd_port != USUAL_PORT)
    return render("root/dot-ssh/config_mesosctl", ScriptsConfig(nodes, KNOWN_HOSTS, SYSTEM_CONFIG))


@once_per_cluster
def _system_config(cluster: Cluster, key: str) -> str:
    names_by_port: dict[int, list[str]] = {}
    for host in cluster.hosts:
        if key or host.sshd_port != USUAL_PORT:
            names_by_port.setdefault(host.sshd_port, []).extend(names_among_peers(host))

    groups = tuple(
        NodeGroup(line.replace(" ", ","), port)
        for port, names in names_by_port.items()
        for line in textwrap.wrap(" ".join(names), _NAMES_WIDTH, break_on_hyphens=False)
    )
    return render("etc/ssh/ssh_config.d/90-mesosctl.conf", SystemConfig(groups, key, DEFAULT_KEYS)) if groups else ""

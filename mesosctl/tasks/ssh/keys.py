"""The guide's chapter "SSH": the control machine can log in to every node, and so can the masters, without a prompt.

Every operator has their own key, and a host accepts the keys of all of them. There is one nodes' key. Only the masters
have its private half, because the start scripts run there. Host keys come from the inventory into the system's known
hosts, so that nothing has to be trusted on first use. `ssh_client` has the masters' client configuration. Formats:
sshd(8) "AUTHORIZED_KEYS FILE FORMAT" and "SSH_KNOWN_HOSTS FILE FORMAT".
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.resources.types import Block, Command, Directory, File, FileReverted, Resource
from mesosctl.support.addresses import is_address
from mesosctl.tasks.common import User, root, user_of
from mesosctl.tasks.ssh import client as ssh_client
from mesosctl.tasks.ssh.client import KNOWN_HOSTS, node_key_path
from mesosctl.templates import render
from mesosctl.templates.filters import environment_file, sh

TITLE = "SSH"


class KnownHost(NamedTuple):
    """The names of a host, separated by commas, and one of its keys."""

    names: str
    key: str


class KnownHostsFile(NamedTuple):
    entries: tuple[KnownHost, ...]


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    keys, superuser = cluster.keys, root(facts)
    login = user_of(facts, facts.ssh.login or host.ssh.user)
    desired: list[Resource] = [_folder(superuser)]
    if login.name != superuser.name:
        desired.append(_folder(login))
    present = (*facts.ssh.operator_keys.get(login.name, ()), *keys.colleagues)
    operators = operator_keys(present, keys.operator_public, keys.replaced)
    desired += _authorized(login, "operator", operators, facts)
    known_hosts = Block(path=KNOWN_HOSTS, name="nodes", content=_known_hosts(cluster))
    if keys.leaves_node_key:
        return [*desired, known_hosts, *ssh_client.resources(cluster, host, facts, has_key=facts.ssh.has_node_key)]
    of_nodes = _authorized(superuser, "nodes", _node_keys(cluster), facts)
    client = ssh_client.resources(cluster, host, facts, has_key=bool(keys.node_private))
    return [*desired, *of_nodes, known_hosts, _private_half(cluster, host, facts), *client]


def operator_keys(present: Iterable[str], own: str, replaced: str) -> str:
    """The lines of all operators' keys: those that the host has, except replaced ones, and this control machine's
    own."""
    gone = {key_of(line) for line in replaced.splitlines()}
    lines: dict[str, str] = {}
    for line in (*present, *own.strip().splitlines()):
        lines.setdefault(key_of(line), line)
    return "\n".join(line for key, line in lines.items() if key not in gone)


def key_of(line: str) -> str:
    """The key in a line of authorized_keys, without options and comment."""
    match = re.search(r"(?:^|\s)([\w.@-]+ AAAA\S+)", line)
    return match[1] if match else line.strip()


@once_per_cluster
def _node_keys(cluster: Cluster) -> str:
    """The lines of the nodes' key; there are two while it is replaced."""
    lines = cluster.keys.node_public.strip().splitlines()
    return "\n".join(
        f"{_restrictions(cluster)} {line}" if cluster.hardening.restrict_node_key else line for line in lines
    )


def _restrictions(cluster: Cluster) -> str:
    """The options of authorized_keys that allow only what the start scripts run, and `true` to test the login.

    sshd compares `from` with the client's IP address, so masters that the inventory addresses by name cannot be listed.
    """
    daemon = f"{cluster.mesos.prefix}/sbin/mesos-daemon.sh"
    allowed = [f"{daemon} {stop}mesos-{program}" for stop in ("", "--stop ") for program in ("master", "agent")]
    patterns = "|".join(map(environment_file, ("true", *allowed)))  # in double quotes, within the script's single ones
    script = (
        f"case $SSH_ORIGINAL_COMMAND in {patterns}) exec $SSH_ORIGINAL_COMMAND;; esac; "
        "echo This key can only start and stop Mesos, because of hardening.restrict_node_key >&2; exit 1"
    )
    masters = [host.address for host in cluster.with_role(Role.MASTER)]
    source = f'from="{",".join(masters)}",' if masters and all(map(is_address, masters)) else ""
    # sshd hands the command to root's login shell, which may not split words as sh does.
    forced = f"/bin/sh -c {sh(script)}".replace('"', r"\"")
    return f'restrict,{source}command="{forced}"'


def _folder(user: User) -> Directory:
    return Directory(path=f"{user.home}/.ssh", mode="0700", owner=user.name, group=user.group)


def _authorized(user: User, name: str, keys: str, facts: Facts) -> list[Resource]:
    """The keys in the file that sshd reads. What an earlier release wrote to a file that sshd does not read is
    removed."""
    usual = f"{user.home}/.ssh/authorized_keys"
    path = facts.ssh.authorized_keys.get(user.name, usual)
    unread = [Block(path=usual, name=name, content="")] if path != usual else []
    if path == "none":
        note = f"note: sshd reads no keys of {user.name} (AuthorizedKeysFile none): the {name} key was not installed"
        return [*unread, Command(name=f"{name} key of {user.name}", check=f"echo {sh(note)}", apply="false")]
    mode, owner, group = "0600", user.name, user.group
    if not path.startswith(f"{user.home}/"):
        # sshd reads it as the user, and accepts it only if nobody but root can change it
        mode, owner, group = "0644", "root", "root"
    content = f"{keys}\n" if keys else ""
    return [*unread, Block(path=path, name=name, content=content, mode=mode, owner=owner, group=group)]


def _private_half(cluster: Cluster, host: Host, facts: Facts) -> Resource:
    path, secret = node_key_path(facts), cluster.keys.node_private
    if not secret or not host.has(Role.MASTER):
        return FileReverted(path=path)
    return File(path=path, content=f"{secret.reveal().strip()}\n", mode="0600", secret=True)


@once_per_cluster
def _known_hosts(cluster: Cluster) -> str:
    entries = tuple(KnownHost(_known_names(host), key) for host in cluster.hosts for key in host.host_keys)
    return render("etc/ssh/ssh_known_hosts", KnownHostsFile(entries)) if entries else ""


def _known_names(host: Host) -> str:
    """The first field of a host's line in the known hosts."""
    names = ssh_client.names_among_peers(host)
    if host.sshd_port == ssh_client.USUAL_PORT:
        return ",".join(names)
    return ",".join(f"[{name}]:{host.sshd_port}" for name in names)

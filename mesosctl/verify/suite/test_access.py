"""The guide's chapter "SSH", and the names by which hosts know each other."""

from __future__ import annotations

import re
import shlex

import pytest
from testinfra.host import Host

from mesosctl.model import Cluster, Role
from mesosctl.model import Host as Node
from mesosctl.model.places import is_loopback
from mesosctl.tasks.common import is_named_after_foreign_address
from mesosctl.verify.checks import check
from mesosctl.verify.host_names import look_up

TITLE = "SSH"
LOG_IN = r"""log_in() {
	exchanges=$(ssh -G "$1" | sed -nE 's/^kexalgorithms (.+),(curve25519-sha256)(,|$)/\2,\1\3/p')
	ssh ${exchanges:+-o "KexAlgorithms=$exchanges"} -o BatchMode=yes -o StrictHostKeyChecking=yes \
		-o ConnectTimeout=30 "$1" true
}
"""
"""Offers the key exchanges that the host is configured with, but a cheap one first: OpenSSH's favourite, sntrup761,
costs several times as much as the rest of a login, and this session carries nothing secret."""


def key_of(line: str) -> str:
    """The key in a line of a public key file, without its comment."""
    return " ".join(line.split()[:2])


def key_files(host: Host, user: str) -> list[str]:
    """The files from which sshd reads a user's keys: AuthorizedKeysFile of sshd_config(5)."""
    # sshd decides by user and connection; it does not answer while the folder of its service is missing
    asked = host.run(
        "set -- ${SSH_CONNECTION:-127.0.0.1 0 127.0.0.1 22}; PATH=$PATH:/usr/sbin sshd -T "
        "-C user=%s,host=$1,addr=$1,laddr=$3,lport=$4 | sed -n 's/^authorizedkeysfile //p'",
        user,
    )
    number, home = host.check_output("getent passwd %s | cut -d: -f3,6", user).split(":")
    tokens = {"%%": "%", "%h": home, "%u": user, "%U": number}
    paths = [
        re.sub("%[%huU]", lambda match: tokens[match[0]], path)
        for path in asked.stdout.split() or [".ssh/authorized_keys"]
    ]
    return [path if path.startswith("/") else f"{home}/{path}" for path in paths if path != "none"]


def authorized(host: Host, user: str) -> str:
    """The keys that a user can log in with. Fails if anyone but the user and root can change them."""
    paths = " ".join(map(shlex.quote, key_files(host, user)))
    assert paths, f"sshd reads no keys of {user}: AuthorizedKeysFile is none"
    listing = host.run(f'for path in {paths}; do [ ! -f "$path" ] || stat -c \'%U %a %n\' "${{path%/*}}" "$path"; done')
    for line in listing.stdout.splitlines():
        owner, mode, path = line.split(" ", 2)
        assert owner in (user, "root"), f"{path} belongs to {owner}"
        assert int(mode, 8) & 0o022 == 0, f"{path} has the mode {mode}"
    return str(host.run(f"cat {paths}").stdout)


@check(when=lambda cluster: bool(cluster.keys.operator_public))
def test_operator_key(host: Host, node: Node, cluster: Cluster) -> None:
    """The operator's key is accepted, and only root and the user can change the accepted keys"""
    user = host.check_output('echo "${SUDO_USER:-}"') or node.ssh.user  # ~/.ssh/config may name another one
    assert key_of(cluster.keys.operator_public) in authorized(host, user), f"the operator's key is not among {user}'s"


@check(when=lambda cluster: bool(cluster.keys.node_public))
def test_nodes_key(host: Host, cluster: Cluster) -> None:
    """The nodes' key is accepted for root"""
    assert key_of(cluster.keys.node_public) in authorized(host, "root"), "the nodes' key is not among root's"


@check(Role.MASTER, when=lambda cluster: bool(cluster.keys.node_public))
def test_masters_reach_all(host: Host, cluster: Cluster) -> None:
    """The master can log in to every node over SSH without a prompt, with verified host keys"""
    names = " ".join(shlex.quote(node.name) for node in cluster.hosts)
    refused = host.run(f"{LOG_IN}for name in {names}; do (log_in $name >/dev/null 2>&1 || echo $name) & done; wait")
    assert refused.stdout == "", f"not reached: {' '.join(sorted(refused.stdout.split()))}"


@check(Role.AGENT, when=lambda cluster: bool(cluster.keys.node_public))
def test_agents_hold_no_private_key(host: Host, node: Node, cluster: Cluster) -> None:
    """The agent, which runs users' programs, has no SSH key for other hosts"""
    if node.has(Role.MASTER):
        pytest.skip("the host is a master, too")
    search = host.run(
        "for key in ~root/.ssh/*; do grep -q 'PRIVATE KEY' \"$key\" 2>/dev/null || continue; "
        "ssh-keygen -y -P '' -f \"$key\" </dev/null; done"
    )
    held = {key_of(line) for line in search.stdout.splitlines()}
    assert key_of(cluster.keys.node_public) not in held, "root has the nodes' private key"


@check()
def test_open_files_of_a_login(host: Host, cluster: Cluster) -> None:
    """Login sessions can open the declared number of files"""
    lines = host.check_output("cat /etc/security/limits.conf /etc/security/limits.d/*.conf 2>/dev/null || true")
    wanted = {(who, kind, "nofile"): str(cluster.limits.nofile) for who in ("*", "root") for kind in ("soft", "hard")}
    # The last line for somebody counts: limits.conf(5).
    limits = {tuple(words[:3]): words[3] for line in lines.splitlines() if len(words := line.split()) == 4}
    wrong = [
        f"{' '.join(what)} {limits.get(what, 'is not set')}" for what in wanted if limits.get(what) != wanted[what]
    ]
    assert not wrong, ", ".join(wrong)


@check(when=lambda cluster: cluster.hosts_file)
def test_names(host: Host, node: Node, cluster: Cluster) -> None:
    """The names of all hosts of the cluster resolve"""
    # Nobody uses a name that only the control machine reaches.
    named = [other for other in cluster.hosts if not is_named_after_foreign_address(other)]
    for other, resolved in look_up(host, named):
        # Debian gives a host's own name a loopback address.
        is_itself = other.name == node.name and any(map(is_loopback, resolved))
        found = " ".join(sorted(resolved)) or "unknown"
        assert other.ip in resolved or is_itself, f"{other.name} is {found}, not {other.ip}"

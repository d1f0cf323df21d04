"""The checks that `mesosctl verify` runs for SSH access, the open-files limit of login sessions, and host names."""

import re
import shlex
from collections.abc import Callable

import pytest
from testinfra.host import Host

from mesosctl.facts import root_login
from mesosctl.facts.sshd_query import ASK_SSHD
from mesosctl.model import NODE_KEY, SCRIPTS_SSH_CONFIG, Cluster, Role
from mesosctl.model import Host as Node
from mesosctl.model.shared_files import KNOWN_HOSTS, LIMITS
from mesosctl.model.user_account import UserAccount
from mesosctl.resources.program import format_command_as, format_write_test
from mesosctl.support.addresses import is_loopback
from mesosctl.support.text import host_list, list_some
from mesosctl.tasks.common import is_named_after_ssh_only_address
from mesosctl.tasks.ssh.policy import uses_operator_key
from mesosctl.transport import TransportError
from mesosctl.verify.accounts import look_up_account, look_up_login_account
from mesosctl.verify.checks import check
from mesosctl.verify.host_names import resolve_node_names
from mesosctl.verify.pacing import pace_commands

TITLE = "SSH"
# The shell code below first collects ssh's options: the nodes' key, and the start scripts' SSH configuration if that
# file exists. `log_in` then reads the list of key exchanges (`ssh -G`), reorders the list, and runs `true` on the other
# host. After a failure, `log_in` searches ssh's verbose output to learn whether the key was accepted.
LOG_IN = rf"""options="-i $(echo ~root)/{NODE_KEY} -o BatchMode=yes -o StrictHostKeyChecking=yes -o ConnectTimeout=30"
[ ! -f ~root/{SCRIPTS_SSH_CONFIG} ] || options="-F $(echo ~root)/{SCRIPTS_SSH_CONFIG} $options"
log_in() {{
	exchanges=$(ssh $options -G "$2" | sed -nE 's/^kexalgorithms (.+),(curve25519-sha256)(,|$)/\2,\1\3/p')
	said=$(ssh -v $options ${{exchanges:+-o "KexAlgorithms=$exchanges"}} "$2" true 2>&1 </dev/null) && return
	case $said in
	*"This key can only start"*) key=broken ;;
	*"Server accepts key"*) key=accepted ;;
	*) key=refused ;;
	esac
	last=$(printf '%s\n' "$said" | tr -d '\r' | grep -vE '^(debug1|Transferred|Bytes per second):' | tail -n 1)
	printf '%s %s %s\n' "$1" $key "$last"
}}
"""
"""Defines the shell function `log_in NAME ADDRESS`, which logs in to a host in the same way as the start scripts.

The function prints nothing on success. After a failure it prints the name, the key's result, and ssh's last message.
The key's result is one of:

- `refused`: sshd did not accept the key.
- `accepted`: sshd accepted the key, but the login failed anyway.
- `broken`: the key is restricted to certain commands (`hardening.restrict_node_key`), and that restriction wrongly
  rejected the test command `true`.

The function moves the cheap key exchange curve25519 to the front of the configured list. OpenSSH prefers sntrup761,
which costs several times as much as the rest of a login, and this session carries nothing secret.
"""


def strip_key_comment(line: str) -> str:
    """Return the key type and the key from a line of a public key file."""
    return " ".join(line.split()[:2])


def list_authorized_keys_files(host: Host, user: UserAccount) -> list[str]:
    """Return the paths from which sshd reads a user's public keys (AuthorizedKeysFile in sshd_config(5))."""
    # The setting can depend on the user and the connection, so `sshd -T` is given both. `set --` splits SSH_CONNECTION
    # into the client's address and port ($1, $2) and the server's address and port ($3, $4). `sshd -T` prints nothing
    # if sshd's runtime directory is missing. The default path is assumed in that case.
    configured = host.run(
        ASK_SSHD + "set -- ${SSH_CONNECTION:-127.0.0.1 0 127.0.0.1 22}; "
        "ask_sshd authorizedkeysfile user=%s,host=$1,addr=$1,laddr=$3,lport=$4",
        user.name,
    )

    tokens = {"%%": "%", "%h": user.home, "%u": user.name, "%U": str(user.uid)}
    paths = [
        re.sub("%[%huU]", lambda match: tokens[match[0]], path.removeprefix("~/"))
        for path in configured.stdout.split()[1:] or [".ssh/authorized_keys"]
    ]
    return [path if path.startswith("/") else f"{user.home}/{path}" for path in paths if path != "none"]


def assert_key_is_authorized(host: Host, user: UserAccount, public_key: str, key_name: str) -> None:
    """Assert that a user's authorized keys files have the key, and that only the user and root can change them.

    Skips the check if `bootstrap` cannot have installed the key: sshd reads no such file, or the file is not writable.
    """
    paths = list_authorized_keys_files(host, user)
    if not paths:
        pytest.skip(f"sshd reads no keys of {user.name} (AuthorizedKeysFile none)")

    # For each file, print the owner and mode of its folder and of itself, and then its lines.
    script = """for path; do
        [ ! -f "$path" ] || { stat -L -c 'owner %u %a %n' "${path%/*}" "$path"; sed 's/^/line /' "$path"; echo; }
    done"""
    lines = host.run(format_command_as(user, "sh", "-c", script, "sh", *paths)).stdout.splitlines()

    if not any(strip_key_comment(public_key) in line for line in lines):
        writer = user if paths[0].startswith(f"{user.home}/") else None
        if obstacle := host.run(format_write_test(writer, paths[0])).stdout.strip():
            pytest.skip(f"{key_name} cannot be installed for {user.name}: {obstacle}")
        raise AssertionError(f"{key_name} is missing from the authorized keys of {user.name} ({', '.join(paths)})")

    for line in lines:
        if line.startswith("owner "):
            _, uid, mode, path = line.split(" ", 3)
            assert int(uid) in (user.uid, 0), f"{path} belongs to the user with the id {uid}"
            assert int(mode, 8) & 0o022 == 0, f"{path} has the mode {mode}"


def has_operator_key(cluster: Cluster) -> bool:
    is_installed = cluster.ssh_keys.manages_authorized_keys and uses_operator_key(cluster)
    return is_installed and bool(cluster.keys.operator_public)


@check(when=has_operator_key)
def test_operator_key(host: Host, node: Node, cluster: Cluster) -> None:
    """The operator's key is accepted, and only root and the user can change the accepted keys"""
    # Prefer the user who has really logged in, because ~/.ssh/config may override the inventory's user.
    name, user = look_up_login_account(host, node.ssh.user)
    assert user, f"the host has no account {name}"
    assert_key_is_authorized(host, user, cluster.keys.operator_public, "the operator's key")


@check(when=lambda cluster: bool(cluster.keys.node_public) and cluster.ssh_keys.manages_authorized_keys)
def test_nodes_key(host: Host, cluster: Cluster) -> None:
    """The nodes' key is accepted for root"""
    root = look_up_account(host, "root")
    assert root, "the host has no account root"
    assert_key_is_authorized(host, root, cluster.keys.node_public, "the nodes' key")


@check(Role.MASTER, when=lambda cluster: bool(cluster.keys.node_public))
def test_masters_reach_all(host: Host, node: Node, cluster: Cluster, on: Callable[[Node], Host]) -> None:
    """The master can log in to every node over SSH without a prompt, with verified host keys"""
    if KNOWN_HOSTS in cluster.unmanaged_files:
        pytest.skip(f"mesosctl does not install the hosts' keys, because unmanaged_files lists {KNOWN_HOSTS}")

    # Only a failed login prints a line.
    logins = [shlex.join(["log_in", other.name, other.address]) for other in cluster.hosts]
    lines = [line for script in pace_commands(logins) for line in host.run(LOG_IN + script).stdout.splitlines()]
    failures = {name: (key_result, message) for name, key_result, message in (line.split(" ", 2) for line in lines)}

    # A host may be configured to deny root a session. Such a host causes the check to be skipped. Any other failed
    # login makes the check fail.
    unexplained_failures: list[str] = []
    denied_by_reason: dict[str, list[str]] = {}
    for other in cluster.hosts:
        if other.name not in failures:
            continue
        key_result, message = failures[other.name]
        if setting := _find_root_login_obstacle(cluster, node, other, on):
            denied_by_reason.setdefault(setting, []).append(other.name)
        elif key_result == "accepted":
            denied_by_reason.setdefault("the key is accepted, but root gets no session", []).append(other.name)
        elif key_result == "refused" and not cluster.ssh_keys.manages_authorized_keys and "denied" in message:
            denied_by_reason.setdefault("authorized_keys is unmanaged, and lacks the masters' SSH key", []).append(
                other.name
            )
        else:
            unexplained_failures.append(f"{other.name} ({message})")

    assert not unexplained_failures, f"not reached: {list_some(unexplained_failures, 'hosts')}"
    if denied_by_reason:
        where = "; ".join(f"{host_list(names, width=60)} ({setting})" for setting, names in denied_by_reason.items())
        pytest.skip(
            f"sshd refuses root's login on {where}, so Mesos' scripts such as mesos-start-cluster.sh do not work there"
        )


def _find_root_login_obstacle(cluster: Cluster, master: Node, node: Node, on: Callable[[Node], Host]) -> str:
    """Return the sshd setting on `node` that denies root a login from `master`.

    Returns "" if there is no such setting, or if the node cannot be reached.
    """
    try:
        # This script prints sshd's settings for a login of root from the address `$master`.
        answer = on(node).run(f"master={shlex.quote(master.ip)}\n{root_login.SSHD_SETTINGS_COMMAND}")
    except TransportError:
        return ""
    settings = root_login.parse_sshd_settings(answer.stdout.splitlines())
    return settings.find_obstacle(master.ip, has_forced_command=cluster.hardening.restrict_node_key)


@check(Role.AGENT, when=lambda cluster: bool(cluster.keys.node_public))
def test_agents_hold_no_private_key(host: Host, node: Node, cluster: Cluster) -> None:
    """The agent, which runs users' programs, has no SSH key for other hosts"""
    if node.has(Role.MASTER):
        pytest.skip("the host is a master, too")
    # Print the public key for each of root's private keys that has no passphrase.
    search = host.run(
        "for key in ~root/.ssh/*; do grep -q 'PRIVATE KEY' \"$key\" 2>/dev/null || continue; "
        "ssh-keygen -y -P '' -f \"$key\" </dev/null; done"
    )
    public_keys = {strip_key_comment(line) for line in search.stdout.splitlines()}
    assert strip_key_comment(cluster.keys.node_public) not in public_keys, "root has the nodes' private key"


@check(when=lambda cluster: LIMITS not in cluster.unmanaged_files)
def test_open_files_of_a_login(host: Host, cluster: Cluster) -> None:
    """Login sessions can open the declared number of files"""
    lines = host.check_output("cat /etc/security/limits.conf /etc/security/limits.d/*.conf 2>/dev/null || true")
    if "# Keeps nofile from " in lines and "limits.nofile" not in cluster.origins.stated:
        pytest.skip("the host keeps its own limit, because the inventory does not set limits.nofile")

    expected_limits = {
        (user, kind, "nofile"): str(cluster.limits.nofile) for user in ("*", "root") for kind in ("soft", "hard")
    }

    # A line is `user kind item value`. If several lines set the same limit, the last one counts (limits.conf(5)).
    limits = {tuple(words[:3]): words[3] for line in lines.splitlines() if len(words := line.split()) == 4}

    wrong = [
        f"{' '.join(key)} {limits.get(key, 'is not set')}"
        for key in expected_limits
        if limits.get(key) != expected_limits[key]
    ]
    assert not wrong, ", ".join(wrong)


@check(when=lambda cluster: cluster.hosts_file)
def test_names(host: Host, node: Node, cluster: Cluster) -> None:
    """The names of all hosts of the cluster resolve"""
    # A host may be named after an address outside the cluster's network, such as a public IP address that only mesosctl
    # uses for SSH. The other hosts never use such a name, so it need not resolve.
    named_hosts = [other for other in cluster.hosts if not is_named_after_ssh_only_address(other)]
    for other, resolved in resolve_node_names(host, named_hosts):
        # Debian gives a host's own name a loopback address.
        is_itself = other.name == node.name and any(map(is_loopback, resolved))
        addresses = " ".join(sorted(resolved)) or "unknown"
        assert other.ip in resolved or is_itself, f"{other.name} is {addresses}, not {other.ip}"

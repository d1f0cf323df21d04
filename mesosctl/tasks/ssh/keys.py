"""Installs the SSH keys that let operators and masters log in to every host ("node") without a prompt.

Each operator has a personal key, and a host accepts the keys of all operators. The cluster also has one *nodes' key*,
which every host accepts for root. Only the masters have its private half, because Mesos' start scripts run there. The
hosts' own keys are written to the system's known hosts, so that nothing has to be trusted on first use.

A cluster may do without operator keys (see `policy.py`), and may leave all authorized_keys files to another tool.

`client.py` configures the SSH client on the masters. sshd(8) describes the formats of authorized_keys and known_hosts.
"""

import re
from collections.abc import Iterable

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Keys, Role
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.purpose import Purpose, Topic
from mesosctl.resources.types import Block, Directory, File, FileReverted, Resource
from mesosctl.support.addresses import is_address
from mesosctl.support.text import plural
from mesosctl.tasks.common import root
from mesosctl.tasks.common.unmanaged_files import omit_unmanaged_files
from mesosctl.tasks.ssh import accounts, authorized_keys, client
from mesosctl.tasks.ssh.policy import uses_operator_key
from mesosctl.templates import render
from mesosctl.templates.filters import environment_file, sh

TITLE = "SSH"

# The comments by which mesosctl tells its keys from others in a block. An operator's key also names the operator.
OPERATOR_COMMENT = " mesosctl-"
_NODE_COMMENT_PATTERN = " mesosctl-[^ ]+ *$"

_KNOWN_HOSTS = Purpose(
    Topic.ACCESS, "trust the SSH host keys of the cluster's hosts", "forget the cluster's SSH host keys"
)
_PRIVATE_KEY = Purpose(
    Topic.ACCESS,
    "store the private SSH key that the masters log in with",
    "delete the private SSH key that the masters log in with",
)


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    # An installation needs none of these keys, so a key that cannot be written is no failure. Revoked keys are removed
    # from all accounts last, so that a failure there does not prevent installing or replacing keys.
    return [
        *build_own_resources(cluster, host, facts, must_succeed=False),
        *accounts.build_revoked_key_removal(cluster, is_thorough=False),
    ]


def build_own_resources(cluster: Cluster, host: Host, facts: Facts, *, must_succeed: bool = True) -> list[Resource]:
    """Return the SSH resources for root, and for the account that mesosctl logs in to.

    They install the operators' keys, the nodes' key, the known hosts and the client's configuration. Without
    `must_succeed`, an authorized_keys file that cannot be written only causes a warning.
    """
    # The machine that runs mesosctl may lack the current nodes' key. Either it could not fetch the key from any master
    # (`keeps_present_node_key`), or its own copy has been revoked. The key on the host is then left unchanged.
    has_only_revoked_node_key = bool(cluster.keys.node_public) and not _format_node_key_lines(cluster)
    knows_node_key = not (cluster.keys.keeps_present_node_key or has_only_revoked_node_key)

    desired: list[Resource] = [Directory(path=f"{root(facts).home}/.ssh", mode="0700")]
    if cluster.ssh_keys.manages_authorized_keys:
        desired += _build_operator_access(cluster, host, facts, must_succeed=must_succeed)
        if knows_node_key:
            desired += _build_node_access(cluster, facts, must_succeed=must_succeed)

    desired.append(
        Block(path=client.KNOWN_HOSTS, name="nodes", content=_render_known_hosts(cluster), purpose=_KNOWN_HOSTS)
    )
    if knows_node_key:
        desired.append(_build_private_node_key(cluster, host, facts))
    has_key = bool(cluster.keys.node_private) if knows_node_key else facts.ssh.has_node_key
    desired += client.resources(cluster, host, facts, has_key=has_key)
    # `mesosctl keys` applies these resources directly, and not as part of a stage.
    return omit_unmanaged_files(cluster, desired)


def build_operator_key_cleanup(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources that only remove revoked operator keys from the account that mesosctl logs in to.

    No key is added. The list is empty if the account has no revoked key.
    """
    return _build_operator_key_removal(cluster, host, facts, removed=cluster.keys.replaced)


def build_own_key_removal(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources that remove this machine's operator key from the account that mesosctl logs in to.

    The caller must have proven that another login works. Revoked keys are removed too.
    """
    removed = f"{cluster.keys.replaced}\n{cluster.keys.operator_public}"
    return _build_operator_key_removal(cluster, host, facts, removed=removed)


def has_own_operator_key(cluster: Cluster, host: Host, facts: Facts) -> bool:
    """Return whether the account that mesosctl logs in to has this machine's operator key."""
    present = _list_present_operator_keys(cluster, host, facts)
    return extract_key(cluster.keys.operator_public) in map(extract_key, present)


def list_revoked_keys(cluster: Cluster) -> str:
    """Return the keys that were revoked or replaced, one on each line.

    The result includes keys that other operators have revoked. Those are listed in `cluster.record`, a file that the
    ZooKeeper and master hosts keep.
    """
    recorded = cluster.record.revoked_keys if cluster.record else ()
    return "\n".join(dict.fromkeys((*cluster.keys.replaced.splitlines(), *recorded)))


def _get_login_name(host: Host, facts: Facts) -> str:
    return facts.ssh.login or host.ssh.user


def _list_present_operator_keys(cluster: Cluster, host: Host, facts: Facts) -> list[str]:
    """Return the lines of the SSH user's operator block, without the site's own keys that have got into it."""
    known = set(map(extract_key, f"{cluster.keys.operator_public}\n{cluster.keys.replaced}".splitlines()))
    lines = facts.ssh.operator_keys.get(_get_login_name(host, facts), ())
    return [line for line in lines if OPERATOR_COMMENT in line or extract_key(line) in known]


def _build_operator_access(cluster: Cluster, host: Host, facts: Facts, *, must_succeed: bool) -> list[Resource]:
    """Return the resources that authorize all operators' keys for the account that mesosctl logs in to."""
    keys = cluster.keys

    # Keep the keys that the host already has, so that one operator's run does not lock out another operator. That holds
    # even if the cluster should have no operator keys, because no other login has been proven here.
    present = _list_present_operator_keys(cluster, host, facts)
    if uses_operator_key(cluster):
        # `colleagues` are the operator keys that the cluster's servers accept. With them, a new host accepts everybody.
        lines = merge_operator_keys((*present, *keys.colleagues), keys.operator_public, keys.replaced)
    else:
        lines = merge_operator_keys(present, own="", replaced=keys.replaced)
    return _build_operator_block(cluster, host, facts, lines=lines, must_succeed=must_succeed)


def _build_operator_key_removal(cluster: Cluster, host: Host, facts: Facts, *, removed: str) -> list[Resource]:
    """Return the resources that take the keys in `removed` out of the SSH user's block, or [] if it has none."""
    present = _list_present_operator_keys(cluster, host, facts)
    remaining = merge_operator_keys(present, own="", replaced=removed)
    if not cluster.ssh_keys.manages_authorized_keys or remaining == merge_operator_keys(present, own="", replaced=""):
        return []
    return _build_operator_block(cluster, host, facts, lines=remaining, must_succeed=True)


def _build_operator_block(
    cluster: Cluster, host: Host, facts: Facts, *, lines: str, must_succeed: bool
) -> list[Resource]:
    user = _get_login_name(host, facts)
    present = _list_present_operator_keys(cluster, host, facts)
    before = set(map(extract_key, present))
    after = set(map(extract_key, lines.splitlines()))
    purpose = _describe_operator_change(cluster, user, before, after)

    lines = _inherit_options(cluster.keys, present, lines)
    with_other_comments = "\n".join(line for line in (*present, *lines.splitlines()) if OPERATOR_COMMENT not in line)
    own_keys = "|".join((OPERATOR_COMMENT, *accounts.list_key_patterns(with_other_comments)))
    return authorized_keys.build_block(
        user, facts, name="operator", lines=lines, own_keys=own_keys, purpose=purpose, must_succeed=must_succeed
    )


def _inherit_options(keys: Keys, present: list[str], lines: str) -> str:
    """Return `lines`, in which this machine's new key has the options of its previous key, such as `from="…"`.

    During a rotation, this machine has both keys. Once the previous key is revoked, its comment shows whose it was.
    """
    own_lines = keys.operator_public.splitlines()
    for line in present:
        options, key, comment = split_key_line(line)
        is_own = key in map(extract_key, own_lines)
        was_own = comment and keys.operator_public.endswith(f" {comment}") and key in keys.replaced
        if options and (is_own or was_own):
            return "\n".join(f"{options} {new}" if new == own_lines[-1] else new for new in lines.splitlines())
    return lines


def _describe_operator_change(cluster: Cluster, user: str, before: set[str], after: set[str]) -> Purpose:
    """Return the words in which a plan says whose keys gain or lose access to an account."""
    own = set(map(extract_key, cluster.keys.operator_public.splitlines()))
    revoked = set(map(extract_key, cluster.keys.replaced.splitlines()))

    def name_keys(keys: set[str]) -> str:
        names = ["this machine's operator key"] if keys & own else []
        if count := len((keys - own) & revoked):
            names.append(plural(count, "revoked operator key"))
        if count := len(keys - own - revoked):
            names.append("another operator's key" if count == 1 else f"{count} keys of other operators")
        return " and ".join(names) or "the operators' keys"

    changes = []
    if added := after - before:
        changes.append(f"let {name_keys(added)} log in as {user} permanently")
    if removed := before - after:
        changes.append(f"no longer let {name_keys(removed)} log in as {user}")
    action = " and ".join(changes) or f"keep letting {name_keys(after)} log in as {user}"
    return Purpose(Topic.ACCESS, action, undo=f"no longer let {name_keys(before)} log in as {user}")


def _build_node_access(cluster: Cluster, facts: Facts, *, must_succeed: bool) -> list[Resource]:
    """Return the resources that authorize the nodes' key for root."""
    rights = "only to start and stop Mesos" if cluster.hardening.restrict_node_key else "to run any command"
    purpose = Purpose(
        Topic.ACCESS,
        f"let the masters log in as root over SSH ({rights})",
        undo="no longer let the masters log in as root over SSH",
    )
    lines = _format_node_key_lines(cluster)
    own_keys = "|".join((_NODE_COMMENT_PATTERN, *accounts.list_key_patterns(cluster.keys.node_public)))
    return authorized_keys.build_block(
        "root", facts, name="nodes", lines=lines, own_keys=own_keys, purpose=purpose, must_succeed=must_succeed
    )


def merge_operator_keys(present: Iterable[str], own: str, replaced: str) -> str:
    """Return lines for authorized_keys: the lines in `present`, followed by `own`, which is this operator's key.

    Duplicates and the keys in `replaced` are left out.
    """
    lines_by_key: dict[str, str] = {}
    for line in (*present, *own.strip().splitlines()):
        lines_by_key.setdefault(extract_key(line), line)

    replaced_keys = {extract_key(line) for line in replaced.splitlines()}
    return "\n".join(line for key, line in lines_by_key.items() if key not in replaced_keys)


def extract_key(line: str) -> str:
    """Return the key's type and base64 text in a line of authorized_keys, without options and comment."""
    return split_key_line(line)[1]


def split_key_line(line: str) -> tuple[str, str, str]:
    """Return the options, the key and the comment in a line of authorized_keys. Other text counts as a bare key."""
    # Cover all quoted option values first, because they could contain text that looks like a key.
    without_quoted_text = re.sub(r'"(?:\\"|[^"])*"', lambda quoted: '"' * len(quoted[0]), line)
    match = re.search(r"(?:^|\s)([\w.@-]+)[ \t]+(AAAA\S+)", without_quoted_text)
    if not match:
        return "", line.strip(), ""
    return line[: match.start()].strip(), f"{match[1]} {match[2]}", line[match.end() :].strip()


@once_per_cluster
def _format_node_key_lines(cluster: Cluster) -> str:
    """Return the lines of authorized_keys for the nodes' key: one line, or two while the key is being replaced."""
    revoked = {extract_key(line) for line in cluster.keys.replaced.splitlines()}
    lines = [line for line in cluster.keys.node_public.strip().splitlines() if extract_key(line) not in revoked]
    if cluster.hardening.restrict_node_key:
        lines = [f"{_format_restrictions(cluster)} {line}" for line in lines]
    return "\n".join(lines)


def _format_restrictions(cluster: Cluster) -> str:
    """Return the options for authorized_keys that limit a key to the start scripts on the masters."""
    # sshd compares `from` with the client's IP address. So the option is left out if any master is addressed by name.
    masters = [host.address for host in cluster.with_role(Role.MASTER)]
    can_list_masters = bool(masters) and all(is_address(master) for master in masters)
    source = f'from="{",".join(masters)}",' if can_list_masters else ""

    # sshd hands the command to root's login shell, which may not split words as sh does.
    forced_command = f"/bin/sh -c {sh(_build_command_filter(cluster))}".replace('"', r"\"")
    return f'restrict,{source}command="{forced_command}"'


def _build_command_filter(cluster: Cluster) -> str:
    """Return a script that runs the requested command only if it starts or stops Mesos, or tests the login."""
    daemon = f"{cluster.mesos.prefix}/sbin/mesos-daemon.sh"
    allowed = (
        "true",
        f"{daemon} mesos-master",
        f"{daemon} mesos-agent",
        f"{daemon} --stop mesos-master",
        f"{daemon} --stop mesos-agent",
    )

    # `environment_file` is used here only because it wraps a value in double quotes. Single quotes are unsuitable,
    # because the whole script will be in single quotes.
    patterns = "|".join(map(environment_file, allowed))
    return (
        f"case $SSH_ORIGINAL_COMMAND in {patterns}) exec $SSH_ORIGINAL_COMMAND;; esac; "
        "echo This key can only start and stop Mesos, because of hardening.restrict_node_key >&2; exit 1"
    )


def _build_private_node_key(cluster: Cluster, host: Host, facts: Facts) -> Resource:
    """Return the file with the nodes' private key for a master, or its removal for any other host."""
    path = client.node_key_path(facts)
    private_key = cluster.keys.node_private

    if not private_key or not host.has(Role.MASTER):
        return FileReverted(path=path, purpose=_PRIVATE_KEY)
    return File(path=path, content=f"{private_key.reveal().strip()}\n", mode="0600", secret=True, purpose=_PRIVATE_KEY)


@once_per_cluster
def _render_known_hosts(cluster: Cluster) -> str:
    entries = tuple(
        (_format_known_names(host), key) for host in cluster.hosts for key in host.host_keys or host.reported_keys
    )
    return render(client.KNOWN_HOSTS, entries=entries)


def _format_known_names(host: Host) -> str:
    """Return the first field of a host's line in known_hosts: its names, with the port if that is not 22."""
    names = client.list_peer_names(host)
    if host.sshd_port == client.USUAL_PORT:
        return ",".join(names)
    return ",".join(f"[{name}]:{host.sshd_port}" for name in names)

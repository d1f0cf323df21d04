"""Creates, rotates and deletes the files of a cluster's SSH keys on the control machine, where mesosctl runs.

This module handles only the local files, in the cluster's state folder. Its functions return a `Keys` object, which the
caller then installs on the hosts (see `mesosctl.tasks.ssh.keys`). Every function that uses the state folder may raise
MesosctlError.

`mesosctl keys push` calls `ensure_keys`, and installs the result. To do so, it logs in with whatever works without the
new key, such as a password.

`mesosctl keys rotate` takes three steps. Each step is safe to repeat after an interruption.

1. `stage_rotation` creates new keys next to the present keys. The new keys are called "staged keys" or "successors".
   Both generations are authorised on all hosts. Logins still use the present key.
2. When every host accepts the new keys, `adopt_staged_keys` puts them in place of the present keys.
3. The keys are installed again. The hosts forget the old public keys, and the masters get the new private nodes' key.

If step 1 fails for a host, nothing is lost. Repeat the step.

`mesosctl keys revoke` installs the result of `mark_all_replaced`, and then calls `remove_keys`. "Replaced" and
"revoked" mean the same here. The hosts with ZooKeeper or a master remember such keys, so that they are never installed
again.

If there are several operators, each control machine has its own operator's key, and all share the nodes' key.
`merge_keys_from_hosts` copies the nodes' key from the masters. So a control machine uses the current nodes' key even if
its own state folder is new or outdated.

A cluster may do without operator's keys (see `mesosctl.tasks.ssh.policy`). Only the nodes' key is then created.
"""

import os
import re
from collections import Counter
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

lazy from cryptography.hazmat.primitives import serialization
lazy from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
lazy from cryptography.hazmat.primitives.serialization.ssh import SSHPrivateKeyTypes

from mesosctl.engine import lock
from mesosctl.errors import MesosctlError, UsageError
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Keys, Role, Secret
from mesosctl.model.private_files import lock_state_folder, write_private
from mesosctl.model.state import ClusterState, read_lines_or_empty
from mesosctl.shared.durable_folders import sync_folder
from mesosctl.support import user_files
from mesosctl.tasks.identity import servers
from mesosctl.tasks.ssh.keys import OPERATOR_COMMENT, extract_key, list_revoked_keys
from mesosctl.tasks.ssh.policy import uses_operator_key

PLACEHOLDER_KEYS = Keys(
    operator_public="(the operator's new public key)",
    node_public="(the nodes' new public key)",
    node_private=Secret("to be made", "(the nodes' new private key)"),
)
"""Placeholders that a dry run shows for keys that do not exist yet."""


def ensure_keys(cluster: Cluster) -> Keys:
    """Return the cluster's keys, and create those that do not exist yet."""
    state = ClusterState(cluster.state_dir)
    with lock_state_folder(state):
        for path in _list_keys_in_use(cluster):
            _ensure_key_pair(path, cluster.name)
        return _load_keys(state)


def _list_keys_in_use(cluster: Cluster) -> list[Path]:
    """Return the paths of the private keys that this cluster should have."""
    state = ClusterState(cluster.state_dir)
    return [state.operator_key, state.node_key] if uses_operator_key(cluster) else [state.node_key]


def fill_in_placeholders(cluster: Cluster, keys: Keys) -> Keys:
    """Return `keys` with a placeholder for each key that `ensure_keys` would create."""
    if not keys.node_public:
        keys = replace(keys, node_public=PLACEHOLDER_KEYS.node_public, node_private=PLACEHOLDER_KEYS.node_private)
    if not keys.operator_public and uses_operator_key(cluster):
        keys = replace(keys, operator_public=PLACEHOLDER_KEYS.operator_public)
    return keys


def choose_keys_for_run(cluster: Cluster, facts: Mapping[str, Facts], *, store: bool) -> Keys:
    """Return the keys for a command whose purpose is not to change keys, such as `bootstrap`.

    Such a command creates an operator's key only on the first control machine of a cluster. If every new machine got a
    key, a CI job would leave a new key on the hosts each time it ran. Without `store`, no file is written, and
    placeholders stand for the keys that would be created.
    """
    keys = cluster.keys
    if _is_set_up_from_another_machine(cluster, facts):
        # Create no key, and only copy the nodes' key from the masters.
        # `merge_keys_from_hosts` copies the nodes' key only if `node_public` is not empty, so fill in a placeholder.
        keys = replace(keys, node_public=keys.node_public or PLACEHOLDER_KEYS.node_public)
        keys = merge_keys_from_hosts(replace(cluster, keys=keys), facts, store=store)
        if keys.node_private:
            return keys
        # No master has supplied the nodes' key, so each host keeps its present copy.
        return replace(keys, node_public="", keeps_present_node_key=True)

    keys = ensure_keys(cluster) if store else fill_in_placeholders(cluster, keys)
    return merge_keys_from_hosts(replace(cluster, keys=keys), facts, store=store)


def _is_set_up_from_another_machine(cluster: Cluster, facts: Mapping[str, Facts]) -> bool:
    """Return whether the hosts have keys, or may have keys, although this machine has none of its own."""
    if uses_operator_key(cluster):
        return not cluster.keys.operator_public and any(host.ssh.operator_keys for host in facts.values())
    if cluster.keys.node_public:
        return False

    # A master that has not answered may hold the nodes' key of an existing cluster.
    masters = [facts.get(host.name) for host in cluster.with_role(Role.MASTER)]
    is_existing = bool(cluster.record and cluster.record.revision)
    return any(master.ssh.has_node_key if master else is_existing for master in masters)


def needs_own_key(cluster: Cluster) -> bool:
    """Whether this machine needs a new operator's key, because its present key is imported or revoked."""
    return is_borrowed(cluster) or _is_operator_key_among(cluster, list_revoked_keys(cluster).splitlines())


def is_borrowed(cluster: Cluster) -> bool:
    """Whether this machine's operator's key is "borrowed", that is, imported from another control machine."""
    return _is_operator_key_among(cluster, read_lines_or_empty(ClusterState(cluster.state_dir).borrowed_key))


def _is_operator_key_among(cluster: Cluster, lines: list[str]) -> bool:
    return bool(cluster.keys.operator_public) and extract_key(cluster.keys.operator_public) in map(extract_key, lines)


def stage_operator_key(cluster: Cluster) -> Keys:
    """Create a staged key to succeed the operator's key, but none for the nodes' key.

    Return the keys as they will be once the successor is in use.
    """
    state = ClusterState(cluster.state_dir)
    with lock_state_folder(state):
        _ensure_key_pair(state.node_key, cluster.name)
        _ensure_key_pair(_successor_path(state.operator_key), cluster.name)
        return replace(_load_keys(state), operator_public=_read_public_half(_successor_path(state.operator_key)))


def adopt_operator_key(cluster: Cluster) -> None:
    """Put the key from `stage_operator_key` in place of the present operator's key.

    This does not revoke the previous key. Either that key is revoked already, or it was imported from another machine
    that still needs it.
    """
    state = ClusterState(cluster.state_dir)
    with lock_state_folder(state):
        _adopt_successor(state.operator_key, cluster.name)


def read_keys(cluster: Cluster) -> Keys:
    """Return the keys in use. Their fields are empty if there are none."""
    state = ClusterState(cluster.state_dir)
    with lock_state_folder(state):
        return _load_keys(state)


def stage_rotation(cluster: Cluster) -> Keys:
    """Create the successors of the keys in use. Successors that an interrupted rotation has left are reused.

    Returns the keys in use, but each public field has two lines: the present key and its successor.
    """
    state = ClusterState(cluster.state_dir)
    with lock_state_folder(state):
        for path in _list_keys_in_use(cluster):
            _ensure_key_pair(path, cluster.name)
            _ensure_key_pair(_successor_path(path), cluster.name)

        def read_both_generations(path: Path) -> str:
            return f"{_read_public_half(path)}\n{_read_public_half(_successor_path(path))}".strip()

        return replace(
            _load_keys(state),
            operator_public=read_both_generations(state.operator_key),
            node_public=read_both_generations(state.node_key),
        )


def staged_operator_key(cluster: Cluster) -> Path:
    """Return the path of the operator's staged private key, so that it can be tried before it is adopted.

    This writes nothing. The key is created by `stage_operator_key` or `stage_rotation`.
    """
    return _successor_path(ClusterState(cluster.state_dir).operator_key)


def adopt_staged_keys(cluster: Cluster) -> Keys:
    """Put the staged keys in place of the present keys, and return the new keys. The old keys are revoked.

    If the cluster no longer has operator's keys, a remaining one is revoked without a successor.
    """
    state = ClusterState(cluster.state_dir)
    with lock_state_folder(state):
        if not uses_operator_key(cluster):
            for path in (state.operator_key, _successor_path(state.operator_key)):
                _note_replaced(state, _read_public_half(path))
                _remove_key_pair(path)
        for path in (state.operator_key, state.node_key):
            if _successor_path(path).exists():
                _note_replaced(state, _read_public_half(path))
                _adopt_successor(path, cluster.name)
        return _load_keys(state)


def merge_keys_from_hosts(cluster: Cluster, facts: Mapping[str, Facts], *, store: bool) -> Keys:
    """Return the cluster's keys, completed with what the hosts have reported (`facts`).

    The result also has the revoked keys, and the keys of other operators (`colleagues`).

    The nodes' key is chosen as follows. If a master has the same nodes' key as this machine, that key stays. Otherwise
    the key that most masters have is chosen, and with `store` it is saved in the state folder. A revoked key is never
    chosen. If `cluster.keys` has no nodes' key at all, the result has none either.
    """
    keys = replace(cluster.keys, replaced=list_revoked_keys(cluster), colleagues=_find_colleague_keys(cluster, facts))
    replaced = {extract_key(line) for line in keys.replaced.splitlines()}

    counts: Counter[str] = Counter()
    for host_facts in facts.values():
        # A master sends the content of its nodes' key only if the key differs from this machine's copy. So a master
        # that has a key but sends none has our key.
        has_our_key = host_facts.ssh.has_node_key and host_facts.ssh.node_key is None
        if has_our_key and extract_key(keys.node_public) not in replaced:
            return keys
        private = host_facts.ssh.node_key.reveal() if host_facts.ssh.node_key else ""
        public = _derive_public_key(private, cluster.name)
        if public and extract_key(public) not in replaced:
            counts[private] += 1
    if not counts or not keys.node_public:
        return keys

    [(private, _)] = counts.most_common(1)
    if store:
        state = ClusterState(cluster.state_dir)
        with lock_state_folder(state):
            write_private(state.node_key, private)
            _ensure_key_pair(state.node_key, cluster.name)

    public = _derive_public_key(private, cluster.name)
    # During a rotation, the second line is the staged key, which must stay authorised.
    successors = keys.node_public.splitlines()[1:]
    return replace(keys, node_public="\n".join([public, *successors]), node_private=Secret("the masters", private))


def mark_all_replaced(cluster: Cluster) -> Keys:
    """Return `Keys` in which no key is in use, and both the present and the staged keys count as replaced."""
    keys = read_keys(cluster)
    state = ClusterState(cluster.state_dir)
    staged = [_read_public_half(_successor_path(path)) for path in (state.operator_key, state.node_key)]
    return Keys(replaced="\n".join(filter(None, (keys.replaced, keys.operator_public, keys.node_public, *staged))))


def read_public_key(key: str) -> str:
    """Return the line of an SSH public key. `key` is the line itself, or the path of a file that contains it.

    Raises UsageError if the text is not an SSH public key.
    """
    text = (user_files.read_text(Path(key), user_files.KEYS) if os.path.isfile(key) else key).strip()
    if "\n" in text or not re.fullmatch(r"[\w.@-]+ AAAA\S+", extract_key(text)):
        raise UsageError("--operator is not an SSH public key", fix="copy its line from `mesosctl keys show`")
    return text


def revoke_operator(cluster: Cluster, key: str, *, store: bool = True) -> Keys:
    """Return the cluster's keys, with another operator's public key added to the revoked keys.

    `key` is the text of the public key, or the path of its file. With `store`, the revocation is also recorded in the
    state folder. Raises UsageError for this machine's own key.
    """
    text = read_public_key(key)
    state = ClusterState(cluster.state_dir)
    if extract_key(text) == extract_key(_read_public_half(state.operator_key)):
        fix = "if a colleague has a copy of it from an export, replace it: mesosctl keys rotate"
        if needs_own_key(cluster):
            fix = "first give this machine a key of its own: mesosctl keys push"
        raise UsageError("that is your own key", fix=fix)

    if not store:
        return replace(cluster.keys, replaced="\n".join(filter(None, (cluster.keys.replaced, text))))
    with lock_state_folder(state):
        _note_replaced(state, text)
        return _load_keys(state)


def is_node_key(cluster: Cluster, facts: Mapping[str, Facts], line: str) -> bool:
    """Whether the public key in `line` is a nodes' key that is in use on a master or on this machine.

    The answer is False for a revoked key.
    """
    on_masters = (host.ssh.node_key.reveal() for host in facts.values() if host.ssh.node_key)
    in_use = {cluster.keys.node_public, *(_derive_public_key(private, cluster.name) for private in on_masters)}
    key = extract_key(line)
    if key not in map(extract_key, in_use):
        return False
    return key not in map(extract_key, list_revoked_keys(cluster).splitlines())


def remove_keys(cluster: Cluster) -> None:
    """Delete all keys of the cluster from the control machine."""
    state = ClusterState(cluster.state_dir)
    with lock_state_folder(state):
        for path in (state.operator_key, state.node_key):
            _remove_key_pair(path)
            _remove_key_pair(_successor_path(path))


def _find_colleague_keys(cluster: Cluster, facts: Mapping[str, Facts]) -> tuple[str, ...]:
    """Return the operators' keys that all servers (the hosts with ZooKeeper or a master) accept.

    A key that only some servers have is left out. The key may have been revoked, and those servers may have missed its
    removal because they were down.
    """
    keys_of_servers: list[tuple[str, ...]] = []
    for host in servers(cluster):
        if host.name not in facts:
            continue
        ssh = facts[host.name].ssh
        if lines := ssh.operator_keys.get(ssh.login or host.ssh.user):
            keys_of_servers.append(lines)

    if not keys_of_servers:
        return ()
    # A key of the site that has got into the block must not spread to other hosts.
    candidates = (line for line in keys_of_servers[0] if OPERATOR_COMMENT in line)
    return tuple(line for line in candidates if all(line in lines for lines in keys_of_servers))


def _adopt_successor(path: Path, cluster_name: str) -> None:
    """Put the staged successor of the key at `path` in its place."""
    _successor_path(path).replace(path)
    sync_folder(path.parent)
    _ensure_key_pair(path, cluster_name)
    _public_path(_successor_path(path)).unlink(missing_ok=True)


def _ensure_key_pair(path: Path, cluster_name: str) -> None:
    """Create a key pair if there is no private key, and the public key if it is missing or does not match."""
    try:
        key = serialization.load_ssh_private_key(path.read_bytes(), password=None)
    except FileNotFoundError:
        key = Ed25519PrivateKey.generate()
        text = key.private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.OpenSSH, serialization.NoEncryption()
        )
        write_private(path, text.decode())
    except ValueError:
        raise MesosctlError(
            "is not a private key", where=str(path), fix="restore it, or move it away and run: mesosctl keys push"
        ) from None

    line = f"{_format_public_key(key, cluster_name)}\n"
    is_operator_key = path.name.startswith(ClusterState(path.parent).operator_key.name)
    if is_operator_key:
        # Hosts have the keys of several operators, so the comment tells whose key this is.
        line = f"{line.strip()} {lock.describe_operator()}\n"
    if not _public_path(path).exists() or _public_path(path).read_text(encoding="utf-8") != line:
        write_private(_public_path(path), line)


def _derive_public_key(private: str, cluster_name: str) -> str:
    """Return the public half of a private key, or "" if the text is not a private key."""
    try:
        return _format_public_key(serialization.load_ssh_private_key(private.encode(), password=None), cluster_name)
    except ValueError:
        return ""


def _format_public_key(key: SSHPrivateKeyTypes, cluster_name: str) -> str:
    public = key.public_key().public_bytes(serialization.Encoding.OpenSSH, serialization.PublicFormat.OpenSSH)
    return f"{public.decode()} mesosctl-{cluster_name}"


def _note_replaced(state: ClusterState, public: str) -> None:
    """Record a revoked key. A later run then also removes the key from hosts that are offline now."""
    lines = _read_text(state.replaced_keys).splitlines()
    if public and public not in lines:
        write_private(state.replaced_keys, "\n".join([*lines, public]) + "\n")


def _load_keys(state: ClusterState) -> Keys:
    return Keys(
        operator_public=_read_public_half(state.operator_key),
        node_public=_read_public_half(state.node_key),
        node_private=_read_private_half(state.node_key),
        replaced=_read_text(state.replaced_keys),
    )


def _read_public_half(path: Path) -> str:
    return _read_text(_public_path(path))


def _read_text(path: Path) -> str:
    return path.read_text(encoding="utf-8").strip() if path.exists() else ""


def _read_private_half(path: Path) -> Secret | None:
    return Secret(f"file:{path}", path.read_text(encoding="utf-8")) if path.exists() else None


def _public_path(path: Path) -> Path:
    return path.with_name(f"{path.name}.pub")


def _successor_path(path: Path) -> Path:
    return path.with_name(f"{path.name}.new")


def _remove_key_pair(path: Path) -> None:
    for file in (path, _public_path(path)):
        file.unlink(missing_ok=True)

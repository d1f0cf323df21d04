"""The cluster's key files: the operator's key, with which the control machine logs in, and the nodes' key.

This module handles files only; `mesosctl.tasks.ssh.keys` puts the public halves on the hosts.

First contact (`keys push`): `ensure`, then apply `ssh_keys` with the keys it returns (`replace(cluster, keys=…)`).
Login uses whatever works without the new key, e.g. a password.

Rotation (`keys rotate`), each step safe to repeat after an interruption:

1. `stage` creates new keys next to the present ones and returns both: authorise them on all hosts. Login still uses the
   present key.
2. Only when every host has taken them: `adopt` puts the new keys in place of the present ones.
3. Apply `ssh_keys` again with the keys that `adopt` returns: the hosts forget the old public halves, the masters get
   the new private half.

If step 1 fails for a host, nothing is lost: repeat it, or `discard` the new keys and apply `ssh_keys` with `present`.

Revocation (`keys revoke`): apply `ssh_keys` with the keys that `revoked` returns, then `remove`.

Several operators: each control machine has an operator's key of its own, and all share the nodes' key. `shared` takes
that from the masters, so that a control machine with a new or older state folder keeps using the current key. A key
that was replaced is in the cluster's record, and is never installed again.
"""

from __future__ import annotations

import os
import re
from collections import Counter
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from mesosctl.engine import lock
from mesosctl.errors import MesosctlError, UsageError
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Keys, Secret
from mesosctl.model.private_files import state_folder, write_private
from mesosctl.model.state import ClusterState, lines_of
from mesosctl.shared.durable_folders import sync_folder
from mesosctl.tasks.identity import servers
from mesosctl.tasks.ssh.keys import key_of, revoked_lines

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.serialization.ssh import SSHPrivateKeyTypes
TO_BE_MADE = Keys(
    operator_public="(the operator's new public key)",
    node_public="(the nodes' new public key)",
    node_private=Secret("to be made", "(the nodes' new private key)"),
)
"""Stands in a dry run for keys that do not exist yet."""


def ensure(cluster: Cluster) -> Keys:
    """The cluster's keys, created if there are none. Like all functions here, raises MesosctlError."""
    state = ClusterState(cluster.state_dir)
    with state_folder(state):
        for path in (state.operator_key, state.node_key):
            _ensure(path, cluster.name)
        return _keys(state)


def choose_keys_for_run(cluster: Cluster, facts: Mapping[str, Facts], *, store: bool) -> Keys:
    """The keys for a run that is not about keys. Only a cluster's first control machine gets an operator's key unasked:
    a CI job would leave a new one behind each time."""
    keys = cluster.keys
    if not keys.operator_public and any(host.ssh.operator_keys for host in facts.values()):
        keys = replace(keys, node_public=keys.node_public or TO_BE_MADE.node_public)
        keys = shared(replace(cluster, keys=keys), facts, store=store)
        return keys if keys.node_private else replace(keys, node_public="", leaves_node_key=True)
    if store:
        keys = ensure(cluster)
    return shared(replace(cluster, keys=keys if keys.operator_public else TO_BE_MADE), facts, store=store)


def needs_own_key(cluster: Cluster) -> bool:
    """Whether this machine's operator's key came with an import, or has been revoked."""
    return is_borrowed(cluster) or _is_among(cluster, revoked_lines(cluster).splitlines())


def is_borrowed(cluster: Cluster) -> bool:
    """Whether this machine's operator's key came with an import."""
    return _is_among(cluster, lines_of(ClusterState(cluster.state_dir).borrowed_key))


def _is_among(cluster: Cluster, lines: list[str]) -> bool:
    return bool(cluster.keys.operator_public) and key_of(cluster.keys.operator_public) in map(key_of, lines)


def stage_own(cluster: Cluster) -> Keys:
    """Create the successor of the operator's key alone. Returns the keys with it."""
    state = ClusterState(cluster.state_dir)
    with state_folder(state):
        _ensure(state.node_key, cluster.name)
        _ensure(_successor(state.operator_key), cluster.name)
        return replace(_keys(state), operator_public=_public(_successor(state.operator_key)))


def adopt_own(cluster: Cluster) -> None:
    """Use the key of `stage_own`. The previous one is not revoked, because its owner still needs it."""
    state = ClusterState(cluster.state_dir)
    with state_folder(state):
        _succeed(state.operator_key, cluster.name)


def present(cluster: Cluster) -> Keys:
    """The keys in use; empty if there are none."""
    state = ClusterState(cluster.state_dir)
    with state_folder(state):
        return _keys(state)


def stage(cluster: Cluster) -> Keys:
    """Create the successors of both keys, or find those of an interrupted rotation.

    Returns the keys in use, with the public halves of both generations, one a line.
    """
    state = ClusterState(cluster.state_dir)
    with state_folder(state):
        for path in (state.operator_key, state.node_key):
            _ensure(path, cluster.name)
            _ensure(_successor(path), cluster.name)
        return replace(
            _keys(state),
            operator_public=f"{_public(state.operator_key)}\n{_public(_successor(state.operator_key))}",
            node_public=f"{_public(state.node_key)}\n{_public(_successor(state.node_key))}",
        )


def staged_operator_key(cluster: Cluster) -> Path:
    """The private half of the operator's staged key, to try it before it is adopted."""
    return _successor(ClusterState(cluster.state_dir).operator_key)


def adopt(cluster: Cluster) -> Keys:
    """Put the staged keys in place of the present ones, and return them."""
    state = ClusterState(cluster.state_dir)
    with state_folder(state):
        for path in (state.operator_key, state.node_key):
            if _successor(path).exists():
                _note_replaced(state, _public(path))
                _succeed(path, cluster.name)
        return _keys(state)


def shared(cluster: Cluster, facts: Mapping[str, Facts], *, store: bool) -> Keys:
    """The cluster's keys, with what the servers know of them; `store` keeps the masters' nodes' key here.

    Without keys there is nothing to share. If the masters differ, the control machine's own key counts if one has it,
    otherwise the one that most have.
    """
    keys = replace(cluster.keys, replaced=revoked_lines(cluster), colleagues=_colleagues(cluster, facts))
    replaced = {key_of(line) for line in keys.replaced.splitlines()}
    counts: Counter[str] = Counter()
    for host_facts in facts.values():
        is_own = host_facts.ssh.has_node_key and host_facts.ssh.node_key is None
        if is_own and key_of(keys.node_public) not in replaced:
            return keys
        private = host_facts.ssh.node_key.reveal() if host_facts.ssh.node_key else ""
        public = _public_of(private, cluster.name)
        if public and key_of(public) not in replaced:
            counts[private] += 1
    if not counts or not keys.node_public:
        return keys
    [(private, _)] = counts.most_common(1)
    if store:
        state = ClusterState(cluster.state_dir)
        with state_folder(state):
            write_private(state.node_key, private)
            _ensure(state.node_key, cluster.name)
    public = _public_of(private, cluster.name)
    successors = keys.node_public.splitlines()[1:]
    return replace(keys, node_public="\n".join([public, *successors]), node_private=Secret("the masters", private))


def revoked(cluster: Cluster) -> Keys:
    """The cluster without keys, with those in use and those of an unfinished rotation marked as replaced."""
    keys, state = present(cluster), ClusterState(cluster.state_dir)
    staged = [_public(_successor(path)) for path in (state.operator_key, state.node_key)]
    return Keys(replaced="\n".join(filter(None, (keys.replaced, keys.operator_public, keys.node_public, *staged))))


def public_key(key: str) -> str:
    """The line of a public key that is given as text or as a file. Raises UsageError."""
    path = Path(key)
    text = (path.read_text(encoding="utf-8", errors="replace") if os.path.isfile(path) else key).strip()
    if "\n" in text or not re.fullmatch(r"[\w.@-]+ AAAA\S+", key_of(text)):
        raise UsageError("--operator is not an SSH public key", fix="copy its line from `mesosctl keys show`")
    return text


def revoke_operator(cluster: Cluster, key: str, *, store: bool = True) -> Keys:
    """The cluster's keys, with the public key of another operator as a replaced one.

    `key` is its text or a file; `store` also records here that it was replaced.
    """
    text = public_key(key)
    state = ClusterState(cluster.state_dir)
    if key_of(text) == key_of(_public(state.operator_key)):
        fix = "if a colleague has a copy of it from an export, replace it: mesosctl keys rotate"
        if needs_own_key(cluster):
            fix = "first give this machine a key of its own: mesosctl keys push"
        raise UsageError("that is your own key", fix=fix)
    if not store:
        return replace(cluster.keys, replaced="\n".join(filter(None, (cluster.keys.replaced, text))))
    with state_folder(state):
        _note_replaced(state, text)
        return _keys(state)


def is_node_key(cluster: Cluster, facts: Mapping[str, Facts], line: str) -> bool:
    """Whether the masters or this machine use that public key as the nodes' key."""
    on_masters = (host.ssh.node_key.reveal() for host in facts.values() if host.ssh.node_key)
    in_use = {cluster.keys.node_public, *(_public_of(private, cluster.name) for private in on_masters)}
    return key_of(line) in map(key_of, in_use) and key_of(line) not in map(key_of, revoked_lines(cluster).splitlines())


def discard(cluster: Cluster) -> None:
    """Delete the staged keys."""
    state = ClusterState(cluster.state_dir)
    with state_folder(state):
        for path in (state.operator_key, state.node_key):
            _remove(_successor(path))


def remove(cluster: Cluster) -> None:
    """Delete all keys of the cluster from the control machine."""
    state = ClusterState(cluster.state_dir)
    with state_folder(state):
        for path in (state.operator_key, state.node_key):
            _remove(path)
            _remove(_successor(path))


def _colleagues(cluster: Cluster, facts: Mapping[str, Facts]) -> tuple[str, ...]:
    """The operators' keys that all servers accept. One that was down may still have a key that is no longer wanted."""
    logins = ((facts[host.name].ssh, host.ssh.user) for host in servers(cluster) if host.name in facts)
    accepted = [lines for ssh, user in logins if (lines := ssh.operator_keys.get(ssh.login or user))]
    return tuple(line for line in accepted[0] if all(line in lines for lines in accepted)) if accepted else ()


def _succeed(path: Path, cluster: str) -> None:
    _successor(path).replace(path)
    sync_folder(path.parent)
    _ensure(path, cluster)
    _public_path(_successor(path)).unlink(missing_ok=True)


def _ensure(path: Path, cluster: str) -> None:
    """Create a key pair if there is no private key, and the public key if it is missing or does not match."""
    from cryptography.hazmat.primitives import serialization
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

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
    line = f"{_line(key, cluster)}\n"
    if path.name.startswith(ClusterState(path.parent).operator_key.name):
        line = f"{line.strip()} {lock.owner()}\n"  # hosts have the keys of several operators
    if not _public_path(path).exists() or _public_path(path).read_text(encoding="utf-8") != line:
        write_private(_public_path(path), line)


def _public_of(private: str, cluster: str) -> str:
    """The public half of a private key, "" if that is not one."""
    from cryptography.hazmat.primitives import serialization

    try:
        return _line(serialization.load_ssh_private_key(private.encode(), password=None), cluster)
    except ValueError:
        return ""


def _line(key: SSHPrivateKeyTypes, cluster: str) -> str:
    from cryptography.hazmat.primitives import serialization

    public = key.public_key().public_bytes(serialization.Encoding.OpenSSH, serialization.PublicFormat.OpenSSH)
    return f"{public.decode()} mesosctl-{cluster}"


def _note_replaced(state: ClusterState, public: str) -> None:
    """Remember a revoked key, so that hosts that are offline now remove it once they are back."""
    lines = _read(state.replaced_keys).splitlines()
    if public and public not in lines:
        write_private(state.replaced_keys, "\n".join([*lines, public]) + "\n")


def _keys(state: ClusterState) -> Keys:
    return Keys(
        operator_public=_public(state.operator_key),
        node_public=_public(state.node_key),
        node_private=_private(state.node_key),
        replaced=_read(state.replaced_keys),
    )


def _public(path: Path) -> str:
    return _read(_public_path(path))


def _read(path: Path) -> str:
    return path.read_text(encoding="utf-8").strip() if path.exists() else ""


def _private(path: Path) -> Secret | None:
    return Secret(f"file:{path}", path.read_text(encoding="utf-8")) if path.exists() else None


def _public_path(path: Path) -> Path:
    return path.with_name(f"{path.name}.pub")


def _successor(path: Path) -> Path:
    return path.with_name(f"{path.name}.new")


def _remove(path: Path) -> None:
    for file in (path, _public_path(path)):
        file.unlink(missing_ok=True)

"""Removes SSH keys from the authorized_keys of all accounts on a host, including other operators' accounts.

Each operator may log in to a personal account. In that account's authorized_keys, mesosctl keeps a *block* of keys
between two marker lines. A revoked key must be removed from all these blocks. This module never adds a key to a block,
and never changes lines outside the blocks.

The commands call shell functions from `accounts.sh`. `each_file FUNCTION` calls a function for each authorized_keys
file. `name_file` prints `still in FILE` if that file's block has one of the keys, and `delete_keys` deletes the keys.
The functions with `local` in their names skip files on network file systems.
"""

import re

from mesosctl.facts.sshd_query import ASK_SSHD
from mesosctl.model import Cluster
from mesosctl.model.purpose import Purpose, Topic
from mesosctl.resources.program import read_compact_script
from mesosctl.resources.types import Command
from mesosctl.templates.filters import sh

REVOKED_KEYS = "revoked keys in all accounts"
"""The name of the resource that deletes revoked keys."""
_REVOCATION = Purpose(Topic.ACCESS, "no longer let revoked keys log in as any user", "leave revoked keys out")
_REMOVAL = Purpose(Topic.ACCESS, undo="no longer let this cluster's keys log in as any other user")
_ENCODED_KEY = re.compile(r"(?<!\S)AAAA[A-Za-z0-9+/=]+(?!\S)")
_NO_LINE = "^#$"
"""A pattern for when there are no keys to look for. It matches no line that has a key."""


def build_revoked_key_removal(cluster: Cluster, *, is_thorough: bool) -> list[Command]:
    """Return a list with the resource that deletes all revoked or replaced keys, or [] if there are no such keys.

    With `is_thorough`, the accounts of a directory service such as LDAP are searched too. The list is also empty if
    the inventory leaves authorized_keys to another tool.
    """
    keys = cluster.keys.replaced
    if not _ENCODED_KEY.search(keys) or not cluster.ssh_keys.manages_authorized_keys:
        return []

    functions = build_program(keys, is_thorough=is_thorough)
    check = "! each_file name_file | grep '^still in '"
    apply = f"{functions}each_file delete_keys\n{check}"
    return [Command(name=REVOKED_KEYS, check=functions + check, apply=apply, purpose=_REVOCATION)]


def build_cluster_key_removal(cluster: Cluster) -> Command:
    """Return the resource that lets `mesosctl reset` delete this cluster's keys from all accounts on local disks.

    `reset` runs `revert` if `check` succeeds, which here means that some keys remain. The resource has no other use, so
    `apply` never runs.

    A block does not say which cluster it belongs to. So the cluster's keys are recognised by their comment, which
    contains the cluster's name.
    """
    name = cluster.name.replace(".", "[.]")
    functions = _build_program_for_pattern(f" mesosctl-{name}( |$)", is_thorough=True)
    check = "each_file name_local_file | grep '^still in '"
    return Command(
        name="the cluster's keys in other accounts",
        check=functions + check,
        apply="false",
        purpose=_REMOVAL,
        revert=f"{functions}each_file delete_local_keys\n! {check}",
    )


def build_program(keys: str, *, is_thorough: bool) -> str:
    """Return the shell functions of `accounts.sh`, set up to look for the public keys in `keys`, one on each line.

    The functions always search the host's own accounts, and the accounts that appear in the host's log of mesosctl's
    changes. With `is_thorough` they also search all accounts of a directory service such as LDAP. That is too slow to
    do in every `mesosctl plan`.
    """
    encoded = list_key_patterns(keys)
    pattern = f"[[:blank:]]({'|'.join(encoded)})([[:space:]]|$)" if encoded else _NO_LINE
    return _build_program_for_pattern(pattern, is_thorough=is_thorough)


def list_key_patterns(keys: str) -> list[str]:
    """Return a regular expression for the base64 text of each public key in `keys`."""
    return sorted({key.replace("+", "[+]") for key in _ENCODED_KEY.findall(keys)})


def _build_program_for_pattern(pattern: str, *, is_thorough: bool) -> str:
    functions = ASK_SSHD + read_compact_script("tasks/ssh/accounts.sh")
    return f"{functions}keys={sh(pattern)} thorough={'1' if is_thorough else ''}\n"

"""Takes keys out of mesosctl's blocks in every account of a host, not only in the one that this run logs in to.

Colleagues may each log in to an account of their own, and their control machines put a block there. Nothing is ever
added to such a block, and lines outside it are never changed. `accounts.sh` has the functions that do the work.
"""

from __future__ import annotations

import functools
import importlib.resources
import re

from mesosctl.model import Cluster
from mesosctl.resources.program import without_comments
from mesosctl.resources.types import Command
from mesosctl.templates.filters import sh

REVOKED_KEYS = "revoked keys in all accounts"
_ENCODED_KEY = re.compile(r"(?<!\S)AAAA[A-Za-z0-9+/=]+(?!\S)")
_NO_LINE = "^#$"
"""Matches no line that has a key."""


def without_revoked(cluster: Cluster, *, is_thorough: bool) -> list[Command]:
    """The resource that deletes the revoked and replaced keys, if there are any. For `is_thorough` see `program`."""
    keys = cluster.keys.replaced
    if not _ENCODED_KEY.search(keys):
        return []

    functions = program(keys, is_thorough=is_thorough)
    check = "! each_file name_file | grep '^still in '"
    return [Command(name=REVOKED_KEYS, check=functions + check, apply=f"{functions}each_file delete_keys\n{check}")]


def all_removed(cluster: Cluster) -> Command:
    """For `reset`. Blocks do not name their cluster, but the comment of each key does."""
    name = cluster.name.replace(".", "[.]")
    functions = _program(f" mesosctl-{name}( |$)", is_thorough=True)
    check = "each_file name_local_file | grep '^still in '"
    return Command(
        name="the cluster's keys in other accounts",
        check=functions + check,
        apply="false",
        revert=f"{functions}each_file delete_local_keys\n! {check}",
    )


def program(keys: str, *, is_thorough: bool) -> str:
    """The functions of `accounts.sh`, set to look for these public keys, one a line.

    They always search the local accounts and those that the host's log of changes names. A thorough search also has
    all accounts of a directory service, which is too expensive for every `plan`.
    """
    encoded = sorted({key.replace("+", "[+]") for key in _ENCODED_KEY.findall(keys)})
    pattern = f"[[:blank:]]({'|'.join(encoded)})([[:space:]]|$)" if encoded else _NO_LINE
    return _program(pattern, is_thorough=is_thorough)


def _program(pattern: str, *, is_thorough: bool) -> str:
    return f"{_functions()}keys={sh(pattern)} thorough={'1' if is_thorough else ''}\n"


@functools.cache
def _functions() -> str:
    return without_comments(importlib.resources.files(__package__).joinpath("accounts.sh").read_text())

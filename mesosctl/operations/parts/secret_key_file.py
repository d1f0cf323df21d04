"""Stores the local copy of the keys that Marathon uses to encrypt the secrets of apps.

The copy is a separate file in the cluster's state folder, on the machine where mesosctl runs. The cluster's other
secrets are in `secrets.json` in the same folder.
"""

import secrets
from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime

from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.model.private_files import back_up_file, lock_state_folder, write_private
from mesosctl.model.secret_keys import SecretKeys, format_keys, merge_keys, parse_keys
from mesosctl.model.state import ClusterState

DAMAGED_COPY_SUFFIX = ".before-repair"


def read_secret_keys(state: ClusterState) -> SecretKeys:
    """Return the stored keys, or none if there is no file. Raises MesosctlError if the file cannot be read."""
    try:
        return parse_keys(state.secret_keys.read_bytes())
    except FileNotFoundError:
        return ()
    except OSError as error:
        fix = "make it readable for your user, or move it away: Marathon's hosts have a copy"
        raise MesosctlError(f"cannot be read: {error.strerror}", where=str(state.secret_keys), fix=fix) from None


def store_secret_keys(state: ClusterState, keys: SecretKeys, *, create: bool = False) -> SecretKeys:
    """Add `keys` to the stored ones, and return them all. Raises MesosctlError.

    With `create`, a first key is generated if there is none.
    """
    stored = read_secret_keys(state)
    has_all_keys = set(keys) <= set(stored)
    needs_first_key = create and not stored
    if has_all_keys and not needs_first_key:
        return stored

    with lock_state_folder(state):
        # Read again, because another process may have written the file in the meantime.
        stored = read_secret_keys(state)
        merged = merge_keys(stored, keys) or (_generate_key(),)
        # Keep a copy of a damaged file, since rewriting it drops whatever could not be parsed.
        if state.secret_keys.exists() and state.secret_keys.read_bytes() != format_keys(stored).encode():
            back_up_file(state.secret_keys, DAMAGED_COPY_SUFFIX)
        write_private(state.secret_keys, format_keys(merged))
    return merged


def add_secret_keys(cluster: Cluster, facts: Mapping[str, Facts], *, store: bool, create: bool = False) -> Cluster:
    """Return the cluster with the secret keys from this machine and from the cluster's servers.

    `facts` has the keys that each host has reported. Keys from other hosts are ignored, because an attacker who
    controls an agent must not be able to add a key.

    With `store`, all keys are saved on this machine, so that a copy exists before the keys on any host are changed.
    With `create`, a first key is generated if there is none. Raises MesosctlError.
    """
    servers = (
        host_facts for name, host_facts in facts.items() if cluster.has_host(name) and cluster.host(name).is_server
    )
    keys = merge_keys(*(host_facts.mesos.secret_keys for host_facts in servers))

    state = ClusterState(cluster.state_dir)
    if store:
        keys = store_secret_keys(state, keys, create=create)
    else:
        keys = merge_keys(read_secret_keys(state), keys)
        if create and not keys:
            keys = (_generate_key(),)
    return cluster if keys == cluster.secret_keys else replace(cluster, secret_keys=keys)


def _generate_key() -> str:
    return f"{datetime.now(UTC):%Y%m%dT%H%M%SZ}-secret:{secrets.token_urlsafe(32)}"

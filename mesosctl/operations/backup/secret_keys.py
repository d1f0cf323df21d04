"""Keeps the keys of the apps' secrets together with their values, in a backup and in a restore."""

from __future__ import annotations

from mesosctl.engine.step import Step
from mesosctl.errors import RefusedError
from mesosctl.model import Cluster, Role
from mesosctl.model.secret_keys import FILE, SecretKeys, parse_keys
from mesosctl.model.state import ClusterState
from mesosctl.operations.backup import trees
from mesosctl.operations.backup.contents import Contents, Data
from mesosctl.operations.backup.recovery_steps import run_steps
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.operations.parts import secret_key_file
from mesosctl.tasks import Stage
from mesosctl.tasks.marathon.secret_keys import are_used, resources

_STEP = Step(Stage("secret-keys", "Keys of the apps' secrets", ()), resources)


def fetch(context: ClusterReader, data: Data) -> None:
    """Before a backup: store the keys that only Marathon's hosts have. Raises MesosctlError."""
    marathons = context.cluster.with_role(Role.MARATHON)
    if not (marathons and trees.secrets(data)):
        return
    with context.on(*marathons).open_run() as run:
        run.gather()
    if not secret_key_file.add_secret_keys(context.cluster, run.facts, store=True).secret_keys:
        context.events.warn(
            "Neither this machine nor a reachable host of Marathon has the key of the apps' secrets. This backup "
            "cannot bring them back without it."
        )


def of(contents: Contents) -> SecretKeys:
    return parse_keys(contents.state[FILE].content) if FILE in contents.state else ()


def check(cluster: Cluster, data: Data) -> None:
    """Raises RefusedError if the restored apps could not get their secrets."""
    if trees.secrets(data) and not are_used(cluster) and "secret_keys" not in cluster.marathon.flags:
        raise RefusedError(
            "the backup has secrets, which are turned off in this cluster; nothing was changed",
            fix="set marathon.secrets to true in the inventory, run mesosctl bootstrap, and then run this again",
        )


def install(context: ClusterWriter, keys: SecretKeys) -> None:
    """Before a restore: add the backup's keys to those of this machine and of Marathon's hosts."""
    if keys and are_used(context.cluster):
        secret_key_file.keep(ClusterState(context.cluster.state_dir), keys)
        run_steps(context, [_STEP], "Nothing was restored. Run this again.")

"""Makes sure that the keys which encrypt the apps' secrets are saved and restored together with those secrets.

Marathon stores the secrets of apps encrypted in ZooKeeper, while the keys are in files on Marathon's hosts and on the
machine that runs mesosctl. A backup of ZooKeeper alone could therefore not bring the secrets back.
"""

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

_INSTALL_KEYS_STEP = Step(Stage("secret-keys", "Keys of the apps' secrets", ()), resources)
"""The unit of work that writes the key files to Marathon's hosts. `resources` returns those files."""


def fetch(context: ClusterReader, data: Data) -> None:
    """Copy the keys from Marathon's hosts to this machine, so that a backup includes them.

    `data` is the cluster's data from ZooKeeper. Nothing is done if that data has no secrets. Raises MesosctlError.
    """
    marathons = context.cluster.with_role(Role.MARATHON)
    if not (marathons and trees.list_secrets(data)):
        return

    # `gather` asks the hosts over SSH for their state (`run.facts`), which includes their keys.
    with context.on(*marathons).open_run() as run:
        run.gather()
    secret_key_file.add_secret_keys(context.cluster, run.facts, store=True)


def extract_keys(contents: Contents) -> SecretKeys:
    """Return the keys that a backup contains, if any."""
    return parse_keys(contents.state[FILE].content) if FILE in contents.state else ()


def check(cluster: Cluster, data: Data) -> None:
    """Raise RefusedError if the backup's `data` has secrets, but this cluster has secrets turned off.

    In such a cluster, the restored apps could not get their secrets. Secrets are on if mesosctl manages the keys
    (`are_used`), or if the inventory itself gives Marathon a key file.
    """
    if trees.list_secrets(data) and not are_used(cluster) and "secret_keys" not in cluster.marathon.flags:
        raise RefusedError(
            "the backup has secrets, which are turned off in this cluster; nothing was changed",
            fix="set marathon.secrets to true in the inventory, run mesosctl bootstrap, and then run this again",
        )


def install(context: ClusterWriter, keys: SecretKeys) -> None:
    """Add a backup's keys to the key files on this machine and on Marathon's hosts. This is done before a restore."""
    if keys and are_used(context.cluster):
        secret_key_file.store_secret_keys(ClusterState(context.cluster.state_dir), keys)
        run_steps(context, [_INSTALL_KEYS_STEP], "Nothing was restored. Run this again.")

"""Decides the command-line flags of the Marathon on a host.

The module `configuration` writes the flags into Marathon's start script. Here the flags are dicts from name to value,
and a flag without a value (a switch) has the value "".
"""

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role, TaskLimits
from mesosctl.model.distribution import MesosKind
from mesosctl.settings.flag_values import parse_duration_seconds
from mesosctl.tasks.common import configuration_directory, zookeeper_url
from mesosctl.tasks.marathon import browser_certificate, gpus, secret_keys
from mesosctl.tasks.mesos import logins, patience, task_user
from mesosctl.tasks.mesos.configuration import list_extra_marathon_logins
from mesosctl.tasks.mesos.flags import browser_flags, first_master_endpoint, limit_flags, login_flags
from mesosctl.tasks.mesos.python import has_own_marathon, runs_bundled


def build_start_flags(cluster: Cluster, host: Host, facts: Facts) -> dict[str, str]:
    """Return all flags of the host's Marathon, including the flags that depend on which Marathon the host runs."""
    is_bundled = runs_bundled(cluster, host, facts)
    flags = task_user.marathon_flags(cluster, bundled=is_bundled)
    # Long timeouts, so that tasks survive an outage of Marathon.
    flags |= patience.marathon_flags(bundled=is_bundled)
    flags |= limit_flags(cluster.marathon.limits)
    flags |= _build_task_flags(cluster.tasks) if is_bundled else {}
    flags |= build_marathon_flags(cluster, host)

    # `has_own_marathon` is true if the operator has installed this Marathon. Such a Marathon may not know `secret_keys`
    # or the features in `enable_features`, and would then refuse to start. So drop both flags, unless the inventory
    # sets them explicitly.
    if has_own_marathon(cluster, host, facts):
        if "secret_keys" not in cluster.marathon.flags:
            flags.pop("secret_keys", None)
        if not gpus.has_own_features(cluster):
            flags.pop("enable_features", None)

    # The bundled Marathon must be told if the masters are Apache's.
    if is_bundled and cluster.mesos_kind is not MesosKind.BUNDLED:
        flags.setdefault("apache_mesos", "")
    return flags


def _build_task_flags(tasks: TaskLimits) -> dict[str, str]:
    """Return the bundled Marathon's flags for the inventory's section `tasks`."""
    flags = {"pull_latest": ""} if tasks.pull_latest else {}
    if (seconds := parse_duration_seconds(tasks.volume_grace_period or "")) is not None:
        flags["volume_grace_period"] = str(max(1, round(seconds * 1000)))
    return flags


def build_marathon_flags(cluster: Cluster, host: Host) -> dict[str, str]:
    """Return the flags that follow from the inventory alone. The inventory's `marathon.flags` take precedence."""
    flags = {
        "master": zookeeper_url(cluster, cluster.mesos.zk_path) or first_master_endpoint(cluster),
        # Without ZooKeeper, the URL is "", so that Marathon gets no `--zk` from here.
        "zk": zookeeper_url(cluster, cluster.marathon.zk_path),
        "hostname": host.address,
        "http_port": str(cluster.marathon.port),
        **browser_flags(cluster),
        **login_flags(cluster),
        **logins.flags(cluster, Role.MARATHON),
        **secret_keys.build_flags(cluster),
    }
    # While the operator's password is being rotated, Marathon accepts a second password from this file.
    if list_extra_marathon_logins(cluster):
        flags["http_logins"] = f"{configuration_directory(cluster)}/http-logins"
    # Marathon has no keystore yet while the cluster is being secured.
    if cluster.browser_certificate and not cluster.moving:
        flags["browser_certificate"] = browser_certificate.get_path(cluster)

    switches = {}
    authentication = cluster.mesos.authentication
    if authentication and authentication.marathon:
        flags["mesos_authentication_principal"] = authentication.marathon
        flags["mesos_authentication_secret"] = authentication.credentials[authentication.marathon].reveal()
        switches["mesos_authentication"] = ""

    # In `flags`, an empty value means "not set", so those flags are dropped. A switch always has an empty value, so the
    # switches have a separate dict.
    with_values = {flag: value for flag, value in flags.items() if value}
    return {**with_values, **switches, **gpus.complete_flags(cluster)}

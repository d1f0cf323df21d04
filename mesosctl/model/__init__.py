"""What a cluster is, as immutable values: its hosts, its settings, and what mesosctl stores about it.

Three packages deal with the inventory, and each builds on the package before it:

- `mesosctl.settings` is the language in which keys are declared. It has the kinds of values, such as a port or a list,
  and reports a wrong value with its line. It does not know which keys exist.
- `mesosctl.model`, this package, declares the keys. Each section of the inventory is a class, and each key is a field
  with its default. The sections of some components, such as `ingress`, are in `mesosctl.tasks.sections` instead.
- `mesosctl.inventory` works with inventory files. It reads a file into these classes, makes the checks that involve
  several keys, and edits and writes files.

Start with `cluster.py` and `host.py`. Each of the other sections has its own module, such as `zookeeper.py`. The
classes of all sections can be imported directly from this package.

Modules such as `state.py`, `record.py` and `vault.py` describe what is stored on the operator's machine and on the
hosts. This package does not re-export the classes of those modules.
"""

lazy from mesosctl.model.cluster import MOVING, Cluster, DeclaredCluster
lazy from mesosctl.model.disks import Disk, DiskType
lazy from mesosctl.model.docker import DockerSettings, RegistryLogin
lazy from mesosctl.model.hardening import Hardening
lazy from mesosctl.model.host import LISTED_ROLES, Host, Role
lazy from mesosctl.model.marathon import MarathonSettings
lazy from mesosctl.model.mesos import Authentication, Mesos, MesosAgent, MesosMaster, SharedLogin, Tls
lazy from mesosctl.model.names import Names
lazy from mesosctl.model.proxy import NoProxy, Proxy, ProxyTools
lazy from mesosctl.model.ssh import NODE_KEY, SCRIPTS_SSH_CONFIG, Keys, Ssh
lazy from mesosctl.model.system import FirewallMode, Java, Limits, SelinuxMode, Time
lazy from mesosctl.model.task_limits import TaskLimits
lazy from mesosctl.model.zookeeper import Autopurge, Credentials, TlsPhase, Zookeeper
lazy from mesosctl.settings.fields import EMPTY_MAPPING
lazy from mesosctl.settings.values import ProxyUrl, Secret

__all__ = [
    "EMPTY_MAPPING",
    "LISTED_ROLES",
    "MOVING",
    "NODE_KEY",
    "SCRIPTS_SSH_CONFIG",
    "Authentication",
    "Autopurge",
    "Cluster",
    "Credentials",
    "DeclaredCluster",
    "Disk",
    "DiskType",
    "DockerSettings",
    "FirewallMode",
    "Hardening",
    "Host",
    "Java",
    "Keys",
    "Limits",
    "MarathonSettings",
    "Mesos",
    "MesosAgent",
    "MesosMaster",
    "Names",
    "NoProxy",
    "Proxy",
    "ProxyTools",
    "ProxyUrl",
    "RegistryLogin",
    "Role",
    "Secret",
    "SelinuxMode",
    "SharedLogin",
    "Ssh",
    "TaskLimits",
    "Time",
    "Tls",
    "TlsPhase",
    "Zookeeper",
]

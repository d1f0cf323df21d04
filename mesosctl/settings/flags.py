"""Validates the names of the extra flags that an inventory passes to Mesos, Marathon and ZooKeeper.

The inventory lists extra flags in mappings such as `mesos.master.flags`. Some flags must not appear there, because
another key of the inventory sets ("owns") them. For example, the master's flag `port` is set by the key
`mesos.master.port`. The tables `OWNED_…` map each owned flag to what the error message recommends instead.

Mesos gets its flags as `MESOS_*` environment variables, and silently ignores an unknown variable. So a misspelled name
must be found here. `load_mesos_flags` returns the known names. They are all flags of Apache Mesos from 1.11 to its main
branch (including flags that need a build option), and the flags of its fork Clusterd. They also include `jsonp`, which
only mesosctl's own master and agent have. The names come from `mesos-master-flags.txt`, `mesos-agent-flags.txt` and
`flag_values.py`. The flags' values are validated in `flag_values.py`.
"""

import re
from collections.abc import Mapping
from typing import Any

from mesosctl.settings.flag_values import LIBPROCESS_SWITCHES, load_mesos_flags
from mesosctl.settings.kinds import Text, Wrong
from mesosctl.settings.problem import find_closest_match

OWNED_MASTER = {
    "cluster": "mesos.cluster",
    "limits": "mesos.master.limits",
    "confined_frameworks": "frameworks",
    "log_dir": "mesos.log_dir",
    "port": "mesos.master.port",
    "quorum": "mesos.quorum",
    "work_dir": "mesos.master.work_dir",
    "zk": "the role zookeeper and mesos.zk_path",
}
OWNED_AGENT = {
    "attributes": "mesos.agent.attributes",
    "check_task_ports": "tasks.check_ports",
    "close_volumes": "hardening.private_directories",
    "confined_users": "hardening.no_new_privileges",
    "containerizers": "mesos.agent.containerizers",
    "enforce_container_cpus": "tasks.enforce_cpus",
    "enforce_container_mem": "tasks.enforce_mem",
    "group_users": "hardening.group_users",
    "image_retention": "tasks.image_retention",
    "limit_container_swap": "tasks.limit_swap",
    "log_dir": "mesos.log_dir",
    "master": "the role master",
    "port": "mesos.agent.port",
    "private_images": "hardening.private_images",
    "reserved_memory": "tasks.reserve_server_memory",
    "resources": "mesos.agent.resources",
    "task_log_files": "tasks.log_files",
    "task_log_size": "tasks.log_size",
    "task_process_limit": "tasks.process_limit",
    "volume_retention": "the top-level key volume_retention",
    "work_dir": "mesos.agent.work_dir",
}
OWNED_MARATHON = {
    "browser_certificate": "browser_certificate",
    "http_port": "marathon.port",
    "limits": "marathon.limits",
    "master": "the role master",
    "pull_latest": "tasks.pull_latest",
    "volume_grace_period": "tasks.volume_grace_period",
    "zk": "the role zookeeper and marathon.zk_path",
}
OWNED_ZOOKEEPER = {
    "4lw.commands.whitelist": "zookeeper.commands",
    "admin.enableServer": "zookeeper.admin_port",
    "admin.serverPort": "zookeeper.admin_port",
    "autopurge.purgeInterval": "zookeeper.autopurge.interval",
    "autopurge.snapRetainCount": "zookeeper.autopurge.retain",
    "clientPort": "zookeeper.client_port",
    "dataDir": "zookeeper.data_dir",
    "dataLogDir": "zookeeper.data_log_dir",
    "dynamicConfigFile": "the hosts with the role zookeeper",
    "initLimit": "zookeeper.init_limit",
    "maxClientCnxns": "zookeeper.max_client_connections",
    "syncLimit": "zookeeper.sync_limit",
    "tickTime": "zookeeper.tick_time",
}
LIBPROCESS_FLAGS = {
    "LIBPROCESS_ADVERTISE_IP": "advertise_ip",
    "LIBPROCESS_ADVERTISE_PORT": "advertise_port",
    "LIBPROCESS_IP": "ip",
    "LIBPROCESS_PORT": "port",
}
"""Environment variables of libprocess (Mesos' networking library), each with the flag that has the same effect."""
LIBPROCESS_VARIABLES = LIBPROCESS_SWITCHES | frozenset(
    "LIBPROCESS_" + name
    for name in (
        *("IP6", "LIBEV_NUM_IO_THREADS", "METRICS_SNAPSHOT_ENDPOINT_RATE_LIMIT", "NUM_WORKER_THREADS"),
        *("SSL_CA_DIR", "SSL_CA_FILE", "SSL_CERT_FILE", "SSL_CIPHERS", "SSL_ECDH_CURVES"),
        *("SSL_HOSTNAME_VALIDATION_SCHEME", "SSL_KEY_FILE", "SSL_REVOKED_FILE"),
        *("SSL_VERIFICATION_DEPTH", "SSL_VERIFY_DEPTH", "SSL_ZOOKEEPER"),
    )
)
"""Environment variables of libprocess that have no equivalent flag. They are accepted under their own names."""
_RENAMED_FLAGS = {
    "allowed_capabilities": "effective_capabilities",
    "authenticate": "authenticate_frameworks",
    "authenticate_http": "authenticate_http_readwrite",
    "executor_secret_key": "jwt_secret_key",
    "user_sorter": "role_sorter",
}
"""The old names of flags that Mesos has renamed, each with the current name.

The renames from `slave` to `agent` are not listed, because `MesosFlag.parse` replaces that word.
"""
_PRINT_AND_EXIT_FLAGS = frozenset(("help", "version"))
"""Flags that make the program print something and exit. They are refused."""


class OwnedName(Text):
    """Parses the name of a flag or setting, and refuses the name if it is in `owned`.

    A name may also be written as an environment variable that begins with `prefix`. For example, `MESOS_WORK_DIR` is
    converted to `work_dir`. `expected` describes a valid name in error messages, and `pattern` is the regular
    expression that a name must match.
    """

    def __init__(self, expected: str, pattern: str, owned: Mapping[str, str], prefix: str = "") -> None:
        super().__init__(expected, pattern)
        self.owned = owned
        self.prefix = prefix

    def parse(self, text: str) -> Any:
        name = text
        if self.prefix and text.startswith(self.prefix):
            name = text.removeprefix(self.prefix).lower()

        if name.startswith("--"):
            raise Wrong("write flags without dashes", name.lstrip("-"))
        # mesosctl generates the `server.N` lines of zoo.cfg, so ZooKeeper's settings must not include them. This parser
        # is for ZooKeeper if its table is `OWNED_ZOOKEEPER`, the only table with `clientPort`.
        is_zookeeper_setting = "clientPort" in self.owned
        if is_zookeeper_setting and re.fullmatch(r"server\.[0-9]+", name):
            raise Wrong(f"`{text}` is derived from the hosts", expected="the role zookeeper and a zookeeper_id")
        if name in self.owned:
            raise Wrong(f"`{text}` cannot be set here", expected=f"{self.owned[name]} in its place")
        return super().parse(name)


class MesosFlag(OwnedName):
    """Parses the name of a flag of mesos-master or mesos-agent.

    The flag may also be written as an environment variable, such as `MESOS_HOSTNAME` or `LIBPROCESS_IP`.
    """

    def __init__(self, program: str, owned: Mapping[str, str]) -> None:
        super().__init__(f"a flag of mesos-{program}", pattern="", owned=owned, prefix="MESOS_")
        self.program = program

    def parse(self, text: str) -> str:
        """Return the current name of the flag. For an unknown flag, raise `Wrong` and suggest the most similar name."""
        if text in LIBPROCESS_VARIABLES:
            return text

        name: str = super().parse(LIBPROCESS_FLAGS.get(text, text))
        known_flags = load_mesos_flags(self.program).keys()
        if name not in known_flags:
            name = _RENAMED_FLAGS.get(name, name.replace("slave", "agent"))
        if name in known_flags and name not in _PRINT_AND_EXIT_FLAGS:
            return name

        negated_flag = name.removeprefix("no-")
        if name.startswith("no-") and negated_flag in known_flags:
            raise Wrong("use `false` to turn a flag off", f"`{negated_flag}: false`")

        if text.startswith("LIBPROCESS_"):
            suggestion = find_closest_match(text, LIBPROCESS_VARIABLES)
        else:
            suggestion = find_closest_match(name, known_flags - _PRINT_AND_EXIT_FLAGS)
        raise Wrong(f"mesos-{self.program} has no flag `{text}`", suggestion)

    def schema(self) -> dict[str, Any]:
        names = sorted(load_mesos_flags(self.program).keys() - _PRINT_AND_EXIT_FLAGS - self.owned.keys())
        return {"anyOf": [{"enum": names}, {"pattern": "^(MESOS|LIBPROCESS)_[A-Za-z0-9_]+$"}, {"pattern": "slave"}]}


MASTER_FLAG = MesosFlag("master", OWNED_MASTER)
AGENT_FLAG = MesosFlag("agent", OWNED_AGENT)
MARATHON_FLAG = OwnedName("a flag of Marathon, without dashes", r"[a-z][a-z0-9_]*", OWNED_MARATHON, "MARATHON_")
ZOOKEEPER_SETTING = OwnedName("a setting of zoo.cfg", r"[A-Za-z0-9][A-Za-z0-9._-]*", OWNED_ZOOKEEPER)

"""The table of Docker's settings, which says what a change of each one needs, and how the daemon reports it."""

from enum import IntEnum, auto
from typing import Any, NamedTuple

LIVE_RESTORE = "live-restore"
MIRRORS = "registry-mirrors"
DATA_ROOT = "data-root"
FEATURES = "features"
CLASSIC_STORE = {"containerd-snapshotter": False}
"""The `features` with which Docker stores its images itself."""

_SHORT_FLAGS = {
    "-b": "--bridge",
    "-D": "--debug",
    "-G": "--group",
    "-H": "--host",
    "-l": "--log-level",
    "-p": "--pidfile",
    "-s": "--storage-driver",
}


class Needs(IntEnum):
    """What a change needs in order to take effect without harm. Each level is stricter than the one before."""

    RELOAD = auto()
    RESTART = auto()
    NO_CONTAINERS = auto()
    """A restart while no container runs. A daemon that finds running containers keeps its old network, for example."""
    NO_DATA = auto()
    """A restart of an empty engine, because it will no longer find its containers and images."""


class DaemonKey(NamedTuple):
    """One row of the table."""

    needs: Needs = Needs.RESTART
    default: Any = None
    """Docker's own value. A reload ignores a key that is gone from the file, so it must be given this value."""
    reported_as: str = ""
    """The field of `docker info` that has the value in effect."""
    is_automatic: bool = False
    """Whether mesosctl may write the key without `docker.settings`. Any other key shows that the file has an owner."""


_NETWORK_KEYS = (
    *("bip6", "bridge", "default-address-pools", "default-gateway", "default-gateway-v6", "firewall-backend"),
    *("fixed-cidr", "fixed-cidr-v6", "icc", "ip", "ip-masq", "ip6tables", "iptables", "ipv6", "userland-proxy"),
)
_PROCESS_KEYS = ("cgroup-parent", "exec-opts", "exec-root", "selinux-enabled")
_STORAGE_KEYS = ("containerd", "containerd-namespace", "graph", "userns-remap")

KEYS = {
    LIVE_RESTORE: DaemonKey(Needs.RELOAD, default=False, reported_as="LiveRestoreEnabled", is_automatic=True),
    MIRRORS: DaemonKey(Needs.RELOAD, default=[], is_automatic=True),
    "debug": DaemonKey(Needs.RELOAD, default=False),
    # Since 29.10, an empty list also excludes the loopback addresses.
    "insecure-registries": DaemonKey(Needs.RELOAD, default=["::1/128", "127.0.0.0/8"]),
    "labels": DaemonKey(Needs.RELOAD, default=[]),
    "max-concurrent-downloads": DaemonKey(Needs.RELOAD, default=3),
    "max-concurrent-uploads": DaemonKey(Needs.RELOAD, default=5),
    "shutdown-timeout": DaemonKey(Needs.RELOAD, default=15),
    "default-runtime": DaemonKey(reported_as="DefaultRuntime"),
    "log-driver": DaemonKey(reported_as="LoggingDriver"),
    "bip": DaemonKey(Needs.NO_CONTAINERS, is_automatic=True),
    "mtu": DaemonKey(Needs.NO_CONTAINERS, is_automatic=True),
    **dict.fromkeys((*_NETWORK_KEYS, *_PROCESS_KEYS), DaemonKey(Needs.NO_CONTAINERS)),
    DATA_ROOT: DaemonKey(Needs.NO_DATA, default="/var/lib/docker", reported_as="DockerRootDir"),
    "storage-driver": DaemonKey(Needs.NO_DATA, default="overlay2", reported_as="Driver"),
    **dict.fromkeys(_STORAGE_KEYS, DaemonKey(Needs.NO_DATA)),
}


def get_key(name: str) -> DaemonKey:
    """Return a key's row. A key that is not in the table needs a restart."""
    return KEYS.get(name, DaemonKey())


def find_competing_flag(name: str, flags: tuple[str, ...]) -> str:
    """Return the flag that makes Docker refuse this key in its file, or ""."""
    # A flag that can be repeated is in the singular, and its key in the plural.
    spellings = {f"--{name}", f"--{name.removesuffix('s')}", f"--{name.removesuffix('ies')}y"}
    return next((flag for flag in flags if _SHORT_FLAGS.get(flag, flag) in spellings), "")


def find_needs(name: str, old: Any, new: Any, info: dict[str, Any]) -> Needs:
    """Return what the change of one key needs. None is an absent value, and `info` is the output of `docker info`."""
    if name == FEATURES:
        old_store, new_store = (get_store_switch(features) for features in (old, new))
        store_in_use = reports_containerd_store(info) if info else old_store
        return Needs.RESTART if new_store in (old_store, store_in_use) else Needs.NO_DATA

    key = get_key(name)
    is_in_effect = info.get(key.reported_as, old or key.default) == (new or key.default)
    return Needs.RESTART if key.needs is Needs.NO_DATA and is_in_effect else key.needs


def reports_containerd_store(info: dict[str, Any]) -> bool:
    return "io.containerd.snapshotter" in str(info.get("DriverStatus"))


def get_store_switch(features: Any) -> bool | None:
    """Return whether the value of `features` turns containerd's image store on, or None if it leaves that open."""
    return features.get("containerd-snapshotter") if isinstance(features, dict) else None

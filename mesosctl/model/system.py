"""The inventory's settings for the hosts' operating system: the firewall, SELinux, Java, resource limits and clocks."""

from enum import StrEnum

from mesosctl.settings import formats as form
from mesosctl.settings.cautions import Caution, is_lowered
from mesosctl.settings.fields import setting
from mesosctl.settings.kinds import Number
from mesosctl.support.frozen import frozen


class FirewallMode(StrEnum):
    MANAGED = "managed"
    """The cluster's ports are opened where firewalld or ufw is active."""
    UNMANAGED = "unmanaged"
    """Leave the firewall as it is."""


class SelinuxMode(StrEnum):
    ENFORCING = "enforcing"
    PERMISSIVE = "permissive"
    DISABLED = "disabled"
    UNMANAGED = "unmanaged"
    """Leave SELinux as it is."""


@frozen(kw_only=True)
class Java:
    """The section `java`."""

    package: str = setting(
        "auto",
        form.PACKAGE,
        "The package that provides Java. `auto` is the system's default headless one, unless the host has a suitable "
        "Java. With `none`, you install Java yourself.",
    )


@frozen(kw_only=True)
class Limits:
    """The section `limits`: the resource limits of the services."""

    nofile: int = setting(
        65536,
        form.COUNT,
        "The most files that a service may have open. The bundled runtime's containers get at least as many, if the "
        "host permits that.",
        cautions=[Caution(is_lowered, "A service or task that needs more open files may fail.")],
    )
    nproc: int = setting(
        32768, form.COUNT, "The most processes of a user in login sessions. It does not limit services."
    )


@frozen(kw_only=True)
class Time:
    """The section `time`."""

    max_skew: float = setting(2.0, Number(0.1, 3600), "Seconds that a host's clock may differ from the median of all.")


VOLATILE_DIRECTORIES = ("/tmp", "/run", "/var/run", "/dev/shm")
"""Directories that a reboot empties."""


def is_volatile(directory: str) -> bool:
    return any(directory == volatile or directory.startswith(volatile + "/") for volatile in VOLATILE_DIRECTORIES)

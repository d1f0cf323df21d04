"""The guide's chapter "Selinux": sets the present mode and the mode after a reboot, and never reboots a host.

setenforce(8) neither persists nor disables. The configuration file counts from the next boot on, and from RHEL 9 on
only the kernel's `selinux=0` disables (selinux(8)). Hosts without SELinux are left alone.

The default mode only serves to keep SELinux out of the way, so it leaves a disabled SELinux disabled.

Files that are written while SELinux is disabled have no label, and in enforcing mode programs may not read them. If
such a host boots directly into enforcing mode, nobody can log in. So it takes a step in permissive mode.
"""

from __future__ import annotations

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, SelinuxMode
from mesosctl.resources.types import Command, Resource, SettingLine
from mesosctl.templates.filters import sh

TITLE = "SELinux"

CONFIG = "/etc/selinux/config"
LABEL_ALL = "touch /.autorelabel"
KERNEL_ARGUMENT_SINCE = 9
"""The release of the RHEL family from which on the configuration file alone no longer disables SELinux."""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    mode = cluster.selinux
    if is_left_alone(cluster, facts):
        return []
    if _stays_disabled(cluster, facts.selinux_config):  # from its next boot on
        return [_now(mode)]

    desired: list[Resource] = []
    if facts.selinux != "disabled":
        desired.append(_now(SelinuxMode.PERMISSIVE if mode is SelinuxMode.DISABLED else mode))
    if SelinuxMode.DISABLED in (mode, facts.selinux) and _kernel_argument_counts(facts):
        desired.append(_kernel_argument(mode))
    later = SelinuxMode.PERMISSIVE if mode is SelinuxMode.ENFORCING and facts.selinux == "disabled" else mode
    desired.append(SettingLine(path=CONFIG, key="SELINUX", value=later.value))
    if (mode is SelinuxMode.DISABLED) != (facts.selinux == "disabled"):
        until = SelinuxMode.PERMISSIVE if mode is SelinuxMode.DISABLED else SelinuxMode.DISABLED
        note = f"reboot required: SELinux is {until.value} until then, and {later.value} after it"
        if later is not mode:
            note += f"; relabel all files during that reboot ({LABEL_ALL}), then run this again to make it {mode.value}"
        desired.append(Command(name="SELinux in the running kernel", check=f"echo {sh(f'note: {note}')}", apply=":"))
    return desired


def is_left_alone(cluster: Cluster, facts: Facts) -> bool:
    is_managed = cluster.selinux is not SelinuxMode.UNMANAGED and facts.selinux != "absent"
    return not is_managed or _stays_disabled(cluster, facts.selinux)


def leftovers(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """For `reset`: the configured mode where `resources` no longer sets it. An earlier run may have changed it."""
    is_still_set = any(isinstance(item, SettingLine) for item in resources(cluster, host, facts))
    if is_still_set or not facts.selinux_config:
        return []
    return [SettingLine(path=CONFIG, key="SELINUX", value=facts.selinux_config)]


def _stays_disabled(cluster: Cluster, present: str) -> bool:
    return cluster.origins.omits_selinux and present == SelinuxMode.DISABLED


def _now(mode: SelinuxMode) -> Command:
    """The mode of the running kernel. It is undone after the configuration file, and then becomes what that file
    says."""
    value = "1" if mode is SelinuxMode.ENFORCING else "0"
    apply = f"setenforce {value}"
    if mode is SelinuxMode.ENFORCING:
        refuse = f"echo {sh(f'files have no label: {LABEL_ALL}, then reboot')}; false"
        apply = f"case $(stat -c %C {CONFIG}) in *:unlabeled_t*) {refuse} ;; *) {apply} ;; esac"
    configured = f"$(sed -n 's/^SELINUX=//p' {CONFIG})"
    return Command(
        name=f"SELinux {mode.value} now",
        check=f'[ "$(cat /sys/fs/selinux/enforce)" = {value} ]',
        apply=apply,
        revert=f"case {configured} in enforcing) setenforce 1 ;; permissive) setenforce 0 ;; esac",
    )


def _kernel_argument_counts(facts: Facts) -> bool:
    release = facts.os_version.partition(".")[0]
    return facts.family == "redhat" and release.isdigit() and int(release) >= KERNEL_ARGUMENT_SINCE


def _kernel_argument(mode: SelinuxMode) -> Command:
    """`selinux=0` for every kernel that the boot loader knows, or for none. Does nothing without grubby."""
    add, remove = ("grubby --update-kernel=ALL --args=selinux=0", "grubby --update-kernel=ALL --remove-args=selinux=0")
    arguments, known = "grubby --info=ALL | grep '^args='", "command -v grubby >/dev/null"
    if mode is SelinuxMode.DISABLED:
        check = f"! {known} || ! {arguments} | grep -qv 'selinux=0'"
        return Command(name="kernel argument selinux=0", check=check, apply=add, revert=f"! {known} || {remove}")
    check = f"! {known} || ! {arguments} | grep -q 'selinux=0'"
    return Command(name="removal of the kernel argument selinux=0", check=check, apply=remove)

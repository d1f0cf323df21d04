"""Sets a host's SELinux mode, both now and for the next boot, according to the inventory's key `selinux`.

The module never reboots a host, and leaves hosts without SELinux alone. It implements the chapter "Selinux" of
the install guide.

There are three mechanisms. setenforce(8) changes only the running mode, and cannot disable SELinux. The configuration
file takes effect at the next boot. From RHEL 9 on, only the kernel argument `selinux=0` disables SELinux (see
selinux(8)).

If the inventory sets no mode, the default is `permissive`. The only purpose of that default is to keep SELinux from
blocking the services. So if SELinux is disabled on a host, the default leaves it disabled.

Files that are written while SELinux is disabled have no label, and in enforcing mode programs may not read them. If
such a host booted directly into enforcing mode, nobody could log in. So mesosctl makes the host boot into permissive
mode first, and a later run switches it to enforcing mode.
"""

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, SelinuxMode
from mesosctl.model.purpose import Purpose, Topic
from mesosctl.resources.types import Command, Resource, SettingLine
from mesosctl.tasks.common.notes import make_note
from mesosctl.templates.filters import sh

TITLE = "SELinux"

CONFIG = "/etc/selinux/config"
LABEL_ALL = "touch /.autorelabel"
KERNEL_ARGUMENT_SINCE = 9
"""The first release of the RHEL family in which the configuration file alone no longer disables SELinux."""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources that set the running mode and the boot mode, with a note if a reboot is needed."""
    mode = cluster.selinux
    if is_left_alone(cluster, facts):
        return []
    if _stays_disabled(cluster, facts.selinux_config):
        # SELinux is on now, but somebody has disabled it for the next boot. Keep that, and change only the running
        # mode.
        return [_make_running_mode_command(facts, mode)]

    wants_disabled = mode is SelinuxMode.DISABLED
    is_disabled = facts.selinux == "disabled"
    needs_labels_first = is_disabled and mode is SelinuxMode.ENFORCING
    boot_mode = SelinuxMode.PERMISSIVE if needs_labels_first else mode

    desired: list[Resource] = []
    if not is_disabled:
        # setenforce cannot disable SELinux. Permissive mode comes closest.
        desired.append(_make_running_mode_command(facts, SelinuxMode.PERMISSIVE if wants_disabled else mode))

    if (wants_disabled or is_disabled) and _needs_kernel_argument(facts):
        desired.append(_make_kernel_argument_command(wants_disabled=wants_disabled))
    desired.append(_make_boot_mode_setting(boot_mode.value))

    # The kernel turns SELinux on or off only at boot.
    if wants_disabled != is_disabled:
        desired.append(_make_reboot_notice(mode, boot_mode))
    return desired


def is_left_alone(cluster: Cluster, facts: Facts) -> bool:
    """Return whether mesosctl changes nothing about SELinux on a host.

    That is the case if SELinux is absent, if the inventory says `unmanaged`, or if SELinux is disabled and stays so.
    """
    is_managed = cluster.selinux is not SelinuxMode.UNMANAGED and facts.selinux != "absent"
    return not is_managed or _stays_disabled(cluster, facts.selinux)


def describe_mode_change(cluster: Cluster, facts: Facts) -> str:
    """Return how `resources` will change the host's SELinux mode, such as `from enforcing to permissive`, or ""."""
    if is_left_alone(cluster, facts):
        return ""

    mode = cluster.selinux.value
    if facts.selinux != mode:
        needs_reboot = SelinuxMode.DISABLED in (facts.selinux, mode)
        return f"from {facts.selinux} to {mode}" + (" (which needs a reboot)" if needs_reboot else "")
    if facts.selinux_config not in ("", mode) and not _stays_disabled(cluster, facts.selinux_config):
        return f"at boot from {facts.selinux_config} to {mode}"
    return ""


def leftovers(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the `SELINUX=` line of the configuration file as a resource, if `resources` does not include it.

    `mesosctl reset` uninstalls a cluster by undoing its resources. With the current settings mesosctl may not manage
    this line, although a run with earlier settings has changed it. `reset` must still restore the line's original
    value, which that run saved on the host.
    """
    is_still_set = any(isinstance(item, SettingLine) for item in resources(cluster, host, facts))
    if is_still_set or not facts.selinux_config:
        return []
    return [_make_boot_mode_setting(facts.selinux_config)]


def _stays_disabled(cluster: Cluster, present_mode: str) -> bool:
    """Return whether SELinux is disabled and the inventory sets no mode. Only an explicit mode turns SELinux on."""
    return cluster.origins.omits_selinux and present_mode == SelinuxMode.DISABLED


def _make_boot_mode_setting(mode: str) -> SettingLine:
    purpose = Purpose(Topic.SYSTEM, f"make SELinux {mode} at every boot", "restore SELinux's original mode at boot")
    return SettingLine(path=CONFIG, key="SELINUX", value=mode, purpose=purpose)


def _make_running_mode_command(facts: Facts, mode: SelinuxMode) -> Command:
    """Return the command that runs `setenforce`."""
    enforce = "1" if mode is SelinuxMode.ENFORCING else "0"
    apply = f"setenforce {enforce}"

    if mode is SelinuxMode.ENFORCING:
        # Enforcing mode would lock everybody out if files have no label. So test the label of the configuration file as
        # a sample, and fail with advice if that file is unlabeled.
        refuse = f"echo {sh(f'files have no label: {LABEL_ALL}, then reboot')}; false"
        apply = f"case $(stat -c %C {CONFIG}) in *:unlabeled_t*) {refuse} ;; *) {apply} ;; esac"

    # `revert` switches the running mode to the mode in the configuration file. Resources are undone in reverse order,
    # so that file already has the host's original mode again when `revert` runs.
    configured_mode = f"$(sed -n 's/^SELINUX=//p' {CONFIG})"
    return Command(
        name=f"SELinux {mode.value} now",
        check=f'[ "$(cat /sys/fs/selinux/enforce)" = {enforce} ]',
        apply=apply,
        revert=f"case {configured_mode} in enforcing) setenforce 1 ;; permissive) setenforce 0 ;; esac",
        purpose=Purpose(
            Topic.SYSTEM,
            f"switch SELinux from {facts.selinux} to {mode.value} now",
            "switch SELinux back to its original mode now",
        ),
    )


def _needs_kernel_argument(facts: Facts) -> bool:
    release = facts.os_version.partition(".")[0]
    return facts.family == "redhat" and release.isdecimal() and int(release) >= KERNEL_ARGUMENT_SINCE


def _make_kernel_argument_command(*, wants_disabled: bool) -> Command:
    """Return the command that adds `selinux=0` to all kernels, or removes it. It does nothing without grubby."""
    lacks_grubby = "! command -v grubby >/dev/null"
    list_arguments = "grubby --info=ALL | grep '^args='"
    remove = "grubby --update-kernel=ALL --remove-args=selinux=0"
    enable = "remove the kernel argument selinux=0, which disables SELinux"

    # The first check succeeds if no kernel lacks the argument, and the second if no kernel has it.
    if wants_disabled:
        return Command(
            name="kernel argument selinux=0",
            check=f"{lacks_grubby} || ! {list_arguments} | grep -qv 'selinux=0'",
            apply="grubby --update-kernel=ALL --args=selinux=0",
            revert=f"{lacks_grubby} || {remove}",
            purpose=Purpose(Topic.SYSTEM, "disable SELinux with the kernel argument selinux=0", enable),
        )
    return Command(
        name="removal of the kernel argument selinux=0",
        check=f"{lacks_grubby} || ! {list_arguments} | grep -q 'selinux=0'",
        apply=remove,
        purpose=Purpose(Topic.SYSTEM, enable, enable),
    )


def _make_reboot_notice(mode: SelinuxMode, boot_mode: SelinuxMode) -> Command:
    until_reboot = SelinuxMode.PERMISSIVE if mode is SelinuxMode.DISABLED else SelinuxMode.DISABLED
    text = f"reboot required: SELinux is {until_reboot.value} until then, and {boot_mode.value} after it"
    if boot_mode is not mode:
        text += f"; relabel all files during that reboot ({LABEL_ALL}), then run this again to make it {mode.value}"
    return make_note("SELinux in the running kernel", text)

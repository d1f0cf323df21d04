"""The checks that `mesosctl verify` runs for SELinux: it must be in the declared mode, now and after a reboot.

If the inventory sets no mode, a default mode counts as declared, and `cluster.origins.omits_selinux` is true. The mode
UNMANAGED is different: it tells mesosctl to leave SELinux alone, so nothing is checked.
"""

import pytest
from testinfra.host import Host

from mesosctl.model import Cluster, SelinuxMode
from mesosctl.verify.checks import check

TITLE = "SELinux"

CONFIG, ENFORCE = "/etc/selinux/config", "/sys/fs/selinux/enforce"


def is_selinux_managed(cluster: Cluster) -> bool:
    return cluster.selinux is not SelinuxMode.UNMANAGED


def read_mode_or_skip(host: Host, cluster: Cluster) -> str:
    """Return the SELinux mode of the running kernel, or skip the check if mesosctl would not change this host's mode.

    mesosctl does not change a host without SELinux. It also leaves SELinux disabled unless the inventory explicitly
    sets a mode.
    """
    if not host.file(CONFIG).exists:
        pytest.skip("the host has no SELinux")

    # Read the kernel's file, because getenforce is in a package that may not be installed.
    mode = {"1": "enforcing", "0": "permissive"}.get(host.run(f"cat {ENFORCE}").stdout.strip(), "disabled")
    if mode == "disabled" and cluster.origins.omits_selinux:
        pytest.skip("SELinux is disabled, and the inventory sets no mode")
    return mode


@check(when=is_selinux_managed)
def test_selinux_now(host: Host, cluster: Cluster) -> None:
    """SELinux is in the declared mode"""
    mode = read_mode_or_skip(host, cluster)
    allowed = {cluster.selinux.value}
    if cluster.selinux is SelinuxMode.DISABLED:
        # A running kernel cannot disable SELinux, so it is permissive until the next boot.
        allowed.add("permissive")
    assert mode in allowed, f"it is {mode}"


@check(when=is_selinux_managed)
def test_selinux_after_a_boot(host: Host, cluster: Cluster) -> None:
    """SELinux will be in the declared mode after a reboot"""
    read_mode_or_skip(host, cluster)
    configured = host.check_output(f"sed -n 's/^SELINUX=//p' {CONFIG}")
    if configured == "disabled" and cluster.origins.omits_selinux:
        pytest.skip("SELinux will be disabled, and the inventory sets no mode")
    assert configured == cluster.selinux.value, f"{CONFIG} says {configured or 'nothing'}"

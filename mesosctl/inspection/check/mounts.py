"""The check of `mesosctl check` for the mount options of a host's file systems.

`mesosctl bootstrap` must be able to write to certain directories, and programs must be able to run from some of them.
The check reports file systems that prevent this, because they are read-only or `noexec`.

The functions get a `HostView`, which has one host's settings and its facts.
"""

from collections.abc import Iterator

from mesosctl.inspection.check import HostView
from mesosctl.model import Role
from mesosctl.problems import Problem
from mesosctl.tasks.mesos.python import runs_bundled


def check_mounts(view: HostView) -> Iterator[Problem]:
    """Yield the host's problems with mount options, or one OK result if it has none."""
    yield from list(_find_mount_problems(view)) or [view.ok("mounts", "writable, and programs can run")]


def _find_mount_problems(view: HostView) -> Iterator[Problem]:
    """Yield a result for each read-only mount, and for `noexec` where programs or tasks have to run."""
    # This maps each directory that mesosctl needs to the mount that contains the directory.
    mounts = view.facts.mounts
    is_installed = not view.facts.is_new_host
    for point in dict.fromkeys(mount.point for mount in mounts.values() if "ro" in mount.options):
        # On an installed host this is only a warning: some sites make /usr writable only while they install software.
        report = view.warning if is_installed and point in ("/usr", "/usr/local", "/opt") else view.error
        message = f"{point} is mounted read-only, and bootstrap has to write there"
        yield report("mounts", message, f"mount -o remount,rw {point}")

    noexec = {path: mount.point for path, mount in mounts.items() if "noexec" in mount.options}
    program_dirs = ["/usr/local"]
    # mesosctl's own implementations of Mesos and Marathon are installed in /opt.
    if runs_bundled(view.cluster, view.host, view.facts):
        program_dirs.append("/opt")
    for path in program_dirs:
        if path in noexec:
            message = f"{noexec[path]} is mounted with noexec, and the cluster's programs are installed in {path}"
            yield view.error("mounts", message, _explain_allowing_exec(noexec[path]))

    work_dir = view.cluster.agent(view.host).work_dir
    if view.host.has(Role.AGENT) and work_dir in noexec:
        yield view.warning(
            "mounts",
            f"{noexec[work_dir]} is mounted with noexec: programs that tasks fetch into {work_dir} will fail with "
            "status 126",
            f"{_explain_allowing_exec(noexec[work_dir])}; or set mesos.agent.work_dir to another file system",
        )


def _explain_allowing_exec(point: str) -> str:
    return f"mount -o remount,exec {point}, and remove noexec from its line in /etc/fstab"

"""Removes old releases of Mesos from /opt/mesos, after a host's services have restarted with the current release.

The previous release is kept, so that going back to it needs no upload. While an upgrade can still be rolled back, the
release from before that upgrade is kept too. Any other release is kept for as long as an executor runs from it.
"""

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.purpose import Purpose, Topic
from mesosctl.resources.types import Command, Resource
from mesosctl.tasks.common.former_version import saved_copy_path
from mesosctl.tasks.mesos.package import CURRENT, HOME, MARATHON_RELEASE
from mesosctl.tasks.mesos.python import runs_mesos

TITLE = "Releases of Mesos"

_PURPOSE = Purpose(Topic.SOFTWARE, "delete outdated releases of Mesos", "delete all releases of Mesos")

FORMER_LINK, FORMER_MARATHON = saved_copy_path(CURRENT), saved_copy_path(MARATHON_RELEASE)
"""Symlinks to the releases from before an upgrade. They exist until the operator finalizes the upgrade."""

# Defines the shell function `outdated`, which prints the releases that can be removed. It recognizes an unpacked
# release by the marker file .mesosctl-archive.
#
# The first loop is a shortcut for most hosts: nothing can be outdated unless there are at least two releases besides
# the current release. The second keeps everything if a link cannot be read.
# The pipeline then lists all releases, newest first, and filters out what must be kept:
#   1. the current releases of Mesos and of Marathon,
#   2. the previous release (`sed 1d`),
#   3. the releases from before an upgrade,
#   4. every release whose path appears in the command line of a process.
_DEFINE_OUTDATED = f"""\
outdated() {{
	others=0
	for mark in {HOME}/*/.mesosctl-archive; do
		[ "$mark" -ef {CURRENT}/.mesosctl-archive ] || others=$((others + 1))
	done
	[ $others -gt 1 ] || return 0
	for link in {CURRENT} {MARATHON_RELEASE} {FORMER_LINK} {FORMER_MARATHON}; do
		[ ! -L $link ] || readlink $link >/dev/null || return 0
	done
	ls -td {HOME}/*/.mesosctl-archive 2>/dev/null | sed 's,/[^/]*$,,' |
		grep -vxe {CURRENT} -e {HOME}/"$(readlink {CURRENT})" |
		grep -vxe {MARATHON_RELEASE} -e {HOME}/"$(readlink {MARATHON_RELEASE})" | sed 1d |
		grep -vxe {HOME}/"$(readlink {FORMER_LINK})" -e {HOME}/"$(readlink {FORMER_MARATHON})" |
		while read -r release; do echo "$release/" | grep -qsFf - /proc/[0-9]*/cmdline || echo "$release"; done
}}
"""

# Deletes a release, with three shell functions that mesosctl defines in every script. `remove_unpacked` deletes the
# files. `forget` deletes the release's line from the host's manifest, which lists what mesosctl has created. `ascend`
# deletes the parent folders that have become empty. The argument `-` fills in for a number that is used only to report
# errors.
_DELETE_RELEASE = """remove_unpacked {release} && forget - "created "{release} && ascend - {release}"""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resource that removes old releases, unless the host runs Marathon.

    Marathon is the last service to restart, and may need an old release until then. So on Marathon's hosts,
    `tasks/marathon/service.py` removes the old releases, after that restart.
    """
    if host.has(Role.MARATHON) or not runs_mesos(host):
        return []
    return [remove_outdated_releases()]


def remove_outdated_releases() -> Command:
    """Return the resource that removes each release that is neither in use nor kept for a rollback."""
    return Command(
        name=f"removal of outdated releases in {HOME}",
        check=_DEFINE_OUTDATED + '[ -z "$(outdated)" ]',
        apply=f"{_DEFINE_OUTDATED}for release in $(outdated); do {_DELETE_RELEASE.format(release='$release')}; done",
        purpose=_PURPOSE,
    )


def build_removal_of_all_releases() -> Command:
    """Return the resource that deletes all releases when mesosctl uninstalls the host.

    Uninstalling runs `revert` if `check` succeeds, which here means that a release exists. The resource has no other
    use, so `apply` never runs. The caller must first remove the symlinks from the prefix into the releases.
    """
    # In the loop below, `$mark` is the path of a release's marker file, so `${mark%/*}` is the release's directory.
    delete_release = _DELETE_RELEASE.format(release="${mark%/*}")
    delete_links = "; ".join(_DELETE_RELEASE.format(release=link) for link in (CURRENT, MARATHON_RELEASE))
    return Command(
        name=f"releases in {HOME}",
        check=f"ls {HOME}/*/.mesosctl-archive",
        apply="false",
        revert=f"{delete_links}; for mark in {HOME}/*/.mesosctl-archive; do {delete_release}; done",
        purpose=_PURPOSE,
    )

"""Removes old releases of Mesos from a host, once all its processes run from the present one.

The previous release stays, so that going back to it sends nothing, and so does the one from before an upgrade that can
be rolled back. An executor may still run from an older release, which is removed once the executor has ended.
"""

from __future__ import annotations

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.types import Command, Resource
from mesosctl.tasks.common.former_version import kept_copy
from mesosctl.tasks.mesos.package import CURRENT, HOME, MARATHON_RELEASE
from mesosctl.tasks.mesos.python import runs_mesos

TITLE = "Releases of Mesos"

FORMER_LINK, FORMER_MARATHON = kept_copy(CURRENT), kept_copy(MARATHON_RELEASE)
"""Links to the releases from before an upgrade, until it is finalized."""

# The loop spares most hosts the pipeline: nothing is outdated without two releases besides the present one.
_OUTDATED = f"""\
outdated() {{
	others=0
	for mark in {HOME}/*/.mesosctl-archive; do
		[ "$mark" -ef {CURRENT}/.mesosctl-archive ] || others=$((others + 1))
	done
	[ $others -gt 1 ] || return 0
	ls -td {HOME}/*/.mesosctl-archive 2>/dev/null | sed 's,/[^/]*$,,' |
		grep -vxe {CURRENT} -e {HOME}/"$(readlink {CURRENT})" |
		grep -vxe {MARATHON_RELEASE} -e {HOME}/"$(readlink {MARATHON_RELEASE})" | sed 1d |
		grep -vxe {HOME}/"$(readlink {FORMER_LINK})" -e {HOME}/"$(readlink {FORMER_MARATHON})" |
		while read -r release; do echo "$release/" | grep -qsFf - /proc/[0-9]*/cmdline || echo "$release"; done
}}
"""
_DROP = """remove_unpacked {release} && forget - "created "{release} && ascend - {release}"""
"""Functions of the program's prelude keep the host's notes correct."""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Removed in Marathon's stage if the host has one, because Marathon restarts last."""
    if host.has(Role.MARATHON) or not runs_mesos(host):
        return []
    return [outdated()]


def outdated() -> Command:
    """The releases that no process runs from, except the previous one."""
    return Command(
        name=f"removal of outdated releases in {HOME}",
        check=_OUTDATED + '[ -z "$(outdated)" ]',
        apply=f"{_OUTDATED}for release in $(outdated); do {_DROP.format(release='$release')}; done",
    )


def all_releases() -> Command:
    """All releases, to be removed once no link leads to them."""
    drop = _DROP.format(release="${mark%/*}")
    links = "; ".join(_DROP.format(release=link) for link in (CURRENT, MARATHON_RELEASE))
    return Command(
        name=f"releases in {HOME}",
        check=f"ls {HOME}/*/.mesosctl-archive",
        apply="false",
        revert=f"{links}; for mark in {HOME}/*/.mesosctl-archive; do {drop}; done",
    )

"""Describes ZooKeeper to the rest of mesosctl, and works out the ensemble's health for `status` and `doctor`.

`COMPONENT`, at the end of the module, lists ZooKeeper's role, service, folders and log. Its `probe` sends ZooKeeper's
command `srvr` to each server (also called a member), and combines the replies into the health of the whole ensemble.

A server reports a mode, such as leader or follower, only while it is part of a quorum. A server that refuses to open a
client session counts as missing, whatever mode it reports.
"""

import re
from collections.abc import Iterator, Sequence
from enum import StrEnum
from pathlib import Path

from mesosctl.facts import Facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Problem
from mesosctl.resources.program import STATE_DIR
from mesosctl.resources.types import Archive, FileReverted, Resource
from mesosctl.support.frozen import frozen
from mesosctl.support.text import plural
from mesosctl.tasks.component import Component, Entries, Folders
from mesosctl.tasks.status import (
    Description,
    HostStatus,
    Probe,
    RoleState,
    classify_members,
    describe_followers,
    majority,
    select_role_statuses,
)
from mesosctl.tasks.zookeeper import service
from mesosctl.tasks.zookeeper.package import HOME
from mesosctl.tasks.zookeeper.place import DATA_ENTRIES, LOG_ENTRIES

NO_SESSION = "no-session"
"""The id of the problem that is reported for a server which refuses client sessions."""


@frozen(kw_only=True)
class ZooKeeperMember:
    """The state that a ZooKeeper server reports about itself."""

    mode: str
    """`leader`, `follower`, `observer` or `standalone`. It is "" while the server is not part of a quorum."""
    version: str = ""
    zxid: str = ""
    connections: int = 0
    latency: str = ""
    """Minimum/average/maximum in milliseconds."""
    nodes: int = 0
    """The number of znodes."""
    refuses_sessions: bool = False

    @property
    def state(self) -> RoleState:
        return RoleState.NONE if self.refuses_sessions else RoleState(self.mode)


class EnsembleVerdict(StrEnum):
    """The overall state of the ensemble, as `status` prints it."""

    HEALTHY = "healthy"
    """One leader, and every other member follows it."""
    DEGRADED = "degraded"
    """One leader and a majority, but members are missing."""
    NO_QUORUM = "no quorum"
    UNKNOWN = "unknown"
    """Whether there is a quorum depends on the members that did not respond."""
    SPLIT = "more than one leader"
    """The members disagree about the ensemble: their configurations differ."""


DISPLAY_LEVELS = {EnsembleVerdict.HEALTHY: "good", EnsembleVerdict.NO_QUORUM: "bad", EnsembleVerdict.SPLIT: "bad"}
"""How `status` highlights each verdict. Any other verdict is shown as a warning."""


@frozen(kw_only=True)
class Ensemble:
    """The health of the whole ensemble. `members` is its size, and the tuples hold host names."""

    verdict: EnsembleVerdict
    members: int
    leaders: tuple[str, ...]
    followers: tuple[str, ...]
    missing: tuple[str, ...]
    """The members that are not part of the quorum, or did not respond."""

    @property
    def tolerated_failures(self) -> int:
        """The number of members that can still fail before the quorum is lost."""
        return max(0, len(self.leaders) + len(self.followers) - majority(self.members))

    @property
    def healthy(self) -> bool:
        return self.verdict is EnsembleVerdict.HEALTHY

    def describe(self, unasked: frozenset[str]) -> Description:
        """Return the ensemble's line in the summary of `status`: its leader, followers, and how many may still fail."""
        details = []
        if self.leaders:
            followers = describe_followers(len(self.followers), self.members - len(self.leaders), "follower")
            details = [f"leader {', '.join(self.leaders)}, {followers}"]
        elif self.verdict is not EnsembleVerdict.UNKNOWN:
            details = ["no leader"]

        if self.verdict in (EnsembleVerdict.HEALTHY, EnsembleVerdict.DEGRADED) and self.members > 1:
            tolerance = f"tolerates {plural(self.tolerated_failures, 'more failure')}"
            details.append(tolerance if self.tolerated_failures else "the next failure will cost the quorum")
        return Description(self.verdict, details, DISPLAY_LEVELS.get(self.verdict, "warning"), self.missing)


def build_status_script(cluster: Cluster, host: Host) -> str:
    """Return the shell script that reports the local server's reply to `srvr`, and whether the server refuses sessions.

    The script becomes part of a larger status script, whose output lines have the form `$n KEY VALUE`. That script sets
    the prefix `$n`, and defines `tell KEY VALUE` to print such a line.
    """
    # mesosctl keeps the marker file `dirty/zookeeper` while the server needs a restart. zoo.cfg may already enable TLS
    # then, but the running server has not read that setting. So the test uses no TLS while the marker exists.
    refuses = service.build_session_refusal_test(cluster, restart_marker=f"{STATE_DIR}/dirty/zookeeper")
    return f"{_build_mode_script(cluster, host)}if {refuses}; then tell refuses_sessions yes; fi\n"


def _build_mode_script(cluster: Cluster, host: Host) -> str:
    return f"""\
_srvr=$({service.build_srvr_command(cluster)} | tr -d '\\r')
printf '%s\\n' "$_srvr" | sed "s/^/$n srvr /"
"""


def parse_status(answer: PrintedValues) -> ZooKeeperMember:
    """Parse the output of `build_status_script`."""
    lines = (line.partition(":") for line in answer.all("srvr"))
    fields = {key.strip(): value.strip() for key, _, value in lines}

    def count(key: str) -> int:
        match = re.match(r"\d+", fields.get(key, ""))
        return int(match[0]) if match else 0

    return ZooKeeperMember(
        mode=fields.get("Mode", ""),
        version=fields.get("Zookeeper version", "").partition("-")[0],
        zxid=fields.get("Zxid", ""),
        connections=max(0, count("Connections") - 1),  # one connection is ours
        latency=fields.get("Latency min/avg/max", ""),
        nodes=count("Node count"),
        refuses_sessions=bool(answer.first("refuses_sessions")),
    )


def _find_problems(member: ZooKeeperMember) -> Iterator[Problem]:
    if member.refuses_sessions:
        message = f"ZooKeeper reports the mode {member.mode}, but opens no session for a client"
        fix = "mesosctl logs zookeeper shows why; after a change of members, restart the leader's zookeeper.service"
        yield Problem(NO_SESSION, (), message, fix, title="ZooKeeper opens no sessions")


def judge_ensemble(cluster: Cluster, hosts: Sequence[HostStatus]) -> Ensemble | None:
    """Combine the servers' states into the ensemble's health.

    Returns None if the cluster has no ZooKeeper, or if `hosts` lacks the status of any ZooKeeper server.
    """
    statuses = select_role_statuses(cluster, Role.ZOOKEEPER, hosts)
    if not statuses:
        return None

    election = classify_members(Role.ZOOKEEPER, statuses)
    serving, needed = len(election.leaders) + len(election.followers), majority(len(statuses))

    if len(election.leaders) > 1:
        verdict = EnsembleVerdict.SPLIT
    elif election.leaders and serving >= needed:
        verdict = EnsembleVerdict.DEGRADED if election.missing else EnsembleVerdict.HEALTHY
    else:
        unreachable = sum(status.failure is not None for status in statuses.values())
        # The unreachable servers might form a quorum by themselves. That is unlikely if a reachable server is running
        # without a mode, because that server would have joined their quorum.
        is_election_failing = any(_is_service_active(statuses[name]) for name in election.missing) and not serving
        may_have_quorum = unreachable > 0 and serving + unreachable >= needed and not is_election_failing
        verdict = EnsembleVerdict.UNKNOWN if may_have_quorum else EnsembleVerdict.NO_QUORUM

    return Ensemble(
        verdict=verdict,
        members=len(statuses),
        leaders=election.leaders,
        followers=election.followers,
        missing=election.missing,
    )


def _is_service_active(status: HostStatus) -> bool:
    return any(unit.name == "zookeeper" and unit.state == "active" for unit in status.services)


def _get_declared_folders(cluster: Cluster) -> Folders:
    zookeeper = cluster.zookeeper
    data = dict.fromkeys((zookeeper.data_dir, zookeeper.data_log_dir or zookeeper.data_dir))
    return Folders(data=tuple(data), logs=(zookeeper.log_dir,))


def _get_folders_in_use(facts: Facts) -> Folders:
    """Return the data directories in the host's current zoo.cfg, if mesosctl wrote that file."""
    server = facts.zookeeper
    return Folders(data=tuple(filter(None, (server.data_dir, server.log_dir)))) if server.ours else Folders()


def _list_leftovers(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the things that `mesosctl reset` must remove, besides the files of the current configuration.

    These are the unpacked release tarball, and the file `myid` in both the declared and the current folders. Removing
    an `Archive` needs only its `path`, so `source` and `sha256` are left empty.
    """
    folders = dict.fromkeys((*_get_declared_folders(cluster).all, *_get_folders_in_use(facts).all))
    return [Archive(source=Path(), sha256="", path=HOME), *(FileReverted(path=f"{path}/myid") for path in folders)]


COMPONENT = Component(
    role=Role.ZOOKEEPER,
    service="zookeeper",
    title="ZooKeeper",
    stage="zookeeper",
    group="zookeeper",
    removal_modules=("zookeeper",),
    folders=lambda cluster, host: _get_declared_folders(cluster),
    entries=Entries(data=DATA_ENTRIES, logs=LOG_ENTRIES),
    folders_in_use=_get_folders_in_use,
    log=service.log_file,
    describe_open_access=lambda cluster, host: (
        "" if cluster.zookeeper.credentials else "change any app, and which master leads"
    ),
    leftovers=_list_leftovers,
    probe=Probe(
        title="ZooKeeper",
        key="member",
        summary_key="ensemble",
        ask=build_status_script,
        ask_briefly=_build_mode_script,
        read=parse_status,
        judge=judge_ensemble,
        problems=_find_problems,
    ),
)

"""Takes a playbook through the gate of `mesosctl bootstrap`: once, before any of its tasks writes.

A task cannot know which roles and plays follow it. So the playbook is judged as a bootstrap through all stages, on all
hosts that Ansible's `--limit` leaves. `runner.check_only` does that, and the tasks get its verdict.
"""

from __future__ import annotations

import secrets
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace

from mesosctl.ansible import beyond_the_roles, masters
from mesosctl.ansible.memory import RunMemory
from mesosctl.engine import audit, lock, probe
from mesosctl.engine.limit import Limit
from mesosctl.engine.lock_holder import Holder, locked_out
from mesosctl.engine.run import Options
from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts, PackageFacts
from mesosctl.inventory import edition_choice, naming
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.record import Member, Record, read_cached
from mesosctl.model.state import ClusterState
from mesosctl.model.vault import OPERATOR
from mesosctl.operations import record, runner
from mesosctl.operations.context import CONTROL_MACHINE, ClusterReader
from mesosctl.operations.events import Events
from mesosctl.operations.refusals import SafetyRefusal, refuse
from mesosctl.operations.setup.bootstrap import Bootstrap, describe_exposure
from mesosctl.operations.upgrade import implicit
from mesosctl.problems import Problem
from mesosctl.problems.accepted import Accepted
from mesosctl.security import vault
from mesosctl.settings.mask import Mask
from mesosctl.support.text import host_list
from mesosctl.tasks.common import endpoint
from mesosctl.tasks.record import cache, members
from mesosctl.tasks.safety_checks import agents, authority, edition
from mesosctl.tasks.safety_checks.check import SurveyedRun
from mesosctl.transport import Transport

ACTION = "ansible"
ACCEPT = "mesosctl_accept"
"""The variable that takes the place of `--accept`."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Admission:
    """What the tasks of a playbook that has passed the gate need to know."""

    id: str
    cluster: Cluster
    """Completed by the survey."""
    next_record: Record | None
    """The revision that the servers get with their configuration."""
    cached_record: Record | None
    """This machine's copy after the survey."""
    packages: Mapping[str, PackageFacts]
    """What installations will remove, for each host that was judged. No other host of the cluster may be changed."""
    former: Mapping[str, Host]
    """The selected hosts that have left all groups and still have services of the cluster, by name."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Gate:
    """The gate of one cluster during one playbook run. Its methods raise MesosctlError."""

    read: Callable[[], Cluster]
    connect: Callable[[Cluster], Transport]
    is_selected: Callable[[Cluster, Host], bool]
    """Whether Ansible has this present or former member, and `--limit` leaves it."""
    memory: RunMemory
    warn: Callable[[str], None]
    run_id: str
    accepted: Collection[str] = ()
    writes: bool = True
    """False in check mode."""
    parallel: int = Options().parallel

    def admission(self, *, instead_of: Admission | None = None) -> Admission:
        """The verdict of this run. `instead_of` is one that a host has shown to be out of date."""
        outdated = instead_of.id if instead_of else ""
        return self.memory.once("admission", self._admit, is_outdated=lambda known: known.id == outdated)

    def survey(self, admission: Admission) -> SurveyedRun:
        """The facts that it was judged by. They are kept apart, because they are large and few tasks need them."""
        survey: SurveyedRun = self.memory.within(admission.id).get("survey")
        return survey

    def context(self, cluster: Cluster, hosts: Sequence[Host]) -> ClusterReader:
        """For questions to these hosts."""
        context = ClusterReader(
            cluster=cluster,
            limit=Limit(hosts=tuple(hosts), stages=None),
            action=ACTION,
            options=Options(parallel=self.parallel),
            events=_Warnings(self.warn),
            accepted=Accepted(self.accepted),
            connect=self.connect,
        )
        return replace(context, open_apis=lambda asked: masters.ApisOnHosts(context.with_cluster(asked)))

    def _admit(self) -> Admission:
        # Hosts may have different settings for one cluster, and only the first of them may create its passwords.
        with RunMemory(self.memory.folder).alone("gate"):
            cluster = self.read()
            try:
                return self._judge(cluster)
            except MesosctlError:
                if self.writes:
                    audit.part(cluster, self.run_id, CONTROL_MACHINE, Mask(cluster), (), "refused")
                raise

    def _judge(self, cluster: Cluster) -> Admission:
        selected = [host for host in cluster.hosts if self.is_selected(cluster, host)]
        context = self.context(cluster, selected)
        preconditions = [_report_unreached, _refuse_if_locked] if self.writes else [_report_unreached]

        with (
            advice_for_ansible(),
            runner.check_only(Bootstrap(ACTION), context, preconditions=preconditions, download=self.writes) as checked,
        ):
            context, survey = checked.context, checked.surveyed_run
            former = self._find_former_members(context)
            _check_limits_of_roles(context, survey, former)
            _announce_side_effects(context)

        admission_id = secrets.token_hex(8)
        self.memory.within(admission_id).put("survey", survey)
        writes = self.writes and bool(selected)
        if writes:
            self._remember(survey.cluster, context.facts)

        return Admission(
            id=admission_id,
            cluster=survey.cluster,
            next_record=record.next_revision(survey.cluster, survey.all_facts, ["identity"], write=writes),
            cached_record=read_cached(ClusterState(cluster.state_dir)),
            packages={name: facts.packages for name, facts in survey.facts.items()},
            former={host.name: host for host in former},
        )

    def _find_former_members(self, context: ClusterReader) -> dict[Host, Facts]:
        """Return the selected hosts that have left the inventory and still run services of the cluster.

        The record alone does not tell: a host that `mesosctl remove` has cleaned may have another job by now.
        """
        cluster = context.cluster
        candidates = [host for host in _once_recorded(cluster, context.facts) if self.is_selected(cluster, host)]
        if not (candidates and cluster.record):
            return {}

        with context.on(*candidates).open_run(transport=context.connect(cluster)) as run:
            run.gather()
        return {host: run.facts[host.name] for host in run.alive if _works_for(cluster.record, run.facts[host.name])}

    def _remember(self, cluster: Cluster, facts: Mapping[str, Facts]) -> None:
        """Keep on this machine what the hosts are about to get. Ansible does not say when a playbook ends."""
        if cluster.vault:
            if not authority.has_secrets(cluster):
                self.warn(about_secrets(cluster))
            vault.keep(cluster)

        cache.remember(cluster)
        for note in filter(None, (naming.claim(cluster), edition_choice.write_to_inventory(cluster, facts))):
            self.warn(note)


def _check_limits_of_roles(context: ClusterReader, survey: SurveyedRun, former: Mapping[Host, Facts]) -> None:
    """Raise RefusedError for what `bootstrap` can do safely, and the tasks of a playbook cannot."""
    refuse(beyond_the_roles.refusals(context, survey), context.accepted)
    refuse(_of_former_agents(context, former), context.accepted)
    if implicit.is_possible(context):
        refuse(edition.with_upgrade(context.cluster, context.facts), context.accepted)


def _announce_side_effects(context: ClusterReader) -> None:
    """Print the warnings that `bootstrap` shows with its plan, as far as they apply to a playbook."""
    _announce_new_members(context)
    if warning := describe_exposure(context):
        context.events.warn(warning)
    for problem in authority.postponed(context.cluster, context.facts):
        context.events.warn(f"{problem}; {problem.fix}")


def _report_unreached(context: ClusterReader) -> None:
    """Ansible reports a selected host itself, when a task fails to reach it. Raises MesosctlError if none answers."""
    failures, selected = context.unreachable, [host.name for host in context.limit.hosts]
    if selected and all(name in failures for name in selected):
        first = failures[selected[0]]
        raise MesosctlError(first.message, where=selected[0], fix=first.fix)

    if failures:
        name, first = next(iter(failures.items()))
        context.events.warn(f"{host_list(list(failures), 60)} could not be surveyed; {name}: {first.message}")


def _announce_new_members(context: ClusterReader) -> None:
    """A group of the same name may have another purpose in Ansible's inventory."""
    cluster = context.cluster
    if not (cluster.record and cluster.record.revision):
        return

    known = {*cluster.record.roles, *members.find_new_entries(cluster, context.facts).values()}
    if new := [host.name for host in context.limit.hosts if host.roles and host.entry not in known]:
        context.events.warn(f"{host_list(new, 60)} will join the cluster {cluster.name}")


def _refuse_if_locked(context: ClusterReader) -> None:
    """The tasks lock a host for one program at a time, so they would only meet another run's lock halfway."""
    lock.refuse_if_locked(context.cluster)

    with context.open_run() as run:
        run.gather()
        answers = probe.ask(run, "lock", lambda host: "! read_lock || say_holder held_by\n")
    holders = {name: Holder.parse(text) for name, answer in answers.items() if (text := answer.first("held_by"))}

    this_machine = lock.host_lock(context.cluster, "", ACTION, 0).control_machine
    of_others = {
        name: holder
        for name, holder in holders.items()
        if holder.control_machine != this_machine and holder.expires > time.time()
    }
    if of_others:
        raise locked_out(of_others, this_machine)


def _once_recorded(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Host]:
    """The hosts that the record knows from any time and the inventory lacks, without their roles."""
    changes = cluster.record.changes if cluster.record else ()
    dropped = (Member(name=change.name, address=change.address, roles=()) for change in changes if not change.after)
    by_name = {member.name: member for member in (*dropped, *members.find_unlisted(cluster, facts))}

    listed = {alias for host in cluster.hosts for alias in host.aliases}
    for member in by_name.values():
        if listed.isdisjoint((member.name, member.address)):
            yield replace(members.build_host(cluster, member), roles=frozenset())


def _works_for(cluster_record: Record, facts: Facts) -> bool:
    mark = facts.identity.record
    is_of_another_cluster = mark is not None and mark.id not in ("", cluster_record.id)
    return bool(facts.mesos.installed or facts.zookeeper.ours) and not is_of_another_cluster


def _of_former_agents(context: ClusterReader, former: Mapping[Host, Facts]) -> Iterator[Problem]:
    """Judge the agents that would be cut off, although the runner has not: a former member that was down when it was
    dropped, and a host outside `--limit` that keeps other roles. The masters would revoke its login all the same."""
    cluster = context.cluster
    selected = {host.name for host in context.limit.hosts}
    without_agent = (host for host in cluster.hosts if host.name not in selected and not host.has(Role.AGENT))

    facts = {host.name: host_facts for host, host_facts in former.items()}
    if cluster.vault:
        facts |= {host.name: context.facts[host.name] for host in without_agent if host.name in context.facts}

    problems = agents.refusals(replace(cluster, hosts=(*cluster.hosts, *former)), facts)
    return (problem for problem in problems if problem.id == agents.REMOVED.id)


def about_secrets(cluster: Cluster) -> str:
    """What the operator has to know once a secured cluster has its secrets."""
    state = ClusterState(cluster.state_dir)
    pages = [("Marathon", Role.MARATHON, cluster.marathon.port), ("Mesos", Role.MASTER, cluster.mesos.master.port)]
    addresses = [
        f"{title} at https://{endpoint(host.address, port)}/"
        for title, role, port in pages
        for host in cluster.with_role(role)[:1]
    ]
    return (
        f"The cluster's certificate authority and passwords were created in {state.folder}, and exist only there. "
        "Keep that folder, or save it with `mesosctl state export`: every later run needs it. "
        f"Log in to {' and '.join(addresses)} as {OPERATOR}, with the password in {state.password}. "
        f"Browsers trust the pages once you import {state.authorities}."
    )


@contextmanager
def advice_for_ansible() -> Iterator[None]:
    """Let refusals name the variable that overrides them, instead of an option of mesosctl."""
    try:
        yield
    except SafetyRefusal as refusal:
        raise _PlaybookRefusal(refusal.refusals, ACTION, notes=map(_with_variable, refusal.notes)) from None


class _PlaybookRefusal(SafetyRefusal):
    def how_to_accept(self, refusal: Problem) -> str:
        return f"add -e {ACCEPT}={refusal.id} to `ansible-playbook`"


class _Warnings(Events):
    """A task has no other way to say something than Ansible's warnings, which have a label of their own."""

    def __init__(self, warn: Callable[[str], None]) -> None:
        self._warn = warn

    def say(self, text: str) -> None:
        self._warn(text)

    def warn(self, text: str) -> None:
        self._warn(_with_variable(text.removeprefix("warning: ").removeprefix("note: ")))


def _with_variable(text: str) -> str:
    return text.replace("--accept ", f"{ACCEPT}=")

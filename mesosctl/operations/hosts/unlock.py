"""The operation behind `mesosctl unlock`, which releases the locks that a killed run has left on the hosts.

A run of mesosctl locks the hosts that it changes, so that two operators cannot change them at once. The lock on each
host records its "holder": the run, the user who started it, and any shell program that the run is still executing on
the host.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from mesosctl.engine import probe
from mesosctl.engine.lock import build_unlock_script, is_running_here
from mesosctl.engine.lock_holder import WAIT_ADVICE, Holder, describe_locks, group_by_run
from mesosctl.engine.run import Run
from mesosctl.errors import RefusedError
from mesosctl.model.report import HostFailure, HostReport, Report
from mesosctl.operations.base import Operation, Outcome, Plan
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.tasks.safety_checks import authority

QUESTION = "If that run is still in progress, it will stop at its next step. Release the locks?"


@dataclass(frozen=True, slots=True, kw_only=True)
class UnlockPlan(Plan):
    holders: Mapping[str, Holder]
    """The holder of each lock, by host name."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Unlocked(Outcome):
    released_hosts: Sequence[str]
    """The names of the hosts whose locks were released."""


class Unlock(Operation[UnlockPlan, Unlocked]):
    """Releases the locks on the selected hosts.

    The reports in its plan and its outcome list the hosts that could not be asked or unlocked.
    """

    action = "unlock"
    # The machine that left the locks may have been the only one with the cluster's current vault. So unlocking must
    # work without the vault, and skips the two safety checks that require it.
    works_without_vault = True
    waived_checks = (authority.CLUSTER_SECRETS, authority.CLUSTER_SECURED)
    # Locking would fail on the hosts that are locked already.
    locks_hosts = False

    def plan(self, context: ClusterReader) -> UnlockPlan:
        """Read the locks of the selected hosts.

        Raises RefusedError if the holder of a lock is still alive on this machine, or still has a program running on a
        host.
        """
        # The variable `run` is this command's own set of SSH connections, and not the run that holds the locks.
        # `run.alive` lists the hosts that have not failed.
        with context.open_run() as run:
            # The shell function `read_lock` succeeds if the host is locked. In that case `say_holder` prints the holder
            # under the key `held_by`.
            answers = probe.ask(run, "lock", lambda host: "! read_lock || say_holder held_by\n")
        texts = {host.name: answers[host.name].first("held_by") for host in run.alive}
        holders = {name: Holder.parse(text) for name, text in texts.items() if text}

        for holder, _ in group_by_run(holders):
            if is_running_here(holder):
                raise RefusedError(
                    f"{describe_locks(holders)}\n"
                    f"  that run is still alive on this machine, as process {holder.control_pid}",
                    fix="wait for it to finish, or stop it with Ctrl-C: it releases its locks itself",
                )
        if any(holder.program for holder in holders.values()):
            raise RefusedError(describe_locks(holders), fix=WAIT_ADVICE)

        return UnlockPlan(pending=bool(holders), question=QUESTION, holders=holders, report=run.report)

    def apply(self, plan: UnlockPlan, context: ClusterWriter) -> Unlocked:
        """Release the locks that the plan has shown, and record each release as a change."""
        hosts = [host for host in context.limit.hosts if host.name in plan.holders]
        with context.on(*hosts).open_run() as run:
            _release_locks(run, plan.holders)
        for host in run.alive:
            holder = plan.holders[host.name]
            context.record_change(f"lock of {holder.owner} (run {holder.run})", host.name)

        # Report the hosts that failed during the plan together with those that failed now.
        failures = {**(plan.report.failures if plan.report else {}), **run.report.failures}
        report = Report(run_id=run.report.run_id, cluster=context.cluster.name, action=self.action)
        report.hosts = {name: HostReport(host=name, failure=failure) for name, failure in failures.items()}
        context.change_log.reports.append(report)
        return Unlocked(report=report, released_hosts=[host.name for host in run.alive])


def _release_locks(run: Run, holders: Mapping[str, Holder]) -> None:
    """Release each host's lock, if it still belongs to the holder that the plan has shown.

    A lock stays if another run has taken it since the plan was made. A lock also stays if its holder has started a
    program in the meantime. In that second case the script prints the holder under `held_by`, and the host is reported
    as failed.
    """
    answers = probe.ask(run, "unlock", lambda host: build_unlock_script(holders[host.name].run))
    for host in run.alive:
        if text := answers[host.name].first("held_by"):
            message = f"the run has since started {Holder.parse(text).work}; its lock will be released when that ends"
            run.fail(host, "unlock", HostFailure(cause="locked", message=message))

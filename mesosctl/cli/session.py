"""The common part of all commands that work on hosts: inventory, passwords, questions, progress, exit code."""

from __future__ import annotations

import sys
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

import click

from mesosctl.cli import outcome
from mesosctl.cli.common import RunOptions, about, confirm, name_cluster
from mesosctl.cli.layout import fitted
from mesosctl.cli.output import changes, display, summary
from mesosctl.engine.limit import Limit, parse
from mesosctl.engine.run import Options, Run
from mesosctl.engine.step import Step
from mesosctl.errors import ExitCode, RefusedError, UsageError
from mesosctl.inventory.load import load_inventory, read
from mesosctl.model import Cluster, Host, Secret
from mesosctl.model.record import Record
from mesosctl.model.report import Report, ReportListener, Status
from mesosctl.operations import record, runner
from mesosctl.operations.base import Operation, P, Plan, R
from mesosctl.operations.context import Context
from mesosctl.operations.events import Events
from mesosctl.operations.workflow import IMAGES, PARTS
from mesosctl.problems.accepted import Accepted
from mesosctl.settings.problem import InvalidInventory
from mesosctl.tasks import STAGES
from mesosctl.transport.prompts import Purpose, current_prompts

if TYPE_CHECKING:
    from mesosctl.inspection.status import ClusterStatus
    from mesosctl.operations.setup.offline import BundleSource

STAGE_NAMES = tuple(stage.name for stage in STAGES)


class Session(Events):
    """One command's work with a cluster, and its screen.

    Reads the inventory (its warnings go to standard error), narrows it with --limit, and asks for passwords, all
    before anything is contacted. `stages` are the names that --limit may give besides hosts and roles; `bundle` is a
    file to install from instead of the inventory's. Raises InvalidInventory and UsageError.
    """

    def __init__(
        self, inventory: Path | Cluster, options: RunOptions, *, stages: Sequence[str] = (), bundle: Path | None = None
    ) -> None:
        self.options = options
        self._is_named = self._has_caught_up = False
        self._requires_secrets = isinstance(inventory, Path)
        self._stages = stages
        self._bundle = bundle
        cluster = load(inventory) if isinstance(inventory, Path) else inventory
        self.context = self._context_of(cluster)
        ask_passwords(options)

    def reload(self) -> None:
        """Read the inventory and the cluster's state again, without repeating warnings or questions."""
        cluster = load_inventory(self.cluster.path, require_secrets=self._requires_secrets)
        self.context = replace(self._context_of(cluster), open_apis=self.context.open_apis)

    def catch_up(self, *, only_if_behind: bool = False) -> Record | None:
        """Fetch what other control machines have changed. Operations need not, because their survey does it."""
        from mesosctl.inspection.catch_up import catch_up, is_behind

        if only_if_behind and (self._has_caught_up or not is_behind(self.cluster)):
            return None
        self._has_caught_up = True
        if newest := catch_up(self.cluster):
            self.reload()
        return newest

    def _context_of(self, cluster: Cluster) -> Context:
        options = self.options
        if self._bundle:
            cluster = replace(cluster, bundle=self._bundle)
        return Context(
            cluster=cluster,
            limit=parse(options.limit, cluster, self._stages),
            options=Options(parallel=options.parallel, host_timeout=options.timeout, step_timeout=options.step_timeout),
            events=self,
        )

    @property
    def cluster(self) -> Cluster:
        return self.context.cluster

    @property
    def limit(self) -> Limit:
        return self.context.limit

    @property
    def source(self) -> BundleSource | None:
        return self.context.source

    def perform(
        self,
        operation: Operation[P, R],
        *,
        yes: bool,
        dry_run: bool,
        diff: bool = False,
        accepted: Collection[str] = (),
        show: Callable[[P], None] | None = None,
    ) -> runner.Performed[P, R]:
        """Perform an operation; see `runner.perform`. `show` prints its plan, by default the changes of its dry run."""
        diffs = diff or dry_run

        def show_plan(plan: P) -> None:
            if show:
                show(plan)
            else:
                self.show_changes(plan, diffs=diffs)

        # The survey needs the name and the host keys, which the servers may know.
        if self.cluster.origins.is_unnamed or not all(host.host_keys for host in self.cluster.hosts):
            self.catch_up(only_if_behind=True)
        if not dry_run and not self._is_named:
            self._is_named = True
            name_cluster(self.cluster.name, self.cluster.path)
        context = replace(self.context, diff=diffs, accepted=Accepted(accepted))
        done = runner.perform(operation, context, dry_run=dry_run, yes=yes, show=show_plan)
        if diff and done.outcome:
            self.show_changes(Plan(steps=done.plan.steps, report=done.outcome.report), diffs=True)
        return done

    def expect_question(self, *, answered: bool, instead: str = "--yes, or --dry-run") -> None:
        """Raise UsageError now, rather than after the plan, if the question could not be asked."""
        if answered:
            return
        if not sys.stdin.isatty():
            raise UsageError("confirmation needed, but standard input is not a terminal", fix=f"add {instead}")
        if self.options.for_programs:
            raise UsageError(
                f"confirmation needed, but --output {self.options.output} shows no plan", fix=f"add {instead}"
            )

    def ask_for_logins(self) -> None:
        """Ask now for whatever the selected hosts need, and nothing later: forked processes cannot share answers."""
        prompts = current_prompts()
        if not (prompts.terminal or prompts.typed_ahead):
            return

        def become_root(host: Host) -> None:
            run.connection(host).run("true\n", lambda line: None, timeout=self.options.timeout)

        with replace(self.context, action="log in to").run() as run:
            run.on_hosts("login", run.hosts, become_root)
        prompts.terminal = None

    def apply(
        self,
        operation: Operation[P, R],
        *,
        yes: bool,
        dry_run: bool,
        diff: bool = False,
        accepted: Collection[str] = (),
    ) -> ExitCode:
        """Perform an operation that one report describes, and print its summary."""
        self.expect_question(answered=yes or dry_run)
        return self.finish(self.perform(operation, yes=yes, dry_run=dry_run, diff=diff, accepted=accepted).report)

    @contextmanager
    def run(self, action: str) -> Iterator[Run]:
        """A read-only `Run` on the selected hosts. Ctrl-C ends the body, and the run's report says `interrupted`."""
        self.catch_up(only_if_behind=True)
        with replace(self.context, action=action).run() as run:
            try:
                yield run
            except KeyboardInterrupt:
                run.report.interrupted = True

    def finish(self, report: Report | None) -> ExitCode:
        """Print the summary of a run, or its JSON document, and return the exit code."""
        if not report:
            return ExitCode.OK
        summary.show(report, self.options)
        return exit_code(report)

    def show_changes(self, plan: Plan, *, diffs: bool) -> None:
        """Print the changes in the report of a plan, if it has one."""
        if not plan.report or self.options.for_programs:
            return
        titles = _titles(plan.steps)
        if diffs or self.options.verbose:
            lines = changes.lines(plan.report, titles, diffs=diffs)
        else:
            lines = changes.overview(plan.report, titles)
        for line in lines:
            click.echo(line)

    def status(self) -> ClusterStatus:
        """Ask the hosts what runs on them."""
        from mesosctl.inspection.status import gather, with_disasters

        with self.run("status") as run:
            status = with_disasters(run, gather(run))
        if run.report.interrupted:
            raise KeyboardInterrupt
        if status.out_of_date and not self._has_caught_up and self.catch_up():
            return self.status()
        return status

    def watch(
        self, title: str, hosts: Sequence[str], stages: Sequence[str], *, quiet: bool
    ) -> AbstractContextManager[ReportListener]:
        return display.watch(title, hosts, stages, self.options, quiet=quiet)

    def ran(self, report: Report, *, writes: bool) -> None:
        if outcome.wants_run(writes=writes):
            outcome.add("runs", **summary.document(report))

    def say(self, text: str) -> None:
        """Print text for people, unless standard output is for a document that says the same."""
        if not self.options.for_programs:
            click.echo(fitted(text))

    def warn(self, text: str) -> None:
        click.echo(fitted(text, err=True), err=True)

    def confirm(self, question: str, answer: str) -> None:
        self.expect_question(answered=False, instead="--yes")
        question = about(self.cluster.name, question)
        if not answer:
            confirm(question)
            return
        click.echo()
        if click.prompt(question, default="", show_default=False) != answer:
            raise RefusedError(f"that is not {answer}; nothing was changed")


def _titles(steps: Sequence[Step]) -> dict[str, str]:
    return {stage.name: stage.title for stage in (record.STAGE, PARTS, *(step.stage for step in steps), IMAGES)}


def ask_passwords(options: RunOptions) -> None:
    """Ask now for the passwords of -k and -K, instead of when a host wants them."""
    typed = current_prompts().typed_ahead
    if options.ask_login and Purpose.LOGIN not in typed:
        typed[Purpose.LOGIN] = ask_secret("login password").reveal()
    if options.ask_sudo and Purpose.SUDO not in typed:
        typed[Purpose.SUDO] = ask_secret("sudo password").reveal()


def load(inventory: Path, *, require_secrets: bool = True) -> Cluster:
    """The cluster of an inventory, its warnings printed to standard error. Raises InvalidInventory."""
    loaded = read(inventory, require_secrets=require_secrets)
    if loaded.cluster is None:
        raise InvalidInventory(inventory, loaded.problems)
    for warning in loaded.warnings:
        click.echo(fitted(str(warning), err=True), err=True)
    return loaded.cluster


def exit_code(report: Report) -> ExitCode:
    """The exit code for a report."""
    if report.interrupted:
        return ExitCode.INTERRUPTED
    if report.failed:
        return ExitCode.FAILED
    return ExitCode.CHANGES_PENDING if report.count(Status.PENDING) else ExitCode.OK


def ask_secret(question: str) -> Secret:
    """Prompt for a secret. Raises UsageError without a terminal."""
    if not sys.stdin.isatty():
        raise UsageError(
            f"cannot prompt for the {question}: standard input is not a terminal",
            fix="set it in the inventory: ssh.password or ssh.sudo_password, as env:NAME or file:PATH",
        )
    return Secret("asked", click.prompt(question[0].upper() + question[1:], hide_input=True, err=True))

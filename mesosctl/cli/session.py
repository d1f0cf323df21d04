"""The common part of all commands that work on hosts: inventory, passwords, questions, progress, exit code."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from mesosctl.cli import envelope, questions
from mesosctl.cli.common import RunOptions
from mesosctl.cli.output import display, summary
from mesosctl.cli.screen import Fields, echo, name_cluster
from mesosctl.cli.view import Presenter, View
from mesosctl.engine.limit import Limit, parse
from mesosctl.engine.run import Options, Run
from mesosctl.errors import ExitCode
from mesosctl.inspection.seen_certificates import look_at_certificates
from mesosctl.inventory.load import load_inventory, read
from mesosctl.model import Cluster, Host
from mesosctl.model.record import Record
from mesosctl.model.report import Report, ReportListener
from mesosctl.operations import runner
from mesosctl.operations.base import Operation, P, R
from mesosctl.operations.context import Context
from mesosctl.operations.events import Events
from mesosctl.problems.accepted import Accepted
from mesosctl.settings.problem import InvalidInventory
from mesosctl.tasks import STAGES, Stage
from mesosctl.transport.prompts import Purpose, current_prompts

if TYPE_CHECKING:
    from mesosctl.inspection.status import ClusterStatus
    from mesosctl.operations.bundles.offline import BundleSource

STAGE_NAMES = tuple(stage.name for stage in STAGES)


class Session(Events):
    """One command's work with a cluster, and its screen.

    Reads the inventory (its warnings go to standard error), narrows it with --limit, and asks for passwords, all
    before anything is contacted. `stages` are the names that --limit may give besides hosts and roles; `bundle` is a
    file to install from instead of the inventory's. Without `uses_proxy` the proxy's password may be missing, and
    without `copies_secrets` so may the secrets that are only copied to hosts. Raises InvalidInventory and UsageError.
    """

    def __init__(
        self,
        inventory: Path | Cluster,
        options: RunOptions,
        *,
        stages: Sequence[str] = (),
        bundle: Path | None = None,
        uses_proxy: bool = True,
        copies_secrets: bool = True,
    ) -> None:
        self.options = options
        self._is_named = self._has_caught_up = False
        self._requires_secrets = isinstance(inventory, Path)
        self._uses_proxy = uses_proxy
        self._copies_secrets = copies_secrets
        self._stages = stages
        self._bundle = bundle
        self._planned: list[Fields] = []
        self._written: list[Fields] = []
        if isinstance(inventory, Path):
            inventory = load(inventory, uses_proxy=uses_proxy, copies_secrets=copies_secrets)
        self.context = self._context_of(inventory)
        ask_passwords(options)

    def reload(self) -> None:
        """Read the inventory and the cluster's state again, without repeating warnings or questions."""
        cluster = load_inventory(
            self.cluster.path,
            require_secrets=self._requires_secrets,
            uses_proxy=self._uses_proxy,
            copies_secrets=self._copies_secrets,
        )
        self.context = replace(self._context_of(cluster), open_apis=self.context.open_apis)

    def catch_up(self, *, only_if_behind: bool = False) -> Record | None:
        """Fetch what other control machines have changed. Operations need not, because their survey does it."""
        from mesosctl.inspection.catch_up import catch_up, is_behind

        self._leave_namesake()
        if only_if_behind and (self._has_caught_up or not is_behind(self.cluster)):
            return None
        self._has_caught_up = True
        if newest := catch_up(self.cluster):
            self.reload()
        return newest

    def _leave_namesake(self) -> None:
        from mesosctl.inspection.catch_up import leave_namesake

        if note := leave_namesake(self.cluster):
            self.warn(f"note: {note}")
            self.reload()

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
        view: View[P, R],
        *,
        yes: bool,
        dry_run: bool,
        accepted: Collection[str] = (),
    ) -> ExitCode:
        """Perform an operation, and show it through a view; see `runner.perform`."""
        presenter = Presenter(view, dry_run=dry_run, shared_fields=lambda: self._fields(dry_run=dry_run))
        with presenter.reporting_errors():
            if view.needs_operator and not (yes or dry_run):
                questions.require_operator(f"add {view.yes_option}, or --dry-run")
            self._identify(dry_run=dry_run)

            context = replace(self.context, diff=view.diff or dry_run, accepted=Accepted(accepted))
            done = runner.perform(operation, context, dry_run=dry_run, yes=yes, show=presenter.show_plan)
            presenter.show_result(done.plan, done.outcome)
        return presenter.conclude()

    def _identify(self, *, dry_run: bool) -> None:
        self._leave_namesake()
        # The survey needs the name and the host keys, which the servers may know.
        if self.cluster.origins.is_unnamed or not all(host.host_keys for host in self.cluster.hosts):
            self.catch_up(only_if_behind=True)
        if not dry_run and not self._is_named:
            self._is_named = True
            name_cluster(self.cluster.name, self.cluster.path)

    def _fields(self, *, dry_run: bool) -> Fields:
        fields: Fields = {"cluster": self.cluster.name}
        # Plans count only in a dry run: otherwise the real run follows.
        if runs := self._planned if dry_run else self._written:
            fields["runs"] = runs
        return fields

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

    @contextmanager
    def run(self, action: str) -> Iterator[Run]:
        """A read-only `Run` on the selected hosts. Ctrl-C ends the body, and the run's report says `interrupted`."""
        self.catch_up(only_if_behind=True)
        with replace(self.context, action=action).run() as run:
            try:
                yield run
                look_at_certificates(run)
            except KeyboardInterrupt:
                run.report.interrupted = True

    def look_at_certificates(self) -> None:
        """For the warning of their expiry, in a command that has no `run` of its own."""
        with replace(self.context, action="look at").run() as run:
            look_at_certificates(run)

    def status(self) -> ClusterStatus:
        """Ask the hosts what runs on them."""
        from mesosctl.inspection.status import gather, with_disasters

        with self.run("status") as run:
            status = with_disasters(run, gather(run))
        if run.report.interrupted:
            raise KeyboardInterrupt
        if not self._has_caught_up and self._has_learned_more(status):
            return self.status()
        return status

    def _has_learned_more(self, status: ClusterStatus) -> bool:
        """A colleague may have rotated the secrets, or followed a host to a new address."""
        if status.out_of_date:
            return self.catch_up() is not None
        if status.is_working or not any(host.place for host in self.cluster.hosts):
            return False

        asked_at = [host.address for host in self.cluster.hosts]
        self.catch_up()
        return asked_at != [host.address for host in self.cluster.hosts]

    def watch(
        self, title: str, hosts: Sequence[str], stages: Sequence[Stage], *, quiet: bool
    ) -> AbstractContextManager[ReportListener]:
        return display.watch(title, hosts, stages, self.options, quiet=quiet)

    def ran(self, report: Report, *, writes: bool) -> None:
        if envelope.is_requested():
            runs = self._written if writes else self._planned
            runs.append(summary.document(report))  # now, because the operation may add later runs to this report

    def say(self, text: str) -> None:
        echo(text, wrap=True)

    def warn(self, text: str) -> None:
        echo(text, wrap=True, err=True)

    def confirm(self, question: str, answer: str) -> None:
        questions.confirm(questions.about(self.cluster.name, question), answer)


def ask_passwords(options: RunOptions) -> None:
    """Ask now for the passwords of -k and -K, instead of when a host wants them."""
    fix = "set it in the inventory: ssh.password or ssh.sudo_password, as env:NAME or file:PATH"
    typed = current_prompts().typed_ahead
    if options.ask_login and Purpose.LOGIN not in typed:
        typed[Purpose.LOGIN] = questions.ask_secret("login password", fix=fix)
    if options.ask_sudo and Purpose.SUDO not in typed:
        typed[Purpose.SUDO] = questions.ask_secret("sudo password", fix=fix)


def load(
    inventory: Path, *, require_secrets: bool = True, uses_proxy: bool = True, copies_secrets: bool = True
) -> Cluster:
    """The cluster of an inventory, its warnings printed to standard error. Raises InvalidInventory."""
    loaded = read(inventory, require_secrets=require_secrets, uses_proxy=uses_proxy, copies_secrets=copies_secrets)
    if loaded.cluster is None:
        raise InvalidInventory(inventory, loaded.problems)
    for warning in loaded.warnings:
        echo(str(warning), wrap=True, err=True)
    return loaded.cluster

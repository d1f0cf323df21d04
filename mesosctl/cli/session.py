"""The session of a command that works on hosts. It connects the command line to the operations.

A command such as `bootstrap` (`setup/bootstrap.py`) does three things:

1. It creates a `Session`. That reads the inventory, applies --limit and asks for passwords. Hosts are contacted only
   if the cluster seems to have a new name.
2. It creates an operation, which decides what to change, and a view (`view.py`), which decides what to print.
3. It passes both to `Session.perform`, and returns the exit code. `perform` calls the runner (`operations/runner.py`),
   which locks the hosts, gathers their facts, plans, checks, asks and applies.

Operations never print or ask by themselves. They call the methods of `Events`, and the session implements those methods
with the terminal. A command that only reads has no operation, and uses `Session.run` or `Session.status`.

Catching up
-----------
Several operators may manage one cluster, each from their own machine. So the hosts of ZooKeeper and the masters keep a
shared record of the cluster. To *catch up* is to fetch that record, and so learn what was changed from other machines.

Errors and Ctrl-C
-----------------
A MesosctlError propagates to `main` (`__init__.py`), which prints the error and exits with its code.

Ctrl-C undoes nothing, and the exit code is 130. What else happens depends on the moment:

- While hosts work through their steps, Ctrl-C stops that run, and the run's report says `interrupted`. `bootstrap`
  returns that report like any other, so its view prints a summary of what was done until then.
- At any other time, such as at the confirmation prompt, the exception propagates to `main`, and `main` prints
  "mesosctl: interrupted".

Either way the runner releases the locks and completes the audit log. Running the command again continues the work.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import replace
from pathlib import Path

from mesosctl.cli import envelope, questions
from mesosctl.cli.common import RunOptions
from mesosctl.cli.output import display, summary
from mesosctl.cli.output.failures import format_failures
from mesosctl.cli.output.setting_changes import show_setting_changes
from mesosctl.cli.proxy_questions import ProxyQuestions
from mesosctl.cli.screen import Fields, echo, print_cluster_name
from mesosctl.cli.view import Presenter, View
from mesosctl.engine.limit import Limit, parse
from mesosctl.engine.renamed_cluster import FolderChange, finish_renaming, follow_renaming
from mesosctl.engine.run import Options, Run
from mesosctl.errors import ExitCode
from mesosctl.facts import Facts
from mesosctl.inventory import edit
from mesosctl.inventory.load import load_inventory, read
from mesosctl.inventory.proxy_credentials import ProxyCredentials
from mesosctl.inventory.resolve import resolve_cluster
from mesosctl.model import Cluster, DeclaredCluster, Host
from mesosctl.model.applied_settings import SettingChange
from mesosctl.model.record import Record
from mesosctl.model.report import HostFailure, Report, ReportListener
from mesosctl.operations import runner
from mesosctl.operations.base import Operation, Outcome, Plan
from mesosctl.operations.context import ClusterReader
from mesosctl.operations.events import Events, PlanOutdated
from mesosctl.operations.proxy_gate import LoginRefusal
from mesosctl.problems.accepted import Accepted
from mesosctl.problems.refusals import SafetyRefusal
from mesosctl.settings.problem import InvalidInventory
from mesosctl.support import user_files, work_clock
from mesosctl.tasks import STAGES, Stage
from mesosctl.transport.logins.prompts import Purpose, current_prompts
lazy from mesosctl.engine.catch_up import catch_up, is_cache_incomplete, separate_state_folder
lazy from mesosctl.inspection.status import status as status_status
lazy from mesosctl.inspection.status.status import ClusterStatus, with_disasters

STAGE_NAMES = tuple(stage.name for stage in STAGES)


class Session(Events):
    """One command's work with a cluster. Creating it raises InvalidInventory or UsageError for bad input.

    Args:
        inventory: The path of the inventory, or a cluster that is already loaded. With a path, the inventory's
            warnings are printed.
        options: The options that all commands on hosts have, such as --limit.
        stages: The names of stages (phases of the installation) that --limit accepts, besides hosts and roles.
        bundle: An archive of software to install from, instead of the archive that the inventory names.
        uses_proxy: Whether the command uses the HTTP proxy. If so, a missing password is asked for, or is an error.
        copies_secrets: Whether the command copies the inventory's secrets to hosts. If not, secrets that have no
            other purpose need not be available.
    """

    def __init__(
        self,
        inventory: Path | DeclaredCluster,
        options: RunOptions,
        *,
        stages: Sequence[str] = (),
        bundle: Path | None = None,
        uses_proxy: bool = True,
        copies_secrets: bool = True,
    ) -> None:
        self.options = options
        self._requires_secrets = isinstance(inventory, Path)
        self._requires_proxy_password = uses_proxy and not questions.is_attended()
        self._copies_secrets = copies_secrets
        self._stages = stages
        self._bundle = bundle

        self._former_state_dir: Path | None = None
        self._proxy_questions = ProxyQuestions()
        self._proxy_credentials: ProxyCredentials | None = None
        self._may_offer_inventory = False
        self._has_printed_name = False
        self._has_caught_up = False
        self._dry_run_documents: list[Fields] = []
        self._real_run_documents: list[Fields] = []

        if isinstance(inventory, Path):
            inventory = load_and_print_warnings(
                inventory, uses_proxy=self._requires_proxy_password, copies_secrets=copies_secrets
            )
        self.context = self._create_context(resolve_cluster(inventory))
        ask_passwords(options)

        proxy = self.cluster.proxy
        if uses_proxy and self._requires_secrets and proxy.username and proxy.lacks_password:
            self.set_proxy_user(proxy.username)
        self._change_state_folder(follow_renaming(self.cluster))

    @property
    def cluster(self) -> Cluster:
        return self.context.cluster

    @property
    def limit(self) -> Limit:
        return self.context.limit

    def perform[P: Plan, R: Outcome](
        self,
        operation: Operation[P, R],
        view: View[P, R],
        *,
        yes: bool,
        dry_run: bool,
        accepted: Collection[str] = (),
    ) -> ExitCode:
        """Perform an operation, show it through a view, and return the command's exit code.

        With `yes` the operator is not asked, and with `dry_run` only the plan is shown. `accepted` has the ids of the
        safety checks that --accept overrides. Raises MesosctlError and KeyboardInterrupt.
        """
        presenter = Presenter(view, dry_run=dry_run, shared_fields=lambda: self._collect_fields(dry_run=dry_run))
        with presenter.reporting_errors():
            # A script that lacks --yes should fail now, and not after every host has been contacted.
            if view.needs_operator and not (yes or dry_run):
                questions.require_operator(f"add {view.yes_option}, or --dry-run")
            self._identify_cluster(dry_run=dry_run)

            def attempt() -> runner.Performed[P, R]:
                context = replace(self.context, diff=view.diff or dry_run, accepted=Accepted(accepted))
                # The runner calls `show` with the checked plan, just before it asks the operator.
                return runner.perform(operation, context, dry_run=dry_run, yes=yes, show=presenter.show_plan)

            self._may_offer_inventory = not (yes or dry_run)
            started = work_clock.read()
            done = attempt() if yes else self._repeat_after_corrections(attempt)
            if done.report:
                # The operator has also waited for the checks before and after the runs, and for earlier attempts.
                done.report.seconds = work_clock.read() - started

            if self._former_state_dir and not dry_run:
                self._change_state_folder(finish_renaming(self.cluster))
            presenter.show_result(done.plan, done.outcome)
        return presenter.conclude()

    def set_proxy_user(self, username: str) -> None:
        """Log in to the proxy as this user. Ask for the password if it is missing, or raise UsageError."""
        self._proxy_credentials = self._proxy_questions.complete_credentials(self.cluster.proxy, username)
        self.reload()

    def _repeat_after_corrections[P: Plan, R: Outcome](
        self, attempt: Callable[[], runner.Performed[P, R]]
    ) -> runner.Performed[P, R]:
        """Make the attempt. Repeat it after an edit of the inventory, or with other credentials for the proxy."""
        while True:
            try:
                return attempt()
            except PlanOutdated:
                self.reload()
            except SafetyRefusal as error:
                refusal = next((problem for problem in error.refusals if isinstance(problem, LoginRefusal)), None)
                if not refusal:
                    raise
                self._proxy_credentials = self._proxy_questions.ask_after_refusal(self.cluster.proxy, str(refusal))
                if not self._proxy_credentials:
                    raise
                self.reload()

    def _identify_cluster(self, *, dry_run: bool) -> None:
        """Make sure that this machine knows the cluster's name and its SSH host keys. Print the name unless
        `dry_run`.
        """
        self._ensure_own_state_folder()

        # Gathering facts needs the cluster's name and the hosts' SSH keys. `origins.is_unnamed` means that the
        # inventory has no name for the cluster yet. Try to get a missing name or key from the servers, and
        # confirm an old edition of the defaults.
        origins = self.cluster.origins
        if origins.is_unnamed or origins.has_old_values or not all(host.host_keys for host in self.cluster.hosts):
            self.catch_up(only_if_behind=True)

        if not dry_run and not self._has_printed_name:
            self._has_printed_name = True
            print_cluster_name(self.cluster.name, self.cluster.path)

    def _collect_fields(self, *, dry_run: bool) -> Fields:
        """Return the fields that the session adds to the JSON or YAML document that --output asks for."""
        fields: Fields = {"cluster": self.cluster.name}

        # A command without --dry-run may also make a dry run, in order to show its plan before it asks. The document of
        # such a command omits that dry run, and lists only the real runs.
        runs = self._dry_run_documents if dry_run else self._real_run_documents
        if runs:
            fields["runs"] = runs
        return fields

    def reload(self) -> None:
        """Read the inventory and the cluster's state again, without repeating warnings or questions."""
        cluster = load_inventory(
            self.cluster.path,
            require_secrets=self._requires_secrets,
            uses_proxy=self._requires_proxy_password,
            copies_secrets=self._copies_secrets,
            state_dir=self._former_state_dir,
        )
        self.context = replace(self._create_context(resolve_cluster(cluster)), open_apis=self.context.open_apis)

    def catch_up(self, *, only_if_behind: bool = False, server_facts: dict[str, Facts] | None = None) -> Record | None:
        """Ask the servers what was changed from other machines, and read the inventory again.

        Return the servers' record of the cluster, or None if the servers were not asked or did not answer.

        This machine caches the record. With `only_if_behind`, the servers are asked at most once in a session, and only
        if the cached record is evidently incomplete. If `server_facts` is given, the servers' facts are added to it.
        """
        self._ensure_own_state_folder()
        if only_if_behind and (self._has_caught_up or not is_cache_incomplete(self.cluster)):
            return None

        self._has_caught_up = True
        if newest := catch_up(self.cluster, server_facts):
            self.reload()
        return newest

    def catch_up_with_facts(self) -> Mapping[str, Facts]:
        """Catch up, and return the servers' facts. Return none if they were gathered for an outdated cluster."""
        facts: dict[str, Facts] = {}
        previous_cluster = self.cluster
        self.catch_up(server_facts=facts)
        return facts if self.cluster == previous_cluster else {}

    def _change_state_folder(self, change: FolderChange | None) -> None:
        if not change:
            return
        if change.note:
            self.warn(f"note: {change.note}")
        self._former_state_dir = change.state_dir
        self.reload()

    def _ensure_own_state_folder(self) -> None:
        """Make sure that the cluster does not share its local folder of keys and passwords with another cluster.

        Two clusters end up with the same folder if they have the same name. In that case, this cluster gets a new
        folder.
        """
        if note := separate_state_folder(self.cluster):
            self.warn(f"note: {note}")
            self.reload()

    def _create_context(self, cluster: Cluster) -> ClusterReader:
        """Return the object through which an operation reaches the cluster, and reports its events to this session."""
        options = self.options
        if self._bundle:
            cluster = replace(cluster, bundle=self._bundle)
        if self._proxy_credentials:
            cluster = self._proxy_credentials.apply_to(cluster)
        return ClusterReader(
            cluster=cluster,
            limit=parse(options.limit, cluster, self._stages),
            options=Options(parallel=options.parallel, host_timeout=options.timeout, step_timeout=options.step_timeout),
            events=self,
            proxy_credentials=self._proxy_credentials,
        )

    def ask_for_logins(self) -> None:
        """Log in to the selected hosts, so that every password is asked for now, and then turn prompts off.

        This is for a command that takes over the terminal afterwards, for example with a progress bar.
        """
        prompts = current_prompts()
        # There is nothing to do if there is no terminal to ask at, and no password was typed in advance (`typed_ahead`)
        # because of -k or -K.
        if not (prompts.terminal or prompts.typed_ahead):
            return

        def become_root(host: Host) -> None:
            # `run` is opened below. Running any command as root triggers the prompts for the login and for sudo.
            run.connection(host).run("true; exit\n", lambda line: None, timeout=self.options.timeout)

        with replace(self.context, action="log in to").open_run() as run:
            run.on_hosts("login", run.hosts, become_root)
        prompts.terminal = None

    @contextmanager
    def run(self, action: str) -> Iterator[Run]:
        """Open a read-only `Run` on the selected hosts.

        Ctrl-C ends the `with` block without an exception, so that the command can print what it has learned. The run's
        report then says `interrupted`.
        """
        self.catch_up(only_if_behind=True)
        with replace(self.context, action=action).open_run() as run:
            try:
                yield run
            except KeyboardInterrupt:
                run.report.interrupted = True

    def status(self) -> ClusterStatus:
        """Ask the hosts what runs on them. If this machine turns out to be out of date, catch up and ask again."""
        with self.run("status") as run:
            # If the cluster is unhealthy, `with_disasters` adds whether ZooKeeper has lost its data or its quorum.
            status = with_disasters(run, status_status.gather_status(run))
        if run.report.interrupted:
            raise KeyboardInterrupt

        if not self._has_caught_up and self._catch_up_after_status(status):
            return self.status()
        return status

    def _catch_up_after_status(self, status: ClusterStatus) -> bool:
        """Catch up if the status suggests that this machine is out of date. Return whether to fetch the status again.

        Someone on another machine may have rotated the cluster's secrets, or recorded a host's new address.
        """
        if status.out_of_date:
            return self.catch_up() is not None

        # The cluster may seem broken only because this machine has an old address for a host. That cannot happen if all
        # addresses come directly from the inventory. `host.place` is set if the host's address was looked up instead.
        if status.is_working or not any(host.place for host in self.cluster.hosts):
            return False

        previous_addresses = [host.address for host in self.cluster.hosts]
        self.catch_up()
        return previous_addresses != [host.address for host in self.cluster.hosts]

    # The methods below implement `Events`. Through them, an operation reaches the terminal.

    def watch(
        self, title: str, hosts: Sequence[str], stages: Sequence[Stage], *, quiet: bool
    ) -> AbstractContextManager[ReportListener]:
        return display.watch(title, hosts, stages, self.options, quiet=quiet)

    def on_run_finished(self, report: Report, *, may_change_hosts: bool) -> None:
        """Keep the report of a finished run for the command's JSON or YAML document, if one was requested."""
        if envelope.is_requested():
            runs = self._real_run_documents if may_change_hosts else self._dry_run_documents
            # Convert the report now, because the operation may add the results of later runs to the same report.
            runs.append(summary.build_document(report))

    def say(self, text: str) -> None:
        echo(text, wrap=True)

    def warn(self, text: str) -> None:
        echo(text, wrap=True, err=True)

    def show_failures(self, headline: str, failures: Mapping[str, HostFailure]) -> None:
        self.warn(f"\n{headline}")
        for line in format_failures(failures, verbose=self.options.verbose):
            self.warn(f"  {line}")

    def show_setting_changes(self, since: str, changes: Sequence[SettingChange]) -> None:
        show_setting_changes(f"\nSettings changed since the run of {since}", changes)

    def offer(self, question: str) -> bool:
        return questions.offer(question)

    def offer_inventory(self, question: str, text: bytes) -> None:
        before = user_files.read_bytes(self.cluster.path, user_files.SETTINGS)
        if not (self._may_offer_inventory and questions.offer(question)):
            return

        # The operator may have edited the file while the question was open.
        if user_files.read_bytes(self.cluster.path, user_files.SETTINGS) == before:
            edit.write(self.cluster.path, text)
        raise PlanOutdated(f"{self.cluster.path.name} was edited, so the plan is made again")

    def confirm(self, question: str, answer: str) -> None:
        questions.confirm(questions.add_cluster_name(self.cluster.name, question), answer)


def ask_passwords(options: RunOptions) -> None:
    """Prompt for the passwords that -k (login) and -K (sudo) ask for, before any host needs them."""
    fix = "set it in the inventory: ssh.password or ssh.sudo_password, as env:NAME or file:PATH"
    typed = current_prompts().typed_ahead
    if options.ask_login and Purpose.LOGIN not in typed:
        typed[Purpose.LOGIN] = questions.ask_secret("login password", fix=fix)
    if options.ask_sudo and Purpose.SUDO not in typed:
        typed[Purpose.SUDO] = questions.ask_secret("sudo password", fix=fix)


def load_and_print_warnings(
    inventory: Path, *, require_secrets: bool = True, uses_proxy: bool = True, copies_secrets: bool = True
) -> DeclaredCluster:
    """Read an inventory, print its warnings to standard error, and return its cluster. Raises InvalidInventory."""
    loaded = read(inventory, require_secrets=require_secrets, uses_proxy=uses_proxy, copies_secrets=copies_secrets)
    if loaded.cluster is None:
        raise InvalidInventory(inventory, loaded.problems)
    for warning in loaded.warnings:
        echo(str(warning), wrap=True, err=True)
    return loaded.cluster

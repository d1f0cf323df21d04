"""Runs the acceptance checks of `mesosctl verify` on the hosts of an inventory, with pytest.

The tests are the *shipped* checks in the folder `suite/`, plus the user's own tests from `--suite`. Each test runs for
one *place*. A place is the name of a host, or `WHOLE_CLUSTER` for a test of the cluster as a whole.

The tests are collected once for all places. pytest keeps its state in the process, so it cannot run tests in parallel
threads. The tests of each place therefore run in a forked copy of the collecting process. That process first runs the
shipped checks of its place at the same time (`rounds.py`). It then lets pytest run the remaining tests in order,
such as the user's. The SSH connections stay in the main process (`cluster_access.py`).
"""

import inspect
import io
import os
import sys
from collections.abc import Callable, Generator, Mapping, Sequence
from concurrent.futures import Future, wait
from contextlib import closing, redirect_stderr, redirect_stdout, suppress
from dataclasses import dataclass
from functools import partial
from importlib.resources import as_file, files
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest

from mesosctl.engine.failure_causes import to_host_failure
from mesosctl.errors import MesosctlError, UsageError
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Role
from mesosctl.model import Host as Node
from mesosctl.settings.mask import Mask
from mesosctl.transport import TransportError
from mesosctl.verify.chapters import list_omissions
from mesosctl.verify.checks import CHAPTERS, MARK
from mesosctl.verify.cluster_access import ClusterAccess
from mesosctl.verify.fixtures import Fixtures, get_tested_host_name
from mesosctl.verify.masking import ReportMask
from mesosctl.verify.outcomes import get_chapter_title, read_outcome, read_skip_reason
from mesosctl.verify.process_pool import ProcessPool, list_open_channels
from mesosctl.verify.results import WHOLE_CLUSTER, CheckOutcome, Omission, VerifyResult
from mesosctl.verify.rounds import FinishedCheck
from mesosctl.verify.unmatched import explain_unmatched

PLAIN_OPTIONS = ("-p", "no:cacheprovider", "-p", "no:doctest", "--capture=no", "--color=no")
"""Options that keep pytest from writing a cache, collecting doctests, capturing output and using colours."""
EXPLANATION_OPTIONS = ("--tb=short", "-o", "verbosity_assertions=2")
"""Options for how pytest explains a failure.

The short traceback style is used because the long style prints every argument of a test, including the whole `Cluster`
object. The verbosity keeps pytest from shortening values, because only a complete secret is reliably masked.
"""
SHIPPED_ONLY_OPTIONS = ("-p", "no:unraisableexception")
"""Options for a run without the user's tests. That plugin ends a run with full garbage collections, which are slow."""
HOSTS_PER_CPU = 4
"""How many hosts are checked at the same time for each CPU. Most of a check's time is spent waiting for the network."""


@dataclass(frozen=True, slots=True)
class Selection:
    """Selects the checks to run."""

    hosts: tuple[Node, ...]
    role: Role | None = None
    """If set, only the checks for this role run."""
    keyword_expression: str = ""
    """pytest's `-k`: an expression for the names of tests, modules and hosts."""
    folders: tuple[Path, ...] = ()
    """Folders with additional tests of the user's own."""


def run(
    cluster: Cluster,
    selection: Selection,
    *,
    parallel: int,
    tell: Callable[[VerifyResult], None],
    known_facts: Mapping[str, Facts] | None = None,
) -> list[Omission]:
    """Run the checks, on up to `parallel` hosts at a time, and return what was not checked.

    `tell` is called with each host's result as soon as that host is done, and finally with the result for the whole
    cluster. A host without checks is skipped. The checks of the whole cluster run only if all hosts are selected and at
    least one of them responds. The hosts in `known_facts` are not asked for their facts again.

    Raises UsageError for an invalid expression or folder, and MesosctlError if the suite cannot run.
    """
    for folder in selection.folders:
        _refuse_tests_of_mesosctl(folder)

    # If installed plugins were loaded, testinfra's own plugin would test this machine.
    os.environ["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"
    # These variables are meant for the user's own test runs, and could deselect checks.
    for name in ("PYTEST_ADDOPTS", "PYTEST_PLUGINS"):
        os.environ.pop(name, None)

    keyword_options = ["-k", selection.keyword_expression] if selection.keyword_expression else []
    folders = [str(folder.resolve()) for folder in selection.folders]
    with as_file(files("mesosctl.verify").joinpath("suite")) as suite:
        plugin = Plugin(cluster, selection, suite, parallel=parallel, tell=tell, known_facts=known_facts)
        options = ["-c", os.devnull, f"--rootdir={suite}", *PLAIN_OPTIONS, *EXPLANATION_OPTIONS, *keyword_options]
        if not folders:
            options += SHIPPED_ONLY_OPTIONS

        # pytest's own report is discarded by redirecting the output. The plugin that prints the report cannot simply be
        # turned off, because pytest 8 then explains no failed comparison.
        with redirect_stdout(io.StringIO()), redirect_stderr(io.StringIO()) as pytest_stderr:
            try:
                status = pytest.main([str(suite), *folders, *options], [plugin, plugin.report_mask])
            # pytest does not catch a skip in a folder's topmost conftest.
            except pytest.skip.Exception as skipped:
                reason = f"--suite cannot be loaded: its conftest skips itself: {plugin.report_mask(str(skipped))}"
                raise UsageError(reason, fix="move the skip into the test modules") from None

    if status is pytest.ExitCode.INTERRUPTED:
        raise KeyboardInterrupt
    if status is pytest.ExitCode.USAGE_ERROR:
        message = pytest_stderr.getvalue().strip().removeprefix("ERROR: ")
        # pytest reads the `-k` expression only after collecting. So an error after collecting is about the expression,
        # and an error before that is about the user's folder.
        if plugin.has_collected:
            raise UsageError(message, fix="use words joined by and, or, not")
        fix = "correct that file, or choose another folder"
        raise UsageError(f"--suite cannot be loaded:\n{plugin.report_mask(message)}", fix=fix)

    if plugin.pytest_errors:
        raise MesosctlError("the suite cannot run:\n" + plugin.report_mask("\n".join(plugin.pytest_errors)))
    if plugin.error:
        raise plugin.error
    return plugin.list_omissions()


def _refuse_tests_of_mesosctl(folder: Path) -> None:
    """Raise UsageError if `folder` is a git clone of mesosctl, or the `tests` folder of such a clone.

    mesosctl's own unit and integration tests do not check the user's cluster, and some of them start local test
    clusters.
    """
    resolved = folder.resolve()
    clone = resolved.parent if resolved.name == "tests" else resolved
    if (clone / "mesosctl" / "verify" / "suite").is_dir() and (clone / "tests" / "unit").is_dir():
        raise UsageError(
            f"--suite {folder}: this folder has the tests of mesosctl itself, not tests of a cluster",
            fix="put your tests into a folder of their own, such as acceptance/",
        )


class Plugin(Fixtures):
    """A pytest plugin that replaces pytest's test loop, and runs the tests of each host in a separate process.

    The tests of the whole cluster run last, and only if all hosts are selected. `suite` is the folder of the shipped
    checks. Up to `parallel` hosts are checked at a time. The callback `tell` gets each host's result, and finally the
    result for the whole cluster.
    """

    def __init__(
        self,
        cluster: Cluster,
        selection: Selection,
        suite: Path,
        *,
        parallel: int,
        tell: Callable[[VerifyResult], None],
        known_facts: Mapping[str, Facts] | None,
    ) -> None:
        super().__init__(cluster, selection.hosts, selection.role, parallel=parallel)
        self._selection = selection
        self._suite = suite
        self._known_facts = known_facts
        self._parallel = parallel
        self._report_result = tell
        self._mask = Mask(cluster)
        """Hides whole secrets in connection errors."""
        self.report_mask = ReportMask(cluster)
        """Hides secrets, and fragments of them, in what pytest reports."""
        self._stdout = sys.stdout
        """The real standard output. The user's tests print to it, while pytest's own report is discarded."""
        self._ssh_channels = list_open_channels()
        """The sockets and pipes that are open before any module of the user's is imported."""

        self._collected: list[pytest.Item] = []
        """All tests, whether or not they are selected."""
        self._selected_checks: set[str] = set()
        """The names of the shipped checks that are to run."""
        self._compared_hosts: list[str] = []
        """The names of the hosts whose managed files are compared."""
        self._shipped_outcomes: list[CheckOutcome] = []
        """The outcomes of the shipped checks on all hosts, without the outcomes of the user's tests."""
        self._user_test_omissions: list[Omission] = []
        """The user's modules that skip themselves, and the user's tests that apply to no host."""

        self._reports: list[pytest.TestReport] = []
        """The reports of the running test. Used only in a host's process."""
        self._failure: TransportError | None = None
        """The connection error that ended the host's checks early. Used only in a host's process."""

        self.has_collected = False
        self.pytest_errors: list[str] = []
        """The errors that stopped pytest itself."""
        self.error: MesosctlError | None = None
        """The error that stopped this plugin."""

    def list_omissions(self) -> list[Omission]:
        """Return what was not checked: first the omissions of shipped checks, then the omissions of the user's
        tests.
        """
        omissions = list_omissions(
            self._cluster, self._selected_checks, self._shipped_outcomes, compared=self._compared_hosts
        )
        # All cases of a parametrized test give the same omission, so drop the duplicates.
        return [*omissions, *dict.fromkeys(self._user_test_omissions)]

    @pytest.hookimpl(wrapper=True)
    def pytest_make_collect_report(
        self, collector: pytest.Collector
    ) -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
        report = yield
        if report.skipped:
            reason = self.report_mask(read_skip_reason(report)).strip().partition("\n")[0]
            self._user_test_omissions.append(Omission(self._format_path(collector.path), reason))
        return report

    def pytest_itemcollected(self, item: pytest.Item) -> None:
        self._collected.append(item)

    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        """Sort the tests by chapter, in the order of `CHAPTERS`. Tests of other chapters come last."""
        self.has_collected = True
        order = {chapter: number for number, chapter in enumerate(CHAPTERS)}
        items.sort(key=lambda item: order.get(get_chapter_title(item), len(order)))

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.failed:
            self.pytest_errors.append(report.longreprtext)

    def pytest_internalerror(self, excrepr: object) -> None:
        self.pytest_errors.append(str(excrepr))

    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        """Run the tests that apply to the selected hosts, unless collecting them has failed.

        Always returns True, which tells pytest not to run its own test loop.
        """
        if self.pytest_errors:
            return True

        # Pick the tests that apply, and record each user's test that applies to no host. `session.items` no longer has
        # the tests that `-k` excludes, so excluded tests are not recorded by mistake.
        items = []
        for item in session.items:
            if self.is_wanted(item):
                items.append(item)
            elif not self._is_shipped(item):
                self._record_unmatched(item)

        try:
            for folder in self._selection.folders:
                self._require_tests_in(folder, items)
            with redirect_stdout(self._stdout):
                self._run_tests(items)
        except MesosctlError as error:
            self.error = error
        return True

    def pytest_runtest_makereport(self, call: pytest.CallInfo[None]) -> None:
        """Record a lost connection, which ends a host's tests.

        The checks of the whole cluster continue despite such errors.
        """
        if self._tested_host_name != WHOLE_CLUSTER and call.excinfo and isinstance(call.excinfo.value, TransportError):
            self._failure = call.excinfo.value

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if not self._failure and (report.when == "call" or not report.passed):
            self._reports.append(report)

    def _record_unmatched(self, item: pytest.Item) -> None:
        """Record an omission for a user's test that applies to no host.

        Nothing is recorded if the test would apply without the options `--limit` and `--role`.
        """
        assert isinstance(item, pytest.Function)
        if reason := explain_unmatched(item, self._cluster):
            self._user_test_omissions.append(Omission(f"{self._format_path(item.path)}::{item.originalname}", reason))

    def _format_path(self, path: Path) -> str:
        """Return the path of a user's module, beginning with the name of its `--suite` folder."""
        for folder in map(Path.resolve, self._selection.folders):
            if path.is_relative_to(folder):
                return str(path.relative_to(folder.parent))
        return str(path)

    def _require_tests_in(self, folder: Path, selected: Sequence[pytest.Item]) -> None:
        """Raise MesosctlError if a folder has no tests, or if none of its tests is `selected`.

        The second case is no error if `--role`, `-k` or `--limit` narrows the run.
        """
        resolved = folder.resolve()
        if not any(item.path.is_relative_to(resolved) for item in self._collected):
            fix = "pytest finds functions named test_… in files named test_….py, unless the file skips itself"
            raise MesosctlError(f"--suite {folder}: the folder has no tests", fix=fix)

        is_narrowed = self._role or self._selection.keyword_expression or len(self._nodes) < len(self._cluster.hosts)
        if not is_narrowed and not any(item.path.is_relative_to(resolved) for item in selected):
            fix = "compare their @check and testinfra_hosts with the roles in the inventory"
            raise MesosctlError(f"--suite {folder}: none of the folder's tests applies to this cluster", fix=fix)

    def _run_tests(self, items: Sequence[pytest.Item]) -> None:
        """Run the tests of all hosts in parallel, and then the tests of the whole cluster."""
        items_by_place: dict[str, list[pytest.Item]] = {}
        for item in items:
            items_by_place.setdefault(get_tested_host_name(item), []).append(item)
        hosts = [place for place in items_by_place if place != WHOLE_CLUSTER]

        def check_place(place: str, access: ClusterAccess) -> tuple[VerifyResult, list[CheckOutcome]]:
            self._access = access
            return self._check_place(place, items_by_place[place])

        def check_places(places: Sequence[str]) -> list[VerifyResult]:
            results = []
            for result, outcomes in pool.map(places):
                self._shipped_outcomes += outcomes
                self._report_result(result)
                results.append(result)
            return results

        size = max(1, min(self._parallel, len(hosts), HOSTS_PER_CPU * (os.cpu_count() or 1)))
        pool = ProcessPool(check_place, self._access, size=size, private_channels=self._ssh_channels)
        with closing(self._access), closing(pool):
            try:
                background_work = self._start_background_work(items)
                host_results = check_places(hosts)
                is_any_host_up = not hosts or any(not result.failure for result in host_results)
                if WHOLE_CLUSTER in items_by_place and is_any_host_up:
                    check_places([WHOLE_CLUSTER])
                wait(background_work)
            except BaseException:
                self._access.interrupt()
                raise

    def _start_background_work(self, items: Sequence[pytest.Item]) -> list[Future[Any]]:
        """Begin the work of the checks that take longest, so that it overlaps with the other checks."""
        checks = [item for item in items if isinstance(item, pytest.Function) and self._is_shipped(item)]
        self._selected_checks = {item.originalname for item in checks}
        started: list[Future[Any]] = []

        # The files that mesosctl manages are compared for all hosts in a single dry run.
        self._compared_hosts = [get_tested_host_name(item) for item in items if _uses(item, "file_comparison")]
        if self._compared_hosts:
            hosts = list(map(self._cluster.host, self._compared_hosts))
            started.append(self._access.start_comparing_files(hosts, self._known_facts))

        # The proxy is tested for all hosts together, so that only one of them tries a wrong password.
        if proxy_hosts := [get_tested_host_name(item) for item in items if _uses(item, "proxy_result")]:
            started.append(self._access.start_testing_proxy(proxy_hosts))

        # A user's test may look for unknown processes or ports, and must not meet a probe's task. So if there are such
        # tests, the probe starts only when its own check asks for it.
        if len(checks) == len(items) and any(_uses(item, "agent_probes") for item in checks):
            started.append(self._access.start_probing_agents())
        return started

    def _check_place(self, place: str, items: Sequence[pytest.Item]) -> tuple[VerifyResult, list[CheckOutcome]]:
        """Run the tests of one host, or of the whole cluster. This is called in a forked process.

        Returns the result with all outcomes, and a separate list with only the outcomes of shipped checks.
        """
        self._tested_host_name = place
        finished_checks = self._run_independent_checks(items)
        remaining = [item for item in items if item not in finished_checks]
        next_items = dict(pairwise(remaining))

        outcomes, check_outcomes = [], []
        for item in items:
            self._reports = []
            if item in finished_checks:
                self._report_finished_check(item, finished_checks[item])
            else:
                item.config.hook.pytest_runtest_protocol(item=item, nextitem=next_items.get(item))

            if self._reports:
                is_shipped = self._is_shipped(item)
                outcome = read_outcome(item, self._reports, is_shipped=is_shipped, mask=self.report_mask)
                outcomes.append(outcome)
                if is_shipped:
                    check_outcomes.append(outcome)
            if self._failure:
                break

        failure = to_host_failure(self._failure, self._mask) if self._failure else None
        return VerifyResult(place, tuple(outcomes), failure), check_outcomes

    def _run_independent_checks(self, items: Sequence[pytest.Item]) -> dict[pytest.Item, FinishedCheck]:
        """Run the shipped checks at the same time, and return how each has ended.

        pytest cannot set up fixtures in threads. So a check that needs any other fixture than those below is left to
        pytest, like the user's tests.
        """
        fixtures: dict[str, Callable[[], object]] = {
            "cluster": lambda: self._cluster,
            "host": lambda: self._connect_to(self._cluster.host(self._tested_host_name)),
            "on": lambda: self._connect_to,
            "ask": lambda: self._send_request,
        }

        def call_check(check: pytest.Function) -> None:
            names, parameters = inspect.signature(check.function).parameters, _get_parameters(check)
            check.function(**{name: parameters[name] if name in parameters else fixtures[name]() for name in names})

        def is_independent(check: pytest.Function) -> bool:
            has_other_marks = any(mark.name not in (MARK, "parametrize") for mark in check.iter_markers())
            has_other_fixtures = (
                inspect.signature(check.function).parameters.keys() - fixtures - _get_parameters(check).keys()
            )
            return self._is_shipped(check) and not has_other_marks and not has_other_fixtures

        checks = [item for item in items if isinstance(item, pytest.Function) and is_independent(item)]

        # Log in once, instead of letting each check ask the main process. The checks themselves report a failure.
        if checks and self._tested_host_name != WHOLE_CLUSTER:
            with suppress(TransportError):
                fixtures["host"]()

        finished = self._rounds.run_checks([partial(call_check, check) for check in checks])
        return dict(zip(checks, finished, strict=True))

    def _report_finished_check(self, item: pytest.Item, check: FinishedCheck) -> None:
        """Record the report of a check that has already run. pytest's set-up would cost more than the check itself."""
        call = pytest.CallInfo.from_call(check.raise_error, "call")
        call.duration = check.seconds
        self.pytest_runtest_makereport(call)
        self.pytest_runtest_logreport(pytest.TestReport.from_item_and_call(item, call))

    def _is_shipped(self, item: pytest.Item) -> bool:
        return item.path.parent == self._suite


def _uses(test: pytest.Item, fixture: str) -> bool:
    return isinstance(test, pytest.Function) and fixture in test.fixturenames


def _get_parameters(test: pytest.Function) -> dict[str, object]:
    """Return the arguments of one case of a parametrized test, including its `node`."""
    return test.callspec.params if hasattr(test, "callspec") else {}

"""Runs the acceptance checks of `mesosctl verify` on the hosts of an inventory, with pytest.

The tests are the *shipped* checks in the folder `suite/`, plus the user's own tests from `--suite`. Each test runs for
one *place*. A place is the name of a host, or `WHOLE_CLUSTER` for a test of the cluster as a whole.

The tests are collected once for all places. pytest keeps its state in the process, so it cannot run tests in parallel
threads. The tests of each place therefore run in a forked copy of the collecting process.

The base class `Fixtures` provides the fixtures. It also defines the attributes `_cluster`, `_nodes` (the selected
hosts), `_role`, `_transport` (for SSH) and `_file_comparisons`.
"""

from __future__ import annotations

import io
import os
import sys
from collections.abc import Callable, Generator, Sequence
from contextlib import redirect_stderr, redirect_stdout
from dataclasses import dataclass
from importlib.resources import as_file, files
from pathlib import Path

import pytest

from mesosctl.engine.failure_causes import to_host_failure
from mesosctl.errors import MesosctlError, UsageError
from mesosctl.model import Cluster, Role
from mesosctl.model import Host as Node
from mesosctl.settings.mask import Mask
from mesosctl.transport import TransportError
from mesosctl.verify.chapters import MANAGED_FILES_TEST, list_omissions
from mesosctl.verify.checks import CHAPTERS
from mesosctl.verify.fixtures import Fixtures, get_tested_host_name
from mesosctl.verify.managed_files import compare_managed_files
from mesosctl.verify.masking import ReportMask
from mesosctl.verify.outcomes import get_chapter_title, read_outcome, read_skip_reason
from mesosctl.verify.process_pool import map_forked, wait_for_new_threads
from mesosctl.verify.results import WHOLE_CLUSTER, CheckOutcome, Omission, VerifyResult
from mesosctl.verify.unmatched import explain_unmatched

PLAIN_OPTIONS = ("-p", "no:cacheprovider", "-p", "no:doctest", "--capture=no", "--color=no")
"""Options that keep pytest from writing a cache, collecting doctests, capturing output and using colours."""
EXPLANATION_OPTIONS = ("--tb=short", "-o", "verbosity_assertions=2")
"""Options for how pytest explains a failure.

The short traceback style is used because the long style prints every argument of a test, including the whole `Cluster`
object. The verbosity keeps pytest from shortening values, because only a complete secret is reliably masked.
"""
HOSTS_PER_CPU = 4
"""How many hosts are checked at the same time for each CPU. Most of a check's time is spent waiting for the network."""


@dataclass(frozen=True, slots=True)
class Selection:
    """Selects the checks to run."""

    hosts: tuple[Node, ...]
    role: Role | None = None
    """If set, only the checks for this role run."""
    words: str = ""
    """pytest's `-k`: an expression for the names of tests, modules and hosts."""
    folders: tuple[Path, ...] = ()
    """Folders with additional tests of the user's own."""


def run(
    cluster: Cluster, selection: Selection, *, parallel: int, tell: Callable[[VerifyResult], None]
) -> list[Omission]:
    """Run the checks, on up to `parallel` hosts at a time, and return what was not checked.

    `tell` is called with each host's result as soon as that host is done, and finally with the result for the whole
    cluster. A host without checks is skipped. The checks of the whole cluster run only if all hosts are selected and at
    least one of them responds.

    Raises UsageError for an invalid expression or folder, and MesosctlError if the suite cannot run.
    """
    for folder in selection.folders:
        _refuse_tests_of_mesosctl(folder)

    # If installed plugins were loaded, testinfra's own plugin would test this machine.
    os.environ["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"
    # These variables are meant for the user's own test runs, and could deselect checks.
    for name in ("PYTEST_ADDOPTS", "PYTEST_PLUGINS"):
        os.environ.pop(name, None)

    keyword_options = ["-k", selection.words] if selection.words else []
    folders = [str(folder.resolve()) for folder in selection.folders]
    with as_file(files("mesosctl.verify").joinpath("suite")) as suite:
        plugin = Plugin(cluster, selection, suite, parallel=parallel, tell=tell)
        options = ["-c", os.devnull, f"--rootdir={suite}", *PLAIN_OPTIONS, *EXPLANATION_OPTIONS, *keyword_options]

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
    ) -> None:
        super().__init__(cluster, selection.hosts, selection.role)
        self._selection = selection
        self._suite = suite
        self._parallel = parallel
        self._report_result = tell
        self._mask = Mask(cluster)
        """Hides whole secrets in connection errors."""
        self.report_mask = ReportMask(cluster)
        """Hides secrets, and fragments of them, in what pytest reports."""
        self._stdout = sys.stdout
        """The real standard output. The user's tests print to it, while pytest's own report is discarded."""

        self._collected: list[pytest.Item] = []
        """All tests, whether or not they are selected."""
        self._selected_checks: set[str] = set()
        """The names of the shipped checks that are to run."""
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
        compared = self._file_comparisons or ()
        omissions = list_omissions(self._cluster, self._selected_checks, self._shipped_outcomes, compared=compared)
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

        is_narrowed = self._role or self._selection.words or len(self._nodes) < len(self._cluster.hosts)
        if not is_narrowed and not any(item.path.is_relative_to(resolved) for item in selected):
            fix = "compare their @check and testinfra_hosts with the roles in the inventory"
            raise MesosctlError(f"--suite {folder}: none of the folder's tests applies to this cluster", fix=fix)

    def _run_tests(self, items: Sequence[pytest.Item]) -> None:
        """Run the tests of all hosts in parallel, and then the tests of the whole cluster."""
        items_by_place: dict[str, list[pytest.Item]] = {}
        for item in items:
            items_by_place.setdefault(get_tested_host_name(item), []).append(item)
        hosts = [place for place in items_by_place if place != WHOLE_CLUSTER]

        # The files that mesosctl manages are compared for all hosts in a single dry run. Do that before forking, so
        # that each host's process inherits the results.
        checks = [item for item in items if isinstance(item, pytest.Function) and self._is_shipped(item)]
        self._selected_checks = {item.originalname for item in checks}
        compared = [
            self._cluster.host(get_tested_host_name(item)) for item in checks if item.originalname == MANAGED_FILES_TEST
        ]
        if compared:
            with wait_for_new_threads():
                self._file_comparisons = compare_managed_files(self._cluster, compared, parallel=self._parallel)

        def check_place(place: str) -> tuple[VerifyResult, list[CheckOutcome]]:
            return self._check_place(place, items_by_place[place])

        def check_places(places: Sequence[str]) -> list[VerifyResult]:
            at_most = max(1, min(self._parallel, HOSTS_PER_CPU * (os.cpu_count() or 1)))
            results = []
            for result, outcomes in map_forked(places, check_place, at_most):
                self._shipped_outcomes += outcomes
                self._report_result(result)
                results.append(result)
            return results

        host_results = check_places(hosts)
        is_any_host_up = not hosts or any(not result.failure for result in host_results)
        if WHOLE_CLUSTER in items_by_place and is_any_host_up:
            check_places([WHOLE_CLUSTER])

    def _check_place(self, place: str, items: Sequence[pytest.Item]) -> tuple[VerifyResult, list[CheckOutcome]]:
        """Run the tests of one host, or of the whole cluster. This is called in a forked process.

        Returns the result with all outcomes, and a separate list with only the outcomes of shipped checks.
        """
        self._tested_host_name = place
        outcomes, check_outcomes = [], []
        try:
            for item, next_item in zip(items, [*items[1:], None], strict=True):
                self._reports = []
                item.config.hook.pytest_runtest_protocol(item=item, nextitem=next_item)

                if self._reports:
                    is_shipped = self._is_shipped(item)
                    outcome = read_outcome(item, self._reports, is_shipped=is_shipped, mask=self.report_mask)
                    outcomes.append(outcome)
                    if is_shipped:
                        check_outcomes.append(outcome)
                if self._failure:
                    break
        finally:
            self._transport.close()

        failure = to_host_failure(self._failure, self._mask) if self._failure else None
        return VerifyResult(place, tuple(outcomes), failure), check_outcomes

    def _is_shipped(self, item: pytest.Item) -> bool:
        return item.path.parent == self._suite

"""Runs the suite on the hosts of an inventory, with pytest.

The suite is collected once for all hosts. The tests of a host run in their own process, because pytest keeps state in
the process. Each such process is a copy of the one that collected.
"""

from __future__ import annotations

import inspect
import io
import os
from collections.abc import Callable, Sequence
from contextlib import redirect_stderr
from dataclasses import dataclass
from importlib.resources import as_file, files
from pathlib import Path

import pytest

from mesosctl.engine.failure_causes import failure_of
from mesosctl.errors import MesosctlError, UsageError
from mesosctl.model import Cluster, Role
from mesosctl.model import Host as Node
from mesosctl.settings.mask import Mask
from mesosctl.transport import TransportError
from mesosctl.verify.checks import CHAPTERS
from mesosctl.verify.fixtures import Fixtures, place_of
from mesosctl.verify.process_pool import map_forked
from mesosctl.verify.results import FAILED, NOT_APPLICABLE, PASSED, WHOLE, CheckOutcome, VerifyResult

QUIETLY = ("-p", "no:terminal", "-p", "no:cacheprovider", "--capture=no")
"""pytest neither prints nor writes, and does not capture others' output."""
PER_CPU = 4
"""Hosts that are checked at the same time for each processor: most of the time is spent on the network."""


@dataclass(frozen=True, slots=True)
class Selection:
    """Selects the checks to run."""

    hosts: tuple[Node, ...]
    role: Role | None = None
    """Only the checks of hosts with this role."""
    words: str = ""
    """pytest's `-k`: an expression for the names of tests, modules and hosts."""
    folders: tuple[Path, ...] = ()
    """Folders with additional tests of the operator's own."""


def run(cluster: Cluster, selection: Selection, *, parallel: int, tell: Callable[[VerifyResult], None]) -> None:
    """Run the checks, on up to `parallel` hosts at a time. `tell` gets each host's result when it is done, and the
    cluster's last.

    A host without checks is skipped. The checks of the whole cluster run if all its hosts are selected, and one of them
    responds. Raises UsageError for an invalid expression, MesosctlError for a suite that does not run.
    """
    os.environ["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"  # testinfra's own plugin would test this machine
    for name in ("PYTEST_ADDOPTS", "PYTEST_PLUGINS"):  # meant for the user's own tests; they could deselect checks
        os.environ.pop(name, None)
    at_most = max(1, min(parallel, PER_CPU * (os.cpu_count() or 1)))
    plugin = Plugin(cluster, selection.hosts, selection.role, parallel=at_most, tell=tell)
    words = ["-k", selection.words] if selection.words else []
    folders = [str(folder.absolute()) for folder in selection.folders]
    with as_file(files("mesosctl.verify").joinpath("suite")) as suite, redirect_stderr(io.StringIO()) as said:
        status = pytest.main([str(suite), *folders, "-c", os.devnull, f"--rootdir={suite}", *QUIETLY, *words], [plugin])
    if status is pytest.ExitCode.INTERRUPTED:
        raise KeyboardInterrupt
    if status is pytest.ExitCode.USAGE_ERROR:
        raise UsageError(said.getvalue().strip().removeprefix("ERROR: "), fix="use words joined by and, or, not")
    if plugin.defects:
        raise MesosctlError("the suite cannot run:\n" + "\n".join(plugin.defects))


class Plugin(Fixtures):
    """Runs the checks of some hosts, and those of the whole cluster if all hosts are selected.

    `role`: only the checks of hosts with it. Up to `parallel` hosts are checked at a time. `tell` gets each result, and
    the cluster's last.
    """

    def __init__(
        self,
        cluster: Cluster,
        nodes: Sequence[Node],
        role: Role | None,
        *,
        parallel: int,
        tell: Callable[[VerifyResult], None],
    ) -> None:
        super().__init__(cluster, nodes, role)
        self._parallel, self._tell = parallel, tell
        self._outcomes: list[CheckOutcome] = []
        self._failure: TransportError | None = None
        """Why the host could not be checked, or not completely."""
        self.defects: list[str] = []
        """The error that stopped pytest itself."""

    def pytest_itemcollected(self, item: pytest.Item) -> None:
        assert isinstance(item, pytest.Function)
        item.user_properties += [
            ("chapter", _chapter(item)),
            ("test", item.originalname),
            ("promise", (inspect.getdoc(item.function) or item.originalname).removesuffix(".")),
        ]

    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        items[:] = [item for item in items if self.is_wanted(item)]
        order = {chapter: number for number, chapter in enumerate(CHAPTERS)}
        items.sort(key=lambda item: order.get(_chapter(item), len(order)))

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.failed:
            self.defects.append(report.longreprtext)

    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        if self.defects:
            return True
        of_places: dict[str, list[pytest.Item]] = {}
        for item in session.items:
            of_places.setdefault(place_of(item), []).append(item)
        whole = of_places.pop(WHOLE, [])

        def look(place: str) -> VerifyResult:
            return self._look(place, of_places.get(place, whole))

        asked = not of_places
        try:
            for finding in map_forked(list(of_places), look, self._parallel):
                asked = asked or not finding.failure
                self._tell(finding)
            if whole and asked:
                self._tell(*map_forked([WHOLE], look, 1))
        except MesosctlError as error:
            self.defects.append(str(error))
        return True

    def pytest_internalerror(self, excrepr: object) -> None:
        self.defects.append(str(excrepr))

    def pytest_runtest_makereport(self, call: pytest.CallInfo[None]) -> None:
        """Stop testing a host that was lost. Checks of the whole cluster continue without it."""
        if self._place != WHOLE and call.excinfo and isinstance(call.excinfo.value, TransportError):
            self._failure = call.excinfo.value

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if self._failure or (report.when != "call" and report.passed):
            return
        properties = {name: str(value) for name, value in report.user_properties}
        message, status = "", PASSED
        if report.skipped:
            status = NOT_APPLICABLE
            message = report.longrepr[2].removeprefix("Skipped: ") if isinstance(report.longrepr, tuple) else ""
        elif report.failed:
            status, message = FAILED, _reason(report)
        self._outcomes.append(
            CheckOutcome(
                host=self._place,
                chapter=properties["chapter"],
                test=properties["test"],
                promise=properties["promise"],
                status=status,
                message=message,
                seconds=report.duration,
            )
        )

    def _look(self, place: str, items: Sequence[pytest.Item]) -> VerifyResult:
        """Run the tests of a host, or of the cluster, in a separate process."""
        self._place = place
        try:
            for item, following in zip(items, [*items[1:], None], strict=True):
                item.config.hook.pytest_runtest_protocol(item=item, nextitem=following)
                if self._failure:
                    break
        finally:
            self._transport.close()
        failure = failure_of(self._failure, Mask(self._cluster)) if self._failure else None
        return VerifyResult(place, tuple(self._outcomes), failure)


def _chapter(item: pytest.Item) -> str:
    assert isinstance(item, pytest.Function)
    title: str = getattr(item.module, "TITLE", item.module.__name__.removeprefix("test_"))
    return title


def _reason(report: pytest.TestReport) -> str:
    """The message of the assertion or error, without pytest's introspection."""
    crash = getattr(report.longrepr, "reprcrash", None)
    text: str = crash.message if crash else report.longreprtext
    for prefix in ("AssertionError: ", "mesosctl.transport.TransportError: ", "Failed: "):
        text = text.removeprefix(prefix)
    return text.strip().partition("\n")[0]

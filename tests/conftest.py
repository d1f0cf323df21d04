"""What several folders of tests share: hosts of a throw-away lab, and a state folder of the test session's own.

`make test-runtime` loads this file on the hosts' Python, which cannot read the toolkit. So only functions import that.
"""

from __future__ import annotations

import gc
import os
import signal
from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING

import pytest

from tests.helpers.cases import limit_cases
from tests.helpers.tiers import needs, runtime_tests, slow_parts

if TYPE_CHECKING:
    from mesosctl.lab import ImageKind, Lab, Release, UserImage

try:
    import hypothesis
    import jsonschema  # noqa: F401
    from hypothesis.internal.conjecture import providers
    from hypothesis.internal.constants_ast import Constants

    from tests.helpers.tiers.hangs import HangGuard
    from tests.helpers.tiers.scheduling import SCENARIOS, SHARED, Groups, assign_tier, group_of, turn
except ImportError as error:
    raise ImportError(f"{error.name} is missing; install what tests need: pip install -e '.[dev]'") from error

pytest.register_assert_rewrite("tests.cluster", "tests.integration")  # their helpers assert too

CHANCE = bool(os.environ.get("MESOSCTL_TESTS_BY_CHANCE"))
"""Whether generated cases are new ones each time (`make fuzz`). A change is judged by the same ones as the last."""
hypothesis.settings.register_profile(
    "mesosctl",
    max_examples=limit_cases(100),
    deadline=None,
    derandomize=not CHANCE,
    suppress_health_check=[hypothesis.HealthCheck.too_slow],
)
hypothesis.settings.load_profile("mesosctl")
if not CHANCE:
    # Hypothesis draws from the literals of all our modules that the process has imported so far. The cases would
    # change with every edit, and with the tests that a worker happened to run before.
    providers._get_local_constants = Constants

QUICK_JVM = "JVMFLAGS=-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
"""Tests restart ZooKeeper before the optimizing compiler pays off. Vagrant's hosts and the benchmarks run without."""

LabFactory = Callable[[str, int, "ImageKind"], "Lab"]


FAILED_STEPS = pytest.StashKey[dict[str, str]]()
"""The test at which each scenario has failed."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--keep-going", action="store_true", help="also try the steps of a scenario after a failed one")


def pytest_configure(config: pytest.Config) -> None:
    for mark in slow_parts.MARKS:
        config.addinivalue_line("markers", f"{mark}: a part of `make test-slow`")
    if config.args_source is pytest.Config.ArgsSource.TESTPATHS and not config.option.markexpr:
        config.option.markexpr = "not needs and not slow"  # a bare `pytest` is `make unit`
    config.pluginmanager.register(HangGuard(config))
    _stop_ignoring_signals()
    if runtime_tests.CAN_IMPORT_TOOLKIT:
        from mesosctl.cli import GC_THRESHOLD

        gc.set_threshold(GC_THRESHOLD)  # as it would be anyway once a test has run a command


def _stop_ignoring_signals() -> None:
    """Programs that tests interrupt must not inherit an ignored signal from a run in the background or under nohup.

    A handler that does nothing protects this process just as well, and is not inherited.
    """
    for number in (signal.SIGINT, signal.SIGQUIT, signal.SIGHUP):
        if signal.getsignal(number) is signal.SIG_IGN:
            signal.signal(number, lambda *_: None)


@pytest.hookimpl(tryfirst=True)  # before -m selects by the marks
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        assign_tier(item)
    items.sort(key=turn)


def pytest_collection_finish() -> None:
    _set_survivors_aside()


@pytest.fixture(scope="module", autouse=True)
def _cheap_garbage_collection() -> Iterator[None]:
    yield
    _set_survivors_aside()


def _set_survivors_aside() -> None:
    """What is alive between modules, such as cached syntax trees, lives to the end. Spare the collector looking at it.

    Otherwise each full collection takes seconds on a busy machine. pytest ends with one, and pytest-xdist interrupts a
    worker that takes five seconds to end, which prints a traceback after a passing run.
    """
    gc.collect()
    gc.freeze()


def pytest_runtest_setup(item: pytest.Item) -> None:
    needs.require(*needs.of_test(item))
    if failed := item.config.stash.get(FAILED_STEPS, {}).get(group_of(item.nodeid)):
        pytest.skip(f"not reached, because {failed} has failed")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """After a failed step, the results of a scenario's later ones would say nothing, whether they pass or fail."""
    report = yield
    group = group_of(item.nodeid)
    if report.failed and group in SCENARIOS and not item.config.getoption("keep_going"):
        item.config.stash.setdefault(FAILED_STEPS, {}).setdefault(group, item.name)
    return report


@pytest.hookimpl(trylast=True)
def pytest_runtest_teardown(item: pytest.Item, nextitem: pytest.Item | None) -> None:
    """Remove a shared lab after its group's last test, so that a worker has one lab at a time."""
    group = group_of(item.nodeid)
    if group in SHARED and nextitem and group_of(nextitem.nodeid) != group:
        item.session._setupstate.teardown_exact(None)  # pytest has no public way to end the session's fixtures


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: object) -> Groups:
    config.option.loadscopereorder = False
    return Groups(config, log)


@pytest.fixture(scope="session", autouse=True)
def state_home(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Keys, known hosts, locks and audit logs of the tests go to a folder that pytest removes."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_STATE_HOME", str(tmp_path_factory.mktemp("state")))
        # Tests change HOME. They still share the cache, so that the hosts' libraries are downloaded only once.
        patch.setenv("XDG_CACHE_HOME", os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"))
        patch.delenv("MESOSCTL_STATE", raising=False)
        patch.delenv("MESOSCTL_INVENTORY", raising=False)
        yield


@pytest.fixture(autouse=True)
def _bystanders_are_untouched(request: pytest.FixtureRequest) -> Iterator[None]:
    yield
    if request.node.get_closest_marker("hosts"):
        from tests.helpers.sites import bystanders

        bystanders.assert_untouched()


@contextmanager
def temporary_lab(name: str, hosts: int, kind: ImageKind, release: Release | UserImage | None = None) -> Iterator[Lab]:
    """A lab with bystanders that goes away when the block ends. A small machine cannot carry all labs at once."""
    from mesosctl import lab
    from tests.helpers.sites import bystanders, host_libraries, unit_health

    needs.require(needs.HOSTS)
    host_libraries.ensure_cached()
    full_name = f"t{os.getpid()}-{name}"
    try:
        made = lab.up(full_name, hosts, kind, release=release or lab.Release.BOOKWORM)
        for host in made.hosts:
            made.exec(host.name, ["systemctl", "set-environment", QUICK_JVM])
        with bystanders.living_on(made):
            yield made
        unit_health.assert_healthy(made)
    finally:
        lab.down(full_name)


@pytest.fixture(scope="module")
def make_lab(state_home: None) -> Iterator[LabFactory]:
    """Makes labs that go away with the module's last test: `make_lab(name, hosts, kind)`."""
    with ExitStack() as stack:
        yield lambda name, hosts, kind: stack.enter_context(temporary_lab(name, hosts, kind))


@pytest.fixture(scope="session")
def plain_host(state_home: None) -> Iterator[Lab]:
    """A lab of one host as a minimal Debian installation leaves it. Tests use paths of their own below /srv."""
    from mesosctl.lab import ImageKind

    with temporary_lab("plain", 1, ImageKind.PLAIN) as made:
        yield made


@pytest.fixture(scope="session")
def one_host(state_home: None) -> Iterator[Lab]:
    """A lab of one host that gets several clusters, one after the other. Use it through `used_host`."""
    from mesosctl.lab import ImageKind

    with temporary_lab("one", 1, ImageKind.BAKED) as made:
        yield made


@pytest.fixture(scope="module")
def used_host(one_host: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """That host, and a control machine that knows nothing but the lab. The module must end with `reset --data`."""
    from mesosctl.lab.state import lab_state

    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_STATE_HOME", str(tmp_path_factory.mktemp("state")))
        known = lab_state(one_host.name).directory
        known.parent.mkdir(parents=True)
        known.symlink_to(one_host.state.directory)
        yield one_host

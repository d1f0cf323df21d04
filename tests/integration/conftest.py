"""What the tests of one host share."""

from collections.abc import Iterator
from pathlib import Path

import pytest
lazy from playwright.sync_api import Page

from mesosctl import dev
from tests.helpers.ports import free_port
from tests.helpers.tiers import needs
from tests.integration.docker_engine import engine
from tests.integration.fake_master import FakeMaster
from tests.integration.programs import Programs
from tests.integration.zookeeper import ZooKeeper


@pytest.fixture(scope="session", autouse=True)
def _dev_ports() -> Iterator[None]:
    """Two workers that call `dev.start` at once would both find the usual ports free."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(dev, "PORTS", {program: free_port() for program in dev.PORTS})
        yield


@pytest.fixture(scope="session")
def zookeeper(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ZooKeeper]:
    """A ZooKeeper that runs. Tests take paths of their own, and start it again where they killed it."""
    server = ZooKeeper(tmp_path_factory.mktemp("zookeeper"))
    server.start()
    yield server
    server.kill()


@pytest.fixture(scope="module")
def docker_engine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """A Docker engine answers at the usual socket."""
    needs.require(needs.HOSTS, "docker")
    with engine(tmp_path_factory.mktemp("docker")):
        yield


@pytest.fixture
def master() -> Iterator[FakeMaster]:
    """A master that the test plays."""
    with FakeMaster() as master:
        yield master


@pytest.fixture
def programs(tmp_path: Path) -> Iterator[Programs]:
    """A master and an agent that is registered with it."""
    programs = Programs(tmp_path)
    programs.start_master()
    programs.start_agent()
    yield programs
    programs.stop()


@pytest.fixture(scope="module")
def browser_page() -> Iterator[Page]:
    """A page of Debian's Chromium."""
    from tests.integration.browser import WAIT_MS, chromium  # `make test` does not install Playwright

    with chromium() as browser:
        page = browser.new_page()
        page.set_default_timeout(WAIT_MS)
        # printed by pytest if the test fails
        page.on("requestfailed", lambda request: print("The browser got no answer:", request.url, request.failure))
        page.on("pageerror", lambda error: print("Error in the page:", error))
        yield page

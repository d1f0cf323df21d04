"""Marathon's page over a real Marathon, master and agent, and the ways to find its parts."""

import secrets
from collections.abc import Iterator
from typing import Any

import pytest
from playwright.sync_api import Locator, Page, expect

from tests.integration.browser import watched
from tests.integration.marathon import Marathon, site
from tests.integration.programs import Programs

MARKUP = "<img src=x onerror=alert(1)>"
SMALL = {"cpus": 0.05, "mem": 16}
SLEEP = {**SMALL, "cmd": "exec sleep 1000"}
HOST_PORT = {"port": 0, "name": "http", "protocol": "tcp"}


@pytest.fixture(scope="module")
def programs(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Programs]:
    with site(tmp_path_factory.mktemp("marathon-page")) as programs:
        yield programs


def start_marathon(marathon: Marathon, programs: Programs) -> None:
    """Start it with what secrets and persistent volumes need."""
    keys = programs.folder / "secret-keys"
    marathon.start(
        "--disable_ha", f"--secret_keys={keys}", "--mesos_role=apps", "--mesos_authentication_principal=apps"
    )


@pytest.fixture(scope="module")
def marathon(programs: Programs) -> Iterator[Marathon]:
    made = Marathon(programs.folder, f"127.0.0.1:{programs.master_port}", f"file://{programs.folder / 'state'}")
    (programs.folder / "secret-keys").write_text(secrets.token_hex(32))
    start_marathon(made, programs)
    made.until(lambda: made.get("/v2/info").json.get("frameworkId"))
    yield made
    made.kill()


@pytest.fixture
def page(browser_page: Page, marathon: Marathon) -> Iterator[Page]:
    """On the applications, of which there are none."""
    with watched(browser_page, refusals=True):
        browser_page.set_viewport_size({"width": 1200, "height": 800})
        browser_page.goto("about:blank")
        browser_page.goto(f"http://127.0.0.1:{marathon.port}/")
        yield browser_page
        browser_page.goto("about:blank")
    for group in marathon.get("/v2/groups").json["groups"]:
        marathon.change("DELETE", f"/v2/groups{group['id']}?force=true")
    for app in marathon.get("/v2/apps").json["apps"]:
        marathon.change("DELETE", f"/v2/apps{app['id']}?force=true")
    for job in marathon.get("/v1/jobs").json:
        assert marathon.request("DELETE", f"/v1/jobs/{job['id']}?stopCurrentJobRuns=true").status == 200
    marathon.until_deployed()


def post(marathon: Marathon, id: str, **fields: Any) -> None:
    marathon.change("POST", "/v2/apps", {"id": id, **SLEEP, **fields})


def show(page: Page, id: str, part: str = "") -> None:
    page.evaluate("address => { location.hash = address }", f"#/apps/{id.replace('/', '%2F')}{part}")
    expect(page.get_by_role("heading", name=id, level=2)).to_be_visible()


def button(page: Page | Locator, name: str) -> Locator:
    return page.get_by_role("button", name=name, exact=True)


def dialog(page: Page) -> Locator:
    return page.get_by_role("dialog")


def said(page: Page) -> Locator:
    """What the page reports after an action."""
    return page.locator("#said")


def notice(page: Page) -> Locator:
    """What a dialog says about someone else's change."""
    return dialog(page).get_by_role("status").filter(has_text="Someone else changed")


def log(page: Page) -> Locator:
    return page.get_by_role("region", name="Log", exact=True)


def problem(page: Page) -> Locator:
    return page.get_by_role("region", name="Problem")


def choose_oldest_version(page: Page) -> None:
    page.get_by_role("list", name="Versions").get_by_role("link", name="Created with").click()


def at(page: Page, path: str) -> Locator:
    """The place of the form for a path of the definition."""
    return dialog(page).locator(f'[data-path="{path}"]')

"""The pages of a secured cluster in Debian's Chromium: every link works, and buttons follow the login's rights."""

import re
from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from playwright.sync_api import Page, expect

from tests.integration.browser import watched
from tests.integration.secured_marathon import SecuredMarathon, secured_marathon
from tests.integration.secured_site import SECRET

SMALL = {"cpus": 0.05, "mem": 32}
TALK = "echo out; echo err >&2"
CHANGES = re.compile("Scale|Edit|Restart|Suspend|Destroy|Kill|Roll back|Stop|Start now|New |Run now|Pause")


@pytest.fixture(scope="module")
def marathon(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SecuredMarathon]:
    """With an app and a pod that run, an app that crashes, one that cannot be placed, and a job."""
    with secured_marathon(tmp_path_factory.mktemp("secured-pages")) as marathon:
        web = {"id": "/store/web", "cmd": f"{TALK}; exec sleep 1000", "labels": {"team": "red"}, "portDefinitions": []}
        marathon.change("POST", "/v2/apps", web | SMALL)
        container = {"name": "main", "resources": SMALL, "exec": {"command": {"shell": web["cmd"]}}}
        marathon.change("POST", "/v2/pods", {"id": "/pod", "containers": [container]})
        marathon.until_deployed()
        marathon.change("POST", "/v2/apps", {"id": "/bad", "cmd": f"{TALK}; exit 3", "backoffSeconds": 900, **SMALL})
        marathon.change("POST", "/v2/apps", {"id": "/big", "cmd": "x", "cpus": 1000})
        job = {"id": "store.dump", "run": {"cmd": "true", **SMALL}, "schedules": [{"id": "a", "cron": "0 0 29 2 *"}]}
        assert marathon.request("POST", "/v1/jobs", job).status == 201
        marathon.until(lambda: len(marathon.get("/v2/diagnoses?status=failing&status=waiting").json["diagnoses"]) == 2)
        yield marathon


@contextmanager
def logged_in(browser_page: Page, name: str) -> Iterator[Page]:
    browser = browser_page.context.browser
    assert browser
    with browser.new_page(
        ignore_https_errors=True, http_credentials={"username": name, "password": SECRET + name}
    ) as page:
        yield page


def visit(page: Page, url: str) -> None:
    page.evaluate("document.querySelector('main')?.replaceChildren()")  # so that the last view does not count
    if page.url == url:
        page.reload()
    else:
        page.goto(url)
    expect(page.locator("main h2")).to_be_visible()
    expect(page.locator("main").get_by_text("Loading…")).to_have_count(0)


def test_every_link_leads_to_a_page_without_an_error(browser_page: Page, marathon: SecuredMarathon) -> None:
    seen = {f"{marathon.url}/ui/#/"}
    waiting = [*seen]
    with logged_in(browser_page, "ops") as page, watched(page):
        while waiting:
            url = waiting.pop()
            assert url.startswith("https://127.0.0.1:"), url
            visit(page, url)
            assert page.locator(".error:visible, .wrong:visible").all_inner_texts() == [], url
            if url.startswith(marathon.url):
                links = set(page.locator("main a, nav a").evaluate_all("links => links.map((each) => each.href)"))
                waiting += links - seen
                seen |= links
    for part in ("/logs?instance=", "/browse", "/#/agents/", "/pods/", "/instances/", "/deployments?id=", "?label="):
        assert any(part in url for url in seen), part


@pytest.mark.parametrize(
    ("name", "shown", "changeable"),
    [("guest", "guest read-only", []), ("ci", "ci deploys to /store", ["", "apps/%2Fstore%2Fweb", "jobs"])],
)
def test_a_login_is_offered_only_what_it_may_do(
    browser_page: Page, marathon: SecuredMarathon, name: str, shown: str, changeable: list[str]
) -> None:
    offering = []
    with logged_in(browser_page, name) as page:
        for part in ("", "apps/%2Fstore%2Fweb", "apps/%2Fbad", "apps/%2Fbig", "pods/%2Fpod", "deployments", "jobs"):
            visit(page, f"{marathon.url}/ui/#/{part}")
            if page.get_by_role("button", name=CHANGES).count():
                offering.append(part)
        expect(page.locator("#login")).to_have_text(shown)
    assert offering == changeable


def test_a_lost_master_is_announced(browser_page: Page, marathon: SecuredMarathon) -> None:
    with logged_in(browser_page, "ops") as page:
        visit(page, f"{marathon.url}/ui/#/activity")
        expect(page.get_by_role("listitem").filter(has_text="/store/web").last).to_contain_text(
            "/store/web created with 1 instance by ops"
        )
        expect(page.get_by_role("alert")).to_have_count(0)
        marathon.programs.kill("master")
        expect(page.get_by_role("alert")).to_contain_text("has no Mesos master")
        expect(page.get_by_text("Marathon lost its connection to the master").first).to_be_visible()

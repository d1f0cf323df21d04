"""How Marathon's page stays up to date, and what it says when it cannot."""

import base64
import signal
from collections.abc import Iterator
from typing import Any

import pytest
from playwright.sync_api import Page, expect

from tests.integration.browser import WAIT_MS, PasswordPrompt, watched
from tests.integration.marathon import Marathon
from tests.integration.marathon_page import (
    SLEEP,
    button,
    dialog,
    marathon,
    page,
    post,
    programs,
    start_marathon,
)
from tests.integration.programs import Programs
from tests.integration.zookeeper import ZooKeeper

__all__ = ["marathon", "page", "programs"]  # fixtures

BASIC = "Basic " + base64.b64encode(b"ops:secret").decode()


def test_an_update_waits_until_text_is_no_longer_selected(page: Page, marathon: Marathon) -> None:
    post(marathon, "/read", instances=0)
    link = page.get_by_role("link", name="read")
    link.select_text()
    with page.expect_response("**/v2/apps?*"):
        post(marathon, "/new", instances=0)
    page.wait_for_timeout(300)
    assert page.evaluate("getSelection().toString()") == "read"
    expect(page.get_by_role("link", name="new")).to_have_count(0)
    page.evaluate("getSelection().empty()")
    expect(page.get_by_role("link", name="new")).to_be_visible()


def test_a_page_reloads_itself_if_a_script_did_not_arrive(browser_page: Page, marathon: Marathon) -> None:
    browser = browser_page.context.browser
    assert browser
    page = browser.new_page()
    page.route("**/ui.js", lambda route: route.abort(), times=1)
    with page.expect_event("requestfailed"):
        page.goto(f"http://127.0.0.1:{marathon.port}/")
    expect(page.get_by_text("Live")).to_be_visible(timeout=30_000)
    page.close()


def test_a_server_that_never_answers_is_not_called_live(browser_page: Page, marathon: Marathon) -> None:
    browser = browser_page.context.browser
    assert browser
    page = browser.new_page()
    page.clock.install()
    page.goto(f"http://127.0.0.1:{marathon.port}/")
    expect(page.get_by_text("Live")).to_be_visible()
    page.route("**/v2/apps?*", lambda route: None)
    page.clock.run_for(35_000)
    expect(page.get_by_role("alert")).to_contain_text("is not responding")
    expect(page.get_by_text("Not connected")).to_be_visible()
    page.close()


@pytest.mark.parametrize(
    ("answer", "message"),
    [
        (
            {"body": "<h1>Log in</h1>", "content_type": "text/html"},
            "Your session has ended. Reload this page to log in.",
        ),
        ({"status": 401, "json": {"message": "Invalid"}}, "Your session has ended."),
        (
            {"status": 502, "body": "<h1>Bad</h1>", "content_type": "text/html"},
            "responded with 502 Bad Gateway. Retrying.",
        ),
    ],
)
def test_answers_of_a_proxy_are_explained(
    browser_page: Page, marathon: Marathon, answer: dict[str, Any], message: str
) -> None:
    browser_page.goto("about:blank")
    browser_page.route("**/v2/apps?*", lambda route: route.fulfill(**answer))
    browser_page.goto(f"http://127.0.0.1:{marathon.port}/")
    expect(browser_page.get_by_role("alert")).to_contain_text(message)
    expect(browser_page.get_by_text("Not connected")).to_be_visible()
    browser_page.unroute("**/v2/apps?*")


def test_shows_a_lost_connection_and_reconnects(browser_page: Page, marathon: Marathon, programs: Programs) -> None:
    browser_page.goto(f"http://127.0.0.1:{marathon.port}/")
    expect(browser_page.get_by_text("Live")).to_be_visible()
    marathon.kill()
    expect(browser_page.get_by_role("alert")).to_contain_text("is not responding")
    expect(browser_page.get_by_text("Not connected")).to_be_visible()
    start_marathon(marathon, programs)
    expect(browser_page.get_by_role("alert")).to_have_count(0)
    expect(browser_page.get_by_text("Live")).to_be_visible()


def test_a_refused_event_stream_is_asked_for_less_and_less(page: Page, marathon: Marathon) -> None:
    asked: list[str] = []
    page.goto("about:blank")
    page.on("request", lambda request: asked.append(request.url.partition("/v2/")[2].partition("?")[0]))
    page.route("**/v2/events?*", lambda route: route.fulfill(status=403))
    page.goto(f"http://127.0.0.1:{marathon.port}/")
    expect(page.get_by_text("Updating every 3 s")).to_be_visible()
    while asked.count("apps") < 5:
        page.wait_for_event("request")
    assert asked.count("events") < 4, "the data are asked for without it"
    page.unroute("**/v2/events?*")
    expect(page.get_by_text("Live")).to_be_visible()


@pytest.fixture
def two_marathons(programs: Programs, zookeeper: ZooKeeper) -> Iterator[tuple[Marathon, Marathon]]:
    """A leader and a Marathon that does not lead. Both ask for a password."""
    store = zookeeper.url("marathon-page")
    master = f"127.0.0.1:{programs.master_port}"
    leader, other = (Marathon(programs.folder, master, store, session_seconds=30) for _ in range(2))
    try:
        for each in (leader, other):
            each.start("--http_credentials", "ops:secret")
            # The first one to start is elected, and the second is started only then.
            leader.until(lambda: leader.get("/v2/apps", Authorization=BASIC).status == 200)
        other.until(lambda: other.get("/v2/apps", Authorization=BASIC).status == 200)
        yield leader, other
    finally:
        leader.kill()
        other.kill()


def test_pages_work_without_the_lead_and_across_a_change_of_leader(
    browser_page: Page, two_marathons: tuple[Marathon, Marathon]
) -> None:
    leader, other = two_marathons
    assert other.get("/ui/").status == 401
    browser = browser_page.context.browser
    assert browser
    with browser.new_context() as profile:
        profile.set_default_timeout(WAIT_MS)
        page, former = profile.new_page(), profile.new_page()
        prompts = [PasswordPrompt(each, ("ops", "secret")) for each in (page, former)]
        with watched(page):
            page.goto(f"http://{other.address}/")
            expect(page.locator("#link")).to_have_text("Live (via the leader)")
            body = {"id": "/through", "instances": 0, **SLEEP}
            assert leader.request("POST", "/v2/apps", body, Authorization=BASIC).status == 201
            leader.until(lambda: leader.get("/v2/deployments", Authorization=BASIC).json == [])
            page.get_by_role("link", name="through").click()
            button(page, "Destroy").click()
            dialog(page).get_by_label("type /through").fill("/through")
        with watched(page, refusals=True):  # an update of the view may ask for the app that has just been destroyed
            page.keyboard.press("Enter")
            expect(page.get_by_text("No applications yet.")).to_be_visible()

        former.goto(f"http://{leader.address}/")
        expect(former.locator("#link")).to_have_text("Live")
        leader.kill(signal.SIGTERM)
        expect(former.locator("#link")).to_have_text("Not connected")
        leader.start("--http_credentials", "ops:secret")
        expect(page.locator("#link")).to_have_text("Live")
        expect(former.locator("#link")).to_have_text("Live (via the leader)")
        assert other.request("POST", "/v2/apps", body | {"id": "/later"}, Authorization=BASIC).status == 201
        for each in (page, former):
            expect(each.get_by_role("link", name="later")).to_be_visible()
            expect(each.locator("#alert")).to_be_hidden()
        assert [prompt.count for prompt in prompts] == [1, 1]

        button(former, "Log out").click()
        button(former, "Log in").click()
        expect(former.get_by_role("heading", name="You are not logged in")).to_be_visible()

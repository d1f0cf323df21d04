"""The pages of a secured cluster in Debian's Chromium: links, logins and logouts, all over TLS."""

import re
from base64 import b64encode
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from playwright.sync_api import BrowserContext, Page, expect

from tests.integration.browser import WAIT_MS, PasswordPrompt, watched
from tests.integration.marathon_page import button
from tests.integration.secured_marathon import SecuredMarathon, secured_marathon
from tests.integration.secured_site import SECRET, headers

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


@pytest.fixture
def profile(browser_page: Page) -> Iterator[BrowserContext]:
    """A browser that remembers no password yet."""
    browser = browser_page.context.browser
    assert browser
    with browser.new_context(ignore_https_errors=True) as context:
        context.set_default_timeout(WAIT_MS)
        context.on("requestfailed", lambda request: print("The browser got no answer:", request.url, request.failure))
        yield context


def account(name: str) -> tuple[str, str]:
    return name, SECRET + name


def url_of(marathon: SecuredMarathon, server: str) -> str:
    ports = {"marathon": marathon.port, "master": marathon.programs.master_port, "agent": marathon.programs.agent_port}
    return f"https://127.0.0.1:{ports[server]}/"


def fetch_status(page: Page, url: str) -> int:
    return int(page.evaluate("url => fetch(url, { cache: 'no-store' }).then((answer) => answer.status)", url))


@pytest.mark.parametrize(
    ("server", "data"), [("marathon", "v2/apps"), ("master", "state"), ("agent", "state")], ids=lambda name: name
)
def test_a_logout_ends_access_in_all_tabs(
    profile: BrowserContext, marathon: SecuredMarathon, server: str, data: str
) -> None:
    url = url_of(marathon, server)
    page, second = profile.new_page(), profile.new_page()
    prompt, second_prompt = PasswordPrompt(page, account("ops")), PasswordPrompt(second)
    # On a master or an agent, this first login is for another realm than the web UI's.
    page.goto(f"{url}system/routes")
    for tab in (page, second):
        tab.goto(url)
        expect(tab.locator("#login")).to_have_text("ops admin")
        expect(tab.locator("tbody tr").first).to_be_visible()

    button(page, "Log out").click()
    for tab in (page, second):
        expect(tab.get_by_role("heading", name="You have logged out")).to_be_visible()
        expect(tab.locator("table")).to_have_count(0)
    assert (prompt.count, second_prompt.count) == (1, 0)
    assert [fetch_status(second, url + path) for path in ("system/routes", data)] == [401, 401]
    second.reload()
    expect(second.get_by_role("heading", name="You are not logged in")).to_be_visible()

    prompt.answers.append(account("guest"))
    button(page, "Log in").click()
    expect(page.locator("#login strong")).to_have_text("guest")
    expect(page.locator("tbody tr").first).to_be_visible()
    assert prompt.count == 2


@pytest.mark.parametrize("server", ["marathon", "master", "agent"])
def test_a_wrong_password_is_explained(profile: BrowserContext, marathon: SecuredMarathon, server: str) -> None:
    page = profile.new_page()
    prompt = PasswordPrompt(page, ("ops", "wrong"))
    page.goto(url_of(marathon, server))
    expect(page.locator("main")).to_contain_text("The user name or password was wrong")
    prompt.answers.append(account("ops"))
    button(page, "Try again").click()
    expect(page.locator("#login")).to_have_text("ops admin")
    assert prompt.count == 3


@pytest.mark.parametrize("server", ["marathon", "master"])
def test_an_account_for_metrics_is_told_to_use_another(
    profile: BrowserContext, marathon: SecuredMarathon, server: str
) -> None:
    page = profile.new_page()
    PasswordPrompt(page, account("prom"), account("guest"))
    page.goto(url_of(marathon, server))
    expect(page.locator("main")).to_contain_text("“prom” is an account of the kind metrics")
    button(page, "Log in as another user").click()
    expect(page.locator("#login strong")).to_have_text("guest")


def test_the_header_has_room_for_a_host_name(profile: BrowserContext, marathon: SecuredMarathon) -> None:
    page = profile.new_page()
    PasswordPrompt(page, account("ops"))
    page.goto(marathon.url)
    expect(page.locator("#link")).to_have_text("Live")
    page.locator("h1 small").evaluate("host => { host.textContent = 'master-1.prod.example.com' }")

    title, logout = page.get_by_role("heading", level=1).bounding_box(), button(page, "Log out").bounding_box()
    assert logout["y"] < title["y"] + title["height"]


def test_a_logout_closes_the_event_stream_and_admits_a_failure(
    profile: BrowserContext, marathon: SecuredMarathon
) -> None:
    page = profile.new_page()
    page.add_init_script(
        "streams = []; EventSource = class extends EventSource { constructor(url) { streams.push(super(url)) } }"
    )
    PasswordPrompt(page, account("ops"))
    page.goto(marathon.url)
    expect(page.locator("#link")).to_have_text("Live")
    profile.set_offline(True)
    button(page, "Log out").click()
    expect(page.get_by_role("heading", name="You are still logged in")).to_be_visible()
    profile.set_offline(False)
    button(page, "Log out").click()
    expect(page.get_by_role("heading", name="You have logged out")).to_be_visible()
    # Returning to a tab usually makes it reconnect.
    page.evaluate("document.dispatchEvent(new Event('visibilitychange'))")
    assert page.evaluate("streams.map((each) => each.readyState === EventSource.CLOSED)") == [True]


@pytest.mark.parametrize("server", ["master", "agent"])
def test_a_download_uses_the_login(profile: BrowserContext, marathon: SecuredMarathon, server: str) -> None:
    page = profile.new_page()
    prompt = PasswordPrompt(page, account("ops"))
    page.goto(url_of(marathon, server))
    page.get_by_role("link", name="Sandbox of store_web").click()
    with page.expect_download() as download:
        page.get_by_role("link", name="Download stdout").click()
    assert "out\n" in Path(download.value.path()).read_text()
    assert prompt.count == 1


def test_other_clients_get_the_usual_refusals_and_the_placeholder_opens_nothing(marathon: SecuredMarathon) -> None:
    placeholder = "Basic " + b64encode(b"logged-out:logged-out").decode()
    for path in ("/ui/", "/v2/apps"):
        refusal = marathon.get(path, Authorization=placeholder, Accept="text/html")
        assert (refusal.status, refusal.json) == (401, {"message": "Invalid username or password."})
    logout = marathon.get("/v2/apps", Authorization=placeholder, **{"X-Mesosctl-Login": "forget"})
    assert (logout.status, logout.body) == (204, b"")
    assert marathon.get("/ui/", **headers("prom")).json["message"] == "Login 'prom' (metrics) may not GET /ui/"
    programs = marathon.programs
    assert programs.ask(programs.master_port, "/quota", None)[:2] == (401, 'Basic realm="mesos-master-readwrite"')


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
        page.goto(url_of(marathon, "agent"))
        expect(page.get_by_role("alert")).to_contain_text("This agent has no connection to a master")

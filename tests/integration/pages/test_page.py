"""The pages of a master and an agent in Debian's Chromium, over a real master and agent."""

import re
import signal
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import quote, urljoin
from urllib.request import Request, urlopen

import pytest
from playwright.sync_api import Page, expect

from mesosctl import __version__
from tests.integration.browser import watched
from tests.integration.programs import Programs, Scheduler

TASK = "web-<b>1"
ROWS = 8


@pytest.fixture(scope="module")
def programs(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Programs]:
    """A master and an agent that runs a task, which writes a line whenever the file `go` grows."""
    made = Programs(tmp_path_factory.mktemp("page"))
    try:
        made.start_master("--cluster=paged", f"--log_dir={made.folder / 'logs'}")
        made.start_agent(f"--log_dir={made.folder / 'logs'}", "--attributes=rack:r1")
        scheduler = Scheduler(made.master_port)
        go = made.folder / "go"
        go.touch()
        offer = scheduler.offer()
        commands = {f"filler-{number}": "true" for number in range(ROWS)}
        commands[TASK] = f"echo '<script>document.title=1</script>'; exec tail -f {go}"
        tasks = [
            {
                "name": task_id,
                "task_id": {"value": task_id},
                "agent_id": offer["agent_id"],
                "resources": [
                    {"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.1}},
                    {"name": "mem", "type": "SCALAR", "scalar": {"value": 32}},
                ],
                "command": {"value": command},
            }
            for task_id, command in commands.items()
        ]
        operation = {"type": "LAUNCH", "launch": {"task_infos": tasks}}
        scheduler.call("ACCEPT", offer_ids=[offer["id"]], operations=[operation])
        yield made
    finally:
        made.stop()


@pytest.fixture
def page(browser_page: Page, programs: Programs) -> Iterator[Page]:
    """On the overview. Nothing that a test does may leave an error on the console."""
    with watched(browser_page):
        browser_page.set_viewport_size({"width": 1200, "height": 800})
        browser_page.goto("about:blank")
        browser_page.goto(f"http://127.0.0.1:{programs.master_port}/")
        yield browser_page


def go_to(page: Page, name: str) -> None:
    """Follow a link of the navigation. The previous view outlasts the click by a moment."""
    page.get_by_role("navigation").get_by_role("link", name=name).click()
    expect(page.get_by_role("heading", name=name, level=2)).to_be_visible()


def test_overview_shows_the_resources_of_the_cluster(page: Page) -> None:
    expect(page.get_by_role("heading", name="paged", level=2)).to_be_visible()
    expect(page.locator("dl.cards > div", has_text="CPUs allocated")).to_contain_text("0.1 of 2")
    expect(page.locator("dl.cards > div", has_text="Running tasks").locator(".remark")).to_have_text("Starting: 0")
    expect(page.locator("dl.cards")).to_contain_text("Tasks ended under this leader")
    expect(page.locator("main")).to_contain_text(f"mesosctl {__version__} (compatible with Mesos 1.")
    expect(page.locator("tbody tr")).to_contain_text([TASK])
    expect(page.locator("tbody tr", has_text=TASK).locator("td.number")).to_have_text(["0.1", "32 MiB"])
    assert page.title().startswith("paged")


def test_every_page_is_reached_from_the_navigation(page: Page) -> None:
    for name in ("Agents", "Frameworks", "Tasks", "Offers", "Roles", "Maintenance"):
        go_to(page, name)
        expect(page.get_by_role("link", name=name)).to_have_attribute("aria-current", "page")
    page.get_by_role("navigation").get_by_role("link", name="Log").click()
    expect(page.locator("pre.log")).to_contain_text("This master is now the leader")


def test_an_agent_shows_its_tasks_and_their_sandboxes(page: Page, programs: Programs) -> None:
    go_to(page, "Agents")
    page.locator("tbody a").click()
    expect(page.locator("dl.facts")).to_contain_text("rack: r1")
    expect(page.locator("tbody", has_text=TASK)).to_be_visible()
    page.get_by_role("link", name=f"Sandbox of {TASK}").click()
    page.get_by_role("link", name="stdout", exact=True).click()
    expect(page.locator("pre.log")).to_contain_text("<script>document.title=1</script>")
    with (programs.folder / "go").open("a") as file:
        file.write("a new line\n")
    expect(page.locator("pre.log")).to_contain_text("a new line")
    assert page.title() != "1"
    with (programs.folder / "go").open("a") as file:
        file.write("line\n" * 500 + "the end\n")
    expect(page.locator("pre.log")).to_contain_text("the end")
    page.locator("pre.log").hover()
    page.mouse.wheel(0, -400)
    expect(page.get_by_label("Follow")).not_to_be_checked()
    top = page.locator("pre.log").evaluate("log => log.scrollTop")
    with (programs.folder / "go").open("a") as file:
        file.write("one more\n")
    expect(page.locator("pre.log")).to_contain_text("one more")
    assert page.locator("pre.log").evaluate("log => log.scrollTop") == top
    page.mouse.wheel(0, 5000)
    expect(page.get_by_label("Follow")).to_be_checked()
    with page.expect_download() as download:
        page.get_by_role("link", name="Download").click()
    assert "a new line" in Path(download.value.path()).read_text()


def test_a_filter_keeps_the_focus_while_the_view_changes(page: Page, programs: Programs) -> None:
    go_to(page, "Tasks")
    page.get_by_role("searchbox").press_sequentially("filler-3", delay=50)
    expect(page.locator("tbody tr")).to_have_count(1)
    expect(page.get_by_role("searchbox")).to_be_focused()
    assert "tasks=filler-3" in page.url
    found = page.request.get(f"http://127.0.0.1:{programs.master_port}/tasks?search=FILLER-3").json()["tasks"]
    assert [task["id"] for task in found] == ["filler-3"]
    page.reload()
    expect(page.locator("tbody tr")).to_have_count(1)


def test_the_filter_of_the_overview_searches_all_tasks(page: Page, programs: Programs) -> None:
    (oldest,) = page.request.get(urljoin(page.url, "/tasks?limit=1&order=asc")).json()["tasks"]
    newer = [oldest | {"id": f"newer-{number}", "name": "newer"} for number in range(31)]
    page.route(re.compile(r"/tasks\?limit=\d+(&search=)?$"), lambda route: route.fulfill(json={"tasks": newer}))
    page.reload()
    expect(page.locator("main")).to_contain_text("Only the 30 newest are shown.")
    page.get_by_role("searchbox").fill(oldest["id"])
    expect(page.locator("td[data-title=Task]")).to_have_text([oldest["id"]])
    page.get_by_role("searchbox").fill("")
    expect(page.locator("tbody tr")).to_have_count(30)
    expect(page.get_by_role("searchbox")).to_be_focused()
    page.unroute_all()


def test_an_outage_stays_in_view(browser_page: Page, programs: Programs) -> None:
    browser_page.set_viewport_size({"width": 400, "height": 400})
    browser_page.goto("about:blank")
    browser_page.goto(f"http://127.0.0.1:{programs.master_port}/#/tasks")
    browser_page.locator("tbody tr").last.scroll_into_view_if_needed()
    browser_page.route("**/tasks?*", lambda route: route.abort())
    browser_page.get_by_role("heading", name="Tasks").dispatch_event("visibilitychange", {"bubbles": True})
    expect(browser_page.get_by_role("alert")).to_contain_text("is not responding")
    expect(browser_page.get_by_role("alert")).to_be_in_viewport(ratio=1)
    expect(browser_page.get_by_role("banner")).not_to_be_in_viewport()
    browser_page.unroute("**/tasks?*")


def test_a_server_without_logins_offers_no_logout(page: Page) -> None:
    expect(page.locator("tbody tr").first).to_be_visible()
    expect(page.get_by_role("button", name="Log out")).to_have_count(0)


def test_the_keyboard_reaches_everything(page: Page) -> None:
    expect(page.locator("tbody tr").first).to_be_visible()
    page.keyboard.press("Tab")
    expect(page.get_by_role("link", name="Skip to content")).to_be_focused()
    for _ in range(3):
        page.keyboard.press("Tab")
    expect(page.get_by_role("navigation").get_by_role("link", name="Agents")).to_be_focused()
    page.keyboard.press("Enter")
    expect(page.get_by_role("heading", name="Agents", level=2)).to_be_visible()


def test_a_narrow_screen_scrolls_down_only(page: Page) -> None:
    page.set_viewport_size({"width": 340, "height": 700})
    for name in ("Overview", "Agents", "Tasks", "Roles"):
        page.get_by_role("navigation").get_by_role("link", name=name).click()
        expect(page.locator("tbody tr").first).to_be_visible()
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")


def test_an_unreachable_agent_stays_in_the_list(page: Page) -> None:
    lost = [{"id": "S7", "hostname": "h7.example", "since": 1.7e9}]
    page.route("**/page/agents/unreachable", lambda route: route.fulfill(json=lost))
    go_to(page, "Agents")
    expect(page.locator("tbody").first).to_contain_text("h7.example")
    page.unroute("**/page/agents/unreachable")


def test_the_fullest_agent_is_first_and_drained_ones_are_under_maintenance(page: Page) -> None:
    summary = page.request.get(urljoin(page.url, "/state-summary")).json()
    (real,) = summary["slaves"]
    total = {"cpus": 4, "mem": 1000, "disk": 1000}
    agents = {
        "a-idle": {"used_resources": {"cpus": 0, "mem": 0, "disk": 0}, "drain_info": {"state": "DRAINED"}},
        "b-half": {"used_resources": {"cpus": 2, "mem": 100, "disk": 0}},
        "c-full": {"used_resources": {"cpus": 1, "mem": 950, "disk": 0}},
    }
    summary["slaves"] = [real | {"hostname": name, "resources": total} | own for name, own in agents.items()]
    page.route("**/state-summary", lambda route: route.fulfill(json=summary))
    go_to(page, "Agents")
    expect(page.locator("td[data-title=Allocated]")).to_have_text(["95 %", "50 %", "0 %"])
    go_to(page, "Maintenance")
    expect(page.get_by_role("region", name="drained").locator("tbody tr")).to_contain_text(["a-idledrained"])
    page.unroute("**/state-summary")


def test_an_agent_has_a_page_of_its_own(page: Page, programs: Programs) -> None:
    page.goto(f"http://127.0.0.1:{programs.agent_port}/")
    page.get_by_role("link", name=f"Sandbox of {TASK}").click()
    page.get_by_role("link", name="stderr", exact=True).click()
    expect(page.locator("main")).to_contain_text("The file is empty.")
    page.get_by_role("link", name="Log").click()
    expect(page.locator("pre.log")).to_contain_text("Registered")


def test_missing_agents_and_pages_are_reported(browser_page: Page, programs: Programs) -> None:
    browser_page.goto("about:blank")
    browser_page.goto(f"http://127.0.0.1:{programs.master_port}/#/agents/nobody")
    expect(browser_page.get_by_role("alert")).to_contain_text("No agent nobody")
    for path in ("agents/%E0", "nowhere"):
        browser_page.goto(f"http://127.0.0.1:{programs.master_port}/#/{path}")
        expect(browser_page.locator("main")).to_contain_text("Page not found")
        expect(browser_page.get_by_role("alert")).to_have_count(0)


def test_the_page_follows_a_change_of_leader(browser_page: Page, programs: Programs) -> None:
    """What led before first answers as a leader, then redirects as a master does that follows."""
    leader = f"127.0.0.1:{programs.master_port}"
    leads = True

    class Former(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            if leads:
                own = {name: value for name, value in self.headers.items() if name.startswith("X-")}
                with urlopen(Request(f"http://{leader}{self.path}", headers=own)) as answer:
                    status, headers, body = 200, dict(answer.headers), answer.read()
            else:
                status, headers, body = 307, {"Location": f"//{leader}{self.path}"}, b""
            self.send_response(status)
            for name in ("Content-Type", "Content-Security-Policy", "Location"):
                if name in headers:
                    self.send_header(name, headers[name])
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, format: str, *args: Any) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Former) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        browser_page.goto(f"http://127.0.0.1:{server.server_port}/#/agents")
        expect(browser_page.locator("tbody tr")).to_have_count(1)
        leads = False
        expect(browser_page).to_have_url(f"http://{leader}/#/agents")
        expect(browser_page.locator("tbody tr")).to_have_count(1)
        server.shutdown()


def test_pages_forbid_what_they_do_not_need(programs: Programs, page: Page) -> None:
    answer = page.request.get(f"http://127.0.0.1:{programs.master_port}/")
    assert "default-src 'self'" in answer.headers["content-security-policy"]
    for path in ("page/../__init__.py", "page/__init__.py", "page/master.html", "page/..%2f__init__.py"):
        assert page.request.get(f"http://127.0.0.1:{programs.master_port}/{path}").status == 404


def test_the_master_stands_in_for_a_browser_that_reaches_no_agent(page: Page, programs: Programs) -> None:
    agent = programs.state()["slaves"][0]["id"]
    base = f"http://127.0.0.1:{programs.master_port}/page/agents"
    assert re.search(r'"id":"' + agent, page.request.get(f"{base}/{agent}/state").text())
    assert page.request.get(f"{base}/{agent}/flags").status == 404
    assert page.request.get(f"{base}/unreachable").json() == []
    assert page.request.get(f"{base}/nobody/state").status == 404


@pytest.mark.parametrize("rest", ["", "/browse", "/tasks/any/browse"])
def test_links_into_apaches_page_lead_to_the_sandbox(page: Page, programs: Programs, rest: str) -> None:
    state = programs.state()
    agent, framework = state["slaves"][0]["id"], state["frameworks"][0]["id"]
    executor = f"#/slaves/{agent}/frameworks/{framework}/executors/{quote(TASK)}{rest}"
    page.goto(f"http://127.0.0.1:{programs.master_port}/{executor}")
    expect(page.get_by_role("link", name="stdout", exact=True)).to_be_visible()


def test_a_deactivated_agent_that_stops_is_disconnected(page: Page, programs: Programs) -> None:
    """This test comes last, because it stops the agent."""
    agent_id = {"value": programs.state()["slaves"][0]["id"]}
    call = {"type": "DEACTIVATE_AGENT", "deactivate_agent": {"agent_id": agent_id}}
    assert page.request.post(urljoin(page.url, "/api/v1"), data=call).ok
    go_to(page, "Agents")
    expect(page.locator("td[data-title=State]")).to_have_text("deactivated")
    programs.kill("agent", signal.SIGTERM)
    expect(page.locator("td[data-title=State]")).to_have_text("disconnected")

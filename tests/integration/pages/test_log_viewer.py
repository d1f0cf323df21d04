"""The viewer of logs and files in Debian's Chromium, on Marathon's page and on the master's, over real servers."""

import os
import re
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlencode

import pytest
from playwright.sync_api import Locator, Page, Route, expect

from mesosctl.runtime.http.files import MAX_LISTED_ENTRIES
from tests.integration.browser import watched
from tests.integration.marathon import Marathon
from tests.integration.marathon_page import SMALL, button, dialog, marathon, post, programs, show
from tests.integration.programs import Programs

__all__ = ["marathon", "programs"]

READS = re.compile(r"/v2/logs\?|/files/(read|download)\?")


class Task:
    """A silent task, whose files the tests write."""

    def __init__(self, page: Page, programs: Programs, marathon: Marathon) -> None:
        post(marathon, "/silent")
        (task,) = marathon.until(lambda: marathon.running("/silent"))
        (latest,) = programs.folder.glob(f"agent/slaves/{task['slaveId']}/*/*/executors/{task['id']}/runs/latest")
        self.sandbox = latest.resolve()
        self.stdout = self.sandbox / "stdout"
        self._page = page
        self._master_url = f"http://127.0.0.1:{programs.master_port}/#/sandbox/{task['slaveId']}"
        self._marathon_url = f"http://127.0.0.1:{marathon.port}/ui/#/apps/%2Fsilent/logs?file=stdout"

    def show_stdout(self, place: str, text: str) -> None:
        self.stdout.write_text(text)
        if place == "marathon":
            self._page.goto(self._marathon_url)
        else:
            self.browse(self.stdout, file="1")
        expect(log(self._page)).to_contain_text(text.splitlines()[-1])

    def browse(self, path: Path, **parameters: str) -> None:
        self._page.goto(f"{self._master_url}?{urlencode({'path': path, **parameters})}")

    def append(self, data: bytes) -> None:
        with self.stdout.open("ab") as file:
            file.write(data)


@pytest.fixture(scope="module")
def task(browser_page: Page, programs: Programs, marathon: Marathon) -> Task:
    return Task(browser_page, programs, marathon)


@pytest.fixture
def page(browser_page: Page) -> Iterator[Page]:
    with watched(browser_page, refusals=True):
        browser_page.set_viewport_size({"width": 1200, "height": 800})
        yield browser_page
        browser_page.goto("about:blank")
    browser_page.unroute_all()


def log(page: Page) -> Locator:
    return page.locator("main pre")


def caption(page: Page) -> Locator:
    return page.locator("figcaption")


def earlier(page: Page) -> Locator:
    return page.get_by_role("button", name="earlier lines")


def make_rows(count: int, text: str = "") -> str:
    return "".join(f"row {number} {text}\n" for number in range(count))


def is_at_end(page: Page) -> bool:
    return bool(log(page).evaluate("log => log.scrollHeight - log.scrollTop - log.clientHeight < 5"))


def test_a_change_of_layout_does_not_stop_following_and_a_pause_is_shown(page: Page, task: Task) -> None:
    task.show_stdout("marathon", make_rows(60, "long " * 80))
    page.get_by_label("Wrap").uncheck()
    page.get_by_label("Wrap").check()
    page.set_viewport_size({"width": 1200, "height": 600})
    task.append(b"after the layout\n")
    expect(log(page)).to_contain_text("after the layout")
    expect(caption(page)).to_contain_text("Following.")
    assert is_at_end(page)

    log(page).evaluate("log => { log.scrollTop = 100 }")
    expect(caption(page)).to_contain_text("Paused.")
    expect(page.get_by_label("Follow")).not_to_be_checked()
    page.get_by_label("Follow").check()
    expect(caption(page)).to_contain_text("Following.")
    assert is_at_end(page)

    log(page).select_text()
    task.append(b"after the selection\n")
    expect(log(page)).to_contain_text("after the selection")
    expect(caption(page)).to_contain_text("Paused.")
    assert "after the layout" in page.evaluate("getSelection().toString()")


def test_following_continues_when_the_agent_returns(page: Page, task: Task) -> None:
    task.show_stdout("marathon", "before\n")
    absent = {"message": "The log is on h1, which is not registered with the master"}
    page.route(READS, lambda route: route.fulfill(status=404, json=absent))
    expect(caption(page)).to_contain_text(absent["message"])
    state = caption(page).inner_text()
    task.append(b"meanwhile\n")
    page.unroute(READS)
    expect(log(page)).to_have_text("before meanwhile")
    assert state.startswith("Not following")
    expect(caption(page)).to_contain_text("Following.")


@pytest.mark.parametrize("place", [pytest.param("marathon", marks=pytest.mark.slow), "master"])
def test_earlier_lines_break_no_character_and_repeat_no_line(page: Page, task: Task, place: str) -> None:
    text = make_rows(3100, "€" * 40)
    task.show_stdout(place, text)
    while earlier(page).is_visible():
        shown = log(page).text_content() or ""
        assert text.endswith(f"\n{shown.rstrip()}\n")
        earlier(page).evaluate("button => { button.click(); button.click() }")
        expect(log(page)).not_to_have_js_property("textContent", shown)
    assert log(page).text_content() == text


@pytest.mark.slow
def test_a_character_that_is_half_written_waits_for_its_end(page: Page, task: Task) -> None:
    task.show_stdout("master", "price\n")
    task.append("5 €".encode()[:-1])
    expect(log(page)).to_have_text("price 5")
    task.append("€".encode()[-1:] + b" in latin-1: \xa4\n")
    expect(log(page)).to_have_text("price 5 € in latin-1: \N{REPLACEMENT CHARACTER}")


def test_a_file_that_was_replaced_by_a_longer_one_is_not_continued(page: Page, task: Task) -> None:
    task.show_stdout("marathon", "old\n")
    with task.stdout.open("r+") as file:
        file.write("first of the new file\n")
    expect(log(page)).to_have_text("first of the new file")
    expect(caption(page)).to_contain_text("rotated or truncated")


def test_a_search_covers_the_whole_file_and_follows_it(page: Page, task: Task) -> None:
    task.show_stdout("marathon", make_rows(50_000, "x" * 40))
    page.get_by_label("Find in the log").fill("ROW 123 ")
    expect(caption(page)).to_contain_text("1 of 50,000 lines match in the whole file")
    task.append(b"no match\nrow 123 again")
    expect(log(page)).to_have_text(f"row 123 {'x' * 40} row 123 again")
    expect(log(page).locator("mark")).to_have_count(2)
    task.stdout.write_text("")
    expect(log(page)).to_be_empty()


@pytest.mark.slow
def test_a_search_of_a_huge_file_says_what_it_covered(page: Page, task: Task) -> None:
    huge = task.sandbox / "huge.log"
    with huge.open("wb") as file:
        file.write(b"needle\n")
        file.seek(2**30)
        file.write(b"\nthe end\n")
    task.browse(huge, file="1")
    expect(log(page)).to_contain_text("the end")
    page.get_by_label("Find in the log").fill("needle")
    expect(caption(page)).to_contain_text("in the last 64 MiB of 1 GiB. The rest was not searched.")


@pytest.mark.slow
def test_the_log_moves_to_a_new_instance_unless_one_was_chosen(page: Page, marathon: Marathon) -> None:
    post(marathon, "/moving", cmd="echo I am $MESOS_TASK_ID; exec sleep 1000")
    marathon.until_deployed()
    first = marathon.running("/moving")[0]["id"]
    page.goto(f"http://127.0.0.1:{marathon.port}/ui/")
    show(page, "/moving", "/logs")
    expect(log(page)).to_contain_text(first)
    marathon.change("POST", "/v2/apps/moving/restart")
    marathon.until_deployed()
    second = marathon.running("/moving")[0]["id"]
    expect(log(page)).to_have_text(f"I am {second}")
    expect(page.get_by_text("This is a new instance")).to_be_visible()

    page.get_by_label("Instance").select_option(first)
    expect(caption(page)).to_contain_text("This instance has ended.")
    expect(log(page)).to_have_text(f"I am {first}")
    button(page, "Show the newer instance").click()
    expect(log(page)).to_have_text(f"I am {second}")


def test_a_job_s_log_quotes_stderr_and_moves_to_the_next_run(page: Page, marathon: Marathon) -> None:
    command = "echo starting $MESOS_TASK_ID; echo 'ERROR: database refused' >&2; exit 3"
    assert (
        marathon.request("POST", "/v1/jobs", {"id": "report", "run": {**SMALL, "mem": 32, "cmd": command}}).status
        == 201
    )
    assert marathon.request("POST", "/v1/jobs/report/runs").status == 201

    def list_ended() -> list[str]:
        sources = marathon.get("/v2/logs/sources?id=job:report").json["sources"]
        return [source["taskId"] for source in sources if source["ended"]]

    (first,) = marathon.until(list_ended)
    page.goto(f"http://127.0.0.1:{marathon.port}/ui/#/jobs/report/logs")
    expect(log(page)).to_have_text(f"starting {first}")
    expect(page.get_by_text("stderr ends with: ERROR: database refused")).to_be_visible()
    expect(page.get_by_text("This run has failed")).to_contain_text("3")

    button(page, "Run now: report").click()
    button(dialog(page), "Run").click()
    (second,) = marathon.until(lambda: set(list_ended()) - {first})
    expect(log(page)).to_have_text(f"starting {second}")
    button(page, "Show stderr").click()
    expect(log(page)).to_contain_text("ERROR: database refused")


def test_a_download_that_cannot_work_says_why(page: Page, task: Task) -> None:
    folder = task.sandbox / "downloads"
    folder.mkdir()
    for raw_name in (b"latin1-caf\xe9.txt", b"secret", b"plain"):
        (folder / os.fsdecode(raw_name)).write_text("content")

    def refuse(route: Route) -> None:
        route.fulfill(status=403, body="This login may not read files of this sandbox other than stdout and stderr")

    page.route(re.compile(r"/files/(read|download)\?.*secret"), refuse)
    task.browse(folder)
    for name, reason in (("latin1", "is not valid UTF-8"), ("secret", "other than stdout and stderr")):
        page.get_by_role("link", name=f"Download {name}").click()
        expect(page.locator("tr", has_text=name).get_by_role("alert")).to_contain_text(reason)
    with page.expect_download() as download:
        page.get_by_role("link", name="Download plain").click()
    assert Path(download.value.path()).read_text() == "content"


@pytest.mark.slow
def test_a_directory_that_is_cut_says_so(page: Page, task: Task) -> None:
    folder = task.sandbox / "many"
    folder.mkdir()
    (folder / "0").touch()
    for number in range(1, MAX_LISTED_ENTRIES + 5):
        os.link(folder / "0", folder / str(number))
    task.browse(folder)
    expect(page.locator("main")).to_contain_text("10,005 entries. The list and its filter cover only the first 10,000")


@pytest.mark.slow
def test_a_pod_has_a_row_for_its_executor_and_a_sandbox_for_each_container(
    page: Page, programs: Programs, marathon: Marathon, task: Task
) -> None:
    container = {"name": "talker", "resources": SMALL, "exec": {"command": {"shell": "echo hi; exec sleep 1000"}}}
    pod = {"id": "/pod", "containers": [container], "executorResources": {"cpus": 0.07, "mem": 40}}
    marathon.change("POST", "/v2/pods", pod)
    marathon.until_deployed()
    page.goto(f"http://127.0.0.1:{programs.agent_port}/")
    rows = page.get_by_role("region", name="tasks").locator("tbody tr")
    expect(rows.filter(has_text="(executor)").locator("td.number")).to_have_text(["0.07", "40 MiB"])

    master = f"http://127.0.0.1:{programs.master_port}/#/tasks"
    for url in (page.url, master, f"http://127.0.0.1:{marathon.port}/ui/#/pods/%2Fpod"):
        page.goto(url)
        link = page.locator("tr", has_text="talker").get_by_role("link", name="Sandbox of")
        page.goto(link.evaluate("link => link.href"))
        page.locator('a[href*="%2Ftasks%2F"]').filter(has_text="stdout").click()
        expect(log(page)).to_have_text("hi")

"""Marathon's page reports what the server did and knows: what is gone, what waits, and what is left out."""

import re
from typing import Any

import pytest
from playwright.sync_api import Locator, Page, expect

from tests.integration.marathon import Marathon
from tests.integration.marathon_page import (
    SLEEP,
    SMALL,
    button,
    dialog,
    marathon,
    page,
    post,
    problem,
    programs,
    said,
    show,
)
from tests.integration.programs import Programs

__all__ = ["marathon", "page", "programs"]  # fixtures


def post_job(marathon: Marathon, id: str, schedules: tuple[Any, ...] = (), **run: Any) -> None:
    job = {"id": id, "run": {"cpus": 0.05, "mem": 32, "cmd": "exec sleep 1000", **run}, "schedules": schedules}
    assert marathon.request("POST", "/v1/jobs", job).status == 201


def start_run(marathon: Marathon, id: str) -> str:
    """Start a run of a job, and return the run's path."""
    return f"/v1/jobs/{id}/runs/{marathon.request('POST', f'/v1/jobs/{id}/runs').json['id']}"


def visit(page: Page, address: str) -> None:
    page.evaluate("address => { location.hash = address }", address)


def reload_data(page: Page) -> None:
    """Make the open page ask Marathon now, as it does every few seconds."""
    page.evaluate("document.dispatchEvent(new Event('visibilitychange'))")


def cells(page: Page, column: str) -> Locator:
    return page.locator(f'td[data-title="{column}"]')


@pytest.mark.slow
def test_only_instances_that_still_run_are_reported_as_killed(page: Page, marathon: Marathon) -> None:
    def list_running() -> set[str]:
        return {task["id"] for task in marathon.running("/short")}

    def select_and_lose_one(count: int) -> list[str]:
        """Open Kill for `count` instances, and let the first one be replaced."""
        selected = sorted(list_running())[:count]
        for id in selected:
            page.get_by_label(f"Select {id}").check()
        button(page, f"Kill {count} selected").click()
        dialog(page).get_by_label("Also scale down").check()
        assert marathon.request("DELETE", f"/v2/apps/short/tasks/{selected[0]}").status == 200
        marathon.until(lambda: len(list_running() - {selected[0]}) == 2)
        button(dialog(page), "Kill").click()
        return selected

    post(marathon, "/short", instances=2)
    marathon.until_deployed()
    show(page, "/short")
    select_and_lose_one(1)
    expect(dialog(page).get_by_role("alert")).to_contain_text("This instance has already ended.")
    expect(said(page)).to_be_hidden()
    assert marathon.get("/v2/apps/short").json["app"]["instances"] == 2
    button(dialog(page), "Cancel").click()

    _, killed = select_and_lose_one(2)
    expect(said(page)).to_have_text(f"Killing {killed}. 1 instance had already ended.")
    assert marathon.get("/v2/apps/short").json["app"]["instances"] == 1


@pytest.mark.parametrize("kind", ["app", "pod", "job"])
def test_what_someone_else_has_removed_looks_gone(page: Page, marathon: Marathon, kind: str) -> None:
    def create() -> None:
        container = {"name": "main", "exec": {"command": {"shell": "true"}}, "resources": SMALL}
        if kind == "job":
            post_job(marathon, "old")
        elif kind == "pod":
            pod = {"id": "/old", "containers": [container], "scaling": {"kind": "fixed", "instances": 0}}
            marathon.change("POST", "/v2/pods", pod)
        else:
            post(marathon, "/old", instances=0)
        marathon.until_deployed()

    def remove() -> None:
        path = "/v1/jobs/old" if kind == "job" else f"/v2/{kind}s/old"
        assert marathon.request("DELETE", path).status in (200, 202)
        marathon.until_deployed()

    main = page.locator("main")
    action = button(page, "Run now: old" if kind == "job" else "Scale")
    create()
    visit(page, "#/jobs/old" if kind == "job" else f"#/{kind}s/%2Fold")
    expect(action).to_be_visible()

    remove()
    reload_data(page)
    expect(main).to_contain_text(f"This {kind} does not exist.")
    expect(main.get_by_role("button")).to_have_count(0)
    expect(page.get_by_role("alert")).to_have_count(0)
    if kind != "job":
        expect(main.get_by_role("listitem").last).to_contain_text("Created")

    create()
    reload_data(page)
    expect(action).to_be_visible()
    remove()


@pytest.mark.slow
def test_enter_in_the_search_opens_the_exact_match(page: Page, marathon: Marathon) -> None:
    ids = ["/a/svc-130", "/b/svc-13", "/a/web", "/web", "/dumper"]
    marathon.change("PUT", "/v2/apps", [{"id": id, "instances": 0, **SLEEP} for id in ids])
    post_job(marathon, "dump")
    search = page.get_by_role("searchbox", name="Search")
    for text, expected in {"svc-13": "/b/svc-13", "web": "/web", "dump": "dump", "svc": "/a/svc-130"}.items():
        search.fill(text)
        expect(page.locator("tbody tr")).to_have_count(2)
        search.press("Enter")
        expect(page.locator("main h2")).to_have_text(expected)

    search.fill("svc-13")
    expect(page.locator("tbody tr")).to_contain_text(["b/svc-13", "a/svc-130"])
    expect(page.locator("main")).to_contain_text("Showing 2 of 5 apps and pods.")


@pytest.mark.slow
def test_resume_offers_the_last_count_after_many_edits(page: Page, marathon: Marathon) -> None:
    post(marathon, "/idle", instances=3, cpus=100)
    for number in range(12):
        marathon.change("PUT", "/v2/apps/idle?force=true", {"instances": 0, "env": {"EDIT": str(number)}})
    show(page, "/idle")
    button(page, "Resume").click()
    expect(dialog(page).get_by_label("Instances")).to_have_value("3")


def test_the_queue_lists_jobs_and_tells_the_age_of_what_waits_now(page: Page, marathon: Marathon) -> None:
    post_job(marathon, "huge", mem=99999)
    start_run(marathon, "huge")
    visit(page, "#/queue")
    expect(page.locator("section", has_text="huge")).to_contain_text("99999 MB of memory")

    post(marathon, "/big", cpus=100)
    marathon.until(lambda: marathon.get("/v2/queue").json["queue"])
    marathon.change("PUT", "/v2/apps/big?force=true", {"instances": 0})
    marathon.until_deployed()
    version = marathon.change("PUT", "/v2/apps/big", {"instances": 1})["version"]
    (item,) = marathon.until(lambda: marathon.get("/v2/queue").json["queue"])
    assert item["since"] >= version
    expect(page.locator("main section")).to_have_count(2)


def test_a_job_s_page_has_time_zones_running_times_and_says_what_is_cut(page: Page, marathon: Marathon) -> None:
    schedule = {"id": "leap", "cron": "30 2 29 2 *", "timezone": "Europe/Berlin"}
    post_job(marathon, "nightly", (schedule,), cmd="true")
    start_run(marathon, "nightly")
    visit(page, "#/jobs/nightly")
    expect(cells(page, "Result")).to_have_text(["succeeded"])
    expect(cells(page, "Took")).to_have_text([re.compile(r"\d (s|min)$")])
    expect(page.locator("dt:text('Next run') + dd")).to_have_text(re.compile(r":00\s[AP]M [A-Z]{2}"))
    expect(page.get_by_text("Showing")).to_have_count(0)

    too_large = {"id": "nightly", "run": {"cpus": 0.05, "mem": 99999, "cmd": "true"}}
    assert marathon.request("PUT", "/v1/jobs/nightly", too_large).status == 200
    for _ in range(12):
        assert marathon.request("POST", f"{start_run(marathon, 'nightly')}/actions/stop").status == 200
    reload_data(page)
    expect(page.get_by_text("Showing 11 of 13 runs.")).to_be_visible()
    expect(cells(page, "Took").first).to_have_text("never started")


@pytest.mark.slow
def test_a_cut_list_of_events_says_so(page: Page, marathon: Marathon) -> None:
    apps = [{"id": f"app-{number}", "instances": 0, **SLEEP} for number in range(201)]
    marathon.change("PUT", "/v2/groups/many", {"id": "/many", "apps": apps})
    visit(page, "#/activity")
    expect(page.get_by_text("Showing the latest 200 events.")).to_be_visible()
    expect(page.locator("main li")).to_have_count(200)

    # The width of a time must not depend on the font.
    time = page.locator("main time").first
    lines = """time => {
        time.textContent = "59 min ago";
        const range = document.createRange();
        range.selectNodeContents(time);
        return range.getClientRects().length;
    }"""
    assert time.evaluate(lines) == 1


@pytest.mark.slow
def test_nothing_on_a_disconnected_agent_is_green(page: Page, marathon: Marathon, programs: Programs) -> None:
    def reload_until(count: int) -> None:
        def is_shown() -> bool:
            with page.expect_response("**/v2/diagnoses?*"):
                reload_data(page)
            return outage.count() == count

        marathon.until(is_shown)

    outage = page.get_by_role("alert").filter(has_text="is disconnected from the master")
    post(marathon, "/web")
    marathon.change("PUT", "/v2/apps", [{"id": f"/x{number}", "instances": 0, **SLEEP} for number in range(40)])
    post_job(marathon, "long")
    run = start_run(marathon, "long")
    marathon.until(lambda: marathon.get(run).json["status"] == "ACTIVE")
    marathon.until_deployed()
    expect(cells(page, "Status").first).to_have_text("running")

    programs.kill("agent")
    try:
        reload_until(1)
        expect(cells(page, "Status")).to_have_text(["unconfirmed", *["suspended"] * 40])
        page.get_by_role("link", name="x9", exact=True).scroll_into_view_if_needed()
        expect(page.locator("header")).not_to_be_in_viewport()
        expect(outage).to_be_in_viewport(ratio=1)

        visit(page, "#/jobs/long")
        expect(cells(page, "Result")).to_have_text("unconfirmed")
        show(page, "/web")
        expect(problem(page)).to_contain_text(f"{marathon.tasks('/web')[0]['host']} is disconnected")
        expect(cells(page, "State")).to_have_text("disconnected")
        expect(page.locator("main .state.good")).to_have_count(0)
    finally:
        programs.start_agent()
    reload_until(0)
    expect(cells(page, "State")).to_have_text("running")

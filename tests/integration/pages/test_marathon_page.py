"""Marathon's page in Debian's Chromium, over a real Marathon, master and agent."""

import json
import re
from typing import Any

import pytest
from playwright.sync_api import Locator, Page, Route, expect

from mesosctl import __version__
from tests.integration.marathon import Marathon
from tests.integration.marathon_page import (
    HOST_PORT,
    MARKUP,
    SLEEP,
    SMALL,
    at,
    button,
    choose_oldest_version,
    dialog,
    log,
    marathon,
    notice,
    page,
    post,
    problem,
    programs,
    show,
)
from tests.integration.pages.merges import MERGES
from tests.integration.programs import Programs

__all__ = ["marathon", "page", "programs"]  # fixtures


def test_it_is_at_the_root_and_forbids_what_it_does_not_need(page: Page, marathon: Marathon) -> None:
    assert page.url == f"http://127.0.0.1:{marathon.port}/ui/"
    answer = page.request.get(page.url)
    assert "default-src 'self'" in answer.headers["content-security-policy"]
    script = marathon.get("/ui/page/marathon/main.js")
    assert script.headers["Content-Type"].endswith("/javascript")
    assert script.headers["Cache-Control"] == "no-cache"
    again = marathon.get("/ui/page/marathon/main.js", **{"If-None-Match": script.headers["ETag"]})
    assert (again.status, again.body) == (304, b"")
    for path in ("page/../__init__.py", "page/marathon.html", "page/marathon/..%2fui.js", "page/marathon", "x"):
        assert marathon.get(f"/ui/{path}").status == 404


def test_the_menu_leads_to_the_hosts_and_to_the_version(page: Page) -> None:
    menu = page.get_by_role("navigation", name="Pages")
    with page.expect_popup() as opened:
        menu.get_by_role("link", name="Hosts").click()
    expect(opened.value.get_by_role("heading", name="Agents", level=2)).to_be_visible()
    opened.value.close()

    menu.get_by_role("link", name="About").click()
    expect(page.locator("main")).to_contain_text(f"mesosctl {__version__} (compatible with Marathon 1.")


def test_the_master_s_page_leads_to_it(page: Page, marathon: Marathon, programs: Programs) -> None:
    page.goto(f"http://127.0.0.1:{programs.master_port}/#/frameworks")
    page.get_by_role("link", name="Open").click()
    expect(page).to_have_url(f"http://127.0.0.1:{marathon.port}/ui/")
    expect(page.get_by_text("No applications yet.")).to_be_visible()

    page.goto(f"http://127.0.0.1:{programs.master_port}/#/agents")
    page.get_by_role("navigation", name="Pages").get_by_role("link", name="Marathon").click()
    expect(page).to_have_url(f"http://127.0.0.1:{marathon.port}/ui/")


def test_an_app_is_made_by_the_form_with_errors_at_their_fields(page: Page, marathon: Marathon) -> None:
    expect(page.get_by_text("No applications yet.")).to_be_visible()
    button(page, "New application").first.click()
    at(page, "/id").get_by_role("textbox").fill("/Wrong name")
    at(page, "/cmd").get_by_role("textbox").fill("exec python3 -m http.server $PORT0")
    at(page, "/mem").get_by_role("textbox").fill("-1")
    at(page, "/cpus").get_by_role("textbox").fill("0.05")
    button(dialog(page), "Add port").click()
    at(page, "/portDefinitions(0)/name").get_by_role("textbox").fill("http")
    button(dialog(page), "Add health check").click()
    at(page, "/healthChecks(0)/protocol").get_by_role("combobox").select_option("TCP")
    at(page, "/healthChecks(0)/portIndex").get_by_role("textbox").fill("7")
    at(page, "/healthChecks(0)/intervalSeconds").get_by_role("textbox").fill("1")
    button(dialog(page), "Review").click()
    expect(at(page, "/id")).to_contain_text("lower-case")
    expect(at(page, "/mem")).to_contain_text("must be at least 0")
    expect(at(page, "/healthChecks(0)")).to_contain_text("port indices")
    expect(at(page, "/id").get_by_role("textbox")).to_have_attribute("aria-invalid", "true")
    expect(at(page, "/id").get_by_role("textbox")).to_be_focused()

    at(page, "/id").get_by_role("textbox").fill("/made")
    at(page, "/mem").get_by_role("textbox").fill("32")
    at(page, "/healthChecks(0)/portIndex").get_by_role("textbox").fill("0")
    button(dialog(page), "Add variable").click()
    at(page, "/env").get_by_label("Name of variable 1").fill("MODE")
    at(page, "/env").get_by_label("Value of variable 1").fill("fast")
    button(dialog(page), "Add constraint").click()
    at(page, "/constraints(0)/0").get_by_role("textbox").fill("")
    at(page, "/constraints(0)/0").get_by_role("textbox").fill("hostname")
    button(dialog(page), "Review").click()
    button(dialog(page), "Create").click()
    expect(page.get_by_role("heading", name="/made", level=2)).to_be_visible()
    expect(page.locator("tbody tr")).to_contain_text(["running"])
    made = marathon.get("/v2/apps/made").json["app"]
    assert made["env"] == {"MODE": "fast"}
    assert made["constraints"] == [["hostname", "UNIQUE"]]
    assert (made["mem"], made["portDefinitions"][0]["name"]) == (32, "http")


def test_form_and_json_are_in_step(page: Page, marathon: Marathon) -> None:
    button(page, "New application").first.click()
    at(page, "/id").get_by_role("textbox").fill("/both")
    dialog(page).get_by_role("tab", name="JSON").click()
    text = dialog(page).get_by_role("textbox", name="Definition as JSON")
    expect(text).to_have_value(re.compile('"id": "/both"'))
    text.fill("id: /both\ncmd: serve\n")
    expect(dialog(page)).to_contain_text("run mesosctl app apply FILE")
    text.fill('{"id": "/both", ')
    expect(dialog(page)).to_contain_text("Invalid JSON.")
    expect(button(dialog(page), "Review")).to_be_disabled()
    dialog(page).get_by_role("tab", name="Form").click()
    expect(text).to_be_focused()
    text.fill(
        '{"id": "/both", "cmd": "exec sleep 99", "mem": "much", "user": "nobody", "container": {"type": "DOCKER",'
        ' "docker": {"image": "nginx", "network": "BRIDGE", "portMappings": [{"containerPort": 80, "hostPort": 0}]}}}'
    )
    button(dialog(page), "Review").click()
    expect(dialog(page).get_by_role("listitem")).to_contain_text([re.compile("/mem: .*must be a number")])
    dialog(page).get_by_role("tab", name="Form").click()
    expect(at(page, "/mem")).to_contain_text("must be a number")
    expect(at(page, "/container/docker/image").get_by_role("textbox")).to_have_value("nginx")
    expect(at(page, "/container/docker/portMappings(0)/containerPort").get_by_role("textbox")).to_have_value("80")
    at(page, "/mem").get_by_role("textbox").fill("16")
    button(dialog(page), "Remove port 1").click()
    at(page, "/networks(0)/mode").get_by_role("combobox").select_option("host")
    at(page, "/container/type").get_by_role("combobox").select_option("MESOS")
    at(page, "/networks(0)/mode").get_by_role("combobox").select_option("container/bridge")
    expect(at(page, "/container/portMappings(0)/containerPort").get_by_role("textbox")).to_have_value("80")
    at(page, "/container/type").get_by_role("combobox").select_option("")
    at(page, "/networks(0)/mode").get_by_role("combobox").select_option("host")
    expect(at(page, "/portDefinitions(0)")).to_be_visible()
    at(page, "/instances").get_by_role("textbox").fill("0")
    button(dialog(page), "Review").click()
    button(dialog(page), "Create").click()
    expect(page.get_by_role("heading", name="/both", level=2)).to_be_visible()
    made = marathon.get("/v2/apps/both").json["app"]
    assert (made["user"], made["networks"], made["instances"]) == ("nobody", [{"mode": "host"}], 0)
    assert "container" not in made or "docker" not in made["container"]


def review_and_deploy(page: Page) -> None:
    button(dialog(page), "Review the change").click()
    button(dialog(page), "Deploy the change").click()
    expect(dialog(page)).to_have_count(0)


def append_text(page: Page, field: Locator, text: str) -> None:
    field.focus()
    page.keyboard.press("Control+End")
    page.keyboard.type(text)


def test_the_form_changes_only_what_the_user_changes(page: Page, marathon: Marathon) -> None:
    env = {"MIXED": "a\r\nb\rc\nd", "SETTINGS": "host=db\npool=5", "UNTOUCHED": "\n x\r\n"}
    checks = [
        {"protocol": "HTTP", "path": "/health", "portIndex": 1},
        {"protocol": "COMMAND", "command": {"value": "cd /\ntest -e a"}},
    ]
    ports = [{"containerPort": 8080, "hostPort": 0}, {"containerPort": 9090, "hostPort": 0, "name": "admin"}]
    docker = {"image": "localhost/never-started", "parameters": [{"key": "shm-size", "value": "1g"}]}
    definition = {
        "id": "/exact",
        "instances": 0,
        "args": ["serve", "", "two\nlines"],
        "env": env,
        "healthChecks": checks,
        "container": {"type": "DOCKER", "docker": docker, "portMappings": ports},
        "networks": [{"mode": "container/bridge"}],
    }
    marathon.change("POST", "/v2/apps", definition)
    marathon.until_deployed()
    expected = marathon.get("/v2/apps/exact").json["app"]
    show(page, "/exact")
    button(page, "Edit").click()
    expect(dialog(page).get_by_label("Argument 3", exact=True)).to_have_value("two\nlines")

    for path, detours in (
        ("/networks(0)/mode", ["host", "container", "container/bridge"]),
        ("/container/type", ["", "MESOS", "DOCKER"]),
        ("/healthChecks(0)/protocol", ["TCP", "COMMAND", "HTTP"]),
    ):
        for value in detours:
            at(page, path).get_by_role("combobox").select_option(value)
    button(dialog(page), "Review the change").click()
    expect(dialog(page)).to_contain_text("No differences.")
    button(dialog(page), "Back").click()

    button(dialog(page), "Add variable").click()
    dialog(page).get_by_label("Value of variable 4").fill("other")
    expect(at(page, "/env")).to_contain_text("needs a name")
    dialog(page).get_by_label("Name of variable 4").fill("SETTINGS")
    at(page, "/healthChecks(0)/protocol").get_by_role("combobox").select_option("HTTPS")  # redraws the form
    button(dialog(page), "Review the change").click()
    expect(dialog(page).get_by_role("alert")).to_have_text("Please correct the field below.")
    expect(at(page, "/env")).to_contain_text("another variable has this name")
    button(dialog(page), "Remove variable 4").click()

    for label in ("Value of variable 1", "Value of variable 2"):
        append_text(page, dialog(page).get_by_label(label), "0")
    append_text(page, at(page, "/healthChecks(1)/command/value").get_by_role("textbox"), "b")
    dialog(page).get_by_label("Argument 3", exact=True).fill("")
    marathon.change("PUT", "/v2/apps/exact", {"mem": 64, "env": env | {"THEIRS": "kept"}})  # by another user
    marathon.until_deployed()
    button(dialog(page), "Review the change").click()
    expect(notice(page)).to_contain_text("does not conflict")
    button(dialog(page), "Deploy the change").click()
    expect(dialog(page)).to_have_count(0)

    expected |= {"mem": 64, "args": ["serve", "", ""]}
    expected["env"] |= {"MIXED": "a\r\nb\rc\nd0", "SETTINGS": "host=db\npool=50", "THEIRS": "kept"}
    expected["healthChecks"][0]["protocol"] = "HTTPS"
    expected["healthChecks"][1]["command"]["value"] = "cd /\ntest -e ab"
    marathon.until_deployed()
    stored = marathon.get("/v2/apps/exact").json["app"]
    versions = {name: stored[name] for name in ("version", "versionInfo")}
    assert stored == expected | versions


def test_no_dialog_guesses_a_number(page: Page, marathon: Marathon) -> None:
    post(marathon, "/sums/app", instances=0, portDefinitions=[HOST_PORT])
    marathon.until_deployed()
    show(page, "/sums/app")
    button(page, "Edit").click()
    cases = [
        ("/instances", "1.5", "must be a whole number", "0"),
        ("/cpus", "0,1", "write decimals with a point", ".1"),
        ("/mem", "2G", "must be a number of MiB, without a unit", " 2048 "),
        ("/disk", "010", "without a leading zero", "10"),
    ]
    for path, wrong, message, _ in cases:
        at(page, path).get_by_role("textbox").clear()
        page.keyboard.type(wrong)
        expect(at(page, path)).to_contain_text(message)
    button(dialog(page), "Remove port 1").click()  # redraws the form
    button(dialog(page), "Review the change").click()
    expect(dialog(page).get_by_role("alert")).to_have_text("Please correct 4 fields below.")
    dialog(page).get_by_role("tab", name="JSON").click()
    expect(at(page, "/instances").get_by_role("textbox")).to_be_focused()

    for path, wrong, _, right in cases:
        expect(at(page, path).get_by_role("textbox")).to_have_value(wrong)
        at(page, path).get_by_role("textbox").fill(right)
    review_and_deploy(page)
    app = marathon.get("/v2/apps/sums/app").json["app"]
    assert [app[name] for name in ("instances", "cpus", "mem", "disk", "portDefinitions")] == [0, 0.1, 2048, 10, []]

    def assert_refused(opener: str, wrong: str, message: str) -> None:
        button(page, opener).click()
        page.keyboard.type(wrong)
        expect(dialog(page)).to_contain_text(message)
        expect(button(dialog(page), "Scale")).to_be_disabled()
        page.keyboard.press("Escape")

    assert_refused("Scale", "1k", "must be a whole number")
    page.get_by_role("link", name="sums", exact=True).click()
    assert_refused("Scale group", "0,5", "write decimals with a point")


def test_advice_shows_what_to_type_as_code(page: Page) -> None:
    button(page, "New application").first.click()
    dialog(page).get_by_role("tab", name="JSON").click()
    volume = {"containerPath": f"/{MARKUP}", "mode": "RW", "persistent": {"size": 10}}
    definition = {"id": "/advised", **SLEEP, "container": {"type": "MESOS", "volumes": [volume]}}
    dialog(page).get_by_role("textbox", name="Definition as JSON").fill(json.dumps(definition))
    button(dialog(page), "Review").click()

    expect(dialog(page).locator("code", has_text=f"containerPath: {MARKUP}")).to_be_visible()
    expect(dialog(page)).not_to_contain_text("`")


def test_a_misspelt_field_is_found_before_the_app_is_deployed(page: Page, marathon: Marathon) -> None:
    button(page, "New application").first.click()
    dialog(page).get_by_role("tab", name="JSON").click()
    text = dialog(page).get_by_role("textbox", name="Definition as JSON")
    definition = {"id": "/typo", "instances": 0, **SLEEP, "memory": 32, "healthChecks": [{"protocoll": "TCP"}]}
    text.fill(json.dumps({**definition, "labels": {"any": "name"}}))
    button(dialog(page), "Review").click()
    mistakes = dialog(page).get_by_role("region", name="Probable mistakes")
    expect(mistakes).to_contain_text(re.compile(r"/memory .*did you mean mem\?"))
    expect(dialog(page)).to_contain_text(re.compile(r"/healthChecks\(0\)/protocoll .*did you mean protocol\?"))
    expect(mistakes).not_to_contain_text("/labels")
    expect(dialog(page).get_by_role("region", name="Consequences")).to_contain_text("Created with 0 instances")
    expect(button(dialog(page), "Create")).to_be_disabled()
    assert marathon.get("/v2/apps/typo").status == 404
    mistakes.get_by_role("checkbox").check()
    button(dialog(page), "Create").click()
    expect(page.get_by_role("heading", name="/typo", level=2)).to_be_visible()


def test_an_instance_leads_to_its_port_its_sandbox_and_its_log(page: Page, marathon: Marathon) -> None:
    command = "echo hello-$TAG; exec python3 -m http.server $PORT0"
    check = {"protocol": "TCP", "portIndex": 0, "intervalSeconds": 1, "delaySeconds": 0}
    fields = {"env": {"TAG": "log"}, "portDefinitions": [HOST_PORT], "healthChecks": [check]}
    post(marathon, "/web", cmd=command, resourceLimits={"mem": 64}, **fields)
    marathon.until(lambda: marathon.running("/web"))
    task = marathon.running("/web")[0]
    show(page, "/web")
    row = page.locator("tbody tr")
    expect(row).to_contain_text(["healthy"])
    expect(page.get_by_role("img", name="1 healthy")).to_be_visible()
    expect(row.locator('[data-title="Memory used"]')).to_contain_text("MiB")
    expect(page.get_by_role("img", name="CPUs of each instance")).to_have_text(re.compile("^reserved 0.05"))
    expect(page.get_by_role("img", name="Memory of each instance")).to_have_text(re.compile("^limit 64 MiB"))
    port = row.get_by_role("link", name=f"Port {task['ports'][0]} of {task['host']}")
    expect(port).to_have_attribute("href", f"http://{task['host']}:{task['ports'][0]}")
    with page.expect_popup() as opened:
        row.get_by_role("link", name="Sandbox of").click()
    expect(opened.value.get_by_role("link", name="stdout", exact=True)).to_be_visible()
    opened.value.close()
    row.get_by_title(task["id"]).click()
    expect(page.locator("dl.facts")).to_contain_text(task["slaveId"])
    expect(page.locator("tbody tr")).to_contain_text(["TCP port index 0"])
    page.get_by_role("link", name="Logs of").click()
    expect(log(page)).to_contain_text("hello-log")


def test_usage_is_plotted_against_the_limit_of_each_instance_s_version(page: Page, marathon: Marathon) -> None:
    post(marathon, "/plotted", instances=2, mem=64)
    marathon.until_deployed()
    first, second = (task["id"] for task in marathon.running("/plotted"))
    marathon.change("PUT", "/v2/apps/plotted", {"cpus": 1000, "mem": 128})  # The old instances stay.
    answers = [{first: 16, second: 64}, {first: 32}]

    def answer(route: Route) -> None:
        megabytes = answers.pop(0) if len(answers) > 1 else answers[0]
        route.fulfill(json={"instances": {id: {"memBytes": used * 2**20} for id, used in megabytes.items()}})

    page.route("**/v2/overview/usage?*", answer)
    show(page, "/plotted")
    memory = page.get_by_role("img", name="Memory of each instance: peak 64 MiB, old version: limit 64 MiB")
    expect(memory.locator("path")).to_have_count(2)
    expect(page.get_by_role("img", name="CPUs of each instance: not measured")).to_be_visible()

    # The limit is 20% below the top, so a quarter of it is at 80%, and a half at 60%.
    assert memory.locator(".limit").evaluate("each => each.style.top") == "20%"
    expect(memory.locator('path[d*="L"]')).to_have_attribute("d", re.compile(r"^M\S+ 80.00h0L100.00 60.00"))
    assert marathon.request("DELETE", f"/v2/apps/plotted/tasks/{second}").status == 200
    expect(page.get_by_role("region", name="Usage").get_by_role("listitem").filter(has_text="ended")).to_have_count(1)
    page.unroute("**/v2/overview/usage?*")


def test_stderr_is_shown_in_place_of_an_empty_stdout(page: Page, marathon: Marathon) -> None:
    post(marathon, "/quiet", cmd="echo Listening >&2; exec sleep 1000")
    marathon.until_deployed()
    show(page, "/quiet", "/logs")
    expect(log(page)).to_contain_text("Listening")
    expect(page.get_by_text("stdout was empty, so this is stderr")).to_be_visible()
    expect(button(page, "stderr")).to_have_attribute("aria-pressed", "true")
    button(page, "stdout").click()
    expect(page.get_by_text("stdout is empty")).to_be_visible()
    page.reload()
    expect(page.get_by_text("stdout is empty")).to_be_visible()


def test_a_log_is_followed_searched_and_wrapped(page: Page, marathon: Marathon, programs: Programs) -> None:
    signal = programs.folder / "more-output"
    command = (
        f"seq 2000; echo '{MARKUP} (a+b)'; echo warning >&2; until [ -e {signal} ]; do sleep 0.1; done;"
        r" printf '\033[31mlater\033[0m\n'; exec sleep 1000"
    )
    post(marathon, "/talker", cmd=command)
    marathon.until(lambda: MARKUP in marathon.get("/v2/logs?id=/talker&tail=1").json.get("data", ""))
    show(page, "/talker", "/logs")
    expect(log(page)).to_contain_text(f"2000 {MARKUP}")
    expect(page.get_by_text("500 lines")).to_be_visible()
    signal.touch()
    expect(log(page)).to_contain_text("(a+b) later")
    assert log(page).evaluate("each => each.scrollHeight - each.scrollTop - each.clientHeight < 20")
    button(page, "Load earlier lines").click()
    expect(log(page)).to_contain_text("1 2 3 4")
    log(page).evaluate("each => { each.scrollTop = 100 }")
    marathon.change("PUT", "/v2/apps/talker?force=true", {"instances": 2})
    expect(page.get_by_text("2 of 2 running")).to_be_visible()
    assert log(page).evaluate("each => each.scrollTop") == 100, "a redraw leaves the log alone"
    page.get_by_label("Find in the log").fill("(A+B)")
    expect(log(page)).to_have_text(f"{MARKUP} (a+b)")
    expect(log(page).locator("mark")).to_have_text("(a+b)")
    page.get_by_label("Find in the log").fill("")
    page.get_by_label("Wrap").uncheck()
    expect(log(page)).to_have_css("white-space", "pre")
    button(page, "stderr").click()
    page.reload()
    expect(log(page)).to_contain_text("warning")


def test_scaled_restarted_killed_suspended_and_all_seen_live(page: Page, marathon: Marathon) -> None:
    post(marathon, "/life")
    marathon.until_deployed()
    show(page, "/life")
    rows = page.locator("tbody tr", has_text="running")
    expect(rows).to_have_count(1)
    first = marathon.running("/life")[0]["id"]
    button(page, "Scale").click()
    dialog(page).get_by_label("Instances").fill("2")
    page.keyboard.press("Enter")
    expect(dialog(page)).to_have_count(0)
    expect(rows).to_have_count(2)
    expect(rows.get_by_text("current")).to_have_count(2)
    marathon.until_deployed()
    page.get_by_label(f"Select {first}").check()
    button(page, "Kill 1 selected").click()
    dialog(page).get_by_label("Also scale down by one").check()
    button(dialog(page), "Kill").click()
    expect(rows).to_have_count(1)
    expect(page.get_by_title(first)).to_have_count(0)
    marathon.until_deployed()
    second = marathon.running("/life")[0]["id"]
    button(page, "Restart").click()
    button(dialog(page), "Restart").click()
    expect(page.get_by_title(second)).to_have_count(0)
    expect(rows).to_have_count(1)
    marathon.until_deployed()
    button(page, "Suspend").click()
    button(dialog(page), "Suspend").click()
    expect(page.get_by_text("Suspended (scaled to 0)")).to_be_visible()
    marathon.until_deployed()
    marathon.change("PUT", "/v2/apps/life", {"instances": 3})  # by another user
    expect(rows).to_have_count(3)
    marathon.change("PUT", "/v2/apps/life?force=true", {"instances": 0})
    button(page, "Resume").click()
    expect(dialog(page).get_by_label("Instances")).to_have_value("3")
    page.keyboard.press("Escape")


def test_an_edit_is_reviewed_and_versions_say_what_changed(page: Page, marathon: Marathon) -> None:
    post(marathon, "/old", instances=0, env={"COLOUR": "red"})
    marathon.until_deployed()
    show(page, "/old")
    button(page, "Edit").click()
    at(page, "/env").get_by_label("Value of variable 1").fill("blue")
    button(dialog(page), "Review the change").click()
    expect(dialog(page).locator(".removed, .added")).to_contain_text(['"COLOUR": "red"', '"COLOUR": "blue"'])
    button(dialog(page), "Back").click()
    button(dialog(page), "Review the change").click()
    expect(button(dialog(page), "Deploy the change")).to_be_visible()
    assert marathon.get("/v2/apps/old").json["app"]["env"] == {"COLOUR": "red"}
    marathon.change("PUT", "/v2/apps/old", {"env": {"COLOUR": "green"}})  # by another user
    marathon.until_deployed()
    button(dialog(page), "Deploy the change").click()
    expect(notice(page)).to_contain_text("You have both changed env.COLOUR.")
    expect(dialog(page).locator(".removed")).to_contain_text('"COLOUR": "green"')
    button(dialog(page), "Deploy the change").click()
    expect(dialog(page)).to_have_count(0)
    marathon.until_deployed()
    page.get_by_role("link", name="Configuration").click()
    entries = page.get_by_role("list", name="Versions").get_by_role("link")
    expect(entries).to_contain_text(["Changed env.COLOUR", "Changed env.COLOUR", "Created with 0 instances"])
    choose_oldest_version(page)
    expect(page.locator(".diff .removed")).to_contain_text(['"COLOUR": "red"'])
    expect(page.locator(".diff .added")).to_contain_text(['"COLOUR": "blue"'])
    removed, added = page.locator(".diff .removed").bounding_box(), page.locator(".diff .added").bounding_box()
    assert removed
    assert added
    assert removed["x"] == added["x"], "lines stand below each other"


def change_as_colleague(marathon: Marathon, id: str, **fields: Any) -> None:
    marathon.change("PUT", f"/v2/apps{id}", fields)
    marathon.until_deployed()


def overtake_next_save(page: Page, marathon: Marathon, id: str, **fields: Any) -> None:
    """Let a colleague's change arrive while the page's next change is on its way to Marathon."""

    def hold(route: Route) -> None:
        change_as_colleague(marathon, id, **fields)
        route.continue_()

    page.route(re.compile(rf"/v2/apps{id}\?.*stableSeconds"), hold, times=1)


def test_changes_are_merged_and_each_conflict_is_listed(page: Page) -> None:
    script = """async (cases) => {
        const { merge } = await import("./page/marathon/merge.js");
        return cases.map((versions) => merge(...versions));
    }"""
    results = page.evaluate(script, [[case.base, case.mine, case.theirs] for case in MERGES.values()])
    expected = {name: {"merged": case.merged, "conflicts": list(case.conflicts)} for name, case in MERGES.items()}
    assert dict(zip(MERGES, results, strict=True)) == expected


def test_an_edit_keeps_what_others_change_until_it_arrives(page: Page, marathon: Marathon) -> None:
    check = {"protocol": "HTTP", "path": "/", "portIndex": 0}
    post(marathon, "/both", instances=0, env={"DEBUG": "1"}, healthChecks=[check], portDefinitions=[HOST_PORT])
    marathon.until_deployed()
    show(page, "/both")
    button(page, "Edit").click()
    change_as_colleague(marathon, "/both", env={}, healthChecks=[check | {"path": "/health"}])

    button(dialog(page), "Add variable").click()
    dialog(page).get_by_label("Name of variable 2").fill("NEW")
    dialog(page).get_by_label("Value of variable 2").fill("yes")
    at(page, "/healthChecks(0)/timeoutSeconds").get_by_role("textbox").fill("5")
    at(page, "/healthChecks(0)/portIndex").get_by_role("textbox").fill("1")
    button(dialog(page), "Review the change").click()
    expect(dialog(page).get_by_role("alert")).to_contain_text("Please correct")
    expect(notice(page)).to_contain_text("does not conflict")

    at(page, "/healthChecks(0)/portIndex").get_by_role("textbox").fill("0")
    at(page, "/cpus").get_by_role("textbox").fill("0.2")
    button(dialog(page), "Review the change").click()
    overtake_next_save(page, marathon, "/both", mem=48, cpus=0.3)
    button(dialog(page), "Deploy the change").click()
    expect(notice(page)).to_contain_text("You have both changed cpus.")
    assert marathon.get("/v2/apps/both").json["app"]["cpus"] == 0.3

    button(dialog(page), "Deploy the change").click()
    expect(dialog(page)).to_have_count(0)
    app = marathon.get("/v2/apps/both").json["app"]
    assert (app["mem"], app["cpus"], app["env"]) == (48, 0.2, {"NEW": "yes"})
    assert [(each["path"], each["timeoutSeconds"]) for each in app["healthChecks"]] == [("/health", 5)]


def test_rolling_back_keeps_a_newer_change(page: Page, marathon: Marathon) -> None:
    post(marathon, "/fixed", instances=0, env={"COLOUR": "red"})
    marathon.until_deployed()
    change_as_colleague(marathon, "/fixed", env={"COLOUR": "blue"})
    show(page, "/fixed", "/configuration")
    choose_oldest_version(page)
    button(page, "Roll back to this version").click()
    overtake_next_save(page, marathon, "/fixed", env={"COLOUR": "blue", "HOTFIX": "1"})
    button(dialog(page), "Roll back").click()
    expect(notice(page)).to_contain_text("does not conflict")
    expect(dialog(page).locator(".removed, .added")).to_contain_text(['"COLOUR": "blue"', '"COLOUR": "red"'])

    button(dialog(page), "Roll back").click()
    expect(dialog(page)).to_have_count(0)
    assert marathon.get("/v2/apps/fixed").json["app"]["env"] == {"COLOUR": "red", "HOTFIX": "1"}


def test_scaling_asks_again_only_if_someone_else_has_scaled(page: Page, marathon: Marathon) -> None:
    post(marathon, "/count", instances=0)
    marathon.until_deployed()
    show(page, "/count")
    button(page, "Resume").click()
    dialog(page).get_by_label("Instances").fill("2")
    overtake_next_save(page, marathon, "/count", instances=1)
    button(dialog(page), "Scale").click()
    expect(notice(page)).to_contain_text("They have changed instances from 0 to 1.")
    assert marathon.get("/v2/apps/count").json["app"]["instances"] == 1

    dialog(page).get_by_label("Instances").fill("0")
    overtake_next_save(page, marathon, "/count", labels={"by": "anna"})
    button(dialog(page), "Scale").click()
    expect(dialog(page)).to_have_count(0)
    app = marathon.get("/v2/apps/count").json["app"]
    assert (app["instances"], app["labels"]) == (0, {"by": "anna"})


def test_an_older_version_keeps_the_present_number_of_instances(page: Page, marathon: Marathon) -> None:
    post(marathon, "/back", instances=1, env={"COLOUR": "red"}, labels={"old": "yes"})
    marathon.until_deployed()
    changed = {**SLEEP, "instances": 3, "env": {"COLOUR": "blue"}, "labels": {}, "user": "nobody"}
    marathon.change("PUT", "/v2/apps/back?partialUpdate=false", changed)
    marathon.until_deployed()
    show(page, "/back", "/configuration")
    choose_oldest_version(page)
    button(page, "Roll back to this version").click()
    expect(dialog(page)).to_contain_text("Its number of instances will stay at 3. That version had 1.")
    button(dialog(page), "Roll back").click()
    expect(dialog(page)).to_have_count(0)
    app = marathon.get("/v2/apps/back").json["app"]
    assert (app["instances"], app["env"], app["labels"]) == (3, {"COLOUR": "red"}, {"old": "yes"})
    assert not app.get("user")


def test_only_instances_that_are_shown_are_marked_and_killed(page: Page, marathon: Marathon) -> None:
    post(marathon, "/many", instances=7)
    marathon.until_deployed()
    show(page, "/many")
    expect(page.locator("tbody tr", has_text="running")).to_have_count(7)
    first, second, *others = sorted(task["id"] for task in marathon.tasks("/many"))
    page.get_by_label(f"Select {second}").check()
    page.get_by_label("Filter instances").fill(first)
    expect(page.locator("tbody tr")).to_have_count(1)
    expect(page.get_by_role("button", name="Kill")).to_have_count(0)
    page.get_by_label("Select all").check()
    button(page, "Kill 1 selected").click()
    expect(dialog(page)).to_contain_text(f"Kill {first}?")
    button(dialog(page), "Kill").click()
    expect(dialog(page)).to_have_count(0)
    page.get_by_label("Filter instances").fill("")
    expect(button(page, "Kill 1 selected")).to_be_enabled()
    marathon.until(lambda: first not in {task["id"] for task in marathon.tasks("/many")})
    marathon.until(lambda: len(marathon.running("/many")) == 7)
    left = {task["id"] for task in marathon.running("/many")}
    assert left > {second, *others}
    assert first not in left


@pytest.mark.parametrize("action", ["Scale", "Restart"])
def test_an_action_with_a_probable_mistake_must_be_accepted(page: Page, marathon: Marathon, action: str) -> None:
    post(marathon, "/db")
    marathon.until_deployed()
    version = marathon.get("/v2/apps/db").json["app"]["version"]
    mistake = {"code": "split-data", "id": "/db", "field": "/", "message": "data would be lost"}
    page.route("**/v2/verdict", lambda route: route.fulfill(json={"mistakes": [mistake]}), times=3)
    show(page, "/db")
    button(page, action).click()
    if action == "Scale":
        dialog(page).get_by_label("Instances").fill("2")

    for _ in range(2):
        button(dialog(page), action).click()
        expect(dialog(page)).to_contain_text("Data would be lost")
        expect(button(dialog(page), action)).to_be_enabled()
    assert marathon.get("/v2/apps/db").json["app"]["version"] == version

    dialog(page).get_by_label("Deploy it anyway").check()
    button(dialog(page), action).click()
    expect(dialog(page)).to_have_count(0)
    assert marathon.get("/v2/apps/db").json["app"]["version"] != version


def test_a_locked_app_is_changed_by_force_only(page: Page, marathon: Marathon) -> None:
    post(marathon, "/stuck", cpus=1000)
    show(page, "/stuck")
    expect(problem(page)).to_contain_text("Needs 1000 CPUs; the largest offer has")
    page.get_by_role("link", name="Deployment", exact=True).click()
    expect(page.locator("ol.steps li.now")).to_contain_text("scale /stuck")
    page.get_by_role("navigation").get_by_role("link", name="Queue").click()
    expect(page.get_by_role("heading", name="Queue")).to_be_visible()
    expect(page.locator(".card")).to_contain_text("Needs 1000 CPUs")
    page.get_by_text("Last declined offer").click()
    expect(page.locator("details tbody tr")).to_contain_text(["CPUs"])
    show(page, "/stuck")
    button(page, "Scale").click()
    dialog(page).get_by_label("Instances").fill("0")
    button(dialog(page), "Scale").click()
    expect(dialog(page).get_by_role("alert")).to_contain_text("is in progress")
    button(dialog(page), "Force").click()
    expect(dialog(page)).to_have_count(0)
    marathon.until_deployed()
    assert marathon.get("/v2/apps/stuck").json["app"]["instances"] == 0


@pytest.mark.parametrize(("name", "left"), [("Roll back", []), ("Stop", ["/halted"])])
def test_a_deployment_is_rolled_back_or_stopped(page: Page, marathon: Marathon, name: str, left: list[str]) -> None:
    post(marathon, "/halted", cpus=1000)
    page.get_by_role("navigation").get_by_role("link", name="Deployments").click()
    page.get_by_role("button", name=re.compile(f"^{name} ")).click()
    if name == "Roll back":
        expect(dialog(page)).to_contain_text("This deployment created /halted. Rolling it back deletes it")
        button(dialog(page), "Roll back and delete").click()
    else:
        button(dialog(page), name).click()
    expect(page.get_by_text("No deployment is in progress.")).to_be_visible()
    assert [app["id"] for app in marathon.get("/v2/apps").json["apps"]] == left


def test_rolling_a_change_back_deletes_nothing(page: Page, marathon: Marathon) -> None:
    post(marathon, "/stays", instances=0)
    marathon.until_deployed()
    marathon.change("PUT", "/v2/apps/stays", {"instances": 1, "cpus": 1000})
    page.get_by_role("navigation").get_by_role("link", name="Deployments").click()
    page.get_by_role("button", name=re.compile("^Roll back ")).click()
    expect(dialog(page)).to_contain_text("Roll back /stays?")
    expect(dialog(page)).to_contain_text("/stays gets back the last configuration that worked")
    button(dialog(page), "Roll back").click()
    expect(page.get_by_text("No deployment is in progress.")).to_be_visible()
    assert marathon.get("/v2/apps/stays").json["app"]["cpus"] == SMALL["cpus"]


def test_an_app_that_crashes_says_why(page: Page, marathon: Marathon) -> None:
    command = f"echo '{MARKUP}' >&2; echo 'mesos-executor: noise' >&2; echo 'FATAL: no database'; exit 3"
    post(marathon, "/bad", cmd=command, backoffSeconds=600, maxLaunchDelaySeconds=3600)
    show(page, "/bad")
    expect(problem(page)).to_contain_text("Crashed once, exit status 3, next start in")
    expect(problem(page).locator("pre")).to_have_text([MARKUP, "FATAL: no database"])
    expect(page.locator(".title .state")).to_have_text("failing")
    button(page, "Start now").click()
    expect(page.get_by_text("Starting /bad now.")).to_be_visible()
    expect(problem(page)).to_contain_text("Crashed 2 times")
    page.get_by_role("link", name="Full log").first.click()
    expect(log(page)).to_contain_text(MARKUP)
    expect(page.get_by_text("This instance has ended.")).to_be_visible()
    page.get_by_role("link", name="History").click()
    expect(page.locator(".timeline li.bad").first).to_contain_text("exit status 3")


def test_a_bad_release_shows_new_and_old_instances_and_is_rolled_back(page: Page, marathon: Marathon) -> None:
    check = {"protocol": "COMMAND", "command": {"value": 'test -n "$DB"'}, "intervalSeconds": 1, "delaySeconds": 0}
    command = 'test -n "$DB" || { echo DB is not set >&2; exit 1; }; exec sleep 1000'
    post(marathon, "/shop", cmd=command, env={"DB": "x"}, healthChecks=[check], backoffSeconds=1, backoffFactor=1)
    marathon.until_deployed()
    marathon.change("PUT", "/v2/apps/shop", {"env": {}})
    show(page, "/shop")
    deployment = page.get_by_role("region", name="Deployment")
    expect(deployment).to_contain_text("stuck")
    expect(deployment).to_contain_text("Changed env.DB")
    expect(deployment.get_by_role("definition")).to_have_text(["0 of 1 healthy", "1 still serving"])
    expect(problem(page)).to_contain_text("DB is not set")
    deployment.get_by_role("button", name="Roll back").click()
    button(dialog(page), "Roll back").click()
    expect(page.locator(".title .state")).to_have_text("running")
    expect(page.locator(".timeline")).to_contain_text("Rolled back env.DB")


def test_a_failed_edit_is_rolled_back_and_can_be_corrected(page: Page, marathon: Marathon) -> None:
    command = 'test "$DB" != typo || { echo no such database >&2; exit 1; }; exec sleep 1000'
    definition = {"id": "/till", **SMALL, "cmd": command, "env": {"DB": "one"}, "backoffSeconds": 0}
    marathon.change("POST", "/v2/apps?stableSeconds=0", definition)
    marathon.until_deployed()
    (old,) = marathon.tasks("/till")

    def deploy(database: str) -> None:
        at(page, "/env").get_by_label("Value of variable 1").fill(database)
        button(dialog(page), "Review the change").click()
        button(dialog(page), "Deploy the change").click()

    show(page, "/till")
    button(page, "Edit").click()
    deploy("typo")
    failed = page.get_by_role("region", name="Failed release")
    expect(failed).to_contain_text("was rolled back")
    expect(failed).to_contain_text("/till keeps failing")
    expect(failed).to_contain_text("no such database")
    assert [task["id"] for task in marathon.tasks("/till")] == [old["id"]]

    button(failed, "Edit the failed definition").click()
    expect(at(page, "/env").get_by_label("Value of variable 1")).to_have_value("typo")
    deploy("two")
    expect(failed).to_have_count(0)
    assert marathon.get("/v2/apps/till").json["app"]["env"] == {"DB": "two"}


def test_problems_in_groups_are_on_top_and_an_unhealthy_app_is_never_green(page: Page, marathon: Marathon) -> None:
    check = {"protocol": "TCP", "portIndex": 0, "intervalSeconds": 1, "timeoutSeconds": 1, "gracePeriodSeconds": 0}
    post(marathon, "/deep/sick", portDefinitions=[HOST_PORT], healthChecks=[check | {"maxConsecutiveFailures": 0}])
    container = {"name": "main", "resources": SMALL, "exec": {"command": {"shell": "exit 2"}}}
    pod = {"id": "/deep/pod", "containers": [container], "scheduling": {"backoff": {"backoff": 600}}}
    marathon.change("POST", "/v2/pods", pod)
    problems = page.get_by_role("region", name="Problems").get_by_role("link")
    expect(problems).to_contain_text(["/deep/podCrashed once, exit status 2", "/deep/sickThe health check fails"])
    green = page.locator("main .state.good, main .health .healthy")
    expect(green).to_have_count(0)
    problems.last.click()
    expect(page.locator(".title .state")).to_have_text("unhealthy")
    expect(green).to_have_count(0)
    page.keyboard.press("/")
    page.keyboard.type("pod fail")
    expect(page.locator("tbody tr")).to_contain_text(["deep/pod"])
    page.keyboard.press("Enter")
    expect(problem(page)).to_contain_text("exit status 2")


def test_a_task_on_an_absent_agent_is_not_shown_as_running(page: Page, marathon: Marathon) -> None:
    post(marathon, "/absent")
    marathon.until_deployed()
    answer = marathon.get("/v2/apps/absent?embed=app.tasks&embed=app.diagnosis").json
    hosts = [task["host"] for task in answer["app"]["tasks"]]
    answer["app"]["diagnosis"] |= {"status": "waiting", "message": "its agent is absent", "absentHosts": hosts}
    address = re.compile(r"/v2/apps/+absent\?")
    page.route(address, lambda route: route.fulfill(json=answer))
    show(page, "/absent")
    expect(problem(page)).to_contain_text("Its agent is absent")
    expect(page.locator("tbody tr").first).to_contain_text("unreachable", ignore_case=True)
    page.unroute(address)


def test_groups_are_folders_and_filters_look_below_them(page: Page, marathon: Marathon) -> None:
    post(marathon, "/shop/cart/api", instances=0, labels={"team": "red", "note": MARKUP})
    post(marathon, "/shop/search", instances=0, labels={"team": "blue"})
    post(marathon, "/alone", labels={"team": "red"})
    rows = page.locator("tbody tr")
    expect(rows).to_contain_text(["shop/ 2 apps", "alone"])
    button(page, "Running").click()
    button(page, "Running").click()
    expect(page.get_by_role("columnheader", name="Running")).to_have_attribute("aria-sort", "descending")
    expect(rows).to_contain_text(["alone", "shop/ 2 apps"])
    search = page.get_by_role("searchbox", name="Search")
    search.press_sequentially("RED", delay=20)
    expect(rows).to_contain_text(["alone", f"note={MARKUP}"])
    expect(search).to_be_focused()
    button(page, "suspended 1").click()
    expect(rows).to_contain_text(["shop/cart/api"])
    page.reload()
    expect(rows).to_contain_text(["shop/cart/api"])
    button(page, "Clear").click()
    page.get_by_role("link", name="team=red").click()
    expect(rows).to_contain_text(["alone", "shop/cart/api"])
    search.fill("NOTHING LIKE IT")
    expect(page.get_by_text("No apps, pods or jobs match.")).to_be_visible()
    button(page, "Clear").click()
    page.get_by_role("link", name="shop/").click()
    expect(rows).to_contain_text(["cart/ 1 app", "search"])
    button(page, "New group").click()
    dialog(page).get_by_label("Id").fill("/shop/empty")
    page.keyboard.press("Enter")
    page.get_by_role("link", name="empty/").click()
    expect(page.get_by_text("This group is empty.")).to_be_visible()
    button(page, "Destroy group").click()
    dialog(page).get_by_label("type /shop/empty").fill("/shop/empty")
    page.keyboard.press("Enter")
    expect(page.get_by_role("heading", name="shop", level=2, exact=True)).to_be_visible()
    expect(page.get_by_role("link", name="empty/")).to_have_count(0)


def test_a_pod_is_made_shown_scaled_rolled_back_and_destroyed(page: Page, marathon: Marathon) -> None:
    container = {
        "name": "talker",
        "resources": SMALL,
        "exec": {"command": {"shell": "echo from-the-pod; exec sleep 1000"}},
        "endpoints": [{"name": "web", "hostPort": 0}],
    }
    button(page, "New pod").click()
    text = dialog(page).get_by_role("textbox", name="Definition as JSON")
    text.fill(json.dumps({"id": "/team/pod", "containers": [{**container, "name": "Bad name"}]}))
    button(dialog(page), "Review").click()
    expect(dialog(page).get_by_role("listitem")).to_contain_text(["/containers(0)/name"])
    text.fill(
        json.dumps({"id": "/team/pod", "containers": [container], "executorResources": {"cpus": 0.05, "mem": 32}})
    )
    button(dialog(page), "Review").click()
    button(dialog(page), "Create").click()
    expect(page.get_by_text("1 of 1 running")).to_be_visible()
    row = page.locator("tbody tr", has_text="talker")
    expect(row).to_contain_text("web")
    expect(page.get_by_role("img", name="Memory of each instance")).to_contain_text("limit 48 MiB")
    row.get_by_role("link", name="Logs of").click()
    expect(log(page)).to_contain_text("from-the-pod")
    page.get_by_role("link", name="Overview").click()
    marathon.until_deployed()
    button(page, "Scale").click()
    dialog(page).get_by_label("Instances").fill("0")
    page.keyboard.press("Enter")
    expect(page.get_by_text("Suspended (scaled to 0).")).to_be_visible()
    marathon.until_deployed()
    marathon.change("PUT", "/v2/pods/team/pod", marathon.get("/v2/pods/team/pod").json | {"labels": {"new": "yes"}})
    marathon.until_deployed()
    page.get_by_role("link", name="Configuration").click()
    choose_oldest_version(page)
    button(page, "Roll back to this version").click()
    button(dialog(page), "Roll back").click()
    expect(dialog(page)).to_have_count(0)
    pod = marathon.get("/v2/pods/team/pod").json
    assert (pod.get("labels", {}), pod["scaling"]["instances"]) == ({}, 0)
    page.get_by_role("link", name="team", exact=True).click()
    expect(page.locator("tbody tr")).to_contain_text(["0 of 0"])
    page.get_by_role("link", name="pod", exact=True).click()
    marathon.until_deployed()
    button(page, "Destroy").click()
    dialog(page).get_by_label("type /team/pod").fill("/team/pod")
    page.keyboard.press("Enter")
    expect(page.get_by_text("This group is empty.")).to_be_visible()


def test_destroying_needs_the_name_and_the_keyboard_is_enough(page: Page, marathon: Marathon) -> None:
    post(marathon, "/gone", instances=0)
    marathon.until_deployed()
    page.locator("tbody tr").first.wait_for()
    page.keyboard.press("Tab")
    expect(page.get_by_role("link", name="Skip to content")).to_be_focused()
    page.get_by_role("link", name="gone").focus()
    page.keyboard.press("Enter")
    destroy = button(page, "Destroy")
    destroy.focus()
    page.keyboard.press("Enter")
    expect(dialog(page).get_by_label("type /gone")).to_be_focused()
    for _ in range(6):  # in turn, and never out of the dialog
        page.keyboard.press("Tab")
        assert page.evaluate("document.activeElement === document.body || !!document.activeElement.closest('dialog')")
    page.keyboard.press("Escape")
    expect(dialog(page)).to_have_count(0)
    expect(destroy).to_be_focused()
    page.keyboard.press("Enter")
    page.keyboard.type("/gon")
    expect(button(dialog(page), "Destroy")).to_be_disabled()
    page.keyboard.type("e")
    page.keyboard.press("Enter")
    expect(page.get_by_text("No applications yet.")).to_be_visible()


def test_unsaved_input_needs_confirmation_to_discard(page: Page) -> None:
    button(page, "New application").first.click()
    at(page, "/cmd").get_by_role("textbox").fill("much work")
    page.keyboard.press("Escape")
    expect(dialog(page).get_by_role("alert")).to_contain_text("unsaved changes")
    expect(at(page, "/cmd").get_by_role("textbox")).to_have_value("much work")
    button(dialog(page), "Discard").click()
    expect(dialog(page)).to_have_count(0)


def test_a_narrow_screen_scrolls_down_only(page: Page, marathon: Marathon) -> None:
    page.set_viewport_size({"width": 360, "height": 640})
    long = "/a-rather-long-name-of-a-group/and-a-longer-name-of-an-application"
    post(marathon, long, labels={"an-uncommonly-long-label-without-a-space": "and-a-value-that-is-no-shorter"})
    post(marathon, "/big", cpus=1000)
    marathon.until(lambda: marathon.running(long))

    def fits() -> None:
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")

    expect(page.locator("tbody tr").first).to_be_visible()
    fits()
    page.get_by_role("searchbox", name="Search").fill("longer")
    expect(page.locator("tbody tr")).to_have_count(1)
    fits()
    for part in ("", "/logs", "/configuration", "/history"):
        show(page, long, part)
        fits()
    button(page, "Edit").click()
    for name in ("Form", "JSON"):
        dialog(page).get_by_role("tab", name=name).click()
        fits()
        assert page.locator("dialog .body").evaluate("each => each.scrollWidth <= each.clientWidth")
    page.keyboard.press("Escape")
    for name in ("Deployments", "Queue", "Activity", "About"):
        page.get_by_role("navigation").get_by_role("link", name=name).click()
        expect(page.get_by_role("link", name=name)).to_have_attribute("aria-current", "page")
        expect(page.locator("main h2")).to_be_visible()
        fits()


def test_a_thousand_apps_are_paged_and_found(page: Page, marathon: Marathon) -> None:
    apps = [{"id": f"app-{number:04}", "instances": 0, **SLEEP} for number in range(1000)]
    marathon.change("PUT", "/v2/groups/many", {"id": "/many", "apps": apps})
    page.get_by_role("link", name="many/", exact=True).click()
    expect(page.locator("tbody tr")).to_have_count(100)
    expect(page.get_by_text("1 to 100 of 1,000")).to_be_visible()
    page.get_by_role("searchbox", name="Search").press_sequentially("app-077", delay=5)
    expect(page.locator("tbody tr")).to_have_count(10)


def test_going_back_returns_to_the_same_place(page: Page, marathon: Marathon) -> None:
    apps = [{"id": f"app-{number}", "instances": 0, **SLEEP} for number in range(60)]
    marathon.change("PUT", "/v2/groups/long", {"id": "/long", "apps": apps})
    page.get_by_role("link", name="long/", exact=True).click()
    page.get_by_role("link", name="app-59", exact=True).click()
    expect(page.get_by_role("heading", name="/long/app-59")).to_be_visible()
    assert page.evaluate("scrollY") == 0
    page.go_back()
    expect(page.get_by_role("link", name="app-59", exact=True)).to_be_in_viewport()


def test_job_is_run_from_the_page_and_shows_its_result_and_its_log(page: Page, marathon: Marathon) -> None:
    task = {"cpus": 0.05, "mem": 32, "cmd": f"echo 'dumped {MARKUP}'; exit 3"}
    job = {"id": "shop.dump", "description": MARKUP, "run": task, "schedules": [{"id": "a", "cron": "0 0 29 2 *"}]}
    assert marathon.request("POST", "/v1/jobs", job).status == 201
    page.get_by_role("link", name="Jobs").click()
    expect(page.get_by_role("row").filter(has_text="shop.dump")).to_contain_text("0 0 29 2 * UTC")
    page.get_by_role("button", name="Run now: shop.dump").click()
    page.get_by_role("dialog").get_by_role("button", name="Run").click()
    expect(page.get_by_role("row").filter(has_text="shop.dump")).to_contain_text("failed exit code 3")
    page.get_by_role("link", name="shop.dump").click()
    expect(page.get_by_text("0 succeeded, 1 failed, 0 missed")).to_be_visible()
    page.get_by_role("link", name="Logs of run").click()
    expect(page.get_by_role("region", name="Log")).to_contain_text(f"dumped {MARKUP}")

    page.get_by_role("link", name="Activity").click()
    failure = page.get_by_role("listitem").filter(has_text="shop.dump job failed")
    expect(failure).to_contain_text("status 3")
    failure.get_by_role("link", name="stderr").click()
    expect(page.get_by_role("heading", name="Logs of shop.dump")).to_be_visible()


def test_a_job_is_found_by_the_search_and_its_schedule_is_paused_and_resumed(page: Page, marathon: Marathon) -> None:
    schedule = {"id": "leap", "cron": "0 0 29 2 *", "timezone": "Europe/Berlin", "concurrencyPolicy": "FORBID"}
    task = {"cpus": 0.05, "mem": 32, "cmd": "true"}
    job = {"id": "mail.digest", "description": "Weekly news", "run": task, "schedules": [schedule]}
    assert marathon.request("POST", "/v1/jobs", job).status == 201
    post(marathon, "/mail/relay", instances=0)
    search = page.get_by_role("searchbox", name="Search")
    search.fill("/mail/")
    expect(page.locator("tbody tr")).to_contain_text(["mail/relay", "mail.digest"])
    search.fill("job weekly")
    expect(page.locator("tbody tr")).to_have_count(1)
    search.press("Enter")
    expect(page.get_by_role("heading", name="mail.digest", level=2)).to_be_visible()

    path = "/v1/jobs/mail.digest/schedules/leap"
    button(page, "Pause the schedule of mail.digest").click()
    changed = marathon.request("PUT", path, schedule | {"cron": "0 1 29 2 *"}).json  # by another user
    button(dialog(page), "Pause").click()
    expect(page.locator("dl.facts")).to_contain_text("paused")
    paused = marathon.get(path).json
    assert (paused["enabled"], paused["cron"], paused.get("nextRunAt")) == (False, "0 1 29 2 *", None)

    page.get_by_role("navigation", name="Pages").get_by_role("link", name="Jobs").click()
    expect(page.get_by_role("heading", name="Jobs", level=2)).to_be_visible()
    button(page, "Resume the schedule of mail.digest").click()
    button(dialog(page), "Resume").click()
    expect(button(page, "Pause the schedule of mail.digest")).to_be_visible()
    assert marathon.get(path).json == changed


def test_an_app_that_is_not_served_is_not_green_and_an_edit_names_the_url_that_it_loses(
    page: Page, marathon: Marathon
) -> None:
    """This comes last, because Marathon remembers an ingress for minutes, and then delays its kills."""

    def report_as_ingress() -> None:
        revisions = marathon.get("/v2/ingress?after=").json["revisions"]
        settings = {"groups": ["external"], "servicePorts": [[10000, 19999]], "revisions": revisions}
        report = {"host": "h1", "address": "127.0.0.1", **settings}
        assert marathon.request("POST", "/v2/ingress/reports", report).status == 204

    def until_shown(locator: Locator) -> None:
        marathon.until(lambda: report_as_ingress() or locator.count())

    labels = {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "shop.example", "HAPROXY_0_BACKEND_HEAD": "x"}
    post(marathon, "/shop", portDefinitions=[HOST_PORT], labels=labels)
    post(marathon, "/cache", portDefinitions=[HOST_PORT], labels={"HAPROXY_0_PORT": "6379"})
    marathon.until_deployed()
    cache = page.locator("tbody tr", has_text="cache")
    until_shown(cache.get_by_text("unserved"))
    expect(cache.locator(".state.good, .health .healthy")).to_have_count(0)
    expect(page.get_by_role("region", name="Problems")).to_contain_text("port 6379 is not in ingress.service_ports")
    expect(page.get_by_role("link", name="shop.example")).to_have_attribute("href", "http://shop.example/")

    show(page, "/shop")
    addresses = page.get_by_role("region", name="Addresses and volumes")
    until_shown(addresses.locator("dd div", has_text="http://shop.example/ served"))
    expect(page.get_by_role("region", name="Warnings")).to_contain_text("HAPROXY_0_BACKEND_HEAD is not supported")
    button(page, "Edit").click()
    dialog(page).get_by_role("tab", name="JSON").click()
    text = dialog(page).get_by_role("textbox", name="Definition as JSON")
    text.fill(text.input_value().replace('"external"', '"externl"'))
    button(dialog(page), "Review the change").click()
    expect(dialog(page).get_by_role("region", name="Probable mistakes")).to_contain_text("did you mean external?")
    expect(dialog(page).locator(".lost").first).to_have_text("http://shop.example/ will no longer be served")
    expect(button(dialog(page), "Deploy the change")).to_be_disabled()

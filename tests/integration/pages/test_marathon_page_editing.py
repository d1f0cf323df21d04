"""Editing apps and groups in Marathon's page, judged by the definitions that Marathon stores."""

import json
import re
from typing import Any

import pytest
from playwright.sync_api import Locator, Page, Route, expect

from tests.integration.marathon import Marathon
from tests.integration.marathon_page import (
    HOST_PORT,
    SLEEP,
    at,
    button,
    dialog,
    marathon,
    notice,
    page,
    post,
    programs,
    said,
    show,
)

__all__ = ["marathon", "page", "programs"]  # fixtures
pytestmark = pytest.mark.slow


def stored(marathon: Marathon, id: str) -> Any:
    return marathon.get(f"/v2/apps{id}").json["app"]


def json_editor(page: Page) -> Locator:
    return dialog(page).get_by_role("textbox", name="Definition as JSON")


def set_in_json(page: Page, **fields: Any) -> None:
    dialog(page).get_by_role("tab", name="JSON").click()
    json_editor(page).fill(json.dumps(json.loads(json_editor(page).input_value()) | fields))


def fill(page: Page, path: str, text: str) -> None:
    at(page, path).get_by_role("textbox").fill(text)


def deploy_change(page: Page) -> None:
    button(dialog(page), "Review the change").click()
    button(dialog(page), "Deploy the change").click()
    expect(dialog(page)).to_have_count(0)


def test_an_app_with_an_image_volumes_and_secrets_is_created_and_edited(page: Page, marathon: Marathon) -> None:
    assert marathon.request("PUT", "/v2/secrets/shop/password", {"value": "hunter2"}).status == 201
    button(page, "New application").first.click()
    fill(page, "/id", "/shop/db")
    fill(page, "/instances", "0")
    at(page, "/container/type").get_by_role("combobox").select_option("DOCKER")
    fill(page, "/container/docker/image", "localhost/db:1")
    at(page, "/networks(0)/mode").get_by_role("combobox").select_option("container/bridge")
    fill(page, "/container/portMappings(0)/containerPort", "5432")
    expect(dialog(page)).to_contain_text("volumes, secrets and other fields")

    dialog(page).get_by_role("tab", name="JSON").click()
    volumes = [
        {"containerPath": "/data", "mode": "RW", "persistent": {"size": 16}},
        {"containerPath": "/run/password", "secret": "password"},
    ]
    container = json.loads(json_editor(page).input_value())["container"] | {"volumes": volumes}
    env = {"PASSWORD": {"secret": "password"}}
    set_in_json(page, container=container, env=env, secrets={"password": {"source": "shop/misspelt"}})
    dialog(page).get_by_role("tab", name="Form").click()
    button(dialog(page), "Review").click()
    expect(dialog(page).get_by_role("alert")).to_contain_text("shop/misspelt")

    set_in_json(page, secrets={"password": {"source": "shop/password"}})
    button(dialog(page), "Review").click()
    expect(dialog(page).get_by_role("region", name="Consequences")).to_contain_text("data is new")
    button(dialog(page), "Create").click()
    expect(page.get_by_role("heading", name="/shop/db", level=2)).to_be_visible()
    created = stored(marathon, "/shop/db")
    container = created["container"]
    assert (container["type"], container["docker"]["image"]) == ("DOCKER", "localhost/db:1")
    assert container["portMappings"][0]["containerPort"] == 5432
    # Marathon stores a persistent volume in the sandbox, and mounts it from there at its absolute path.
    data, mount, file = sorted(container["volumes"], key=lambda volume: ("secret" in volume, "hostPath" in volume))
    assert (data["persistent"]["size"], mount["hostPath"], mount["containerPath"]) == (
        16,
        data["containerPath"],
        "/data",
    )
    assert (file["containerPath"], file["secret"]) == ("/run/password", "password")
    assert (created["env"], created["secrets"]) == (env, {"password": {"source": "shop/password"}})

    marathon.until_deployed()
    button(page, "Edit").click()
    for engine in ("", "MESOS", "DOCKER"):
        at(page, "/container/type").get_by_role("combobox").select_option(engine)
    fill(page, "/container/docker/image", "localhost/db:2")
    dialog(page).get_by_label("Name of variable 1").fill("DB_PASSWORD")
    deploy_change(page)
    edited = stored(marathon, "/shop/db")
    assert edited["container"] == container | {"docker": container["docker"] | {"image": "localhost/db:2"}}
    assert (edited["env"], edited["secrets"]) == ({"DB_PASSWORD": env["PASSWORD"]}, created["secrets"])


def test_a_group_is_created_filled_scaled_and_destroyed(page: Page, marathon: Marathon) -> None:
    def create_group(id: str) -> None:
        button(page, "New group").click()
        dialog(page).get_by_label("Id").fill(id)
        button(dialog(page), "Create").click()

    def list_counts() -> dict[str, int]:
        return {app["id"]: app["instances"] for app in marathon.get("/v2/apps").json["apps"]}

    create_group("/team")
    page.get_by_role("link", name="team/").click()
    expect(page.get_by_text("This group is empty.")).to_be_visible()
    create_group("/team")
    expect(dialog(page).get_by_role("alert")).to_contain_text("already")
    button(dialog(page), "Cancel").click()
    create_group("inner")
    expect(said(page)).to_have_text("Created /team/inner.")
    assert [group["id"] for group in marathon.get("/v2/groups/team").json["groups"]] == ["/team/inner"]

    post(marathon, "/team/inner/web")
    post(marathon, "/team/idle", instances=0)
    post(marathon, "/teammate", instances=0)
    marathon.until_deployed()
    button(page, "Scale group").click()
    button(dialog(page), "Scale").click()
    expect(dialog(page)).to_have_count(0)
    assert list_counts() == {"/team/inner/web": 2, "/team/idle": 0, "/teammate": 0}
    marathon.until_deployed()

    button(page, "Destroy group").click()
    expect(dialog(page)).to_contain_text("the 2 apps and pods in it")
    post(marathon, "/team/late", instances=0)  # by another user
    marathon.until_deployed()
    dialog(page).get_by_label("type /team").fill("/team")
    button(dialog(page), "Destroy").click()
    expect(dialog(page).get_by_role("alert")).to_contain_text("/team/late")
    expect(dialog(page)).to_contain_text("the 3 apps and pods in it")
    assert "/team/late" in list_counts()
    button(dialog(page), "Destroy").click()
    expect(page.get_by_role("heading", name="Applications")).to_be_visible()
    assert list_counts() == {"/teammate": 0}
    page.go_back()
    expect(page.get_by_text("There is no group /team.")).to_be_visible()


def test_an_id_is_neither_changed_nor_taken_twice(page: Page, marathon: Marathon) -> None:
    post(marathon, "/c/one", instances=0)
    marathon.until_deployed()
    button(page, "New application").first.click()
    fill(page, "/id", "/c/one")
    fill(page, "/cmd", "true")
    button(dialog(page), "Review").click()
    expect(at(page, "/id")).to_contain_text("already exists")
    page.keyboard.press("Escape")
    button(dialog(page), "Discard").click()

    show(page, "/c/one")
    button(page, "Edit").click()
    set_in_json(page, id="/c/renamed")
    button(dialog(page), "Review the change").click()
    expect(dialog(page).get_by_role("listitem")).to_contain_text("/id: must stay /c/one")
    set_in_json(page, id="c/one", mem=48)
    deploy_change(page)
    assert stored(marathon, "/c/one")["mem"] == 48


def test_a_save_whose_answer_was_lost_is_not_made_twice(page: Page, marathon: Marathon) -> None:
    def lose_answer(route: Route) -> None:
        route.fetch()
        marathon.until_deployed()
        route.fulfill(status=408, body="<h1>Timeout</h1>", content_type="text/html")

    post(marathon, "/lost", instances=0, portDefinitions=[HOST_PORT])
    marathon.until_deployed()
    show(page, "/lost")
    button(page, "Edit").click()
    button(dialog(page), "Add health check").click()
    button(dialog(page), "Review the change").click()
    page.route(re.compile(r"/v2/apps/lost\?.*stableSeconds"), lose_answer, times=1)
    button(dialog(page), "Deploy the change").click()
    expect(dialog(page).get_by_role("alert")).to_contain_text("408")
    saved = stored(marathon, "/lost")

    button(dialog(page), "Deploy the change").click()
    expect(said(page).or_(notice(page)).filter(visible=True)).to_have_text("/lost already has this definition.")
    assert stored(marathon, "/lost") == saved


def test_an_edit_of_a_destroyed_app_says_how_to_go_on(page: Page, marathon: Marathon) -> None:
    post(marathon, "/doomed", instances=0, portDefinitions=[HOST_PORT])
    marathon.until_deployed()
    show(page, "/doomed")
    button(page, "Edit").click()
    button(dialog(page), "Add health check").click()
    assert marathon.request("DELETE", "/v2/apps/doomed").status == 200
    marathon.until_deployed()

    button(dialog(page), "Review the change").click()
    expect(dialog(page).get_by_role("alert")).to_contain_text("Someone else has destroyed /doomed")
    assert marathon.get("/v2/apps/doomed").status == 404


def test_the_review_states_what_is_not_rolled_back(page: Page, marathon: Marathon) -> None:
    post(marathon, "/live")
    marathon.until_deployed()
    show(page, "/live")
    button(page, "Edit").click()
    fill(page, "/cmd", "sleep 8; exit 2")
    button(dialog(page), "Review the change").click()
    expect(dialog(page).get_by_role("region", name="Consequences")).to_contain_text(
        re.compile("for 5 s.*is not rolled back")
    )


def test_leaving_the_page_closes_a_dialog_but_never_drops_input_unasked(page: Page, marathon: Marathon) -> None:
    post(marathon, "/one", instances=0)
    show(page, "/one")
    button(page, "Destroy").click()
    page.go_back()
    expect(dialog(page)).to_have_count(0)

    page.go_forward()
    button(page, "Edit").click()
    fill(page, "/cmd", "much work")
    with page.expect_event("dialog") as asked:
        page.once("dialog", lambda question: question.dismiss())
        page.evaluate("setTimeout(() => location.reload())")
    assert asked.value.type == "beforeunload"
    page.evaluate("history.back()")
    expect(dialog(page).get_by_role("alert")).to_contain_text("unsaved changes")
    expect(at(page, "/cmd").get_by_role("textbox")).to_have_value("much work")


def test_json_that_the_form_cannot_show_is_pointed_out(page: Page) -> None:
    button(page, "New application").first.click()
    cases: dict[str, dict[str, Any]] = {
        "/healthChecks: must be a list": {"healthChecks": {"protocol": "HTTP"}},
        "/healthChecks(0): must be an object": {"healthChecks": [None]},
        "/constraints(0): must be a list": {"healthChecks": [], "constraints": ["hostname:UNIQUE"]},
        "/env: must be an object": {"constraints": [], "env": ["A=1"]},
    }
    for message, fields in cases.items():
        set_in_json(page, **fields)
        dialog(page).get_by_role("tab", name="Form").click()
        expect(dialog(page).get_by_role("listitem")).to_have_text(message)

    set_in_json(page, env={}, healthChecks=[{"protocol": "MESOS_HTTPS"}], **SLEEP)
    dialog(page).get_by_role("tab", name="Form").click()
    protocol = at(page, "/healthChecks(0)/protocol").get_by_role("combobox")
    fits = """select => {
        const width = select.offsetWidth;
        select.style.width = "max-content";
        return select.offsetWidth <= width;
    }"""
    assert protocol.evaluate(fits)

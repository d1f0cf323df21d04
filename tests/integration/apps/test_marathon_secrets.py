"""Secrets from Marathon's API to the task, on servers with TLS and logins."""

import base64
import signal
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.integration.secret_app import APP, CONFIG, DIGEST, PASSWORD, SMALL, SOURCES, VARIABLE, digests
from tests.integration.secured_marathon import SecuredMarathon, secured_marathon
from tests.integration.secured_site import headers

POD = {
    "id": "/store/pod",
    "environment": VARIABLE,
    "volumes": [{"name": "ini", "secret": "ini"}],
    "containers": [
        {
            "name": "a",
            "resources": SMALL,
            "exec": {"command": {"shell": DIGEST}},
            "volumeMounts": [{"name": "ini", "mountPath": "conf/app.ini"}],
        }
    ],
    **SOURCES,
}


@pytest.fixture(scope="module")
def marathon() -> Iterator[SecuredMarathon]:
    with tempfile.TemporaryDirectory() as name, secured_marathon(Path(name)) as marathon:
        yield marathon


def put(marathon: SecuredMarathon, name: str, value: bytes, login: str = "ops") -> int:
    body = {"base64": base64.b64encode(value).decode()}
    return marathon.request("PUT", f"/v2/secrets/{name}", body, **headers(login)).status


def listed(marathon: SecuredMarathon, login: str = "ops") -> dict[str, Any]:
    return {each["name"]: each for each in marathon.get("/v2/secrets", **headers(login)).json["secrets"]}


def test_tasks_get_their_secrets_and_nothing_shows_them(marathon: SecuredMarathon) -> None:
    programs, folder = marathon.programs, marathon.programs.folder
    missing = marathon.request("POST", "/v2/apps", APP)
    assert (missing.status, b"store/password does not exist" in missing.body) == (422, True)
    assert (put(marathon, "store/password", PASSWORD, "ci"), put(marathon, "store/app.ini", CONFIG)) == (201, 201)
    marathon.change("POST", "/v2/apps", APP)
    marathon.change("POST", "/v2/pods", POD)
    marathon.until_deployed()
    marathon.until(lambda: digests(folder, PASSWORD) == 2)

    paths = [
        "apps?embed=apps.tasks",
        "pods/::status",
        "groups",
        "tasks",
        "history",
        "diagnoses",
        "queue",
        "secrets",
        "info",
    ]
    shown = [marathon.get(f"/v2/{path}").body for path in paths]
    for port in (programs.master_port, programs.agent_port):
        status, _, state = programs.ask(port, "/state", "ops")
        assert (status, b"store_web" in state) == (200, True)
        shown.append(state)
    sandboxes = (path for path in folder.glob("agent/slaves/**/*") if not path.is_symlink())
    shown += [
        path.read_bytes() for path in (*folder.glob("*.log"), *folder.glob("state/*"), *sandboxes) if path.is_file()
    ]
    for value in (PASSWORD, CONFIG):
        assert not [text for text in shown if value in text or base64.b64encode(value) in text]
    assert marathon.get("/v2/secrets/store/password").status == 405

    assert (put(marathon, "store/password", b"\0"), put(marathon, "store/password", b"second")) == (422, 200)
    second = listed(marathon)["store/password"]
    assert second["outdated"] == second["previous"]["running"] == ["/store/pod", "/store/web"]
    undo = {"rollback": second["changedAt"]}
    for _ in ("first", "repeated"):
        answer = marathon.request("PUT", "/v2/secrets/store/password", undo)
        assert (answer.status, answer.json["outdated"]) == (200, [])
    assert b"secret-rolled-back" in marathon.get("/v2/overview?id=/store/web").body
    assert put(marathon, "store/password", PASSWORD) == 200
    assert not listed(marathon)["store/password"]["rolledBack"], "setting it confirms the value"
    assert put(marathon, "store/password", b"later") == 200
    assert marathon.request("PUT", "/v2/secrets/store/password", undo).status == 409
    assert marathon.request("DELETE", "/v2/secrets/store/password").status == 409
    assert marathon.request("DELETE", "/v2/secrets/store/password?force=true").status == 200
    assert marathon.request("POST", "/v2/apps/store/web/restart").status == 422
    marathon.change("PUT", "/v2/apps/store/web", {"instances": 2})
    marathon.until(
        lambda: [each for each in marathon.get("/v2/diagnoses").json["diagnoses"] if each.get("cause") == "secret"]
    )
    assert put(marathon, "store/password", b"third") == 201
    assert listed(marathon)["store/password"]["previous"] is None
    marathon.until(lambda: digests(folder, b"third") == 1)


def test_deploy_reaches_only_the_secrets_of_its_groups(marathon: SecuredMarathon) -> None:
    assert {put(marathon, name, b"x") for name in ("token", "blog/token", "store/token")} == {201}
    for name in ("token", "blog/token", "blog/missing", "store/../blog/token", "store%2F..%2Ftoken"):
        assert put(marathon, name, b"y", "ci") == 403
        assert marathon.request("DELETE", f"/v2/secrets/{name}", **headers("ci")).status == 403
    assert {name.partition("/")[0] for name in listed(marathon, "ci")} == {"store"}
    assert (put(marathon, "store/token", b"y", "guest"), marathon.get("/v2/secrets", **headers("guest")).status) == (
        403,
        403,
    )

    def post(source: str, route: str = "/v2/apps") -> int:
        app = {"id": "/store/idle", "cmd": "x", "instances": 0, "user": "nobody", "secrets": {"pw": {"source": source}}}
        app |= {"env": VARIABLE, "container": {"volumes": [{"containerPath": "a/b", "secret": "pw"}]}}
        body = app if route == "/v2/apps" else {"id": "/store/more", "apps": [app | {"id": "idle"}]}
        return marathon.request("POST", route, body, **headers("ci")).status

    assert [post(source) for source in ("token", "missing", "blog/token", "store/token")] == [403, 403, 422, 201]
    assert [post(source, "/v2/groups") for source in ("token", "store/missing", "store/token")] == [403, 422, 201]


def test_a_wrong_or_missing_key_destroys_nothing(marathon: SecuredMarathon) -> None:
    assert put(marathon, "kept", b"x") == 201
    right = marathon.keys.read_text()
    marathon.keys.write_text("w" * 40)
    marathon.kill(signal.SIGTERM)
    marathon.begin()
    assert ("lacks" in listed(marathon)["kept"]["problem"], put(marathon, "kept", b"y")) == (True, 409)
    marathon.keys.unlink()
    assert ("key file" in listed(marathon)["kept"]["problem"], put(marathon, "new", b"y")) == (True, 422)
    marathon.keys.write_text(right)
    assert listed(marathon)["kept"]["problem"] is None

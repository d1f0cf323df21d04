"""A real master, agent and Marathon with a login of each kind: what each may see and do, and what is logged."""

import base64
import json
import os
import re
import shutil
import signal
import tempfile
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import testinfra

from mesosctl.model import Role
from mesosctl.runtime import rights
from mesosctl.runtime.http.public import PUBLIC
from mesosctl.runtime.protocol import agent as agent_api
from mesosctl.runtime.protocol import master as master_api
from mesosctl.verify import routes as verified
from tests.integration.site_with_logins import LOGINS, SECRET, Site

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="switching users needs root")

PEOPLE = ("admin", "deploy", "read")
NESTING_EXECUTOR = """
import json, os, time, urllib.error, urllib.request
own = {"value": os.path.basename(os.environ["MESOS_SANDBOX"])}
headers = {"Content-Type": "application/json", "Authorization": "Bearer " + os.environ["MESOS_EXECUTOR_AUTHENTICATION_TOKEN"]}
def launch(container_id, **command):
    call = {"type": "LAUNCH_CONTAINER", "launch_container": {"container_id": container_id, "command": {"value": "true", **command}}}
    try:
        url = "http://" + os.environ["MESOS_AGENT_ENDPOINT"] + "/api/v1"
        return urllib.request.urlopen(urllib.request.Request(url, json.dumps(call).encode(), headers)).status
    except urllib.error.HTTPError as error:
        return error.code
os.symlink(os.environ["BAIT"], "containers")
linked = launch({"value": "linked", "parent": own})
os.unlink("containers")
print("answers", launch({"value": "a", "parent": own}, user="root"), launch(own), linked,
      launch({"value": "b", "parent": own}, user="nobody"), flush=True)
time.sleep(1000)
"""  # noqa: E501


@pytest.fixture(scope="module")
def site() -> Iterator[Site]:
    with tempfile.TemporaryDirectory() as folder:
        Path(folder).chmod(0o755)  # tasks of other users need their sandboxes
        site = Site(Path(folder))
        try:
            site.start()
            command = "echo private > notes; echo answers; exec sleep 1000"
            for app_id, user in (("/shop/web", "nobody"), ("/shop/root", "root"), ("/shop2/web", "nobody")):
                site.deploy(app_id, cmd=command, user=user)
            (bait := site.folder / "bait").mkdir()
            (program := site.file("executor.py", "#!/usr/bin/python3" + NESTING_EXECUTOR)).chmod(0o755)
            shutil.chown(program, "nobody")  # Marathon's command begins with chmod
            variables = {"BAIT": str(bait), "DB_PASSWORD": SECRET}
            site.deploy("/nesting", cmd="true", user="nobody", executor=str(program), env=variables)
            yield site
        finally:
            site.kill("marathon")
            site.kill("agent", signal.SIGUSR1)
            site.stop()


def routes_of(site: Site, port: int) -> list[dict[str, str]]:
    status, text = site.ask("admin", "GET", "/system/routes", port=port)
    assert status == 200
    return list(json.loads(text))


def test_only_the_public_routes_answer_without_a_login(site: Site) -> None:
    servers = ("master", site.master_port, "/master"), ("agent", site.agent_port, "/slave(1)")
    for program, port, prefix in (*servers, ("marathon", site.marathon_port, "")):
        answering = {
            route["route"].removeprefix(prefix)
            for route in routes_of(site, port)
            if site.ask(None, route["method"].replace("*", "GET"), route["example"], port=port)[0] != 401
        }
        assert answering == PUBLIC[program] == verified.PUBLIC_ROUTES[Role(program)]


def test_verify_names_the_routes_that_need_no_login(site: Site) -> None:
    host, url = testinfra.get_host("local://"), f"http://127.0.0.1:{site.master_port}"
    table = routes_of(site, site.master_port)
    assert verified.find_unprotected_routes(host, url, Role.MASTER, table) == []
    table.insert(1, {"method": "*", "route": "/new", "example": "/health"})
    assert verified.find_unprotected_routes(host, url, Role.MASTER, table) == ["GET /health (200)"]


def test_calls_and_routes_that_are_not_listed_are_for_administrators(site: Site) -> None:
    for kind, allowed in rights.RIGHTS.items():
        used = set()
        for route in routes_of(site, site.master_port):
            name = route["route"].removeprefix("/master")
            method = route["method"].replace("*", "GET")
            if name not in PUBLIC["master"] and site.ask(kind, method, route["example"])[0] != 403:
                used.add(name.removesuffix(".json") if method in ("GET", "HEAD") else f"{method} {name}")
        assert used <= allowed.routes | {"/system/stats"}, kind
        assert bool(used) == bool(allowed.routes), kind
    for base, api in (("", master_api), (site.agent, agent_api)):
        for kind in ("read", "deploy"):
            types = {each.value for each in api.Call.Type} - {"SUBSCRIBE"}
            used = {name for name in types if site.call(kind, base, name)[0] != 403}
            assert used == rights.RIGHTS[kind].calls & types


def test_only_administrators_see_secrets(site: Site) -> None:
    site.executor("/nesting")  # the master knows the environments only of a framework's own executors
    streams = {who: site.send(who, "POST", "/api/v1", {"type": "SUBSCRIBE"}) for who in ("admin", "read")}
    check = {"protocol": "COMMAND", "command": {"value": "true"}}
    fetch = [{"uri": f"http://ann:{SECRET}@127.0.0.1/x?signature={SECRET}"}]
    site.deploy("/broken", cmd="true", fetch=fetch, healthChecks=[check], backoffSeconds=1000)
    for stream in streams.values():
        with stream:
            events = ""
            while "Failed to fetch" not in events:
                events += stream.read(int(stream.readline())).decode()
            assert (SECRET in events) is (stream is streams["admin"])
    site.executor("/shop/web")

    def everything(who: str) -> str:
        views = [site.ask(who, "GET", path) for path in (*rights.READ_ONLY_ROUTES, f"{site.agent}/state")]
        calls = [
            site.call(who, base, name) for base in ("", site.agent) for name in rights.READING_CALLS - {"SUBSCRIBE"}
        ]
        assert 500 not in dict(views + calls)
        return "".join(text for _, text in views + calls)

    assert SECRET in everything("admin")
    for who in ("read", "deploy"):
        seen = everything(who)
        assert ("DB_PASSWORD" in seen, "docker_config" in seen, SECRET in seen) == (True, True, False)
    logs = "".join(path.read_text() for path in site.folder.glob("agent/slaves/**/stderr"))
    assert ("Fetching URI" in logs, SECRET in logs + site.log("agent") + site.log("master")) == (True, False)


def test_logs_are_for_all_people_and_other_files_for_the_group(site: Site) -> None:
    def statuses(path: str) -> list[int]:
        answers = [site.ask(who, "GET", f"{site.agent}/files/download?path={path}")[0] for who in PEOPLE]
        assert answers == [site.call(who, site.agent, "READ_FILE", path=path, offset=0)[0] for who in PEOPLE]
        return answers

    own, other = (site.executor(app_id)["directory"] for app_id in ("/shop/web", "/shop2/web"))
    assert statuses(f"{other}/stdout") == [200, 200, 200]
    assert statuses(f"{own}/notes") == [200, 200, 403]
    assert statuses(f"{other}/notes") == statuses(f"{other}/stdout/../notes") == [200, 403, 403]
    assert statuses("/slave/log") == [200, 403, 403]


def test_deploy_enters_only_unprivileged_tasks_of_its_groups(site: Site) -> None:
    def run(who: str, app_id: str, **command: str) -> int | str:
        container_id = {"value": str(uuid.uuid4()), "parent": {"value": site.executor(app_id)["container"]}}
        kind, fields = "LAUNCH_NESTED_CONTAINER_SESSION", {"value": "id -un", **command}
        status, text = site.call(who, site.agent, kind, container_id=container_id, command=fields)
        return base64.b64decode(re.findall(r'"data":"(.*?)"', text)[0]).decode().strip() if status == 200 else status

    assert [run(who, "/shop/web") for who in PEOPLE] == ["nobody", "nobody", 403]
    assert [run(who, "/shop/root") for who in PEOPLE] == ["root", 403, 403]
    assert run("deploy", "/shop2/web") == run("deploy", "/shop/web", user="root") == 403
    sessions = {(login, result) for login, _, action, _, result in site.audit("agent") if action.endswith("SESSION")}
    assert {("deploy", "done"), ("deploy", "refused"), ("admin", "done")} <= sessions


def test_an_executor_cannot_become_root_through_a_container(site: Site) -> None:
    assert "answers 403 403 400 200" in Path(site.executor("/nesting")["directory"], "stdout").read_text()
    assert not list((site.folder / "bait").iterdir())


def test_an_agent_registers_only_as_its_own_host(site: Site) -> None:
    def register(hostname: str, **fields: Any) -> tuple[int, str]:
        message = json.dumps({"type": "Register", "version": "1", "agent": {"hostname": hostname, **fields}})
        return site.ask("other-agent", "POST", "/internal/agent", f"{len(message)}\n{message}".encode())

    refusal = "403 Forbidden. Login 'other-agent' (agent) may not register as 'localhost', only as 'other'."
    assert register("localhost") == register("other", id={"value": site.agent.rpartition("/")[2]}) == (403, refusal)


def test_changes_are_logged_with_their_objects(site: Site) -> None:
    weights = [{"role": "shop", "weight": 2.0}]
    assert site.ask("admin", "PUT", "/weights", weights)[0] == 200
    assert site.call("admin", "", "UPDATE_WEIGHTS", weight_infos=weights)[0] == 200
    assert site.call("admin", "", "TEARDOWN", framework_id={"value": "none"})[0] == 400
    assert [line for line in site.audit("master") if line[4] != "refused" and line[0] == "admin"][-3:] == [
        ("admin", "127.0.0.1", "PUT", "/weights shop", "done"),
        ("admin", "127.0.0.1", "UPDATE_WEIGHTS", "shop", "done"),
        ("admin", "127.0.0.1", "TEARDOWN", "none", "failed"),
    ]
    assert ("framework", "127.0.0.1", "SUBSCRIBE", "marathon", "done") in site.audit("master")


def test_a_revoked_agent_is_disconnected_until_it_is_added_again(site: Site) -> None:
    def is_connected() -> bool:
        return bool(json.loads(site.get("/slaves") or b"")["slaves"][0]["active"])

    site.write_logins(*(each for each in LOGINS if each.name != "agent"))
    site.wait(lambda: not is_connected() and "responded with status 401" in site.log("agent"))
    site.write_logins(*LOGINS)
    site.wait(is_connected)

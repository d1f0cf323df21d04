"""`/v2/logs` in a secured cluster: through the real master and agent, with the login of the caller."""

from collections.abc import Iterator
from typing import Any

import pytest

from tests.integration.secured_marathon import SecuredMarathon, secured_marathon
from tests.integration.secured_site import headers

SMALL = {"cpus": 0.05, "mem": 32}


@pytest.fixture(scope="module")
def marathon(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SecuredMarathon]:
    with secured_marathon(tmp_path_factory.mktemp("logs")) as marathon:
        yield marathon


def log(marathon: SecuredMarathon, query: str) -> Any:
    return marathon.get(f"/v2/logs?{query}").json


def test_a_log_is_read_from_its_end_or_in_pieces_that_keep_characters_whole(marathon: SecuredMarathon) -> None:
    command = r"seq 30000; printf '\377\303\244\nlast\n'; exec sleep 1000"
    marathon.change("POST", "/v2/apps", {"id": "/talker", "cmd": command, **SMALL})
    marathon.until(lambda: log(marathon, "id=/talker&tail=1").get("data") == "last\n")
    tail = log(marathon, "id=/talker&tail=3")
    assert (tail["data"], tail["nextOffset"], tail["ended"]) == ("30000\n�ä\nlast\n", tail["size"], False)
    cut = log(marathon, f"id=/talker&offset={tail['offset']}&length=8")
    assert (cut["data"], cut["nextOffset"] - cut["offset"]) == ("30000\n�", 7)
    assert log(marathon, f"id=/talker&offset={cut['nextOffset']}")["data"] == "ä\nlast\n"
    assert log(marathon, "id=/talker&tail=20000")["data"].count("\n") == 20000
    assert [log(marathon, f"id=/talker&{query}")["data"] for query in ("tail=0", "offset=9999999")] == ["", ""]

    assert marathon.get("/v2/logs?id=/talker&tail=1", **headers("guest")).json["data"] == "last\n"
    refused = marathon.get("/v2/logs?id=/talker", **headers("visitor"))
    assert (refused.status, "does not let this login read" in refused.json["message"]) == (403, True)
    wrong = ("id=/talker&file=../x", "id=/talker&tail=x", "id=/talker&tail=1&offset=1", "", "id=/talker&instance=x")
    assert [marathon.get(f"/v2/logs?{query}").status for query in wrong] == [422, 422, 422, 422, 404]


def test_the_crashed_container_of_a_pod_keeps_its_log_under_the_next_leader(marathon: SecuredMarathon) -> None:
    commands = {"calm": "exec sleep 1000", "broken": "echo no database >&2; exit 3"}
    containers = [{"name": k, "resources": SMALL, "exec": {"command": {"shell": v}}} for k, v in commands.items()]
    scheduling = {"backoff": {"backoff": 600}}
    marathon.change("POST", "/v2/pods", {"id": "/pod", "containers": containers, "scheduling": scheduling})
    marathon.until(lambda: marathon.get("/v2/diagnoses?id=/pod&status=failing").json["diagnoses"])
    marathon.change("POST", "/v2/apps", {"id": "/stored", "cmd": "x", "instances": 0})
    marathon.kill()
    marathon.begin()
    failing = marathon.get("/v2/diagnoses?id=/pod").json["diagnoses"][0]["failing"]
    stderr = marathon.get(f"/v2/logs?id=/pod&instance={failing['taskId']}&file=stderr&tail=5", **headers("ci")).json
    assert (stderr["container"], stderr["ended"], "no database\n" in stderr["data"]) == ("broken", True, True)
    events = marathon.get("/v2/history?id=/pod").json["events"]
    assert (events[0]["kind"], events[0]["by"]) == ("created", "ops")
    assert [each["exitStatus"] for each in events if each["kind"] == "crashed"] == [3]


def test_the_address_of_the_master_has_tls_and_is_gone_with_the_master(marathon: SecuredMarathon) -> None:
    assert marathon.get("/v2/info").json["marathon_config"]["mesos_leader_ui_url"].startswith("https://")
    marathon.change("POST", "/v2/apps", {"id": "/orphan", "cmd": "exec sleep 1000", **SMALL})
    marathon.until(lambda: marathon.running("/orphan"))
    marathon.programs.kill("master")
    marathon.until(lambda: not marathon.get("/v2/diagnoses").json["masterConnected"])
    assert "mesos_leader_ui_url" not in marathon.get("/v2/info").json["marathon_config"]
    assert marathon.get("/v2/logs?id=/orphan").status == 503

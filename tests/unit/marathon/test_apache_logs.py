"""`/v2/logs` with a master and an agent on loopback that have only Apache's routes.

Their answers have the form of those in `tests/golden/mesos`.
"""

import asyncio
import base64
from types import SimpleNamespace

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer, make_mocked_request
from msgspec.structs import replace

from mesosctl.clients.errors import Unavailable, make_marathon_error
from mesosctl.runtime.marathon.api import logs
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.api.sandboxes import LeadingMaster, open_connection_pool, open_file
from mesosctl.runtime.marathon.core.structs import TaskPlace

LOGIN = "Basic dGVzdDp0ZXN0"
MOST_BYTES = 2**16
TASK = TaskPlace(task_id="web.1", instance="web.1", host="h1", agent_id="S0", version="", staged_at="")
IN_POD = replace(TASK, task_id="pod.i.main.1", instance="pod.i", container="main")
OUTPUT = b"\xff\n" + b"line\n" * 30_000 + b"last\n"
FILES = {
    "/frameworks/F/executors/web.1/runs/latest/stdout.1": b"cut \xc3",
    "/frameworks/F/executors/web.1/runs/latest/stdout": OUTPUT,
    "/frameworks/F/executors/pod.i.1/runs/latest/tasks/pod.i.main.1/stdout": b"of the pod\n",
}


async def read_file(request):
    if request.headers["Authorization"] != LOGIN:
        return web.Response(status=401)
    call = (await request.json())["read_file"]
    if call["path"] not in FILES:
        return web.Response(status=404)
    content = FILES[call["path"]]
    data = base64.b64encode(content[call["offset"] :][: min(call["length"], MOST_BYTES)]).decode()
    return web.json_response({"type": "READ_FILE", "read_file": {"size": len(content), "data": data}})


def server(route):
    application = web.Application()
    application.add_routes([route])
    return TestServer(application)


@pytest.fixture
def read(monkeypatch):
    async def ask(query, *, place=TASK, ended=False, login=LOGIN, route="/slaves", agent_runs=True):
        async def agents(request):
            return web.json_response({"slaves": [{"id": "S0", "hostname": "h1", "pid": pid}]})

        monkeypatch.setattr(logs, "_select_source", lambda *_: (place, ended))
        monkeypatch.setattr(logs, "make_json_response", lambda request, document: document)
        async with server(web.post("/api/v1", read_file)) as agent, server(web.get(route, agents)) as master:
            pid = f"slave(1)@{agent.host}:{agent.port}"
            if not agent_runs:
                await agent.close()
            context = SimpleNamespace(
                marathon=None,
                master=LeadingMaster("", master.make_url("/"), None),
                archive=SimpleNamespace(framework_id="F"),
                flags=SimpleNamespace(apache_mesos=True),
            )
            return await logs.Logs(context).read(
                make_mocked_request("GET", f"/v2/logs?{query}", {"Authorization": login})
            )

    return lambda query, **options: asyncio.run(ask(query, **options))


def test_the_last_lines_of_a_task_and_of_a_pod_are_read(read):
    assert read("tail=2")["data"] == "line\nlast\n"
    assert read("tail=2", place=IN_POD)["data"] == "of the pod\n"


def test_the_whole_output_of_an_ended_task_is_read_in_pieces(read):
    part = read("offset=0&length=1000000", ended=True)
    assert (part["data"], part["nextOffset"]) == (OUTPUT.decode(errors="replace"), len(OUTPUT))


def test_rotated_files_are_served_instead_of_pages(read):
    assert "page" not in read("position=0&length=0")
    assert read("file=stdout.1")["nextOffset"] == 5
    assert read("file=stdout.2", ended=True)["size"] == 0


def test_a_file_that_does_not_exist_yet_is_empty(read):
    assert read("file=stderr")["data"] == ""


@pytest.mark.parametrize(
    ("fault", "message"),
    [
        ({"login": "Basic b3RoZXI6"}, "does not let this login read"),
        ({"route": "/other"}, "status 404|Not Found"),
        ({"agent_runs": False}, "Cannot read the log on h1"),
        ({"place": replace(TASK, agent_id="S1")}, "not registered"),
        ({"place": replace(TASK, task_id="web.0"), "ended": True}, "no longer available"),
    ],
)
def test_a_fault_is_never_an_empty_log(read, fault, message):
    with pytest.raises(ApiError, match=message):
        read("tail=1", **fault)


def test_users_share_a_connection_but_not_their_credentials():
    seen = []

    async def report_size(request):
        seen.append((request.transport.get_extra_info("peername"), request.headers.get("Authorization")))
        return web.json_response({"offset": 0})

    async def read_twice():
        pool = open_connection_pool()
        async with server(web.get("/page/agents/S0/files/read", report_size)) as master:
            leader = LeadingMaster("", master.make_url("/"), None)
            for login in (LOGIN, None):
                async with open_file(pool, leader, login, "F", TASK, "stdout", asks_agent=False, page_query={}):
                    pass
        return pool

    assert asyncio.run(read_twice()).closed
    assert seen == [(seen[0][0], LOGIN), (seen[0][0], None)]


def test_an_unreachable_agent_is_not_mistaken_for_an_election(read):
    with pytest.raises(ApiError) as raised:
        read("tail=1", agent_runs=False)
    error = make_marathon_error(SimpleNamespace(status=raised.value.status, json=raised.value.body), "m1")
    assert not isinstance(error, Unavailable)
    assert "on h1" in error.what
    assert "that agent" in error.fix

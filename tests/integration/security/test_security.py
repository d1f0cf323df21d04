"""A real master and agent that speak TLS only and ask everybody who they are: by a framework, by operators."""

import asyncio
import getpass
import http.client
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import aiohttp
import msgspec
import pytest
from aiohttp import web
from playwright.sync_api import HttpCredentials, expect

from mesosctl.model import Cluster, Host, Mesos, MesosAgent, MesosMaster, Role
from mesosctl.runtime.framework.errors import FrameworkError
from mesosctl.runtime.framework.scheduler import Scheduler
from mesosctl.runtime.http.server import serve
from mesosctl.runtime.protocol.basics import Credential, ExecutorID, TaskID
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.containers import CommandInfo, Environment
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.protocol.resources import Resource, Value
from mesosctl.runtime.protocol.scheduler import Event
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskGroupInfo, TaskInfo, TaskState
from mesosctl.runtime.tls import executor_variables, load_client_tls, load_server_tls
from mesosctl.tasks.mesos import service as mesos_service
from tests.helpers.sites.authority import Authority
from tests.integration.browser import chromium
from tests.integration.secured_site import ACLS, SECRET, Secure

WAIT_SECONDS = 60.0
ALIVE = (TaskState.TASK_STAGING, TaskState.TASK_STARTING, TaskState.TASK_RUNNING)


OWN_EXECUTOR = """
import base64, http.client, json, os, uuid

framework, executor = ({"value": os.environ[f"MESOS_{name}_ID"]} for name in ("FRAMEWORK", "EXECUTOR"))
token = os.environ["MESOS_EXECUTOR_AUTHENTICATION_TOKEN"]

def call(kind, body):
    connection = http.client.HTTPConnection(os.environ["MESOS_AGENT_ENDPOINT"])
    body = {"type": kind, "framework_id": framework, "executor_id": executor, kind.lower(): body}
    headers = {"Content-Type": "application/json", "Accept": "application/json", "Authorization": f"Bearer {token}"}
    connection.request("POST", "/api/v1/executor", json.dumps(body), headers)
    return connection.getresponse()

events = call("SUBSCRIBE", {})
while True:
    event = json.loads(events.read(int(events.readline())))
    if event["type"] == "LAUNCH":
        status = {"task_id": event["launch"]["task"]["task_id"], "state": "TASK_RUNNING"}
        status |= {"source": "SOURCE_EXECUTOR", "uuid": base64.b64encode(uuid.uuid4().bytes).decode()}
        assert call("UPDATE", {"status": status}).status == 202
"""


@pytest.fixture
def programs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Secure]:
    programs = Secure(tmp_path)
    for name, value in programs.variables.items():
        monkeypatch.setenv(name, value)
    yield programs
    programs.stop()


def resources(**amounts: float) -> tuple[Resource, ...]:
    return tuple(
        Resource(name=name, type=Value.Type.SCALAR, scalar=Value.Scalar(amount)) for name, amount in amounts.items()
    )


def task(name: str, offer: Offer) -> TaskInfo:
    """Says which secrets its environment has."""
    return TaskInfo(
        name=name,
        task_id=TaskID(name),
        agent_id=offer.agent_id,
        resources=resources(cpus=0.1, mem=32),
        command=CommandInfo(value="echo secrets: $(env | grep -e TOKEN -e eyJ)"),
    )


def operations(offer: Offer) -> list[Offer.Operation]:
    """One task by itself, one in a pod."""
    launch = Offer.Operation.Launch((task("alone", offer),))
    executor = ExecutorInfo(
        executor_id=ExecutorID("pod"),
        type=ExecutorInfo.Type.DEFAULT,
        resources=resources(cpus=0.1, mem=32, disk=32),
    )
    group = Offer.Operation.LaunchGroup(executor, TaskGroupInfo((task("member", offer),)))
    return [
        Offer.Operation(type=Offer.Operation.Type.LAUNCH, launch=launch),
        Offer.Operation(type=Offer.Operation.Type.LAUNCH_GROUP, launch_group=group),
    ]


def scheduler(programs: Secure, role: str = "apps", secret: str = SECRET + "app") -> Scheduler:
    info = FrameworkInfo(
        user=getpass.getuser(),
        name="secure",
        roles=(role,),
        capabilities=(FrameworkInfo.Capability(FrameworkInfo.Capability.Type.MULTI_ROLE),),
    )
    credential = Credential(principal="app", secret=secret)
    return Scheduler(f"127.0.0.1:{programs.master_port}", info, credential=credential, tls=programs.tls)


async def run_tasks(programs: Secure) -> dict[str, TaskState]:
    """How they ended."""
    ended: dict[str, TaskState] = {}
    launched = False
    async with asyncio.timeout(WAIT_SECONDS), scheduler(programs) as connection:
        async for event in connection:
            match event:
                case Event.Offers(offers=(offer,)) if not launched:
                    await connection.operate([offer], operations(offer))
                    launched = True
                case Event.Update(status=status) if status.state not in ALIVE:
                    ended[status.task_id.value] = status.state
            if len(ended) == 2:
                return ended
    raise AssertionError("the events ended")


async def refused(connection: Scheduler) -> Exception:
    try:
        async with asyncio.timeout(WAIT_SECONDS), connection:
            async for _ in connection:
                pass
    except FrameworkError as error:
        return error
    raise AssertionError("the events ended")


def test_all_connections_are_authenticated_and_encrypted(programs: Secure) -> None:
    programs.start(ACLS)
    assert asyncio.run(run_tasks(programs)) == {"alone": TaskState.TASK_FINISHED, "member": TaskState.TASK_FINISHED}
    outputs = [path.read_text() for path in (programs.folder / "agent").glob("slaves/**/stdout") if path.is_file()]
    assert [text for text in outputs if "secrets:\n" in text]
    assert not [text for text in outputs if "eyJ" in text], "no task has its executor's token"

    wrong = asyncio.run(refused(scheduler(programs, secret="guessed")))
    assert "401" in str(wrong)
    assert "guessed" not in str(wrong)
    forbidden = asyncio.run(refused(scheduler(programs, role="other")))
    assert "Not authorized to use roles '{ other }'" in str(forbidden)

    for port, program in ((programs.master_port, "master"), (programs.agent_port, "agent")):
        challenge = f'Basic realm="mesos-{program}-readonly"'
        assert programs.ask(port, "/health", None)[0] == 200
        assert programs.ask(port, "/state", None) == (401, challenge, b"401 Unauthorized.")
        assert programs.ask(port, "/state", "guest")[0] == 200
        status, _, problem = programs.ask(port, "/state?jsonp=show", "guest")
        assert (status, b"Omit jsonp" in problem) == (403, True)
        assert programs.ask(port, "/flags", "guest")[0] == (403 if program == "master" else 200)
        status, _, flags = programs.ask(port, "/flags", "ops")
        assert status == 200
        assert SECRET.encode() not in flags
        plain = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
        plain.request("GET", "/health")
        with pytest.raises((OSError, http.client.HTTPException)):
            plain.getresponse()
        plain.close()

    agent_id = json.loads(programs.get("/slaves") or b"")["slaves"][0]["id"]
    through = f"/page/agents/{agent_id}/state"
    assert programs.ask(programs.master_port, through, "ops")[0] == 200
    assert programs.ask(programs.master_port, through, None)[0] == 401
    logs = "".join(path.read_text() for path in programs.folder.glob("*.log"))
    assert SECRET not in logs
    assert "not verified" not in logs


def test_an_executor_of_another_user(programs: Secure) -> None:
    """It has no file of the agent's that it could read, and needs none: neither does one of its children."""
    programs.start(ACLS)

    async def run() -> TaskState | None:
        variables = Environment((Environment.Variable(name="PROGRAM", value=OWN_EXECUTOR),))
        command = CommandInfo(value='python3 -c "$PROGRAM"; exit 1', user="nobody", environment=variables)
        executor = ExecutorInfo(executor_id=ExecutorID("own"), command=command, resources=resources(cpus=0.1, mem=32))
        launched = False
        async with asyncio.timeout(WAIT_SECONDS), scheduler(programs) as connection:
            async for event in connection:
                match event:
                    case Event.Offers(offers=(offer,)) if not launched:
                        launched = True
                        given = msgspec.structs.replace(task("a", offer), command=None, executor=executor)
                        await connection.accept([offer], [given])
                    case Event.Update(status=status) if status.state is not TaskState.TASK_STAGING:
                        await connection.teardown()
                        return status.state
        return None

    assert asyncio.run(run()) is TaskState.TASK_RUNNING


@pytest.mark.hosts
@pytest.mark.browser
def test_the_page_works_for_one_who_answers_the_browser_s_question(programs: Secure) -> None:
    """Through the master, which reaches the agent by TLS, with the credential that the browser was given."""
    programs.start(ACLS)
    with chromium() as browser:
        answer: HttpCredentials = {"username": "ops", "password": f"{SECRET}ops"}
        page = browser.new_page(ignore_https_errors=True, http_credentials=answer)
        page.goto(f"https://127.0.0.1:{programs.master_port}/")
        page.get_by_role("navigation").get_by_role("link", name="Agents").click()
        page.locator("tbody a").click()
        expect(page.locator("dl.facts")).to_be_visible()


@pytest.mark.parametrize("form", ["json", "text"])
def test_mesosctl_asks_such_programs_how_they_are(programs: Secure, form: str) -> None:
    """By commands that run on their hosts, as `status` and `start-cluster` do."""
    programs.start(ACLS)
    file = programs.credentials
    if form == "text":
        file = programs.folder / "lines"
        file.write_text(f"ops {SECRET}ops\nguest {SECRET}guest\n")
    both = {"authenticate_http_readonly": "true", "LIBPROCESS_SSL_ENABLED": "true"}
    mesos = Mesos(
        master=MesosMaster(port=programs.master_port, flags={**both, "credentials": f"file://{file}"}),
        agent=MesosAgent(
            port=programs.agent_port,
            work_dir=f"{programs.folder}/agent",
            flags={**both, "http_credentials": str(file)},
        ),
    )
    host = Host(name="h", address="127.0.0.1", roles=frozenset({Role.MASTER, Role.AGENT}))
    cluster = Cluster(name="c", hosts=(host,), path=Path("i"), state_dir=Path("s"), mesos=mesos)

    def answer(command: str) -> str:
        assert SECRET not in command
        return subprocess.run(["sh", "-c", command], capture_output=True, text=True, timeout=WAIT_SECONDS).stdout

    assert '"slave/registered":1' in answer(mesos_service.build_agent_metrics_query(cluster, host))
    assert answer(f"{mesos_service.build_registration_check(cluster, host)} && echo yes") == "yes\n"
    assert '"master/slaves_active":1' in answer(mesos_service.build_master_metrics_query(cluster, host))
    assert answer(mesos_service.build_leadership_query(cluster, host)).strip() in ("leader", "follower")
    assert mesos_service.master_address(cluster, host) == f"https://127.0.0.1:{programs.master_port}"


def test_the_example_framework_logs_in_and_verifies_the_master(programs: Secure) -> None:
    programs.start({})

    def example(*options: str, secret: str = f"{SECRET}app") -> subprocess.CompletedProcess[str]:
        command = [sys.executable, "-m", "mesosctl.runtime.framework.example", *options]
        command += [f"127.0.0.1:{programs.master_port}", "echo hello"]
        environment = {name: value for name, value in os.environ.items() if not name.startswith("LIBPROCESS_")}
        environment["MESOS_SECRET"] = secret
        return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=WAIT_SECONDS)

    login = ("--principal", "app", "--ca", programs.variables["LIBPROCESS_SSL_CA_FILE"])
    done = example(*login, "--user", getpass.getuser())
    assert (done.returncode, done.stdout.count("TASK_FINISHED")) == (0, 1), done.stderr

    assert "401" in example(*login, secret="wrong").stderr
    assert "set MESOS_SECRET" in example(*login, secret="").stderr


def test_an_agent_without_credential_or_trust_is_not_admitted(programs: Secure, tmp_path: Path) -> None:
    programs.start_master(f"--credentials={programs.credentials}", "--authenticate_agents")
    stranger = tmp_path / "stranger"
    stranger.mkdir()
    attempts = {
        "401: 401 Unauthorized.": {},
        "certificate verify failed": {"LIBPROCESS_SSL_CA_FILE": str(Authority(stranger).file)},
    }
    for reason, variables in attempts.items():
        log = tmp_path / "refused"
        command = [sys.executable, "-m", "mesosctl.runtime.agent", "--ip=127.0.0.1", f"--port={programs.agent_port}"]
        command += [f"--master=127.0.0.1:{programs.master_port}", f"--work_dir={tmp_path / 'work'}"]
        command += ["--registration_backoff_factor=10ms"]
        with log.open("wb") as output:
            agent = subprocess.Popen(command, stderr=output, env={**os.environ, **variables})
            try:
                programs.wait(lambda log=log, reason=reason: reason in log.read_text())
            finally:
                agent.terminate()
                agent.wait(WAIT_SECONDS)
    assert json.loads(programs.get("/slaves") or b"")["slaves"] == []


@pytest.mark.parametrize(
    ("variables", "problem"),
    [
        ({"KEY_FILE": ""}, "LIBPROCESS_SSL_ENABLED needs LIBPROCESS_SSL_KEY_FILE"),
        ({"KEY_FILE": "/nowhere"}, "Cannot load LIBPROCESS_SSL_CERT_FILE"),
        ({"CA_FILE": "/nowhere"}, "Cannot load LIBPROCESS_SSL_CA_FILE or CA_DIR /nowhere"),
        ({"ENABLE_TLS_V1_0": "1"}, "LIBPROCESS_SSL_ENABLE_TLS_V1_0 is not supported"),
        ({"ENABLE_TLS_V1_2": "0", "ENABLE_TLS_V1_3": "0"}, "both off"),
        ({"CIPHERS": "NOTHING-LIKE-IT"}, "LIBPROCESS_SSL_CIPHERS lists no cipher"),
        ({"VERIFY_CERT": "maybe"}, "LIBPROCESS_SSL_VERIFY_CERT is neither true nor false: maybe"),
    ],
)
def test_tls_errors_are_explained(tmp_path: Path, variables: dict[str, str], problem: str) -> None:
    given = {**Secure(tmp_path).variables, **{f"LIBPROCESS_SSL_{name}": value for name, value in variables.items()}}
    with pytest.raises(ValueError, match=problem):
        load_server_tls(given)


def test_clients_without_a_certificate_where_one_is_required(tmp_path: Path) -> None:
    """And executors get the agent's then; else they get what it takes to verify the agent, and nothing more."""
    variables = Secure(tmp_path).variables
    found = executor_variables(variables)
    assert "LIBPROCESS_SSL_KEY_FILE" not in found
    assert found["LIBPROCESS_SSL_CA_FILE"] == variables["LIBPROCESS_SSL_CA_FILE"]
    strict = {**variables, "LIBPROCESS_SSL_REQUIRE_CLIENT_CERT": "true"}
    assert executor_variables(strict)["LIBPROCESS_SSL_KEY_FILE"] == variables["LIBPROCESS_SSL_KEY_FILE"]

    async def scenario() -> tuple[bool, bool]:
        secure, nameless, named = load_server_tls(strict), load_client_tls(found), load_client_tls(strict)
        assert secure
        assert nameless
        assert named
        runner = await serve(web.Application(), "127.0.0.1", 0, secure)
        url = f"https://127.0.0.1:{runner.addresses[0][1]}/"
        answered = []
        for context in (nameless.context, named.context):
            async with aiohttp.ClientSession() as session:
                try:
                    async with session.get(url, ssl=context) as answer:
                        answered.append(answer.status == 404)
                except aiohttp.ClientError:
                    answered.append(False)
        await runner.cleanup()
        return answered[0], answered[1]

    assert asyncio.run(scenario()) == (False, True)

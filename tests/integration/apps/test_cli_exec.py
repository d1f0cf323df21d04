"""`app exec`, `nodes`, `tasks` and `api` against a real secured cluster."""

import json
import os
import signal
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from mesosctl.errors import ExitCode
from tests.helpers import processes
from tests.helpers.processes import wait_for_processes
from tests.integration.laptop import Laptop, laptop
from tests.integration.programs import WAIT_SECONDS
from tests.integration.secured_marathon import secured_marathon
from tests.integration.secured_site import SECRET
from tests.unit.cli.command_line import run_in_new_process as run

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="switching users and Docker need root")
both_kinds = pytest.mark.parametrize("id", ["shop/web", "shop/image"])


@pytest.fixture(scope="module")
def site(docker_engine: None) -> Iterator[Laptop]:
    with laptop() as site:
        yield site


@both_kinds
def test_exec_passes_bytes_streams_and_the_exit_code(site: Laptop, id: str) -> None:
    data = os.urandom(2**20)
    script = 'cat; echo "$(id -u) $MARATHON_APP_ID $(ls -d /usr/share 2>&-)" >&2; exit 7'
    done = site.run("app", "exec", id, "--", "sh", "-c", script, who="deploy", input=data)
    inside = "65534 /shop/web /usr/share" if id == "shop/web" else "0 /shop/image "
    assert done.stderr.decode().splitlines() == [f"Cluster: https://127.0.0.1:{site.marathon_port}", inside]
    assert (done.returncode, done.stdout == data) == (7, True)
    login, _, _, target, result = [line for line in site.audit("agent") if line[2].endswith("SESSION")][-1]
    assert (login, target.split()[0], result) == ("deploy", f"/{id}", "done")


@both_kinds
def test_a_shell_gets_the_terminal_its_size_and_ctrl_c(site: Laptop, id: str) -> None:
    with site.at_terminal("app", "exec", id) as terminal:
        terminal.type("PS1='status $? '; stty size\n")
        terminal.expect("30 100")
        assert terminal.is_raw
        terminal.resize(41, 133)
        terminal.type("""sh -c 'until [ "$(stty size)" = "41 133" ]; do sleep .1; done; echo re""sized; cat -E'\n""")
        terminal.expect("resized")
        terminal.type("running\n")
        terminal.expect("running$")
        terminal.type("\x03")
        terminal.expect("status 130")  # until it has died, cat could take the next line
        terminal.type("exit $(($? - 100))\n")
        assert (terminal.process.wait(WAIT_SECONDS), terminal.is_raw) == (30, False)


@both_kinds
def test_the_command_ends_when_the_client_is_killed(site: Laptop, id: str) -> None:
    seconds = str(uuid.uuid4().int % 10**9 + 10**9)
    with site.running("app", "exec", id, "--", "sh", "-c", f"sleep {seconds} & sleep {seconds}"):
        wait_for_processes(f"sleep {seconds}", 2)
    wait_for_processes(f"sleep {seconds}", 0)


@pytest.mark.slow
def test_the_terminal_is_restored_after_sigterm(site: Laptop) -> None:
    with site.at_terminal("app", "exec", "shop/web") as terminal:
        site.wait(lambda: terminal.is_raw)
        terminal.process.terminate()
        assert (terminal.process.wait(WAIT_SECONDS), terminal.is_raw) == (128 + signal.SIGTERM, False)


@pytest.mark.slow
def test_ctrl_c_reaches_a_command_without_a_terminal(site: Laptop) -> None:
    script = "trap 'exit 9' INT; echo ready; while :; do sleep 0.1; done"
    with site.running("app", "exec", "shop/image", "--", "sh", "-c", script) as process:
        assert process.stdout
        assert process.stdout.readline() == b"ready\n"
        process.send_signal(signal.SIGINT)
        assert process.wait(WAIT_SECONDS) == 9


def test_exec_enters_the_named_container_of_a_pod(site: Laptop) -> None:
    done = site.run("app", "exec", "shop/pod", "-c", "b", "--", "sh", "-c", "echo $PART $(id -u); ls", who="deploy")
    assert done.stdout.split() == [b"b", b"65534", b"stderr", b"stdout"], done.stderr
    done = site.run("app", "exec", "shop/pod", "-c", "c")
    assert (done.returncode, done.stderr.splitlines()[-1]) == (ExitCode.USAGE, b"  choose one of: a, b")


@pytest.mark.parametrize(
    ("who", "id", "reason"),
    [("read", "shop/web", b"may not"), ("deploy", "other", b"its groups"), ("deploy", "shop/host-network", b"as root")],
)
def test_exec_is_refused_beyond_the_rights_of_a_login(site: Laptop, who: str, id: str, reason: bytes) -> None:
    done = site.run("app", "exec", id, "--", "id", who=who)
    assert (done.returncode, done.stdout, reason in done.stderr) == (ExitCode.NOT_EXECUTED, b"", True), done.stderr


@pytest.mark.slow
def test_a_missing_program_is_127_as_in_a_shell(site: Laptop) -> None:
    assert site.run("app", "exec", "shop/web", "--", "/absent").returncode == 127


def test_a_reader_sees_the_use_of_agents_and_tasks(site: Laptop) -> None:
    def measured(command: str, *words: str) -> list[dict[str, Any]]:
        rows: list[dict[str, Any]] = []

        def is_measured() -> bool:  # on a loaded machine the agent may miss the master's deadline
            rows[:] = json.loads(site.run(command, *words, "-o", "json", who="read").stdout)[command]
            return all(each["cpus"]["used"] is not None for each in rows)

        site.wait(is_measured)
        return rows

    (node,) = measured("nodes")
    assert (node["host"], node["state"], node["tasks"], node["mem"]["allocated"]) == ("localhost", "ready", 6, 224)
    assert 0 < node["mem"]["used_percent"] < 100
    tasks = measured("tasks", "shop")
    assert [each["app"][6:] for each in tasks] == ["host-network", "image", "pod", "pod", "web"]
    assert all(0 < each["mem"]["used"] < 16 for each in tasks), tasks


@pytest.mark.slow
def test_a_silent_agent_has_unknown_use(site: Laptop) -> None:
    processes.kill(site.pid("agent"), number=signal.SIGSTOP)
    try:
        row = site.run("nodes").stdout.decode().splitlines()[1].split()
    finally:
        processes.kill(site.pid("agent"), number=signal.SIGCONT)
    assert row == ["localhost", "ready", "6", "0.7/2", "35%", "?", "224/512M", "44%", "?", *row[9:11], "?"]


def test_api_changes_the_master_and_reports_a_refusal(site: Laptop) -> None:
    weights = b'[{"role":"shop","weight":2.0}]'
    done = site.run("api", "-X", "PUT", "/weights", "-d", "-", input=weights)
    assert (done.returncode, done.stderr.startswith(b"Cluster: ")) == (0, True), done.stderr
    done = site.run("api", "weights", who="read")
    assert (done.stdout, done.stderr) == (site.get("/weights"), b"")
    done = site.run("api", "/v2/apps/absent")
    assert (done.returncode, "message" in json.loads(done.stdout)) == (ExitCode.FAILED, True)


def test_api_prints_events_as_they_come(site: Laptop) -> None:
    with site.running("api", "/v2/events") as process:
        assert process.stdout
        assert b"event: event_stream_attached" in (line.strip() for line in process.stdout)


@pytest.mark.slow
def test_a_master_without_logins_never_takes_the_password_to_an_agent(tmp_path: Path) -> None:
    with secured_marathon(tmp_path, master_logins=False) as marathon:
        marathon.request("POST", "/v2/apps", {"id": "/web", "cmd": "sleep 1000", "cpus": 0.1, "mem": 32})
        marathon.until(lambda: marathon.get("/v2/apps/web").json["app"]["tasksRunning"])
        login = {"MESOSCTL_USER": "ops", "MESOSCTL_PASSWORD": f"{SECRET}ops", "MESOSCTL_MARATHON": marathon.url}
        login["MESOSCTL_CA_FILE"] = marathon.programs.variables["LIBPROCESS_SSL_CA_FILE"]
        done = run("app", "exec", "web", "--", "echo", "hi", **login)
        assert (done.returncode, "--agent-user" in done.stderr) == (ExitCode.NOT_EXECUTED, True), done.stderr
        done = run("app", "exec", "web", "--agent-user", "ops:env:MESOSCTL_PASSWORD", "--", "echo", "hi", **login)
        assert (done.returncode, done.stdout) == (0, "hi\n"), done.stderr

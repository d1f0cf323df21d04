"""`mesosctl app` as a user types it, with a real Marathon, master and agent, and a real sshd for the way over SSH."""

import json
import os
import pty
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

import pytest
import yaml

from mesosctl.errors import ExitCode
from tests.helpers.sites.open_inventory import format_open_inventory
from tests.integration.app_commands import LOGIN, NOWHERE, PASSWORD, Cli, sleeper
from tests.integration.marathon import WAIT_SECONDS, Marathon, site
from tests.integration.sshd import Sshd, make_key


@pytest.fixture(scope="module")
def cli(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cli]:
    folder = tmp_path_factory.mktemp("cluster")
    with site(folder) as programs:
        marathon = Marathon(folder, f"127.0.0.1:{programs.master_port}", f"file://{folder / 'state'}")
        marathon.start("--disable_ha", MARATHON_HTTP_CREDENTIALS=f"ops:{PASSWORD}")
        marathon.until(lambda: marathon.get("/v2/info", **LOGIN).json["frameworkId"])
        yield Cli(marathon, tmp_path_factory.mktemp("operator"))
        marathon.kill(signal.SIGTERM)


@pytest.fixture(autouse=True)
def _nothing_left(cli: Cli) -> Iterator[None]:
    yield
    cli.marathon.request("DELETE", "/v2/groups?force=true", **LOGIN)
    cli.marathon.until(lambda: cli.get("/v2/deployments") == [])


def test_the_life_of_an_app(cli: Cli) -> None:
    definition = sleeper("life", ports=[0], labels={"tier": "web"}, taskKillGracePeriodSeconds=5)
    (cli.folder / "life.yaml").write_text(yaml.safe_dump(definition))
    told = cli("run", "life.yaml", "--instances", "2")
    addresses = [f"{task['host']}:{task['ports'][0]}" for task in cli.get("/v2/apps/life/tasks")["tasks"]]
    assert "/life is deployed: 2 of 2 running" in told
    assert len(addresses) == 2
    assert all(f"  {address}\n" in told for address in addresses)

    assert "already exists and matches the definition" in cli("run", "life.yaml")
    told = cli("run", "life.yaml", "--instances", "3", code=ExitCode.REFUSED)
    assert "instances: 2 → 3" in told
    assert "app update /life life.yaml" in told

    assert "/life is deployed: 3 of 3 running" in cli("scale", "life", "3")
    assert "/instances: must be at least 0" in cli("update", "life", "instances=-1", "-n", code=ExitCode.FAILED)
    changes = ("instances=2", "env.A.B=1", "labels.tier-", "taskKillGracePeriodSeconds-")
    lines = cli("update", "life", *changes, "-n", code=ExitCode.CHANGES_PENDING)
    expected = {"-instances: 3", "+instances: 2", "-labels:", "+  A.B: '****'", "-taskKillGracePeriodSeconds: 5"}
    assert expected <= set(lines.splitlines())
    assert cli.get("/v2/apps/life")["app"]["instances"] == 3
    cli("update", "life", *changes, "--quiet")
    now = cli.get("/v2/apps/life")["app"]
    assert (now["instances"], now["env"], now.get("labels") or {}) == (2, {"A.B": "1"}, {})
    assert "taskKillGracePeriodSeconds" not in now
    cli("update", "life", "life.yaml", "--replace")
    now = cli.get("/v2/apps/life")["app"]
    assert (now["instances"], now.get("env") or {}, now["labels"]) == (1, {}, {"tier": "web"})

    before = {task["id"] for task in now["tasks"]}
    assert "/life is restarted" in cli("restart", "/life")
    assert before.isdisjoint(task["id"] for task in cli.get("/v2/apps/life")["app"]["tasks"])
    versions = cli("show", "life", "--version", "all").split()
    assert len(versions) == 5
    assert "instances: 2\n" in cli("show", "life", "--version", versions[-1])

    assert cli("list", "--label", "tier==web").splitlines()[1].split()[:3] == ["/life", "running", "1/1"]
    assert cli("list", "--label", "tier==db") == "no apps\n"
    assert [each["id"] for each in yaml.safe_load(cli("list", "-o", "yaml"))["apps"]] == ["/life"]
    shown = json.loads(cli("show", "life", "-o", "json"))
    assert (shown["app"]["id"], shown["queue"]) == ("/life", None)
    assert "/life is ready: 1 of 1 running" in cli("wait", "life")

    assert "--yes" in cli("destroy", "life", code=ExitCode.USAGE)
    assert "/life is destroyed" in cli("destroy", "life", "--yes")
    assert "App '/life' does not exist" in cli("show", "life", code=ExitCode.FAILED)
    assert "does not exist" in cli("scale", "life", "1", code=ExitCode.FAILED)


def test_several_apps_of_which_one_is_refused(cli: Cli) -> None:
    cli("run", "-", given=sleeper("old", instances=0))
    cli("run", "-", given=[sleeper("new"), sleeper("old", instances=2)], code=ExitCode.REFUSED)
    assert [app["id"] for app in cli.get("/v2/apps")["apps"]] == ["/old"]

    volume = {"containerPath": "data", "mode": "RW", "persistent": {"size": 10}}
    needs_a_role = sleeper("db", residency={}, container={"type": "MESOS", "volumes": [volume]})
    told = cli("run", "-", given=[sleeper("new"), needs_a_role], code=ExitCode.FAILED)
    assert "/db has persistent volumes: that needs a Marathon with --mesos_role" in told
    assert [app["id"] for app in cli.get("/v2/apps")["apps"]] == ["/old"]

    told = cli("run", "-", given=[sleeper("new"), sleeper("old/below")], code=ExitCode.REFUSED)
    assert "/old is an app, and cannot become a group" in told
    assert [app["id"] for app in cli.get("/v2/apps")["apps"]] == ["/old"]


def test_an_export_is_checked_as_a_whole_and_can_be_run_twice(cli: Cli) -> None:
    shown = {"version": "2021-03-02T10:11:12.345Z", "role": "*"}
    container = {"name": "c", "exec": {"command": {"shell": "sleep 1000"}}, "resources": {"cpus": 0.01, "mem": 16}}
    pod = {"id": "/prod/side", "containers": [container], "legacySharedCgroups": True, **shown}
    api = sleeper("/prod/api", tasksRunning=1, **shown)
    prod = {"id": "/prod", "apps": [api], "pods": [pod], "dependencies": ["/top"], "version": shown["version"]}
    export = {"id": "/", "apps": [sleeper("/top", **shown)], "groups": [prod], "enforceRole": False}
    cli("run", "-", given=sleeper("bystander", instances=0))

    refused = {**prod, "enforceRole": True, "apps": [{**api, "role": "prod"}], "pods": [{**pod, "linuxInfo": {"a": 1}}]}
    told = cli("run", "-", given={**export, "groups": [refused]}, code=ExitCode.FAILED)
    assert [field for field in ("/enforceRole: ", "/role: is prod", "/linuxInfo: ") if field not in told] == []
    assert cli.get("/v2/groups")["groups"] == []

    assert "/prod/side is deployed" in cli("run", "-", given=export)
    before = cli.get("/v2/groups")
    assert [app["id"] for app in before["apps"]] == ["/bystander", "/top"]
    assert before["groups"][0]["dependencies"] == ["/top"]
    for again in (export, prod, {"apps": [api]}, [pod]):
        cli("run", "-", given=again)
    cli("run", "-", given={**export, "apps": [sleeper("/top", mem=32), sleeper("/new")]}, code=ExitCode.REFUSED)
    assert cli.get("/v2/groups")["version"] == before["version"]


def test_several_apps_and_groups(cli: Cli) -> None:
    checked = {"protocol": "COMMAND", "command": {"value": "true"}, "delaySeconds": 0, "intervalSeconds": 1}
    shop = {
        "id": "shop",
        "apps": [sleeper("db")],
        "groups": [{"id": "front", "apps": [sleeper("web", dependencies=["/shop/db"], healthChecks=[checked])]}],
    }
    told = cli("run", "-", given=[shop, sleeper("one")])
    assert "/shop/front/web is deployed: 1 of 1 running, 1 healthy" in told
    assert "/one is deployed" in told
    assert "matches the definition" in cli("run", "-", given=shop)
    shop["apps"].append(sleeper("more"))
    assert "there is no app /shop/more" in cli("run", "-", given=shop, code=ExitCode.REFUSED)
    told = cli("destroy", "--group", "shop", "-y")
    assert "/shop/db is destroyed" in told
    assert "/shop/front/web is destroyed" in told


def test_shows_why_an_app_is_waiting(cli: Cli) -> None:
    told = cli("run", "-", "--timeout", "1", given=sleeper("stuck", constraints=NOWHERE), code=ExitCode.FAILED)
    (deployment,) = cli.get("/v2/deployments")
    assert "/stuck has 0 of 1 running" in told
    assert f"the deployment {deployment['id']} continues" in told
    cli.marathon.until(lambda: "1 waiting: the constraint " in cli("show", "stuck"))
    told = cli("wait", "stuck", "--timeout", "1", code=ExitCode.FAILED)
    assert "an instance is waiting: the constraint " in told
    assert " matches 0 of 1 agent" in told
    assert "has failed" not in told
    assert cli("list").splitlines()[1].split()[:2] == ["/stuck", "waiting"]

    told = cli("scale", "stuck", "2", code=ExitCode.REFUSED)
    assert "(it changes /stuck)" in told
    assert deployment["id"] in told
    assert "--force" in told
    assert "deployment" in cli("scale", "stuck", "2", "--force", "--no-wait")
    (other,) = cli.get("/v2/deployments")
    assert other["id"] != deployment["id"]


def test_a_failing_app(cli: Cli) -> None:
    failing = sleeper("failing", cmd="echo so far; echo so bad >&2; exit 3")
    cli("run", "-", "--no-wait", given=failing)
    failure = "last failure: TASK_FAILED on localhost: Command exited with status 3"
    cli.marathon.until(lambda: failure in cli("show", "failing"))
    cli.marathon.until(lambda: "so far" in cli("logs", "failing", code=None))


def test_update_rolls_back_and_wait_never_does(cli: Cli) -> None:
    cli("run", "-", given=sleeper("worker", backoffSeconds=0))
    (task,) = cli.get("/v2/apps/worker/tasks")["tasks"]
    crash = ("update", "worker", "cmd=exit 3", "--stable", "60")
    assert "/worker is rolled back: 1 of 1 running" in cli(*crash, code=ExitCode.FAILED)

    cli(*crash, "--no-wait", "--no-rollback")
    (deployment,) = cli.get("/v2/deployments")
    unchanged = sleeper("worker", cmd="exit 3", backoffSeconds=0)
    assert deployment["id"] in cli("apply", "-", "--no-wait", "-o", "json", given=unchanged)
    told = cli("wait", "worker", deployment["id"], "-o", "json", code=ExitCode.FAILED)
    document, _ = json.JSONDecoder().raw_decode(told)
    assert document["apps"][0]["deployment"] == deployment["id"]
    assert document["apps"][0]["failure"].startswith("keeps failing")
    assert task["id"] in [each["id"] for each in cli.get("/v2/apps/worker/tasks")["tasks"]]

    assert "its release is unfinished" in cli("kill", "worker", task["id"], "--no-wait")
    cli.marathon.until(
        lambda: any(
            each["version"] == task["version"] and each["id"] != task["id"]
            for each in cli.get("/v2/apps/worker/tasks")["tasks"]
        )
    )

    assert f"to version {task['version']} with 1 instance," in cli("cancel", "worker", "--no-wait")
    assert "/worker is ready" in cli("wait", "worker")
    assert "/worker: the release" in cli("wait", "worker", "--release", deployment["id"], code=ExitCode.FAILED)
    assert "no record of a deployment" in cli("wait", "worker", "--release", "unknown", code=ExitCode.FAILED)


def test_no_command_reports_a_rollback_to_a_version_that_crashes(cli: Cli) -> None:
    broken, stop_first = cli.folder / "database-is-down", {"minimumHealthCapacity": 0, "maximumOverCapacity": 0}
    good = sleeper("both", cmd=f"test ! -e {broken} && sleep 1000", backoffSeconds=0, upgradeStrategy=stop_first)
    told = cli("run", "-", "--stable", "0", "-o", "json", given=good)
    first = json.JSONDecoder().raw_decode(told)[0]["apps"][0]["deployment"]
    cli("wait", "both", "--release", first, "--stable", "0")

    broken.touch()
    cli.marathon.request("PUT", "/v2/apps/both?stableSeconds=5", {"cpus": 900}, **LOGIN)
    assert "replaced by another change" in cli("wait", "both", "--release", first, code=ExitCode.FAILED)
    assert "the restored version does not work either" in cli("cancel", "both", code=ExitCode.FAILED)
    assert "is already being rolled back" in cli("rollback", "both", code=ExitCode.FAILED)
    cli("destroy", "both", "--yes", "--force")


def test_a_repeated_rollback_follows_the_first_one(cli: Cli) -> None:
    ready = cli.folder / "first-is-ready"
    ready.touch()
    command = {"value": f"test $V = 2 -o -e {ready}"}
    check = {"protocol": "COMMAND", "command": command, "intervalSeconds": 1, "delaySeconds": 0}
    cli("run", "-", "--stable", "0", given=sleeper("twice", env={"V": "1"}, healthChecks=[check]))
    cli("update", "twice", "env.V=2", "--stable", "0")
    ready.unlink()
    cli("rollback", "twice", "--no-wait")

    with cli.start("rollback", "twice", "--stable", "0", stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as again:
        assert again.stdout
        assert any("is already being rolled back" in line for line in again.stdout)
        ready.touch()
        told = again.communicate(timeout=WAIT_SECONDS)[0]
    assert again.returncode == ExitCode.OK, told
    assert cli.get("/v2/apps/twice")["app"]["env"] == {"V": "1"}


def test_a_rollback_warns_if_the_restored_version_has_crashed(cli: Cli) -> None:
    marker = cli.folder / "has-crashed"
    crashes_once = f"mkdir {marker} && exit 7; sleep 1000"
    cli("run", "-", "--stable", "1", given=sleeper("shaky", cmd=crashes_once, backoffSeconds=0))
    told = cli("update", "shaky", "cmd=exit 3", "--stable", "60", code=ExitCode.FAILED)
    assert "exit status 7" in told.partition("warning: that version has failed too")[2]


def test_scaling_follows_the_rollback_of_the_release_that_it_has_joined(cli: Cli) -> None:
    cli("run", "-", "--stable", "0", given=sleeper("joined", backoffSeconds=0))
    may_crash = cli.folder / "joined-may-crash"
    change = {"cmd": f"until [ -e {may_crash} ]; do sleep 0.1; done; exit 3"}
    cli.marathon.request("PUT", "/v2/apps/joined?stableSeconds=100&rollback=true", change, **LOGIN)

    with cli.start("scale", "joined", "2", "--force", stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as scaling:
        assert scaling.stdout
        assert any("1 old" in line for line in scaling.stdout)
        may_crash.touch()
        told = scaling.communicate(timeout=WAIT_SECONDS)[0]
    assert scaling.returncode == ExitCode.OK, told
    assert "rolled back: /joined keeps failing" in told
    assert "/joined is deployed: 2 of 2 running" in told


def test_a_release_that_crashes_is_rolled_back_with_its_stderr(cli: Cli) -> None:
    checked = {"protocol": "COMMAND", "command": {"value": "test -e up"}, "delaySeconds": 0, "intervalSeconds": 1}
    good = sleeper("shop", cmd="touch up; sleep 1000", healthChecks=[checked], backoffSeconds=0)
    assert f"Cluster: http://{cli.marathon.address}\n" in cli("apply", "-", "--stable", "0", given=good)
    (task,) = cli.get("/v2/apps/shop/tasks")["tasks"]

    told = cli("apply", "-", given=good | {"cmd": "echo no config >&2; exit 3"}, code=ExitCode.FAILED)
    assert "  | no config\n" in told
    restored = f"/shop runs version {task['version']} again"
    assert told.endswith(f"exit status 3\n  /shop is rolled back: 1 of 1 running, 1 healthy\n  {restored}\n")
    assert [each["id"] for each in cli.get("/v2/apps/shop/tasks")["tasks"]] == [task["id"]]
    assert " crashed | no config\n" in cli("logs", "shop")
    assert cli("apply", "-", given=good).startswith("/shop is unchanged\n")
    for command in ("apply", "run"):
        told = cli(command, "-", given=good | {"replicas": 3}, code=ExitCode.USAGE)
        assert "did you mean instances?" in told
    crash_row = next(line for line in cli("history", "shop").splitlines() if "instance crashed" in line)
    assert "no config" in cli("logs", "shop", "--instance", crash_row.partition("instance crashed")[0].split()[-1])
    versions = json.loads(cli("history", "shop", "-o", "json"))["versions"]
    assert [(each["change"], each["fields"], each["by"], each["failed"]) for each in versions] == [
        ("rolled-back", ["cmd"], None, False),  # by Marathon itself
        ("changed", ["cmd"], "ops", True),
        ("created", [], "ops", False),
    ]


def test_marathon_rolls_back_for_a_cancelled_job_and_its_repetition_reports_that(cli: Cli) -> None:
    cli("run", "-", given=sleeper("job"))
    (task,) = cli.get("/v2/apps/job/tasks")["tasks"]
    file, may_crash = cli.folder / "job.json", cli.folder / "may-crash"
    command = f"until [ -e {may_crash} ]; do sleep 0.1; done; exit 3"
    file.write_text(json.dumps(sleeper("job", cmd=command, backoffSeconds=0)))

    def apply_and(act: Callable[[subprocess.Popen[str]], None], code: ExitCode) -> str:
        with cli.start(
            "apply", str(file), "--stable", "100", stdout=subprocess.PIPE, stderr=subprocess.PIPE
        ) as applying:
            assert applying.stdout
            assert any("1 old" in line for line in applying.stdout)
            act(applying)
            told = applying.communicate(timeout=WAIT_SECONDS)[1]
        assert applying.returncode == code, told
        return told

    assert "Marathon will roll back /job" in apply_and(subprocess.Popen.terminate, ExitCode.INTERRUPTED)
    assert "/job is rolled back: 1 of 1 running" in apply_and(lambda _: may_crash.touch(), ExitCode.FAILED)
    assert "failed, and was rolled back: /job keeps failing" in cli("show", "job")
    assert [each["id"] for each in cli.get("/v2/apps/job/tasks")["tasks"]] == [task["id"]]


def test_every_rollback_of_a_failing_release_keeps_the_working_instances_and_their_number(cli: Cli) -> None:
    cli("run", "-", "--stable", "0", given=sleeper("again"))
    (task,) = cli.get("/v2/apps/again/tasks")["tasks"]

    def release(**change: object) -> None:
        cli.marathon.request("PUT", "/v2/apps/again?stableSeconds=100&force=true", change, **LOGIN)

    for attempts in (1, 1, 2):
        for attempt in range(attempts):
            release(cmd=f"exit {attempt + 1}")
        assert "unless still running that version" in cli("rollback", "again", "--stable", "0")
        assert [each["id"] for each in cli.get("/v2/apps/again/tasks")["tasks"]] == [task["id"]]

    release(cmd="exit 3", instances=2)
    assert "/again is rolled back: 2 of 2 running" in cli("rollback", "again", "--stable", "0")

    release(cmd="exit 4", backoffSeconds=0)
    assert "/again keeps failing" in cli("scale", "again", "1", "--force", code=ExitCode.FAILED)
    cli("cancel", "again", "--no-wait")


def test_errors_name_their_fields(cli: Cli) -> None:
    told = cli("run", "-", given=sleeper("wrong", cpus=-1, instances=-1), code=ExitCode.FAILED)
    assert "  /cpus: " in told
    assert "  /instances: " in told
    assert "defines nothing" in cli("run", "-", code=ExitCode.USAGE)
    assert "the name or the password is wrong" in cli("list", code=ExitCode.FAILED, SECRET="another")
    assert "env:SECRET is empty" in cli("list", code=ExitCode.USAGE, SECRET="")


def test_logs(cli: Cli) -> None:
    cmd = "echo first; echo wörse >&2; i=0; while i=$((i+1)); do echo line $i; sleep 0.5; done"
    cli("run", "-", "-q", given=sleeper("log", cmd=cmd))
    cli.marathon.until(lambda: "line 3" in cli("logs", "log"))
    assert cli("logs", "log", "-n", "100000").startswith("first\nline 1\n")
    with cli.start("logs", "log", "-n", "2", stdout=subprocess.PIPE, stderr=subprocess.PIPE) as both:
        out, err = both.communicate(timeout=WAIT_SECONDS)
    assert (len(out.splitlines()), err) == (2, "wörse\n")
    assert cli("logs", "log", "--stderr") == "wörse\n"
    assert cli("logs", "log", "--stderr", "--since", "1h", "--timestamps").endswith("000Z wörse\n")
    assert cli("logs", "log", "--until", "1h", "--follow") == ""
    assert "no such instance" in cli("logs", "log", "--instance", "other", code=ExitCode.FAILED)

    with cli.start("logs", "log", "--follow", "-n", "0", stdout=subprocess.PIPE) as following:
        assert following.stdout
        try:
            heard = following.stdout.readline()  # from now on what comes new is shown from its beginning
            assert "| line " in heard
            cli("scale", "log", "2", "--no-wait")
            # The instances never stop writing, so the search for the line needs a limit.
            assert any(following.stdout.readline().endswith("| first\n") for _ in range(600))
            following.send_signal(signal.SIGINT)
            following.communicate(timeout=WAIT_SECONDS)
            assert following.returncode == ExitCode.OK
        finally:
            following.kill()


def test_ctrl_c_leaves_the_deployment_alone(cli: Cli) -> None:
    (cli.folder / "slow.json").write_text(json.dumps(sleeper("slow", constraints=NOWHERE)))
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with cli.start("run", str(cli.folder / "slow.json"), **pipes) as running:
        assert running.stdout
        heard = " "
        while heard and "0 of 1 running" not in heard:
            heard = running.stdout.readline()
        running.send_signal(signal.SIGINT)
        _, told = running.communicate(timeout=WAIT_SECONDS)
    assert running.returncode == ExitCode.INTERRUPTED
    (deployment,) = cli.get("/v2/deployments")
    assert f"the deployment {deployment['id']} continues" in told


def test_a_terminal_sees_a_table_and_is_asked(cli: Cli) -> None:
    (cli.folder / "seen.json").write_text(json.dumps(sleeper("seen")))
    screen = on_terminal(cli, "run", str(cli.folder / "seen.json"))
    assert "run /seen, deployment" in screen
    assert "━" in screen
    assert "/seen is deployed" in screen
    assert "nothing was changed" in on_terminal(cli, "destroy", "seen", answer="n\n", code=ExitCode.REFUSED)
    assert "/seen is destroyed" in on_terminal(cli, "destroy", "seen", answer="y\n")


def on_terminal(cli: Cli, *arguments: str, answer: str = "", code: ExitCode = ExitCode.OK) -> str:
    """What a terminal shows of it."""
    ours, theirs = pty.openpty()
    environment = {**cli.environment, "TERM": "xterm-256color", "COLUMNS": "200", "LINES": "40"}
    for name in ("NO_COLOR", "CI"):
        environment.pop(name, None)
    process = subprocess.Popen(
        cli.command(*arguments), stdin=theirs, stdout=theirs, stderr=theirs, env=environment, start_new_session=True
    )
    os.close(theirs)
    os.write(ours, answer.encode())
    shown = b""
    with suppress(OSError):  # EIO: the last one closed the terminal
        while data := os.read(ours, 65536):
            shown += data
    os.close(ours)
    assert process.wait(WAIT_SECONDS) == code, shown
    return shown.decode(errors="replace")


def test_over_ssh_from_an_inventory(cli: Cli, tmp_path: Path) -> None:
    key = make_key(tmp_path / "key")
    server = Sshd(tmp_path / "sshd", key)
    inventory = tmp_path / "inventory.yaml"
    marathon = cli.marathon
    host = {
        "address": "127.0.0.1",
        "roles": ["zookeeper", "master", "marathon", "agent"],
        "zookeeper_id": 1,
        "ssh": {"port": server.port, "key": str(key)},
        "host_keys": [server.public_key],
    }
    flags = {"http_credentials": f"ops:{PASSWORD}"}
    inventory.write_text(
        format_open_inventory({"name": "t", "hosts": {"m1": host}, "marathon": {"port": marathon.port, "flags": flags}})
    )
    environment = {**cli.environment, "MESOSCTL_MARATHON": ""}

    def app(*arguments: str) -> subprocess.CompletedProcess[str]:
        command = [sys.executable, "-m", "mesosctl", "app", *arguments, "-i", str(inventory)]
        return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=2 * WAIT_SECONDS)

    (tmp_path / "far.json").write_text(json.dumps(sleeper("far", cmd="echo from afar; sleep 1000")))
    closed = Sshd(tmp_path / "closed", key, options="AllowTcpForwarding no")
    try:
        done = app("run", str(tmp_path / "far.json"), "--via-ssh", "--stable", "0")
        assert done.returncode == ExitCode.OK, done.stderr
        assert "/far is deployed" in done.stdout
        cli.marathon.until(lambda: "from afar\n" in app("logs", "far", "--via-ssh").stdout)
        assert app("destroy", "far", "-y").returncode == ExitCode.OK  # the direct way, with the inventory's login

        text = inventory.read_text()
        inventory.write_text(text.replace(f"port: {marathon.port}", "port: 1"))
        done = app("list", "--via-ssh")
        assert done.returncode == ExitCode.FAILED
        assert "m1: cannot connect to 127.0.0.1 port 1" in done.stderr
        text = text.replace(server.public_key, closed.public_key)
        inventory.write_text(text.replace(f"port: {server.port}", f"port: {closed.port}"))
        assert "allow forwarding (AllowTcpForwarding) on m1" in app("list", "--via-ssh").stderr
    finally:
        server.stop()
        closed.stop()

"""`mesosctl app apply`, the ways back, and pods, with a real Marathon, master and agent."""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from mesosctl.clients.probe_app import PROBE_APP, PROBE_LABEL
from mesosctl.errors import ExitCode
from tests.integration.app_commands import NOWHERE, Cli, sleeper
from tests.integration.marathon import WAIT_SECONDS, alone, site
from tests.integration.programs import Programs
from tests.integration.resident_app import DATABASE, FLAGS, reserved, seen
from tests.integration.secured_marathon import SecuredMarathon, secured_marathon
from tests.integration.secured_site import SECRET

pytestmark = pytest.mark.slow

FAST = ("--stable", "0")
CRASH = {"cmd": "echo broken >&2; exit 3", "backoffSeconds": 0}


@pytest.fixture(scope="module")
def programs(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Programs]:
    with site(tmp_path_factory.mktemp("cluster")) as programs:
        yield programs


@pytest.fixture(scope="module")
def cli(programs: Programs, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cli]:
    with alone(programs.folder, programs, *FLAGS) as marathon:
        yield Cli(marathon, tmp_path_factory.mktemp("operator"))


@pytest.fixture(autouse=True)
def _nothing_left(cli: Cli) -> Iterator[None]:
    yield
    cli.marathon.request("DELETE", "/v2/groups?force=true")
    cli.marathon.until_deployed()


def pod(id: str, command: str = "echo hello; sleep 1000", **fields: Any) -> dict[str, Any]:
    def container(name: str, shell: str) -> dict[str, Any]:
        return {"name": name, "resources": {"cpus": 0.01, "mem": 16}, "exec": {"command": {"shell": shell}}}

    return {"id": id, "containers": [container("main", command), container("side", "sleep 1000")], **fields}


def ids(cli: Cli) -> list[str]:
    return sorted(each["id"] for each in (*cli.get("/v2/apps")["apps"], *cli.get("/v2/pods")))


def test_a_group_is_applied_once_and_pruned_within_its_bounds(cli: Cli) -> None:
    shop = {"id": "shop", "apps": [sleeper("web"), sleeper("old", instances=0)], "pods": [pod("cron")]}
    shop["groups"] = [{"id": "empty", "dependencies": ["/shop/web"], "apps": []}]
    cli("apply", "-", *FAST, given=[shop, sleeper("shopping", instances=0)])
    cli("scale", "shop/web", "0")
    version = cli.get("/v2/groups")["version"]
    assert cli("apply", "-", given=shop).count(" is unchanged\n") == 3
    assert cli("apply", "-", "-n", given=json.loads(cli("list", "-o", "json"))).count(" is unchanged\n") == 4
    assert cli.get("/v2/groups/shop/empty")["dependencies"] == ["/shop/web"]

    smaller = {"id": "shop", "apps": [sleeper("web")]}
    assert "/shop/old will be destroyed" in cli("apply", "-", "--prune", given=smaller, code=ExitCode.USAGE)
    assert cli.get("/v2/groups")["version"] == version
    cli("apply", "-", "--prune", "--yes", given=smaller)
    assert ids(cli) == ["/shop/web", "/shopping"]


def test_the_test_app_of_bootstrap_is_neither_listed_nor_pruned(cli: Cli) -> None:
    web = sleeper("web", instances=0)
    cli("apply", "-", *FAST, given=[web, sleeper(PROBE_APP, instances=0, labels={PROBE_LABEL: "true"})])
    assert PROBE_APP not in cli("list") + cli("apply", "-", "--prune", "--group", "/", given=web)
    assert ids(cli) == [PROBE_APP, "/web"]


def test_a_failed_release_takes_back_everything_but_volumes(cli: Cli, programs: Programs) -> None:
    cli("apply", "-", *FAST, given=sleeper("web"))
    database = DATABASE | {"cmd": "echo written >> data/seen; exit 3", "backoffSeconds": 0}
    release = [sleeper("web", env={"V": "2"}), sleeper("new"), pod("newer"), database]
    told = cli("apply", "-", "--stable", "30", given=release, code=ExitCode.FAILED)
    assert "/db was new, and is now suspended to keep its volumes" in told
    assert ids(cli) == ["/db", "/web"]
    assert cli.get("/v2/apps/db")["app"]["instances"] == 0
    assert not cli.get("/v2/apps/web")["app"].get("env")
    assert reserved(programs)
    assert seen(programs)


@pytest.mark.parametrize("kind", ["app", "pod"])
def test_the_ways_back_stay_open_after_a_failed_release_that_changed_volumes(cli: Cli, kind: str) -> None:
    def release(command: str, **sizes: int) -> dict[str, Any]:
        if kind == "app":
            volumes = [{"containerPath": name, "mode": "RW", "persistent": {"size": sizes[name]}} for name in sizes]
            return sleeper("db", cmd=command, backoffSeconds=0, container={"type": "MESOS", "volumes": volumes})
        spec = pod("db", command, volumes=[{"name": name, "persistent": {"size": sizes[name]}} for name in sizes])
        spec["containers"][0]["volumeMounts"] = [{"name": name, "mountPath": name} for name in sizes]
        return spec | {"containers": spec["containers"][:1], "scheduling": {"backoff": {"backoff": 0}}}

    first, second = release("sleep 1001", data=16), release("sleep 1002", data=16)
    for file in (first, second):
        cli("apply", "-", *FAST, given=file)
    broken = release("exit 3", data=32, logs=8)
    told = cli("apply", "-", "--stable", "30", given=broken, code=ExitCode.FAILED)
    assert "keeps its volume data at 32 MB" in told
    assert "keeps its new volume logs" in told

    told = cli("apply", "-", *FAST, given=second)
    assert "/db is unchanged" in told
    assert "keeps its new volume logs, from a release that was rolled back" in told

    cli("rollback", "db")
    assert "/db is unchanged" in cli("apply", "-", *FAST, given=first)
    cli("apply", "-", *FAST, given=release("sleep 1003", data=16))
    assert "rolled back" not in cli("apply", "-", *FAST, given=release("sleep 1004", data=32, logs=8))
    assert "cannot drop a volume: logs" in cli("apply", "-", given=release("sleep 1004", data=32), code=None)


def test_dependencies_hold_across_files_and_pods(cli: Cli) -> None:
    def step(name: str) -> str:
        """Takes a while to become healthy, and notes when it begins and when it is."""
        return f"echo {name} >>{cli.folder}/order; sleep 1; echo {name} >>{cli.folder}/order; touch up; sleep 1000"

    timing = {"intervalSeconds": 1, "delaySeconds": 0, "gracePeriodSeconds": 300}
    checked = {"healthChecks": [{"protocol": "COMMAND", "command": {"value": "test -e up"}, **timing}]}
    cache = pod("cache", step("cache"))
    cache["containers"][0]["healthCheck"] = {"exec": {"command": {"shell": "test -e up"}}, **timing}
    definitions = {
        "web": sleeper("web", cmd=step("web"), dependencies=["api"], **checked),
        "api": sleeper("api", cmd=step("api"), dependencies=["/middle"], **checked),
        "middle": {"id": "middle", "dependencies": ["/db"], "pods": [cache]},
        "db": DATABASE | {"cmd": step("db")} | checked,
    }
    for name, definition in definitions.items():
        (cli.folder / f"{name}.json").write_text(json.dumps(definition))
    cli("apply", *(str(cli.folder / f"{name}.json") for name in definitions), *FAST)
    assert (cli.folder / "order").read_text().split() == ["db", "db", "cache", "cache", "api", "api", "web", "web"]


def test_what_marathon_refuses_late_leaves_nothing(cli: Cli) -> None:
    cycle = [sleeper("a", dependencies=["/b"]), sleeper("b", dependencies=["/a"]), DATABASE]
    assert "cyclic" in cli("apply", "-", given=cycle, code=ExitCode.FAILED)
    assert ids(cli) == []


def test_a_release_that_cannot_be_placed_or_stays_unhealthy_fails_early(cli: Cli) -> None:
    stuck = sleeper("stuck", constraints=NOWHERE)
    for _ in range(2):  # the second run changes nothing, and must not report a success
        told = cli("apply", "-", "--patience", "1", "--no-rollback", given=stuck, code=ExitCode.FAILED)
        assert "/stuck cannot be placed: the constraint hostname:LIKE:no-such-host matches 0 of 1 agent" in told
    assert "/stuck is destroyed" in cli("destroy", "stuck", "-y")

    check = {
        "protocol": "TCP",
        "intervalSeconds": 1,
        "timeoutSeconds": 1,
        "gracePeriodSeconds": 2,
        "maxConsecutiveFailures": 0,
    }
    sick = sleeper("sick", cmd="echo not listening >&2; sleep 1000", healthChecks=[check])
    told = cli("apply", "-", "--patience", "2", given=sick, code=ExitCode.FAILED)
    assert "/sick is not healthy after " in told
    assert "  | not listening\n" in told
    assert ids(cli) == []


def test_a_port_that_was_open_must_stay_open_unless_it_is_removed(cli: Cli) -> None:
    worker = {"id": "web", "cmd": "sleep 1000", "cpus": 0.01, "mem": 32}
    server = worker | {"cmd": f"exec {sys.executable} -m http.server $PORT0"}
    server["healthChecks"] = [{"path": "/", "intervalSeconds": 1}]
    cli("apply", "-", *FAST, given=server)
    told = cli("apply", "-", *FAST, "--patience", "1", given=worker, code=ExitCode.FAILED)
    assert "/web is not served: the port $PORT0 refuses connections" in told
    assert "/web is rolled back: 1 of 1 running, 1 healthy" in told
    cli("apply", "-", *FAST, given=worker | {"portDefinitions": []})
    assert cli("apply", "-", given=worker | {"id": "new"}).count("\n  ") == 0, "no address at which nothing listens"


def test_a_release_is_rolled_back_by_the_next_leader_and_survives_ctrl_c(cli: Cli) -> None:
    cli("apply", "-", *FAST, given=sleeper("web"))
    (task,) = cli.marathon.tasks("/web")
    file = cli.folder / "stuck.json"
    file.write_text(json.dumps(sleeper("web", constraints=NOWHERE)))

    def until(process: subprocess.Popen[str], words: str) -> None:
        assert process.stdout
        assert any(words in line for line in process.stdout)

    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with cli.start("apply", str(file), "--patience", "8", **pipes) as applying:
        until(applying, "1 old")
        cli.marathon.kill()
        until(applying, "Marathon is not responding")
        cli.marathon.start(*FLAGS)
        assert "/web is rolled back" in applying.communicate(timeout=2 * WAIT_SECONDS)[1]

    with cli.start("apply", str(file), "--patience", "600", **pipes) as applying:
        until(applying, "1 old")
        applying.send_signal(signal.SIGINT)
        told = applying.communicate(timeout=WAIT_SECONDS)[1]
    (deployment,) = cli.get("/v2/deployments")
    assert applying.returncode == ExitCode.INTERRUPTED
    assert f"mesosctl app cancel {deployment['id']}" in told
    assert "/web will be rolled back" in cli("cancel", deployment["id"])
    assert [each["id"] for each in cli.marathon.tasks("/web")] == [task["id"]]


def test_cancel_never_releases_a_volume(cli: Cli) -> None:
    stuck = DATABASE | {"constraints": NOWHERE}
    cli("run", "-", "--no-wait", given=stuck | {"id": "/released"})
    cli("cancel", "released")
    assert cli.get("/v2/apps/released")["app"]["instances"] == 0
    cli("destroy", "released", "-y")

    cli.marathon.request("POST", "/v2/apps", stuck)
    assert "release its persistent volumes" in cli("cancel", "db", "-y", code=ExitCode.REFUSED)
    assert "will keep the new definition" in cli("cancel", "db", "--keep")
    assert (ids(cli), cli.get("/v2/deployments")) == (["/db"], [])


def test_the_life_of_a_pod(cli: Cli) -> None:
    def instances() -> set[str]:
        status = cli.get("/v2/pods/jobs::status")
        return {each["containers"][0]["containerId"] for each in status["instances"]}

    definition = pod("jobs", labels={"tier": "batch"})
    assert "/jobs is deployed: 1 of 1 running" in cli("run", "-", given=definition)
    assert "matches the definition" in cli("run", "-", given=definition)
    assert cli("list", "-l", "tier in (batch)").splitlines()[1].split()[:3] == ["/jobs", "running", "1/1"]
    assert " main | hello\n" in cli("logs", "jobs")
    cli("update", "jobs", "env.MODE=1")
    assert "MODE: '****'" in cli("show", "jobs")
    assert "MODE: '1'" in cli("show", "jobs", "-o", "yaml")
    assert "2 of 2 running" in cli("scale", "jobs", "2")
    before = instances()
    cli("restart", "jobs")
    after = instances()
    assert before.isdisjoint(after)
    cli("kill", "jobs", min(after))
    assert instances() & after == {max(after)}

    cli("rollback", "jobs")
    spec = cli.get("/v2/pods/jobs")
    assert (spec["environment"], spec["scaling"]["instances"]) == ({}, 2)
    changes = [each["change"] for each in json.loads(cli("history", "jobs", "-o", "json"))["versions"]]
    assert changes[1:] == ["restarted", "scaled", "changed", "created"]
    assert "/jobs is unchanged" in cli("apply", "-", given=definition)

    crashing = pod("jobs", CRASH["cmd"], scheduling={"backoff": {"backoff": 0}})
    told = cli("apply", "-", "--stable", "30", given=crashing, code=ExitCode.FAILED)
    assert "  | broken\n" in told
    assert "/jobs is rolled back: 2 of 2 running" in told
    assert "/jobs is destroyed" in cli("destroy", "jobs", "-y")


def ci_variables(marathon: SecuredMarathon) -> dict[str, str]:
    return os.environ | {
        "MESOSCTL_MARATHON": marathon.url,
        "MESOSCTL_CA_FILE": marathon.programs.variables["LIBPROCESS_SSL_CA_FILE"],
        "MESOSCTL_USER": "ci",
        "MESOSCTL_PASSWORD": f"{SECRET}ci",
    }


def test_a_ci_job_deploys_and_rolls_back_within_its_group(tmp_path: Path) -> None:
    def job(*arguments: str, given: object = None) -> tuple[int, str]:
        command = [sys.executable, "-m", "mesosctl", "app", *arguments]
        done = subprocess.run(command, input=json.dumps(given), capture_output=True, text=True, env=environment)
        return done.returncode, done.stdout + done.stderr

    with secured_marathon(tmp_path) as marathon:
        environment = ci_variables(marathon)
        web = sleeper("/store/web", user="nobody", env={"TOKEN": "1"})
        code, told = job("apply", "-", *FAST, given=web)
        assert code == ExitCode.OK, told
        assert "/store/web is unchanged" in job("apply", "-", given=web)[1]
        code, told = job("apply", "-", "--stable", "30", given=web | CRASH)
        assert (code, "  | broken\n" in told, "/store/web is rolled back" in told) == (ExitCode.FAILED, True, True), (
            told
        )

        code, told = job("apply", "-", given=[web | {"mem": 20}, pod("/other", user="nobody")])
        assert (code, "/other is not in /store" in told) == (ExitCode.FAILED, True), told
        assert [app["mem"] for app in marathon.get("/v2/apps").json["apps"]] == [web["mem"]]


def test_a_secret_is_rolled_back_only_if_it_alone_has_failed(tmp_path: Path) -> None:
    def typed(line: str, given: str = "", code: int = ExitCode.OK) -> str:
        command = [sys.executable, "-m", "mesosctl", *line.split()]
        done = subprocess.run(command, input=given, capture_output=True, text=True, env=ci_variables(marathon))
        assert done.returncode == code, done.stdout + done.stderr
        return " ".join((done.stdout + done.stderr).split())

    secret = {"env": {"PW": {"secret": "pw"}}, "secrets": {"pw": {"source": "store/pw"}}}
    web = sleeper("/store/web", user="nobody", cmd='test "$PW" = old && sleep 1000', **secret)
    with secured_marathon(tmp_path) as marathon:
        typed("secret set store/pw", "old")
        typed("app apply - --stable 0", json.dumps(web))
        typed("secret set store/pw", "new")
        told = typed("app apply - --patience 1", json.dumps(web | {"constraints": NOWHERE}), ExitCode.FAILED)
        assert "the secret store/pw keeps its new value" in told
        assert "/store/web (old value)" in typed("secret list")
        assert "if that value is wrong, run: mesosctl secret rollback store/pw" in typed("app show /store/web")

        assert "the secret store/pw is rolled back" in typed("app restart /store/web", code=ExitCode.FAILED)
        assert "(rolled back)" in typed("secret list")
        assert "store/pw was rolled back" in typed("app apply - --stable 0", json.dumps(web | {"mem": 40}))

        typed("secret set store/pw", "newer")
        stops_first = {"backoffSeconds": 0, "upgradeStrategy": {"minimumHealthCapacity": 0, "maximumOverCapacity": 0}}
        told = typed("app apply - --stable 30", json.dumps(web | stops_first), ExitCode.FAILED)
        assert "mesosctl secret rollback store/pw" in told

        # No old instance survives this restart, so Marathon's rollback starts one before the secret is restored.
        typed("secret set store/pw", "old")
        typed("app apply - --stable 1 --force", json.dumps(web | stops_first))
        typed("secret set store/pw", "newest")
        told = typed("app restart /store/web", code=ExitCode.FAILED)
        assert "the secret store/pw is rolled back" in told
        assert "/store/web is rolled back: 1 of 1 running" in told

"""What the commands show and do when Marathon shares a cluster with other frameworks."""

import base64
import json
import shlex
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit

import pytest

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.clients.apis import ClusterApis
from mesosctl.clients.master import Master
from mesosctl.inspection.doctor import disconnected_frameworks, stuck_apps
from mesosctl.inspection.status.status import ClusterStatus
from mesosctl.inventory.load import load_inventory
from mesosctl.model import Cluster, DeclaredCluster
from mesosctl.model.state import ClusterState
from mesosctl.problems import Problem
from mesosctl.security import vault
from mesosctl.shared.marathon_model.answers.diagnosis import Diagnosis, InstanceCounts
from mesosctl.tasks.marathon.component import MarathonHealth
from mesosctl.transport.http.client import HttpClient
from tests.helpers.runtime.app_server import serving
from tests.unit.cli.command_line import run

Json = dict[str, Any]
CLUSTER = Cluster(name="c", hosts=(), path=Path("inventory.yaml"), state_dir=Path("state"))
PORTS = "[31000-32000]"


class FakeCluster:
    """Plays Marathon, and a master and an agent of Apache Mesos, on one port. The agent has 4 CPUs, and /web waits."""

    def __init__(self) -> None:
        self.url = ""
        self.frameworks: list[Json] = []
        self.ended_tasks: list[Json] = []
        self.quotas: dict[str, Json] = {}
        self.reserved: dict[str, Json] = {}
        self.removed: list[str] = []
        self.app: Json = {"id": "/web", "cpus": 1, "mem": 64, "instances": 1, "portDefinitions": [{"port": 0}]}
        self.reason = "no-offers"
        self.add("marathon", id="M", principal="marathon", role="marathon")

    def add(self, name: str, *, cpus: float = 0, offer: Json | None = None, **fields: Any) -> Json:
        """Register a framework. With `cpus`, it has one task."""
        id = fields.pop("id", f"F{len(self.frameworks)}")
        used = {"cpus": cpus, "mem": 64 if cpus else 0}
        task = {"id": "Job_1", "name": "crunch", "state": "TASK_RUNNING", "framework_id": id, "slave_id": "S1"}
        framework = {"id": id, "name": name, "role": "*", "connected": True, "active": True, "used_resources": used}
        framework["tasks"] = [task | {"resources": used}] if cpus else []
        framework["offers"] = [{"slave_id": "S1", "resources": offer}] if offer else []
        self.frameworks.append(framework | fields)
        return self.frameworks[-1]

    def __call__(self, method: str, path: str, body: Any) -> tuple[int, Any]:
        url = urlsplit(path)
        if method == "POST" and body["type"] == "TEARDOWN":
            self.removed.append(body["teardown"]["framework_id"]["value"])
            self.frameworks = [framework for framework in self.frameworks if framework["id"] not in self.removed]
            return 200, b""
        if method == "POST" and body["type"] == "READ_FILE":
            # Each log has one line, which is its path.
            call = body["read_file"]
            if not call["path"].endswith(("stdout", "stderr")):
                return 404, b""
            data = f"{call['path']}\n".encode()
            piece = base64.b64encode(data[call["offset"] :][: call["length"]]).decode()
            return 200, {"read_file": {"size": len(data), "data": piece}}

        answer = self._list_answers(parse_qs(url.query)).get(url.path.rstrip("/"))
        return (404, {"message": "App does not exist"}) if answer is None else (200, answer)

    def _list_answers(self, query: dict[str, list[str]]) -> Json:
        tasks = [*(task for framework in self.frameworks for task in framework["tasks"]), *self.ended_tasks]
        used_cpus = sum(framework["used_resources"]["cpus"] for framework in self.frameworks)
        agent = {"id": "S1", "hostname": "a1", "pid": f"slave(1)@{urlsplit(self.url).netloc}"}
        agent |= {"resources": {"cpus": 4, "mem": 1000, "ports": PORTS}, "used_resources": {"cpus": used_cpus}}
        agent["reserved_resources"] = self.reserved
        sandboxes = [
            {"id": task["framework_id"], "executors": [{"id": task["id"], "directory": f"/{task['framework_id']}"}]}
            for task in tasks
        ]
        diagnosis = {"id": "/web", "kind": "app", "status": "waiting", "cause": self.reason, "message": "no luck"}
        app = self.app | {"diagnosis": diagnosis | {"instances": {"desired": 1}}}
        return {
            "/frameworks": {"frameworks": self.frameworks},
            "/roles": {"roles": [{"name": role, "quota": quota} for role, quota in self.quotas.items()]},
            "/slaves": {"slaves": [agent]},
            "/tasks": {"tasks": [task for task in tasks if [task["id"]] == query.get("task_id")]},
            "/state": {"frameworks": sandboxes},
            "/files/read": {"data": "", "offset": 0},
            "/v2/info": {"frameworkId": "M", "masterUrl": self.url},
            "/v2/apps": {"apps": [app]},
            "/v2/apps/web": {"app": app},
            "/v2/queue": {"queue": [{"app": {"id": "/web"}, "count": 1}]},
            "/v2/pods/::status": [],
            "/v2/deployments": [],
        }

    def run(self, *arguments: str, code: int = 0) -> str:
        done = run(*arguments, "--marathon", self.url)
        assert done.returncode == code, done.stderr
        return done.stdout if "json" in arguments else " ".join((done.stdout + done.stderr).split())


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch) -> Iterator[FakeCluster]:
    fake = FakeCluster()

    def connect(*_: object, **__: object) -> ClusterApis:
        apis = ClusterApis(None, url=fake.url)
        monkeypatch.setattr(apis, "master", lambda: Master(HttpClient, [fake.url]))
        return apis

    for module in (stuck_apps, disconnected_frameworks):
        monkeypatch.setattr(module, "ClusterApis", connect)
    with serving(fake) as server:
        fake.url = server.url
        yield fake


class TestList:
    def test_shows_state_use_limit_and_offers(self, cluster: FakeCluster) -> None:
        cluster.add("spark", role="data/spark", cpus=1.5, offer={"cpus": 1, "mem": 100})
        cluster.add("gone", roles=["a", "database"], connected=False, active=False)
        cluster.quotas = {"data": {"limit": {"mem": 2048, "cpus": 8}}, "a": {"limit": {}}}

        assert cluster.run("framework", "list").partition(" ID ")[2] == (
            "gone disconnected a,database 0 - - - F2 "
            "marathon connected marathon 0 - - - M "
            "spark connected data/spark 1 1.5 CPUs, 64 MB 8 CPUs, 2048 MB (data) 1 CPU, 100 MB F1"
        )


class TestRemove:
    @pytest.mark.parametrize("reference", ["Spark Pi", "spark", "F1"])
    def test_by_name_principal_or_id_and_again(self, cluster: FakeCluster, reference: str) -> None:
        cluster.add("Spark Pi", principal="spark", cpus=1)
        assert "1 task will be killed: Job_1 (crunch) on a1" in cluster.run("framework", "remove", reference, "--yes")
        assert "is registered" in cluster.run("framework", "remove", reference, "--yes", code=1)
        assert cluster.removed == ["F1"]

    def test_needs_a_confirmation_and_has_a_dry_run(self, cluster: FakeCluster) -> None:
        cluster.add("spark", cpus=1)
        assert "confirmation needed" in cluster.run("framework", "remove", "spark", code=64)
        document = json.loads(cluster.run("framework", "remove", "spark", "--dry-run", "-o", "json", code=2))
        assert document["ending_tasks"] == [{"id": "Job_1", "name": "crunch", "host": "a1"}]
        assert not cluster.removed

    def test_an_ambiguous_name_lists_the_ids(self, cluster: FakeCluster) -> None:
        cluster.add("spark")
        cluster.add("spark")
        assert "F1 (spark), F2 (spark)" in cluster.run("framework", "remove", "spark", "--yes", code=64)
        assert not cluster.removed

    def test_refuses_marathon_but_not_a_namesake(self, cluster: FakeCluster) -> None:
        cluster.add("marathon", id="former", principal="marathon", connected=False)
        cluster.add("marathon", id="namesake", principal="spark")
        for id in ("M", "former"):
            assert "is Marathon" in cluster.run("framework", "remove", id, "--yes", code=4)
        cluster.run("framework", "remove", "namesake", "--yes")
        assert cluster.removed == ["namesake"]

    def test_refuses_marathon_by_its_name_if_its_id_is_unknown(self, cluster: FakeCluster) -> None:
        cluster.frameworks[0]["id"] = "before the loss"
        assert "is Marathon" in cluster.run("framework", "remove", "marathon", "--yes", code=4)


class TestLogs:
    def test_of_a_task_of_another_framework(self, cluster: FakeCluster) -> None:
        cluster.add("spark", cpus=1)
        assert cluster.run("app", "logs", "Job_1") == "/F1/stdout /F1/stderr"

    def test_an_id_that_two_frameworks_use(self, cluster: FakeCluster) -> None:
        cluster.add("spark", cpus=1)
        cluster.add("other", cpus=1)
        printed = cluster.run("app", "logs", "Job_1", "--stderr")
        assert printed == "a1 Job_1 F1 | /F1/stderr a1 Job_1 F2 | /F2/stderr"

    def test_following_the_newest_ended_task_returns(self, cluster: FakeCluster) -> None:
        ended = {"id": "Job_1", "state": "TASK_FAILED", "slave_id": "S1"}
        cluster.ended_tasks = [ended | {"framework_id": "new"}, ended | {"framework_id": "old"}]
        assert cluster.run("app", "logs", "Job_1", "--stderr", "--follow") == "a1 Job_1 | /new/stderr"

    def test_a_mistyped_app_keeps_its_suggestion(self, cluster: FakeCluster) -> None:
        assert "did you mean /web?" in cluster.run("app", "logs", "webb", code=1)


def find_causes(cluster: FakeCluster) -> list[Problem]:
    waiting = Diagnosis("/web", "app", "waiting", InstanceCounts(1), cluster.reason, "no luck")
    health = MarathonHealth(leaders=("m",), followers=(), missing=(), address="", tasks=0, apps=1, troubled=(waiting,))
    return stuck_apps.find_causes(CLUSTER, {}, ClusterStatus(hosts=(), healths={"marathon": health}))


class TestWaitingApp:
    @pytest.mark.parametrize(
        ("other", "reason", "id", "text"),
        [
            (
                {"offer": {"cpus": 3.6, "mem": 900}},
                "no-offers",
                "offers-withheld",
                "b holds offers for 3.6 CPUs, 900 MB",
            ),
            ({"offer": {"cpus": 1, "mem": 1, "ports": PORTS}}, "ports", "offers-withheld", "b holds offers for 1 CPU"),
            ({"cpus": 3.25}, "resources", "full", "the tasks of the framework b use 3.25 CPUs"),
            ({"cpus": 3.25, "offer": {"cpus": 0.75}}, "no-offers", "full", "the tasks of the framework b use"),
        ],
    )
    def test_names_the_framework(self, cluster: FakeCluster, other: Json, reason: str, id: str, text: str) -> None:
        cluster.add("idle")
        cluster.add("b", **other)
        cluster.reason = reason

        [cause] = find_causes(cluster)
        assert (cause.id, cause.apps) == (id, ("/web",))
        for shown in (f"{cause.text} {cause.fix}", cluster.run("app", "show", "web")):
            assert text in shown
            assert "`mesosctl framework remove b`" in shown
            assert "idle" not in shown

    def test_names_the_role_that_has_reserved_the_room(self, cluster: FakeCluster) -> None:
        cluster.add("b", role="db", offer={"cpus": 3.5})
        cluster.reserved = {"db": {"cpus": 3.5, "mem": 100}, "marathon": {"cpus": 0.5}}
        [cause] = find_causes(cluster)
        assert (cause.id, cause.text) == ("full", "/web cannot start: the role db has reserved 3.5 CPUs, 100 MB")

    def test_names_marathons_limit(self, cluster: FakeCluster) -> None:
        cluster.quotas = {"marathon": {"limit": {"cpus": 2, "mem": 5000}, "consumed": {"cpus": 1.5}}}
        assert "marathon is limited to 2 CPUs, and already has 1.5 CPUs" in cluster.run("app", "show", "web")
        assert [cause.id for cause in find_causes(cluster)] == ["offers-withheld"]

    @pytest.mark.parametrize("app", [{"cpus": 5}, {"constraints": [["hostname", "IS", "a2"]]}, {"cpus": 0.5}])
    def test_blames_nobody_who_makes_no_difference(self, cluster: FakeCluster, app: Json) -> None:
        cluster.add("b", cpus=3, offer={"cpus": 0.5})
        cluster.quotas = {"other": {"limit": {"cpus": 0}}, "marathon": {"limit": {"cpus": 0.5}}}
        cluster.reserved = {"b": {"cpus": 3}, "marathon": {"cpus": 1}}
        cluster.app |= app
        cluster.reason = "resources"
        assert "1 waiting: no luck" in cluster.run("app", "show", "web")
        assert find_causes(cluster) == []


def test_doctor_names_each_disconnected_framework(cluster: FakeCluster) -> None:
    cluster.add("mine", cpus=1, connected=False)
    cluster.add("two words", connected=False)
    cluster.add("marathon", principal="marathon", connected=False)
    other, unnamed = Problem("stopped", (), ""), Problem("no-owner", ("m1",), "3 frameworks disconnected")

    mine, two_words, former, kept = disconnected_frameworks.add_names(CLUSTER, [unnamed, other])
    assert mine.text == "the framework mine is disconnected, and has 1 task"
    assert mine.fix.endswith("mesosctl framework remove mine")
    assert two_words.fix.endswith("mesosctl framework remove F2")
    assert former.fix.endswith("mesosctl recover without-backup --end-tasks")
    assert kept == other


class TestDeclared:
    INVENTORY = """
name: shared
masters: [127.0.0.1]
agents: [127.0.0.1]
secure: true
frameworks:
  spark: {}
  nightly: {role: batch, users: [etl], secret: env:NIGHTLY_SECRET}
"""

    @pytest.fixture
    def declared(self, cluster: FakeCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> DeclaredCluster:
        """An inventory in the working directory, whose secrets this machine has and whose master is the fake."""
        monkeypatch.chdir(tmp_path)
        monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "state"))
        monkeypatch.setattr(ClusterConnection, "mesos", Master(HttpClient, [cluster.url]))
        (path := tmp_path / "inventory.yaml").write_text(self.INVENTORY)

        loaded = load_inventory(path, require_secrets=False)
        assert loaded.vault
        state = ClusterState(loaded.state_dir)
        state.folder.mkdir(parents=True, exist_ok=True)
        vault.write(state, loaded.vault)
        return loaded

    def test_one_that_is_not_registered_is_listed(self, cluster: FakeCluster, declared: DeclaredCluster) -> None:
        cluster.add("Spark Pi", principal="spark")
        rows = json.loads(run("framework", "list", "-o", "json").stdout)["frameworks"]
        assert [(row["name"], row["state"], row["id"], row["roles"]) for row in rows] == [
            ("Spark Pi", "connected", "F1", ["*"]),
            ("marathon", "connected", "M", ["marathon"]),
            ("nightly", "unregistered", None, ["batch"]),
        ]

    @pytest.mark.parametrize("options", [[], ["--via-ssh"]])
    def test_credentials_need_no_other_frameworks_secret(self, declared: DeclaredCluster, options: list[str]) -> None:
        words = shlex.split(run("framework", "credentials", "spark", *options).stdout)
        assert dict(word.split("=", 1) for word in words if word != "export") == {
            "MESOS_MASTER": "zk://127.0.0.1:2181/mesos",
            "MESOS_MASTER_URLS": "https://127.0.0.1:5050",
            "MESOS_PRINCIPAL": "spark",
            "MESOS_SECRET": declared.get_framework_secret("spark").reveal(),
            "MESOS_ROLE": "spark",
            "MESOS_USER": "mesos-fw-spark",
            "MESOS_CA_FILE": str(ClusterState(declared.state_dir).authorities),
        }

    def test_a_stated_secret_survives_the_shell(self, declared: DeclaredCluster) -> None:
        secret = "a'$(id)`;b"
        printed = run("framework", "credentials", "nightly", NIGHTLY_SECRET=secret).stdout
        assert subprocess.check_output(["sh", "-c", f'{printed}printf %s "$MESOS_SECRET"'], text=True) == secret

    @pytest.mark.parametrize(("name", "text"), [("nightly", "NIGHTLY_SECRET"), ("marathon", "it has nightly, spark")])
    def test_a_failure_prints_no_variable(self, declared: DeclaredCluster, name: str, text: str) -> None:
        done = run("framework", "credentials", name)
        assert (done.stdout, done.returncode > 0) == ("", True)
        assert text in done.stderr

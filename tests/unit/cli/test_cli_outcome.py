"""What commands that change something report: one document, a record in the audit log, and the next step."""

import io
import socket
from contextlib import nullcontext
from pathlib import Path
from unittest.mock import Mock

import pytest
import yaml

from mesosctl import lab
from mesosctl.apps.operations.drain import Drain
from mesosctl.apps.operations.drain_plan import Move, Moves
from mesosctl.cli.setup import check
from mesosctl.clients.apis import ClusterApis
from mesosctl.clients.master import Agent
from mesosctl.errors import MesosctlError
from mesosctl.facts import make_typical_facts
from mesosctl.inspection.status import status
from mesosctl.model.report import HostFailure, HostReport, Result, StageResult, Status
from mesosctl.operations import workflow
from mesosctl.operations.access import secure
from mesosctl.operations.backup import trees, znodes
from mesosctl.operations.backup.contents import Data
from mesosctl.operations.hosts import replace
from mesosctl.operations.upgrade import steps as upgrade
from mesosctl.problems import Problem
from mesosctl.security import vault
from mesosctl.tasks.zookeeper.package import HOME, PINNED_VERSION
from tests.helpers.runtime.app_server import serving
from tests.helpers.toolkit.fake_hosts import FakeHosts
from tests.helpers.toolkit.without_defaults import add_settings
from tests.unit.cli.command_line import INVENTORY, PHRASE, SECRET
from tests.unit.operations.agents import AGENT


@pytest.fixture
def writes(monkeypatch):
    """Stands in for the hosts: each run has one change on m1. Lists whether each run was allowed to write."""
    found = []

    def run_steps(run, steps, mode, inputs):
        found.append(mode.write)
        if mode.write:
            vault.store_vault(run.cluster)
        result = Result(resource=f"archive {HOME}", status=Status.CHANGED if mode.write else Status.PENDING)
        run.report.run_id, run.report.hosts = (
            "1",
            {"m1": HostReport(host="m1", stages=[StageResult(stage="zookeeper", results=[result])])},
        )

    FakeHosts(monkeypatch)
    monkeypatch.setattr("mesosctl.engine.run.time", Mock(monotonic=lambda: 0.0))
    monkeypatch.setattr(socket.socket, "connect", Mock(side_effect=AssertionError("no host may be contacted")))
    monkeypatch.setattr(workflow, "run_steps", run_steps)
    monkeypatch.setattr(secure, "_update_zookeeper_acls", Mock())
    return found


@pytest.fixture
def master(monkeypatch, writes):
    found = Mock()
    found.agent.return_value = found.find.return_value = Agent("S1", "a1", "", True, "DRAINED")
    monkeypatch.setattr(ClusterApis, "master", lambda site: found)
    monkeypatch.setattr(Drain, "_fetch_workloads", lambda _: {})
    monkeypatch.setattr("mesosctl.apps.operations.drain.runs_by_host", lambda *_: {})
    monkeypatch.setattr(Drain, "_make_plan", lambda *_: Moves(AGENT, (Move("/db", ("t",), 1, 1, "why"),), ("spark",)))
    return found


@pytest.mark.parametrize("line", ["drain a1", "remove a1", "replace a1 a2=192.0.2.9"])
def test_the_plan_lists_the_apps(line, cli, document, master, writes, monkeypatch):
    monkeypatch.setattr(replace, "scan", lambda *_: [])
    found = document(f"{line} -n", 2)
    assert (found["result"], found["host"], found["frameworks"]) == ("pending", "a1", ["spark"])
    assert found["apps"] == [
        {"id": "/db", "instances": 1, "tasks": ["t"], "killed": True, "reason": "why", "replaced": 0, "waits": ""}
    ]
    printed = cli(f"{line} -n -o yaml", 2)
    assert yaml.safe_load(printed.out) == found
    assert cli(f"{line} -n", 2).out in printed.err
    assert not any(writes)
    assert document("audit") == []


@pytest.mark.parametrize(
    ("line", "runs"),
    [
        ("remove a1", 2),
        ("remove a1 --force", 1),
        ("replace a1 a2=192.0.2.9", 3),
        ("replace a1 a2=192.0.2.9 --force", 1),
    ],
)
def test_a_dry_run_reports_the_plan_of_each_run(line, runs, document, master, monkeypatch):
    monkeypatch.setattr(replace, "scan", lambda *_: [])
    assert [run["counts"]["pending"] for run in document(f"{line} -n", 2)["runs"]] == [1] * runs


@pytest.mark.parametrize(("typed", "code", "result"), [("n\n", 4, "refused"), ("", 130, "interrupted")])
def test_a_question_stays_out_of_the_document_which_keeps_the_plan(typed, code, result, document, master, monkeypatch):
    planned = document("drain a1 -n", 2)
    monkeypatch.setattr("sys.stdin", io.StringIO(typed))
    monkeypatch.setattr("mesosctl.cli.questions.has_terminal", lambda: True)
    ended = document("drain a1", code)
    assert (ended["result"], ended["apps"], ended.keys()) == (result, planned["apps"], planned.keys())


def test_the_result_has_no_plans(document, master):
    found = document("remove a1 --force -y")
    assert (found["result"], found["zookeeper_members"]) == ("ok", ["m1", "m2", "m3"])
    assert [run["counts"]["changed"] for run in found["runs"]] == [1]


@pytest.mark.parametrize("line", ["remove a1", "replace a1 a2=192.0.2.9"])
def test_a_host_that_has_left_is_unknown(line, cli, master, monkeypatch):
    monkeypatch.setattr(replace, "scan", lambda *_: [])
    assert cli(f"{line} -y").out.endswith("Next: mesosctl status\n")
    cli(f"{line} -y", 64)


def test_the_unfinished_drain_of_a_lost_host_is_given_up(cli, master, monkeypatch):
    monkeypatch.setattr(Drain, "is_unfinished", True)
    monkeypatch.setattr(Drain, "undo", undo := Mock())
    cli("remove a1 --force -y")
    undo.assert_called_once_with()


def test_a_host_of_the_cluster_replaces_no_other(cli, master):
    address = yaml.safe_load(INVENTORY)["hosts"]["m1"]["address"]
    assert "m1 or its address is already in the inventory" in cli(f"replace a1 m1={address} -y", 64).err


@pytest.mark.parametrize("action", ["drain", "undrain"])
@pytest.mark.parametrize(
    ("error", "code", "result"),
    [(None, 0, "ok"), (MesosctlError("no leader"), 1, "failed"), (KeyboardInterrupt(), 130, "interrupted")],
)
def test_drains_are_audited(action, error, code, result, document, master):
    master.drain.side_effect = master.reactivate.side_effect = error
    found = document("drain a1 -y" if action == "drain" else "undrain a1", code)
    assert found["result"] == result
    assert found["error"] == ({"message": "no leader", "where": "", "fix": ""} if code == 1 else None)
    [record] = document("audit")
    assert (record["action"], record["result"], record["hosts"]) == (action, result, ["a1"])
    assert bool(record["changes"]) == (action == "drain" or not error)


@pytest.mark.parametrize("line", ["app list", "drain a1 -n"])
def test_a_control_machine_without_the_passwords_is_told_where_they_are(line, cli, writes):
    add_settings("secure: true")
    assert "state import FILE" in cli(line, 1).err


def test_export_and_import(document):
    assert document("state export file -n", 2)["bytes"] is None
    assert document(f"state export file {PHRASE}")["bytes"] == Path("file").stat().st_size
    line = f"state import file -i new.yaml -y {PHRASE}"
    assert document(line)["changes"] == [{"path": "new.yaml", "change": "inventory: new"}]
    assert document(line)["changes"] == []
    assert document(f"restore file {PHRASE}", 4)["result"] == "refused"


def test_backup_and_restore(document, writes, monkeypatch):
    monkeypatch.setattr(znodes, "open_zookeeper", lambda cluster: nullcontext())
    monkeypatch.setattr(trees, "read_all", lambda *_: Data({}, {}, {}))
    monkeypatch.setattr(ClusterApis, "agent_reports", lambda *_: [])
    saved = document(f"backup file {PHRASE}")
    assert saved["contents"]["apps"] == []
    found = document(f"restore file -n {PHRASE}", 2)
    assert (found["contents"], found["lost"]) == (saved["contents"], {"apps": [], "settings": []})
    FakeHosts(monkeypatch)["m1"].is_up = False
    assert "m1 cannot be reached" in document(f"restore file -y {PHRASE}", 1)["error"]["message"]
    assert not any(writes)


def marathon(method, path, body):
    app = {"id": "/web", "cmd": "serve", "instances": 1}
    if method == "GET":
        return 200, {"id": "/", "apps": [app]} if path == "/v2/groups" else {"app": app}
    if path == "/v2/verdict":
        return 200, {}
    return 200, {"deploymentId": "d1", "version": "1"}


@pytest.mark.parametrize("words", ["scale web 3", "restart web", "destroy web -y", f"update web env.KEY={SECRET}"])
@pytest.mark.parametrize(("option", "code", "deployment"), [("-n", 2, None), ("--no-wait", 0, "d1")])
def test_changes_of_an_app(words, option, code, deployment, document):
    with serving(marathon) as asked:
        [app] = document(f"app {words} {option} -m {asked.url}", code)["apps"]
    assert (app["id"], app["change"], app["deployment"]) == ("/web", words.split()[0], deployment)


@pytest.mark.parametrize(
    ("id", "code", "change", "fields"), [("new", 0, "create", []), ("web", 4, "update", ["cmd", "cpus", "mem"])]
)
def test_app_run_names_fields_without_values(id, code, change, fields, document):
    with serving(marathon) as asked:
        [app] = document(f"app run --id {id} --cmd {SECRET} --no-wait -m {asked.url}", code)["apps"]
    assert (app["change"], app["fields"]) == (change, fields)


def test_documents_of_secure(document, writes):
    assert document("secure -n", 2)["runs"][0]["counts"]["pending"] == 1
    assert document("secure -y")["new_keys"]
    again = document("secure -y")
    assert (again["new_keys"], list(again["hosts"])) == (False, ["m1"])
    assert document("secure --rotate -n", 2)["change"] == "rotate"
    assert len(document("secure --rotate -y")["runs"]) == 3


@pytest.mark.parametrize("switch", ["", "secure: true\n"])
def test_secure_names_the_next_step(switch, cli, writes):
    add_settings(switch)
    export = "Next: mesosctl state export FILE, to keep a copy of the new keys\n"
    assert ("will secure it instead" in cli("secure --rotate -n", 2).out) == (not switch)
    assert cli("secure -y").out.endswith(export)
    assert cli("secure -y").out.endswith("Next: mesosctl status\n")
    assert cli("secure --rotate -y").out.endswith(export)


def test_nothing_to_finalize(document, writes, monkeypatch):
    monkeypatch.setattr(status, "gather_status", lambda run: Mock(hosts=[]))
    found = document("upgrade --finalize -y")
    assert (found["action"], found["counts"]["changed"], writes) == ("finalize", 0, [])


@pytest.mark.parametrize("command", ["upgrade --finalize", "rollback"])
def test_an_unreachable_host_may_hold_an_upgrade(cli, writes, monkeypatch, command):
    def gather(run):
        run.report.hosts["a1"].failure = HostFailure(cause="unreachable", message="no route to a1")
        return Mock(hosts=[])

    monkeypatch.setattr(status, "gather_status", gather)
    monkeypatch.setattr(
        upgrade,
        "gather_former_version",
        lambda run: upgrade.Former(releases={}, zookeepers={}, packages={}, obstacles=[]),
    )
    printed = "".join(cli(f"{command} -y", 1))
    assert "no route to a1" in printed
    assert "no upgrade" not in printed
    assert writes == []


def test_a_dry_run_of_check_repairs_nothing(cli, writes, monkeypatch):
    finding = Problem("names", ("m1",), "unknown")
    monkeypatch.setattr(check, "_run_checks", lambda session: ([finding], {"m1": make_typical_facts("debian")}))
    cli("check --fix --dry-run --yes", 2)
    assert writes == [False]


@pytest.mark.parametrize(
    "words",
    ["up --name new --inventory new.yaml", "down", "stop h1", "start h1", "partition h1 h2", "heal", "load web"],
)
def test_a_dry_run_of_lab_only_looks(words, cli, monkeypatch):
    present = Mock(spec=["name", "host", "cuts"])  # any other method fails
    present.configure_mock(name="lab", **{"host.return_value.name": "h1", "cuts.return_value": {"h1": ["h2"]}})
    monkeypatch.setattr(lab, "list_labs", lambda: [present])
    monkeypatch.setattr(lab, "find", lambda name: present)
    for name in ("up", "down", "load"):
        monkeypatch.setattr(lab, name, Mock(side_effect=AssertionError(name)))
    assert cli(f"lab {words} --dry-run", 2).out.startswith("would ")
    assert list(Path().iterdir()) == [Path("inventory.yaml")]


def test_plan_warns_of_a_misspelt_resource(cli, writes):
    add_settings("mesos: {agent: {resources: {cpu: 2}}}")
    assert "did you mean cpus?" in cli("plan", 2).err


def test_plan_names_the_version_of_zookeeper(cli, writes):
    assert f"Will install ZooKeeper {PINNED_VERSION} on m1\n" in cli("plan", 2).out
    tarball = {"location": "https://example.org/apache-zookeeper-3.9.2-bin.tar.gz", "sha256": "ab" * 32}
    Path("inventory.yaml").write_text(INVENTORY + yaml.safe_dump({"zookeeper": {"tarball": tarball}}))
    assert "Will install ZooKeeper 3.9.2 on m1\n" in cli("plan", 2).out

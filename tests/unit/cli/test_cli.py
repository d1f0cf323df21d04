"""The command line as a whole: its table of commands, how quickly it starts, how it ends, and completion."""

import importlib
import json
import re
import subprocess
import sys
from dataclasses import replace
from pathlib import Path
from typing import Any

import click
import pytest
import yaml

from mesosctl.cli import COMMANDS, main, root
from mesosctl.cli.common import complete_limit
from mesosctl.engine import audit
from mesosctl.engine.limit import Limit, parse
from mesosctl.errors import ExitCode, RefusedError, UsageError
from mesosctl.facts import make_typical_facts
from mesosctl.facts.mesos import MesosFacts
from mesosctl.facts.zookeeper import ZooKeeperFacts
from mesosctl.inspection.logs import find_component
from mesosctl.inventory.load import load_inventory
from mesosctl.model import Role
from mesosctl.model.report import HostFailure, HostReport, Report
from mesosctl.operations.setup import reset
from mesosctl.resources.types import Resource
from mesosctl.tasks import Stage, safety_checks
from tests.unit.cli.command_line import HEAVY, INVENTORY, imported_by, run


@pytest.fixture
def inventory(tmp_path: Path) -> Path:
    path = tmp_path / "inventory.yaml"
    path.write_text(INVENTORY)
    return path


@pytest.mark.parametrize("name", COMMANDS)
def test_the_table_says_what_the_command_says(name: str) -> None:
    where, text = COMMANDS[name]
    module, _, attribute = where.partition(":")
    command: click.Command = getattr(importlib.import_module(f"mesosctl.cli.{module}"), attribute)
    assert command.get_short_help_str(limit=200) == text


@pytest.mark.parametrize("arguments", [["--help"], ["validate", "INVENTORY"], ["--version"]])
def test_commands_without_hosts_import_nothing_heavy(arguments: list[str], inventory: Path) -> None:
    arguments = [str(inventory) if word == "INVENTORY" else word for word in arguments]
    assert not imported_by(*arguments) & HEAVY


def test_a_run_without_a_terminal_imports_no_rich(inventory: Path) -> None:
    script = (
        "import sys, mesosctl.cli.setup.bootstrap, mesosctl.cli.access.keys; "
        "print('rich' in sys.modules, 'paramiko' in sys.modules)"
    )
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, timeout=60)
    assert done.stdout.split() == ["False", "False"], done.stderr


class TestHelp:
    def listed(self, *arguments: str) -> list[str]:
        return re.findall(r"^  ([a-z][a-z-]+)  ", run(*arguments).stdout, re.MULTILINE)

    def test_it_fits_a_screen_and_says_how_to_see_more(self) -> None:
        screen = run("--help", COLUMNS="80").stdout
        assert len(screen.splitlines()) <= 40
        assert "`mesosctl --help-all` lists all" in screen
        assert self.listed("--help")[:5] == ["init", "dev", "bootstrap", "proxy", "start-cluster"]

    @pytest.mark.parametrize("arguments", [["--help-all"], ["help", "--all"]])
    def test_all_commands_can_be_listed(self, arguments: list[str]) -> None:
        assert self.listed(*arguments) == list(COMMANDS)

    def test_unlisted_commands_are_completed_and_suggested(self) -> None:
        done = run(COMP_WORDS="mesosctl u", COMP_CWORD="1", _MESOSCTL_COMPLETE="bash_complete")
        assert done.stdout.replace("plain,", "").split() == ["undrain", "upgrade", "user", "unlock"]
        assert "did you mean upgrade?" in run("upgrad").stderr


class TestEndings:
    def test_a_wrong_option(self) -> None:
        assert run("plan", "--no-such-option").returncode == ExitCode.USAGE

    def test_an_unknown_command(self) -> None:
        done = run("plann")
        assert done.returncode == ExitCode.USAGE
        assert "did you mean plan?" in done.stderr

    @pytest.mark.parametrize("words", [("restart",), ("rest",), ("app", "destory"), ("keys", "revok")])
    def test_destructive_commands_are_never_suggested(self, words: tuple[str, ...]) -> None:
        done = run(*words)
        assert done.returncode == ExitCode.USAGE
        assert "did you mean" not in done.stderr.lower()

    def test_deploy_leads_to_apply_although_it_resembles_destroy(self) -> None:
        assert "did you mean apply?" in run("app", "deploy").stderr

    def test_no_inventory(self, tmp_path: Path) -> None:
        done = subprocess.run(
            [sys.executable, "-m", "mesosctl", "plan"], capture_output=True, text=True, cwd=tmp_path, timeout=60
        )
        assert done.returncode == ExitCode.USAGE
        assert "mesosctl init" in done.stderr

    def test_an_invalid_inventory(self, tmp_path: Path) -> None:
        path = tmp_path / "inventory.yaml"
        path.write_text("name: demo\nhost: {}\n")
        done = run("bootstrap", "--yes", str(path))
        assert done.returncode == ExitCode.INVALID_INVENTORY
        assert f"{path}:2:1" in done.stderr

    def test_a_limit_that_is_nothing(self, inventory: Path) -> None:
        done = run("plan", str(inventory), "--limit", "agnet")
        assert done.returncode == ExitCode.USAGE
        assert "did you mean agent?" in done.stderr

    @pytest.mark.parametrize("command", ["bootstrap", "reset"])
    def test_nobody_to_ask(self, command: str, inventory: Path) -> None:
        done = run(command, str(inventory))
        assert done.returncode == ExitCode.USAGE
        assert "--yes" in done.stderr

    def test_a_password_is_not_asked_without_a_terminal(self, inventory: Path) -> None:
        done = run("plan", str(inventory), "-K")
        assert done.returncode == ExitCode.USAGE
        assert "cannot prompt for the sudo password: standard input is not a terminal" in done.stderr

    def test_reset_wants_the_right_name(self, inventory: Path) -> None:
        done = run("reset", str(inventory), "--yes-really", "other")
        assert done.returncode == ExitCode.REFUSED
        assert "nothing was changed" in done.stderr

    def test_an_internal_error_prints_a_line_and_keeps_the_traceback(
        self, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
    ) -> None:
        def broken(**_: object) -> None:
            raise KeyError("lost")

        monkeypatch.setattr(root, "main", broken)
        with pytest.raises(SystemExit) as ended:
            main([])
        told = capsys.readouterr().err
        assert ended.value.code == ExitCode.INTERNAL
        assert "Traceback" not in told
        kept = Path(told.split()[-1])
        assert "in broken" in kept.read_text()
        kept.unlink()

    def test_ctrl_c(self, monkeypatch: pytest.MonkeyPatch) -> None:
        def interrupted(**_: object) -> None:
            raise KeyboardInterrupt

        monkeypatch.setattr(root, "main", interrupted)
        with pytest.raises(SystemExit) as ended:
            main([])
        assert ended.value.code == ExitCode.INTERRUPTED


class TestCompletion:
    def test_hosts_roles_and_stages_of_the_inventory(self, inventory: Path) -> None:
        assert complete_limit(str(inventory), "m", with_stages=True) == [
            "m1",
            "m2",
            "m3",
            "master",
            "marathon",
            "monitoring",
            "masters",
            "marathons",
        ]
        assert complete_limit(str(inventory), "m1,pre", with_stages=True) == ["m1,prepare"]

    def test_roles_without_an_inventory(self, tmp_path: Path) -> None:
        assert complete_limit(str(tmp_path / "none.yaml"), "ag", with_stages=True) == ["agent", "agents"]

    def test_a_shell_asks(self, inventory: Path) -> None:
        words = f"mesosctl plan {inventory} --limit a"
        done = run(COMP_WORDS=words, COMP_CWORD="4", _MESOSCTL_COMPLETE="bash_complete")
        assert [line.partition(",")[2] for line in done.stdout.splitlines()] == ["a1", "agent", "access", "agents"]

    @pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
    def test_the_script_names_the_program(self, shell: str) -> None:
        done = run("completion", shell)
        assert done.returncode == 0
        assert f"_MESOSCTL_COMPLETE={shell}_complete" in done.stdout

    def test_bash_takes_its_script(self) -> None:
        script = run("completion", "bash").stdout
        assert subprocess.run(["bash", "-n"], input=script, text=True).returncode == 0


class TestAudit:
    @pytest.fixture
    def runs(self, inventory: Path) -> list[str]:
        cluster = load_inventory(inventory)
        ids = []
        for number in range(3):
            report = Report(
                run_id=f"run-{number}", cluster="demo", action="bootstrap", hosts={"m1": HostReport(host="m1")}
            )
            audit.record_begin(cluster, report, str)
            if number == 1:
                report.hosts["m1"].failure = HostFailure(cause="no-space", message="full")
            if number != 2:
                audit.record_end(cluster, report, str, None)
            ids.append(report.run_id)
        return ids

    @pytest.fixture(autouse=True)
    def _state(self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "state"))

    def test_the_newest_comes_last(self, inventory: Path, runs: list[str]) -> None:
        lines = run("audit", str(inventory)).stdout.splitlines()
        assert [f"run-{line.split()[2]}" for line in lines[1:]] == runs
        assert "m1 (no-space)" in lines[2]
        assert "no end" in lines[3]

    def test_as_json(self, inventory: Path, runs: list[str]) -> None:
        found = json.loads(run("audit", str(inventory), "--last", "2", "--output", "json").stdout)
        assert [(one["run"], one["result"]) for one in found] == [("run-1", "failed"), ("run-2", "no end")]

    def test_as_yaml(self, inventory: Path, runs: list[str]) -> None:
        document = json.loads(run("audit", str(inventory), "-o", "json").stdout)
        assert yaml.safe_load(run("audit", str(inventory), "-o", "yaml").stdout) == document

    def test_one_run(self, inventory: Path, runs: list[str]) -> None:
        assert "m1 (no-space)" in run("audit", str(inventory), "--run", "run-1").stdout
        assert run("audit", str(inventory), "--run", "run-9").returncode == ExitCode.USAGE


class TestReset:
    def limit(self, inventory: Path, *words: str) -> Limit:
        return parse(words, load_inventory(inventory), ["access", "zookeeper"])

    def test_a_quorum_is_not_left_behind_halved(self, inventory: Path) -> None:
        cluster = load_inventory(inventory)
        with pytest.raises(RefusedError, match="m3 would be left without a quorum"):
            reset.refuse_quorum_loss(cluster, self.limit(inventory, "m1,m2"))
        for fine in ("m1", "agent", "m1,m2,access", ""):
            reset.refuse_quorum_loss(cluster, self.limit(inventory, fine))

    def test_a_server_that_the_inventory_forgot_may_be_needed(self, inventory: Path) -> None:
        inventory.write_text(INVENTORY.replace("[zookeeper, master, marathon], zookeeper_id: 2", "[agent]"))
        cluster = load_inventory(inventory)
        settings = {f"server.{n}": f"10.0.0.{n}:2888:3888" for n in (1, 2, 3)}
        its = replace(
            make_typical_facts("debian"), zookeeper=ZooKeeperFacts(config="read", ours=True, settings=settings)
        )
        [refusal] = safety_checks.reset.find_refusals(
            cluster, [cluster.host("m2"), cluster.host("m3")], {"m2": its, "m3": its}
        )
        assert refusal.text.startswith("m1 would be left without a quorum")
        assert not list(safety_checks.reset.find_refusals(cluster, [cluster.host("m2")], {"m2": its}))
        assert not list(safety_checks.reset.find_refusals(cluster, cluster.hosts, {"m2": its})), "all go"

    def test_data_go_after_the_services_and_before_their_folders(self, inventory: Path) -> None:
        steps = reset.build_steps(self.limit(inventory), data=True, keep_access=frozenset())
        names = [step.stage.name for step in reversed(steps)]
        assert names[:2] == ["tasks", "former"]
        assert names[names.index("marathons") :] == [
            "marathons",
            "agents",
            "names",
            "masters",
            "zookeeper",
            "data",
            "configure",
            "packages",
            "earlier",
            "prepare",
            "access",
            "releases",
            "notes",
        ]

    def test_data_of_hosts_that_keep_their_services_stay(self, inventory: Path) -> None:
        with pytest.raises(UsageError):
            reset.build_steps(self.limit(inventory, "zookeeper,m1,access"), data=True, keep_access=frozenset())

    def resources(self, inventory: Path, stage: Stage, **mesos: Any) -> dict[str, Resource]:
        """What a reset takes back on an agent whose host has been more."""
        cluster = load_inventory(inventory)
        [step] = [
            step
            for step in reset.build_steps(self.limit(inventory), data=True, keep_access=frozenset())
            if step.stage is stage
        ]
        facts = replace(make_typical_facts("debian"), mesos=MesosFacts(**mesos))
        return {item.id: item for item in step.resources(cluster, cluster.with_role(Role.AGENT)[0], facts)}

    def test_services_of_former_roles_end(self, inventory: Path) -> None:
        services = frozenset({"zookeeper", "mesos-master", "mesos-agent"})
        found = self.resources(inventory, reset.FORMER_SERVICES, installed_services=services)
        assert list(found) == ["service zookeeper", "service mesos-master"]

    def test_what_a_service_stage_undoes_is_not_listed_again(self, inventory: Path) -> None:
        paths = frozenset({"/etc/mesos-names", "/etc/mesos-names/settings.json", "/etc/mesos-names/network"})
        cluster = load_inventory(inventory)
        facts = make_typical_facts("debian")
        facts = replace(facts, ownership=replace(facts.ownership, paths=paths))
        agent = replace(cluster.with_role(Role.AGENT)[0], with_names=True)
        ids = {item.id for item in reset._list_leftovers(cluster, agent, facts)}
        assert "directory /etc/mesos-names" in ids
        assert not ids & {"file /etc/mesos-names/settings.json", "network of mesos-names"}

    def test_files_of_former_roles_and_settings_are_removed(self, inventory: Path) -> None:
        packages = ("libzookeeper-java", "docker.io")
        found = self.resources(
            inventory, reset.LEFTOVERS, own_packages=packages, prefixes=("/usr",), marathon_homes=("/opt/marathon",)
        )
        assert {
            "packages libzookeeper-java",
            "archive /opt/zookeeper",
            "directory /var/lib/zookeeper",
            "file /etc/mesos/mesos-master-env.sh",
            "file /opt/marathon/bin/start-marathon",
            "programs of /opt/mesos/current in /usr",
        } <= found.keys()


def test_services_may_be_named_in_the_plural() -> None:
    assert find_component("agents").service == "mesos-agent"
    assert find_component("mesos-prometheus").service == "mesos-prometheus"

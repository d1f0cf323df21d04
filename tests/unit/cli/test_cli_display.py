"""What a run looks like: the summary on one screen, the JSON document, plain lines, the live table, the changes."""

import io
import itertools
import json
import queue
from dataclasses import replace

import click
import pytest
from rich.console import Console

from mesosctl.cli.common import RunOptions
from mesosctl.cli.output import changes, run_log, summary
from mesosctl.cli.output.display import watch
from mesosctl.cli.output.live import Board, LiveView
from mesosctl.cli.output.phrases import describe_change
from mesosctl.cli.output.run_log import StageLog, VerboseLog
from mesosctl.cli.output.summary import choose_exit_code
from mesosctl.cli.screen import text_hidden_by
from mesosctl.errors import ExitCode
from mesosctl.model.purpose import Purpose, Topic
from mesosctl.model.report import (
    Action,
    HostFailure,
    HostReport,
    Report,
    Result,
    SilentListener,
    StageNumbers,
    StageResult,
    Status,
)
from mesosctl.resources.effects import parse_effects
from mesosctl.resources.types import File, Packages, Resource, Service
from mesosctl.support.text import host_list
from mesosctl.tasks import STAGES, Stage

FULL = HostFailure(cause="no-space", message="cannot write /etc/hosts: 100% of the disk used", fix="free some space")


def report(*hosts: HostReport) -> Report:
    return Report(
        run_id="r1", cluster="demo", action="bootstrap", hosts={host.host: host for host in hosts}, seconds=61
    )


def host(
    name: str, *statuses: Status, failure: HostFailure | None = None, notes: tuple[str, ...] = (), diff: str = ""
) -> HostReport:
    results = [Result(resource=f"file /etc/{n}", status=status, diff=diff) for n, status in enumerate(statuses)]
    stages = [StageResult(stage="prepare", results=results)]
    return HostReport(host=name, stages=stages, failure=failure, notes=list(notes))


def changed(resource: Resource, words: str) -> Result:
    return Result(resource=resource.id, status=Status.CHANGED, message=words, effects=parse_effects(resource, words))


def text(of: Report, width: int = 100, height: int = 30) -> list[str]:
    return [click.unstyle(line) for line in summary.format_summary(of, width, height)]


class TestSummary:
    def test_it_says_what_the_hosts_that_succeeded_now_have_and_lists_all_restarts(self) -> None:
        setting = replace(changed(File(path="/a", content=""), "change"), purpose=Purpose(Topic.CLUSTER, "tune it"))
        restart = replace(changed(Service(name="it"), "restart"), actions=frozenset({Action.RESTART}), subject="it")
        hosts = [host("h1"), host("h2"), host("h3")]
        for changed_host in hosts[:2]:
            changed_host.stages[0].results += [setting, restart]
        assert text(report(*hosts))[1:] == [
            "bootstrap demo: 2 of 3 hosts changed in 1 min 1 s",
            "  Done: tune it on h1-h2",
            "  Restarted: it on h1-h2",
        ]

        hosts[1].failure = FULL
        assert text(report(*hosts))[2:4] == ["  Done: tune it on h1", "  Restarted: it on h1-h2"]

    def test_a_failure_has_cause_message_and_what_to_do(self) -> None:
        lines = text(report(host("h1", Status.OK), host("h2", failure=FULL), host("h3", failure=FULL)))
        assert lines[1].startswith("bootstrap demo: 2 of 3 hosts failed in ")
        assert lines[-2:] == [
            "h2-h3: no-space: cannot write /etc/hosts: 100% of the disk used",
            "  → free some space",
        ]

    def test_notes_for_the_operator_are_shown(self) -> None:
        lines = text(report(host("h1", notes=("reboot required",)), host("h2", notes=("reboot required",))))
        assert lines[-2:] == ["Notes:", "  reboot required: h1-h2"]

    def test_a_long_note_is_shortened_only_on_the_plain_screen(self) -> None:
        noted = report(HostReport(host="h1", notes=["long"], brief_notes={"long": "short"}))
        assert text(noted)[-1] == "  short: h1"
        assert "long" in summary.format_summary(noted, 80, 24, verbose=True)[-1]
        assert summary.build_document(noted)["hosts"]["h1"]["notes"] == ["long"]

    def test_a_command_that_helps_to_undo_a_purpose_is_not_reported_as_applying_it(self) -> None:
        command = Result(resource="reload", status=Status.CHANGED, purpose=Purpose(Topic.SYSTEM, "set it", "unset it"))
        h1 = host("h1")
        h1.stages[0].results += [replace(command, resource="file /a", undoes_purpose=True), command]
        assert text(report(h1))[2:] == ["  Done: unset it on h1"]

    def test_after_ctrl_c_it_says_where_the_hosts_stopped(self) -> None:
        stopped = HostFailure(cause="interrupted", message="interrupted while it was running")
        found = report(
            host("h1", Status.CHANGED, Status.SKIPPED, Status.SKIPPED, failure=stopped), host("h2", Status.CHANGED)
        )
        found.interrupted = True
        lines = text(found)
        assert lines[1] == "bootstrap demo: interrupted, 2 hosts changed in 1 min 1 s"
        assert lines[-3:] == [
            "Stopped at:",
            "  h1: file /etc/1",
            "Completed steps stay in place. Run the command again to continue.",
        ]

    def test_a_thousand_different_failures_fit_a_screen(self) -> None:
        hosts = [
            host(f"h{n}", failure=HostFailure(cause="unreachable", message=f"10.0.0.{n}: no route", fix="is it up?"))
            for n in range(1000)
        ]
        lines = text(report(*hosts, host("x", failure=FULL)), width=80, height=24)
        assert len(lines) < 24
        assert all(len(line) <= 80 for line in lines)
        assert any("h0-h999: unreachable: e.g. 10.0.0.0: no route" in line for line in lines)
        assert any(line.startswith("x: no-space") for line in lines)

    def test_truncated_lines_are_counted(self) -> None:
        hosts = [host(f"h{n}", failure=HostFailure(cause=f"cause-{n}", message="so", fix="do")) for n in range(40)]
        lines = text(report(*hosts), height=24)
        assert len(lines) == 23
        assert "more lines" in lines[-1]


@pytest.mark.parametrize(
    ("names", "shown"),
    [
        (["h1", "h2", "h3", "h5"], "h1-h3, h5"),
        (["n08", "n09", "n10"], "n08-n10"),
        (["n9", "n10"], "n9-n10"),
        (["n09", "n010"], "n09, n010"),
        (["a", "b"], "a, b"),
        (["a1.example", "a2.example", "b3.example"], "a[1:2].example, b3.example"),
        (["10.0.0.1", "10.0.0.2"], "10.0.0.1-2"),
    ],
)
def test_names_of_hosts_are_joined(names: list[str], shown: str) -> None:
    assert host_list(names, 80) == shown


def test_many_names_are_counted() -> None:
    names = [f"{letter}1" for letter in "abcdefghijklmnopqrstuvwxyz"]
    shown = host_list(names, 40)
    assert len(shown) <= 40
    assert shown.endswith("… (26 hosts)")


class TestDocument:
    def test_it_is_the_only_thing_printed(self, capsys: pytest.CaptureFixture[str]) -> None:
        summary.show_summary(
            report(host("h1", Status.CHANGED, diff="+a"), host("h2", failure=FULL)), RunOptions(output="json")
        )
        printed = capsys.readouterr()
        document = json.loads(printed.out)
        assert printed.err == ""
        assert document["hosts"]["h1"]["stages"][0]["results"][0]["diff"] == "+a"
        assert document["hosts"]["h2"]["failure"]["cause"] == "no-space"
        assert document["counts"]["changed"] == 1

    def test_progress_stays_off_standard_output(self) -> None:
        with text_hidden_by("json"), watch("x", ["h1"], [], RunOptions(output="json"), quiet=False) as listener:
            assert isinstance(listener, SilentListener)


@pytest.mark.parametrize(
    ("given", "code"),
    [
        (report(host("h1", Status.OK)), ExitCode.OK),
        (report(host("h1", Status.CHANGED)), ExitCode.OK),
        (report(host("h1", Status.PENDING)), ExitCode.CHANGES_PENDING),
        (report(host("h1", Status.PENDING), host("h2", failure=FULL)), ExitCode.FAILED),
        (Report(run_id="r", cluster="c", action="a", interrupted=True), ExitCode.INTERRUPTED),
    ],
)
def test_exit_codes(given: Report, code: ExitCode) -> None:
    assert choose_exit_code(given) is code


class TestLines:
    def play(self, lines: StageLog | VerboseLog) -> None:
        lines.stage_started("prepare", ["h1", "h2"])
        lines.host_started("h1", "prepare")
        lines.result("h1", "prepare", Result(resource="file /a", status=Status.OK))
        lines.resource_started("h1", "prepare", "file /b")
        lines.result("h1", "prepare", changed(File(path="/b", content=""), "create"))
        lines.host_finished("h1", "prepare", None)
        lines.host_started("h2", "prepare")
        lines.host_finished("h2", "prepare", FULL)

    def test_each_change_and_failure_gets_one_line(self, capsys: pytest.CaptureFixture[str]) -> None:
        log = StageLog(["h1", "h2"])
        self.play(log)
        log.close()
        assert capsys.readouterr().out.splitlines() == [
            "Host names, firewall, limits, SELinux and proxies (prepare)",
            "  h2: failed in the stage prepare: cannot write /etc/hosts: 100% of the disk used [no-space]",
            "  created /b on h1",
        ]

    def test_a_stage_that_bootstrap_lacks_has_its_title(self, capsys: pytest.CaptureFixture[str]) -> None:
        with watch("remove", ["h1"], [Stage("data", "Data and logs", ())], RunOptions(), quiet=False) as log:
            log.host_finished("h1", "data", FULL)
        assert capsys.readouterr().out.startswith("Data and logs (data)\n")

    def test_verbose_adds_stages_and_what_is_up_to_date(self, capsys: pytest.CaptureFixture[str]) -> None:
        self.play(VerboseLog())
        assert capsys.readouterr().out.splitlines()[:4] == [
            "== prepare: 2 hosts",
            "h1: ok file /a",
            "h1: file /b …",
            "h1: changed file /b: create",
        ]

    def test_a_slow_step_is_named_while_it_runs(self, monkeypatch: pytest.MonkeyPatch) -> None:
        printed = queue.Queue()
        monkeypatch.setattr(run_log, "SLOW_STEP_SECONDS", 0)
        monkeypatch.setattr(run_log, "log_line", printed.put)
        StageLog(["h1"]).resource_started("h1", "packages", "packages docker.io")
        assert [printed.get(timeout=60) for _ in range(2)][1] == "  in progress on h1: packages docker.io …"

    def test_a_reader_that_goes_away_ends_no_run(self, monkeypatch: pytest.MonkeyPatch) -> None:
        def gone(*_: object, **__: object) -> None:
            raise BrokenPipeError

        monkeypatch.setattr(click, "echo", gone)
        self.play(VerboseLog())


class TestSharedFailures:
    """Many agents find no master. Each quotes its own log, so no two messages are the same."""

    NAMES = tuple(f"a{number}" for number in range(1, 58))

    def fail(self, name):
        message = f"service mesos-agent: no master leads\nlog of {name}: retrying\nMain PID: 1{name[1:]}"
        return HostFailure(cause="no-master", message=message, fix="start the masters")

    def test_the_log_and_the_summary_print_one_excerpt_together(self, capsys):
        log = StageLog(self.NAMES, STAGES)
        log.stages_numbered(StageNumbers({"agents": 8}, total=9))
        for name in self.NAMES:
            log.host_finished(name, "agents", self.fail(name))
        log.close()
        summary.show_text(report(*(host(name, failure=self.fail(name)) for name in self.NAMES)))

        assert capsys.readouterr().out.splitlines() == [
            "Stage 8 of 9: The agents (agents)",
            "  a1: failed in the stage agents: service mesos-agent: no master leads [no-master]",
            "  failed like a1 on a2-a57",
            "",
            "bootstrap demo: 57 of 57 hosts failed in 1 min 1 s",
            "",
            "a1-a57: no-master: e.g. service mesos-agent: no master leads",
            "    log of a1: retrying",
            "    Main PID: 11",
            "  The example is from a1. Add -v to see each host's own message.",
            "  → start the masters",
        ]

    def test_verbose_prints_the_message_of_every_host(self, capsys):
        failed = report(*(host(name, failure=self.fail(name)) for name in self.NAMES))
        summary.show_summary(failed, RunOptions(verbose=True))
        assert capsys.readouterr().out.count("retrying") == len(self.NAMES)

    def test_unknown_failures_with_different_messages_stay_apart(self):
        messages = {"h1": "h1: exit status 1", "h2": "h2: exit status 2", "h3": "bad signature"}
        hosts = [host(name, failure=HostFailure(cause="resource", message=text)) for name, text in messages.items()]
        headings = [line for line in text(report(*hosts)) if ": resource: " in line]
        assert headings == ["h1-h2: resource: e.g. h1: exit status 1", "h3: resource: bad signature"]

    def test_another_message_for_the_same_cause_is_quoted(self):
        other = HostFailure(cause=FULL.cause, message="cannot unpack /opt/mesos", fix=FULL.fix)
        assert "  h2: cannot unpack /opt/mesos" in text(report(host("h1", failure=FULL), host("h2", failure=other)))


def drawn(board: Board, width: int, height: int) -> list[str]:
    console = Console(file=io.StringIO(), force_terminal=True, width=width, height=height, color_system=None)
    console.print(LiveView(board, console).draw())
    return console.file.getvalue().splitlines()  # type: ignore[attr-defined]


class TestLive:
    def test_a_row_for_each_host(self) -> None:
        board = Board("bootstrap demo", ["h1", "h2"], ["prepare", "packages", "ingress"])
        board.stage_started("facts", ["h1", "h2"])
        for name in ("h1", "h2"):
            board.host_started(name, "facts")
        board.host_finished("h1", "facts", None)
        board.host_finished("h2", "facts", FULL)
        board.stages_numbered(StageNumbers({"prepare": 1, "packages": 2}, total=2))
        board.stage_started("prepare", ["h1"])
        board.host_started("h1", "prepare")
        board.result("h1", "prepare", Result(resource="file /a", status=Status.CHANGED))
        board.host_finished("h1", "prepare", None)
        board.host_started("h1", "packages")
        board.resource_started("h1", "packages", "packages socat")
        lines = drawn(board, 100, 30)
        assert lines[0].split() == ["bootstrap", "demo", "0:00", "2", "hosts", "stage", "1", "of", "2", "1", "failed"]
        assert lines[2].split() == ["host", "facts", "prepare", "packages"]
        assert lines[3].split()[:4] == ["h1", "✔", "✔", "1"]
        assert lines[3].rstrip().endswith("0:00  packages socat")
        assert "no-space: cannot write" in lines[4]

    @pytest.mark.parametrize(("hosts", "height"), list(itertools.product((1, 20, 45, 1000), (24, 50))))
    def test_it_fits_the_terminal(self, hosts: int, height: int) -> None:
        names = [f"host{number}" for number in range(hosts)]
        board = Board("bootstrap demo", names, ["access", "prepare", "packages", "configure", "zookeeper"])
        board.stage_started("facts", names)
        for name in names:
            board.host_started(name, "facts")
        lines = drawn(board, 80, height)
        assert len(lines) < height
        assert all(len(line) <= 80 for line in lines)

    @pytest.mark.parametrize("current", range(1, 12))
    def test_80_columns_show_the_current_stage_and_step(self, current: int) -> None:
        stages = [stage.name for stage in STAGES]
        stages[3:3] = ["zookeeper TLS accepted", "zookeeper TLS used", "zookeeper TLS required"]
        board = Board("secure demo", ["master-1"], stages)
        for stage in stages[: current + 1]:
            board.host_started("master-1", stage)
        board.resource_started("master-1", stages[current], "service zookeeper")
        lines = drawn(board, 80, 24)
        assert stages[current] in lines[2]
        assert lines[3].startswith("master-1")
        assert "service zookeeper" in lines[3]


@pytest.mark.parametrize(
    ("resource", "message", "done"),
    [
        (Service(name="zookeeper"), "start and enable", "started and enabled zookeeper"),
        (
            Packages(names=("a", "start"), manager="apt"),
            "install a start and remove b",
            "installed a start and removed b",
        ),
        (File(path="/a", content=""), "put the original back", "restored the original /a"),
        (File(path="/a", content=""), "mode and owner differ", "changed file /a: mode and owner differ"),
    ],
)
def test_changes_have_plain_verbs(resource: Resource, message: str, done: str) -> None:
    assert describe_change(changed(resource, message)) == done


class TestChanges:
    def test_stages_are_in_the_order_of_the_run_whichever_host_has_them(self) -> None:
        first, second = host("h1", Status.PENDING), host("h2", Status.PENDING)
        first.stages[0].stage, second.stages[0].stage = "marathons", "agents"
        shown = changes.format_changes(report(first, second), {"agents": "A", "marathons": "M"}, diffs=False)
        assert [click.unstyle(line) for line in shown if "(" in line] == ["A (agents)", "M (marathons)"]

    def test_the_same_change_is_shown_once(self) -> None:
        diff = "--- /etc/0\n+++ /etc/0\n@@ -0,0 +1 @@\n+line"
        found = report(
            host("h1", Status.PENDING, diff=diff), host("h2", Status.PENDING, diff=diff), host("h3", Status.PENDING)
        )
        shown = [click.unstyle(line) for line in changes.format_changes(found, {"prepare": "Names"}, diffs=True)]
        assert shown == [
            "",
            "Names (prepare)",
            "  apply: file /etc/0 on h1-h2",
            *(f"      {line}" for line in diff.splitlines()),
            "  apply: file /etc/0 on h3",
        ]
        brief = [click.unstyle(line) for line in changes.format_changes(found, {"prepare": "Names"}, diffs=False)]
        assert brief[2:] == ["  apply: file /etc/0 on 3 hosts"]

    def test_resources_that_are_up_to_date_are_not_changes(self) -> None:
        assert list(changes.format_changes(report(host("h1", Status.OK, Status.FAILED)), {}, diffs=True)) == []

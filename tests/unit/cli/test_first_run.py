"""New hosts get one line for each stage. Installed hosts and failures keep their details."""

import io
import re
from contextlib import closing

import pytest

from mesosctl.cli.output.failures import summarize_failure
from mesosctl.cli.output.live import Board, draw_live
from mesosctl.cli.output.run_log import StageLog
from mesosctl.model.report import HostFailure, Result, StageNumbers, Status
from mesosctl.tasks import STAGES
from mesosctl.tasks.purposes import OUTCOME_BY_STAGE
from tests.unit.operations.every_operation import hosts, master, mesosctl

__all__ = ["hosts", "master", "mesosctl"]  # fixtures

NAMES = ["old", "new", "broken"]
FAILURE = HostFailure(cause="resource", message="cannot install a:\nReading lists...\nE: No room\nW: Old key")
STAGE_LINES = ["Stage 1 of 2: installed the software on new", "Stage 2 of 2: set up the Mesos agent on new"]


def play(listener):
    listener.new_hosts_found(frozenset({"new", "broken"}))
    listener.stages_numbered(StageNumbers({"packages": 1, "agents": 2}, total=2))
    for stage, names in (("packages", NAMES), ("agents", ["new"])):
        listener.stage_started(stage, names)
        for name in names:
            listener.result(name, stage, Result(resource="a detail", status=Status.CHANGED))
            listener.host_finished(name, stage, FAILURE if name == "broken" else None)


def strip_times(text):
    return re.sub(r" \([\d.]+ s\)", "", text).strip().splitlines()


def test_a_pipe_has_details_only_of_installed_hosts_and_failures(capsys):
    with closing(StageLog(NAMES)) as log:
        play(log)
    assert strip_times(capsys.readouterr().out) == [
        "Stage 1 of 2: Software (packages)",
        "  broken: failed in the stage packages: cannot install a: E: No room [resource]",
        "  applied: a detail on old",
        "  installed the software on new",
        STAGE_LINES[1],
    ]


@pytest.mark.parametrize("prints_stages", [True, False])
def test_the_lines_outlast_the_live_table(prints_stages):
    board, stream = Board("bootstrap", NAMES, []), io.StringIO()
    with draw_live(board, stream, prints_stages=prints_stages):
        play(board)
    assert strip_times(stream.getvalue()) == (STAGE_LINES if prints_stages else [])


def test_a_stage_without_changes_prints_nothing(capsys):
    with closing(StageLog(NAMES)) as log:
        log.stages_numbered(StageNumbers({"packages": 1, "agents": 2}, total=2))
        log.result("old", "packages", Result(resource="a detail", status=Status.OK))
        log.host_finished("old", "packages", None)
    assert capsys.readouterr().out == ""


def test_bootstrap_tells_the_display_which_hosts_are_new(mesosctl):
    assert "Stage 1 of" in mesosctl("bootstrap -y").out


def test_every_stage_has_words_for_new_hosts():
    assert {stage.name for stage in STAGES} <= OUTCOME_BY_STAGE.keys()


@pytest.mark.parametrize(
    ("message", "line"),
    [
        ("cannot:\nError: \n Problem: a needs b\n(try --skip-broken)", "cannot: Problem: a needs b"),
        ("cannot:\nworking\nno luck\n", "cannot: no luck"),
        ("cannot: no leader\nlog", "cannot: no leader"),
    ],
)
def test_a_failure_in_one_line_has_its_reason(message, line):
    assert summarize_failure(HostFailure(cause="resource", message=message)) == line

"""The tour on the stand-in for Apache Mesos is complete, and the stand-in lacks our additions."""

import pytest

from mesosctl.errors import ExitCode
from tests import strict_mesos
from tests.strict_mesos import program
from tests.strict_mesos.tour import STEPS, WITHOUT_A_CLUSTER
from tests.surface import released


def test_every_command_has_a_step():
    names = {" ".join(line.split()[2:]) for line in released.lines("command")}
    groups = {name.rpartition(" ")[0] for name in names}
    commands = {name for name in names - groups if name.split()[0] not in WITHOUT_A_CLUSTER}
    assert {step.command for step in STEPS} == commands, "add a step to TOUR in tests/strict_mesos/tour.py"


def test_no_step_expects_a_failure():
    assert not [step for step in STEPS if step.code in (ExitCode.FAILED, ExitCode.INTERNAL)]


def test_a_flag_of_the_bundled_agent_stops_the_stand_in(monkeypatch):
    monkeypatch.setattr("sys.argv", ["mesos-agent", "--port=5051", "--no-jsonp"])
    monkeypatch.setattr("os.environ", {"MESOS_work_dir": "/work", "MESOS_volume_retention": "7days"})
    with pytest.raises(SystemExit, match=r": jsonp, volume_retention$"):
        program.check_flags(strict_mesos.interface("agent")["flags"])

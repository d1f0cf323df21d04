"""How many requests the probe of `doctor` and `verify` sends to a slow agent. The clock is simulated."""

from unittest.mock import Mock

from mesosctl.inspection.probes import agent_probes
from mesosctl.inspection.probes.probe_tasks import ProbeTask


def test_an_empty_log_is_read_less_and_less_often(monkeypatch):
    pauses, read_file = [], Mock(return_value=Mock(data=b""))
    monkeypatch.setattr(agent_probes, "time", Mock(monotonic=lambda: sum(pauses), sleep=pauses.append))
    monkeypatch.setattr(agent_probes, "SandboxFiles", lambda *_: Mock(read_file=read_file))
    monkeypatch.setattr(agent_probes, "endpoints", Mock())

    result = agent_probes._check_task_log(Mock(), ProbeTask(Mock(), "S1", running=True), Mock())
    assert (result.verdict, len(read_file.call_args_list)) == (agent_probes.ProbeVerdict.LOG, 21)

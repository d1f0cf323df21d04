"""When the shell code of `doctor` and `verify` takes a unit's restarts for a loop."""

import subprocess

import pytest

from mesosctl.inspection.probes.host_faults import RESTART_LOOPS, read_functions

NOW = 100_000


@pytest.mark.parametrize(
    ("count", "state", "seconds_ago", "is_loop"),
    [
        pytest.param(211, "running", [13, 10, 7, 4, 1], True, id="quick"),
        pytest.param(9, "running", [440, 350, 260, 170, 80], True, id="slow"),
        pytest.param(9, "auto-restart", [], True, id="no journal"),
        pytest.param(9, "running", [], False, id="no journal, and up"),
        pytest.param(4, "auto-restart", [10, 7, 4, 1], False, id="killed a few times"),
        pytest.param(30, "running", [9000, 8000, 700, 20, 1], False, id="elections over time"),
        pytest.param(211, "running", [27, 24, 21, 18, 15], False, id="recovered"),
        pytest.param(0, "running", [13, 10, 7, 4, 1], False, id="repaired and restarted"),
        pytest.param(211, "dead", [13, 10, 7, 4, 1], False, id="stopped"),
    ],
)
def test_only_restarts_that_go_on_are_a_loop(tmp_path, count, state, seconds_ago, is_loop):
    (tmp_path / "manifest").write_text("created /etc/systemd/system/ours.service\n")
    journal = "".join(f"{NOW - ago}.5 host systemd[1]: Scheduled restart job\n" for ago in seconds_ago)
    script = f"""{read_functions().replace("/run/systemd/system", str(tmp_path))}
        state_dir={tmp_path}
        systemctl() {{ printf '%s\\n' NRestarts={count} Id=ours.service SubState={state}; }}
        timeout() {{ printf '{journal}'; }}
        date() {{ echo {NOW}; }}
        {RESTART_LOOPS.function}"""

    assert subprocess.check_output(["sh", "-c", script], text=True).split() == (["ours"] if is_loop else [])

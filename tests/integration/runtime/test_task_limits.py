"""A real agent with the flags that the inventory of `init` gives it."""

from pathlib import Path

import pytest

from tests.helpers.logs import assert_no_traceback
from tests.integration.isolation import ROOT, needs_cgroups, remove_groups
from tests.integration.marathon import alone, site

NOISE = "while sleep 0.05; do printf %0400d 7; done"
SMALL = {"cpus": 0.01, "mem": 16}


@pytest.mark.hosts
@needs_cgroups
def test_memory_and_logs_are_limited_and_running_tasks_survive_the_change(tmp_path: Path) -> None:
    root = f"--cgroups_root={ROOT}"
    try:
        with site(tmp_path, root) as programs, alone(tmp_path, programs, "--disable_ha") as marathon:
            marathon.change("POST", "/v2/apps", {"id": "/earlier", "cmd": NOISE, **SMALL})
            marathon.until_deployed()
            (task,) = marathon.get("/v2/apps/earlier").json["app"]["tasks"]
            programs.kill("agent")
            programs.start_agent(root, "--enforce_container_mem", "--task_log_size=1KB", "--task_log_files=3")

            container = {"name": "noisy", "exec": {"command": {"shell": NOISE}}, "resources": SMALL}
            marathon.change("POST", "/v2/pods", {"id": "/pod", "containers": [container]})
            greedy = {"id": "/greedy", "cmd": "head -c 300m /dev/zero | tail", "backoffSeconds": 600}
            marathon.change("POST", "/v2/apps", greedy | SMALL)
            marathon.until(lambda: marathon.get("/v2/apps/greedy").json["app"].get("lastTaskFailure"))
            failure = marathon.get("/v2/apps/greedy").json["app"]["lastTaskFailure"]
            assert failure["message"].startswith("Memory limit exceeded: Requested: 48MB")

            for sandbox in ("earlier.*/runs/latest", "pod.*/runs/latest/containers/*"):
                marathon.until(lambda sandbox=sandbox: list(tmp_path.glob(f"**/executors/{sandbox}/stdout.2")))
            assert not list(tmp_path.glob("agent/slaves/**/stdout.3"))
            assert [each["id"] for each in marathon.get("/v2/apps/earlier").json["app"]["tasks"]] == [task["id"]]
            assert_no_traceback((tmp_path / "agent.log").read_text())
    finally:
        remove_groups()

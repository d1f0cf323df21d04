"""Today's master protects a volume from an older work folder, also with the agent and Marathon of 0.11.0."""

from __future__ import annotations

import shutil

import pytest

from tests.cluster.labs import code_of
from tests.integration.marathon import alone, site
from tests.integration.resident_app import DATABASE, FLAGS, another

pytestmark = pytest.mark.slow


def test_an_app_waits_for_its_disk_and_then_continues(tmp_path):
    earlier = {"PYTHONPATH": str(code_of("0.11.0", tmp_path)), "PYTHONSAFEPATH": "1"}
    work_dir = tmp_path / "agent"

    def exchange_folder(leaving, arriving):
        programs.kill("agent")
        work_dir.rename(tmp_path / leaving)
        (tmp_path / arriving).rename(work_dir)
        programs.start_agent()

    def find_cause():
        return marathon.get("/v2/diagnoses?id=/db").json["diagnoses"][0].get("cause")

    with site(tmp_path) as programs, alone(tmp_path, programs, *FLAGS) as marathon:
        marathon.kill()
        marathon.start(*FLAGS, **earlier)
        programs.kill("agent")
        programs.prefix = ("env", *(f"{name}={value}" for name, value in earlier.items()))
        programs.start_agent()
        shutil.copytree(work_dir / "meta", tmp_path / "older/meta", symlinks=True)

        marathon.change("POST", "/v2/apps", DATABASE)
        tasks = another(marathon, programs, [])
        marathon.change("PUT", "/v2/apps/db?force=true", {"instances": 0})
        marathon.until_deployed()
        exchange_folder("newer", "older")
        marathon.change("PUT", "/v2/apps/db", {"instances": 1})
        marathon.until(lambda: find_cause() == "volume")
        assert not list(work_dir.glob("volumes/roles/*/*"))

        exchange_folder("older", "newer")
        another(marathon, programs, tasks)

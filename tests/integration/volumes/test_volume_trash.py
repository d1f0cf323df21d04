"""`mesosctl volume` as an operator types it, with a real Marathon, master and agent."""

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

from mesosctl.errors import ExitCode
from tests.helpers.sites.open_inventory import format_open_inventory
from tests.integration.marathon import alone, site
from tests.integration.resident_app import DATABASE, FLAGS, another, reserved, seen


def test_the_data_of_a_destroyed_app_come_back(tmp_path: Path) -> None:
    inventory = tmp_path / "inventory.yaml"

    def mesosctl(line: str, code: ExitCode = ExitCode.OK) -> Any:
        command = [sys.executable, "-m", "mesosctl", *line.split(), "-i", str(inventory), "-o", "json"]
        environment = {**os.environ, "MESOSCTL_STATE": str(tmp_path / "state-of-mesosctl")}
        done = subprocess.run(command, capture_output=True, text=True, env=environment, timeout=120)
        assert done.returncode == code, done.stderr
        return json.loads(done.stdout)

    def destroy() -> None:
        (volume,) = mesosctl("app destroy /db -y")["volumes"]
        assert (volume["app"], volume["state"]) == ("/db", "live")
        marathon.until(lambda: not reserved(programs) and not Path(volume["path"]).exists())

    agent_flags = ("--volume_retention=7days", "--hostname=127.0.0.1")
    with site(tmp_path, *agent_flags) as programs, alone(tmp_path, programs, *FLAGS) as marathon:
        document = {
            "name": "trash",
            "hosts_file": False,
            # No host key is known, so nothing logs in: these commands can do without SSH.
            "hosts": {"h1": {"address": "127.0.0.1", "roles": ["zookeeper", "master", "marathon", "agent"]}},
            "mesos": {"master": {"port": programs.master_port}, "agent": {"port": programs.agent_port}},
            "marathon": {"port": marathon.port},
        }
        inventory.write_text(format_open_inventory(document))
        marathon.change("POST", "/v2/apps", DATABASE)
        tasks = another(marathon, programs, [])
        marathon.until_deployed()

        destroy()
        (entry,) = mesosctl("volume list")["volumes"]
        assert (entry["host"], entry["app"], entry["state"]) == ("h1", "/db", "trashed")
        mesosctl("volume restore /db -y")

        # With a second agent in the inventory, the app has to be taken to its data.
        (tmp_path / "db.json").write_text(json.dumps(DATABASE))
        second_agent = {"h2": {"address": "127.0.0.2", "roles": ["agent"]}}
        inventory.write_text(format_open_inventory({**document, "hosts": {**document["hosts"], **second_agent}}))
        mesosctl(f"app run {tmp_path / 'db.json'} --stable 0")
        inventory.write_text(format_open_inventory(document))
        tasks = another(marathon, programs, tasks)
        assert not marathon.get("/v2/apps/db").json["app"].get("constraints")

        destroy()
        marathon.change("POST", "/v2/apps", DATABASE)
        newer = another(marathon, programs, [])
        marathon.until_deployed()
        assert "in use" in mesosctl("volume restore /db --replace -y", ExitCode.REFUSED)["error"]["message"]
        marathon.change("PUT", "/v2/apps/db", {"instances": 0})
        marathon.until(lambda: not mesosctl("volume list")["volumes"][0]["used_by"])
        mesosctl("volume restore /db --replace -y")
        assert seen(programs) == tasks

        (replaced,) = mesosctl("volume purge --all -n", ExitCode.CHANGES_PENDING)["volumes"]
        assert Path(replaced["path"], "seen").read_text().split() == newer
        mesosctl(f"volume purge {replaced['entry']} -y")
        assert not Path(replaced["path"]).exists()
        assert seen(programs) == tasks

        destroy()
        (entry,) = mesosctl("volume list")["volumes"]
        marathon.change("POST", "/v2/apps", {"id": "/all", "cmd": "exec sleep 1000", "mem": 16, "disk": 1024})
        marathon.until(lambda: marathon.running("/all"))
        assert Path(entry["path"]).exists(), "allocating its space does not delete it"

"""Records what the servers, the other hosts and the control machine remember of a cluster whose members have changed.

README.md says how to run it.
"""

import os
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import yaml
from record import files, save

from mesosctl import lab
from mesosctl.model import Names

NOTES = "var/lib/mesosctl"
REMEMBERED = ("cluster", "record.json", "passwords.json")


def record(site: lab.Lab, folder: Path, output: Path) -> None:
    def run(line: str, inventory: dict[str, Any] | None = None) -> None:
        if inventory:
            common = {"name": "record", "ssh": {"key": "login.key"}}
            (folder / "inventory.yaml").write_text(yaml.safe_dump(common | inventory))
        subprocess.run([sys.executable, "-m", "mesosctl", *line.split()], cwd=folder, check=True)

    def keep(name: str) -> None:
        """Save the inventory, the control machine's folder as `state`, and a folder for each remaining host."""
        copy = folder / name
        shutil.copytree(folder / "state/record", copy / "state", ignore=shutil.ignore_patterns("bundles"))
        shutil.copy(folder / "inventory.yaml", copy)
        for host in ("h1", "h3"):
            (copy / host).mkdir()
            archive = site.exec(host, ["tar", "-cC", f"/{NOTES}", "--ignore-failed-read", *REMEMBERED]).stdout
            subprocess.run(["tar", "-xC", copy / host], input=archive, check=True)
        save(output / f"{name}.json.gz", files(copy))

    shutil.copy(site.key, folder / "login.key")
    h1, h2, h3 = (f"{host.name}={host.address}" for host in site.hosts)
    # This route leaves no room for the names, which the cluster then remembers of h3.
    site.exec("h3", ["ip", "route", "add", Names().network, "dev", "eth0"]).check_returncode()

    run("hosts trust --yes", {"masters": [h1], "zookeepers": [h1, h2], "agents": [h3]})
    run("bootstrap --yes")
    run("start-cluster")
    run("keys rotate")
    run("remove h2 --yes")
    keep("members")

    # Only this form of the inventory gives a host settings of its own.
    first, _, third = (host.address for host in site.hosts)
    server = {"address": first, "roles": ["zookeeper", "master", "marathon"], "zookeeper_id": 1}
    agent = {"address": third, "roles": ["agent"], "ssh": {"address": f"{third}:22"}, "flags": {"gc_delay": "6days"}}
    run("bootstrap --yes", {"hosts": {"h1": server, "h3": agent}})
    keep("described-members")


if __name__ == "__main__":
    folder, output = Path(sys.argv[1]), Path(sys.argv[2])
    folder.mkdir(parents=True)
    os.environ["MESOSCTL_STATE"] = str(folder / "state")
    try:
        record(lab.up("record", 3, lab.ImageKind.BAKED), folder, output)
    finally:
        lab.down("record")

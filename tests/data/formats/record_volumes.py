"""Records what is stored for volumes, and a host's notes after a finalized upgrade.

README.md says how to run it.
"""

import gzip
import json
import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import yaml
from record import files, save
from record_features import DATABASE
from record_toolkit import PASSPHRASE

from mesosctl import lab
from mesosctl.support.polling import wait_until


def record(site: lab.Lab, folder: Path, output: Path) -> None:
    def run(line: str, typed: str = "") -> str:
        command = [sys.executable, "-m", "mesosctl", *line.split()]
        return subprocess.check_output(command, cwd=folder, input=typed, text=True)

    def instance(app: str, **state: Any) -> dict[str, Any]:
        """The app's only instance, once it is in that state."""

        def if_reached() -> dict[str, Any] | None:
            listed = json.loads(run("api /v2/volumes"))["instances"]
            return next((one for one in listed if one["app"] == app and state.items() <= one.items()), None)

        reached = wait_until(if_reached, timeout=300, interval=1)
        assert reached, (app, state)
        return reached

    def step(resident: dict[str, Any], name: str, **call: Any) -> None:
        run(f"api -X POST /v2/volumes/{resident['id']}/{name} --data -", json.dumps(call))

    def keep_progress(name: str, line: str, is_reached: Callable[[dict[str, Any]], object]) -> None:
        """Run a command, and save its progress as an interruption would leave it once an entry `is_reached`."""

        def if_reached() -> bytes | None:
            try:
                stored = (folder / "state/record/.fill-progress").read_bytes()
            except FileNotFoundError:
                return None
            return stored if any(map(is_reached, json.loads(stored).values())) else None

        with subprocess.Popen([sys.executable, "-m", "mesosctl", *line.split()], cwd=folder) as command:
            progress = wait_until(if_reached, timeout=300, interval=0.01)
        assert progress
        assert command.returncode == 0
        (output / name).write_bytes(progress)

    shutil.copy(site.key, folder / "login.key")
    first, second = (f"{host.name}={host.address}" for host in site.hosts)
    inventory = {"name": "record", "masters": [first], "agents": [first, second], "ssh": {"key": "login.key"}}
    (folder / "inventory.yaml").write_text(yaml.safe_dump(inventory))
    run("hosts trust --yes")
    run("bootstrap --yes")
    run("start-cluster")
    for app in ("/reserved", "/switched"):
        run("app run -", yaml.safe_dump(DATABASE | {"id": app, "cmd": "echo row >data/rows && exec sleep 10000"}))

    run("volume export /reserved volume.tar --yes")
    (output / "volume.tar.gz").write_bytes(gzip.compress((folder / "volume.tar").read_bytes(), mtime=0))
    run("backup volumes.backup --volumes --yes --passphrase env:PASSPHRASE")
    restore = (
        "restore volumes.backup --app /reserved --app /switched --replace-volume --yes --passphrase env:PASSPHRASE"
    )
    keep_progress("restore-progress.json", restore, lambda entry: entry["filled"])
    keep_progress("import-progress.json", "volume import /reserved volume.tar --yes", lambda entry: entry["trash"])

    for app in ("/reserved", "/switched"):
        step(instance(app, ready=True), "move", host="")
        step(instance(app, move="reserved"), "hold", reason="the move of its volume")
    stopped = instance("/switched", stopped=True)
    step(stopped, "switch", incarnation=stopped["incarnation"], agentId=stopped["spare"]["agentId"])
    step(stopped, "release", reason="")
    instance("/switched", move="switched", ready=True)
    run("backup moves.backup --passphrase env:PASSPHRASE")
    for name in ("volumes.backup", "moves.backup"):
        shutil.copyfile(folder / name, output / name)

    inventory["mesos"] = {"master": {"flags": {"offer_timeout": "6mins"}}}
    (folder / "inventory.yaml").write_text(yaml.safe_dump(inventory))
    run("upgrade --yes")
    run("upgrade --finalize --yes")
    (folder / "host").mkdir()
    archive = site.exec("h1", ["tar", "-cC", "/", "--exclude=*.tar.gz", "var/lib/mesosctl"]).stdout
    subprocess.run(["tar", "-xC", folder / "host"], input=archive, check=True)
    save(output / "finalized-host.json.gz", files(folder / "host"))


if __name__ == "__main__":
    folder, output = Path(sys.argv[1]), Path(sys.argv[2])
    folder.mkdir(parents=True)
    os.environ |= {"MESOSCTL_STATE": str(folder / "state"), "PASSPHRASE": PASSPHRASE}
    try:
        record(lab.up("record", 2, lab.ImageKind.BAKED), folder, output)
    finally:
        lab.down("record")

"""Records what a host stores about Docker's settings, after a change and during one. README.md says how to run it."""

import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import yaml
from record import files, save

from mesosctl import lab

HOST_FILES = "etc/docker/daemon.json var/lib/mesosctl/docker-* var/lib/mesosctl/manifest"
ADD_SITE_SETTING = """sed -i '1s/{/{"log-driver": "local",/' /etc/docker/daemon.json"""
WATCH_RESTART = f"""
cat >/usr/local/bin/systemctl <<'END'
#!/bin/sh
case "$*" in restart*docker*) (cd / && tar -cf /root/pending.tar {HOST_FILES}) ;; esac
exec /bin/systemctl "$@"
END
chmod +x /usr/local/bin/systemctl
"""
"""Copies the files as an interruption during Docker's next restart would leave them."""


def record(site: lab.Lab, folder: Path, output: Path) -> None:
    def apply(settings: dict[str, Any]) -> None:
        inventory = yaml.safe_load(site.read_inventory())
        inventory["docker"] = {"mirrors": ["https://127.0.0.9:5000"], "live_restore": True, "settings": settings}
        (folder / "inventory.yaml").write_text(yaml.safe_dump(inventory))
        command = [sys.executable, "-m", "mesosctl", "bootstrap", "--yes", "--limit", "prepare,packages"]
        subprocess.run(command, cwd=folder, check=True)

    def run_on_host(script: str) -> bytes:
        done = site.exec("h1", ["sh", "-ec", script])
        done.check_returncode()
        return done.stdout

    def save_archive(name: str, archive: bytes) -> None:
        (folder / name).mkdir()
        subprocess.run(["tar", "-xC", folder / name], input=archive, check=True)
        save(output / f"{name}.json.gz", files(folder / name))

    registries = {"insecure-registries": ["registry.example:5000"]}
    apply(registries)
    run_on_host(ADD_SITE_SETTING)
    apply(registries | {"log-driver": "journald"})
    save_archive("docker-host", run_on_host(f"cd / && tar -c {HOST_FILES}"))

    run_on_host(WATCH_RESTART)
    apply({"log-driver": "json-file", "log-opts": {"max-size": "5m"}})
    save_archive("docker-pending-host", run_on_host("cat /root/pending.tar"))


if __name__ == "__main__":
    folder, output = Path(sys.argv[1]), Path(sys.argv[2])
    folder.mkdir(parents=True)
    os.environ["MESOSCTL_STATE"] = str(folder / "state")
    try:
        record(lab.up("record", 1, lab.ImageKind.BAKED), folder, output)
    finally:
        lab.down("record")

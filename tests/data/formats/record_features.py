"""Records what a cluster stores for users, secrets, jobs, the trash, the ingress, the names and a failed change.

README.md says how to run it.
"""

import ipaddress
import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

import yaml
from record import files, save
from record_toolkit import PASSPHRASE

from mesosctl import lab
from tests.helpers.sites import pebble as pebbles

SECRET = "recorded value"
WEB = {
    "id": "/shop/web",
    "cmd": "exec python3 -m http.server $PORT0",
    "cpus": 0.1,
    "mem": 64,
    "secrets": {"password": {"source": "shop/password"}},
    "env": {"PASSWORD": {"secret": "password"}},
    "portDefinitions": [{"port": 10001, "name": "http", "labels": {"VIP_0": "/shop/web:80"}}],
    "labels": {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "shop.example"},
}
DATABASE = {
    "id": "/shop/db",
    "cmd": "echo row >>data/rows && sleep 10000",
    "cpus": 0.1,
    "mem": 32,
    "container": {"type": "MESOS", "volumes": [{"containerPath": "data", "mode": "RW", "persistent": {"size": 16}}]},
}
JOB = {
    "id": "shop.dump",
    "run": {"cmd": "echo dumped", "cpus": 0.1, "mem": 32},
    "schedules": [{"id": "nightly", "cron": "30 2 * * *", "timezone": "Europe/Berlin"}],
}
HOST_FILES = (
    "var/lib/mesos-ingress",
    "var/lib/mesos-names",
    "var/lib/mesos/agent/volumes/trash",
    "var/lib/mesosctl",
    "usr/local/etc/mesos/marathon-logins.json",
    "usr/local/etc/mesos/users.json",
)


def record(site: lab.Lab, pebble: pebbles.Pebble, folder: Path, output: Path) -> None:
    def run(line: str, typed: str = "") -> None:
        command = [sys.executable, "-m", "mesosctl", *line.split()]
        subprocess.run(command, cwd=folder, input=typed, text=True, check=True)

    def wait_on_host(condition: str) -> None:
        deadline = time.monotonic() + 300
        while site.exec("h1", ["sh", "-c", condition]).returncode:
            assert time.monotonic() < deadline, condition
            time.sleep(1)

    address = site.hosts[0].address
    pebble.resolve("shop.example", address)
    shutil.copy(site.key, folder / "login.key")
    (folder / "acme.pem").write_text(pebble.https_authority)
    run(f"init --name record --key login.key h1={address}")
    inventory = yaml.safe_load((folder / "inventory.yaml").read_text())
    inventory["ingress"] = {"acme": {"accept_terms": True, "directory": pebble.directory, "ca": "acme.pem"}}
    (folder / "inventory.yaml").write_text(yaml.safe_dump(inventory))
    run("hosts trust --yes")
    run("bootstrap --yes")
    run("start-cluster")

    run("user add shop-ci --level deploy --group /shop")
    run("user add support --level read")
    run("user remove support --yes")
    run("secret set shop/password", SECRET)
    run("app run -", yaml.safe_dump(WEB))
    run("app run -", yaml.safe_dump(DATABASE))
    wait_on_host("grep -rq row /var/lib/mesos/agent/volumes/roles")
    run("app destroy /shop/db --yes")
    run("job apply -", yaml.safe_dump(JOB))
    run("job run shop.dump")
    wait_on_host("ls /var/lib/mesos/agent/volumes/trash/*.kept")
    wait_on_host("grep -q CERTIFICATE /var/lib/mesos-ingress/acme/shop.example.json")
    wait_on_host("grep -q shop /var/lib/mesos-names/names.json")

    run("backup features.backup --passphrase env:PASSPHRASE")
    shutil.copyfile(folder / "features.backup", output / "features.backup")
    (folder / "host").mkdir()
    archive = site.exec("h1", ["tar", "-cC", "/", "--exclude=*.tar.gz", *HOST_FILES]).stdout
    subprocess.run(["tar", "-xC", folder / "host"], input=archive, check=True)
    save(output / "features-host.json.gz", files(folder / "host"))


def record_baseline(site: lab.Lab, folder: Path, output: Path) -> None:
    """Apply a setting with which the agent does not start, so that the server keeps the change's baseline."""
    inventory = yaml.safe_load((folder / "inventory.yaml").read_text())
    inventory["mesos"] = {"agent": {"flags": {"docker_config": "file:///nowhere"}}}
    (folder / "inventory.yaml").write_text(yaml.safe_dump(inventory))
    failed = subprocess.run([sys.executable, "-m", "mesosctl", "bootstrap", "--yes"], cwd=folder, check=False)
    assert failed.returncode == 1

    stored = site.exec("h1", ["cat", "/var/lib/mesosctl/baseline.json"])
    stored.check_returncode()
    (output / "baseline.json").write_bytes(stored.stdout)


if __name__ == "__main__":
    folder, output = Path(sys.argv[1]), Path(sys.argv[2])
    folder.mkdir(parents=True)
    os.environ |= {"MESOSCTL_STATE": str(folder / "state"), "PASSPHRASE": PASSPHRASE}
    try:
        site = lab.up("record", 1, lab.ImageKind.BAKED)
        gateway = ipaddress.ip_network(f"{site.hosts[0].address}/24", strict=False)[1]
        with pebbles.running(folder, 80, str(gateway)) as pebble:
            record(site, pebble, folder, output)
            record_baseline(site, folder, output)
    finally:
        lab.down("record")

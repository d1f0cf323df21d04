"""Records what a release stores on hosts and on the control machine. README.md says how to run it."""

import gzip
import hashlib
import os
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import msgspec
import yaml

from mesosctl import __version__, lab
from mesosctl.distribution.offline import contents, requirements

PASSPHRASE = "for tests only"
BEFORE = """
dpkg --remove libzookeeper-java
mkdir -p /etc/selinux /usr/local/etc/mesos
echo old.example >/usr/local/etc/mesos/masters
echo SELINUX=enforcing >/etc/selinux/config
printf 'tries = 3' >/etc/wgetrc
echo 'tries = 4' >/root/.wgetrc && chmod 644 /root/.wgetrc
echo 'export EDITOR=ed' >/etc/profile.d/proxy.sh
"""
"""Gives the host a reason for every kind of line in its manifest."""
HOST_FILES = ("var/lib/mesosctl", "etc/selinux/config", "etc/wgetrc", "root/.wgetrc", "etc/profile.d/proxy.sh")


def record_cluster(folder: Path, output: Path) -> None:
    """A secured cluster with an app, an upgrade that can be rolled back, and a restart that is due."""
    from record import files, save

    from mesosctl.inventory.load import read
    from mesosctl.security import vault

    os.environ |= {"MESOSCTL_STATE": str(folder / "state"), "PASSPHRASE": PASSPHRASE}
    site = lab.up("record", 1, lab.ImageKind.BAKED)
    inventory = yaml.safe_load(site.read_inventory())
    del inventory["hosts"]["h1"]["host_keys"]  # so that they are in the state's known_hosts
    shutil.copy(site.key, folder / "login.key")
    (folder / "proxy-password").touch(0o600)
    (folder / "proxy-password").write_text("secret")
    (folder / "app.yaml").write_text("{id: /web, cmd: sleep 10000, cpus: 0.1, mem: 32, instances: 2}")

    def run(line: str, **changes: Any) -> None:
        if changes:
            inventory.update(changes)
            (folder / "inventory.yaml").write_text(yaml.safe_dump(inventory))
        subprocess.run([sys.executable, "-m", "mesosctl", *line.split()], cwd=folder, check=True)

    site.exec("h1", ["sh", "-ec", BEFORE]).check_returncode()
    run("hosts trust --yes", ssh={"key": "login.key"}, selinux="disabled")
    run("bootstrap --yes")
    run("start-cluster")
    run("keys rotate")
    run(
        "proxy set --yes --accept proxy-unreachable",
        proxy={"http": "http://127.0.0.1:9", "username": "anna", "password": "file:proxy-password"},
    )
    run("app run app.yaml")
    state = folder / "state/record"
    login = f"operator:{(state / 'operator-password').read_text().strip()}"
    weights = ["-X", "PUT", "-d", '[{"role": "store", "weight": 2.5}]', f"https://{site.hosts[0].address}:5050/weights"]
    subprocess.run(["curl", "-fsS", "--noproxy", "*", "--cacert", state / "ca.pem", "-u", login, *weights], check=True)
    run("backup cluster.backup --passphrase env:PASSPHRASE")
    run("state export state.export --passphrase env:PASSPHRASE")
    for name in ("cluster.backup", "state.export"):
        shutil.copyfile(folder / name, output / name)
    shutil.rmtree(state / "bundles")  # a cache, and large
    save(output / "state.json.gz", files(state))

    run("upgrade --yes", mesos={"master": {"flags": {"offer_timeout": "5mins"}}})
    run("bootstrap --yes --limit configure", mesos={"master": {"flags": {"offer_timeout": "6mins"}}})
    (folder / "host").mkdir()
    archive = site.exec("h1", ["tar", "-cC", "/", *HOST_FILES]).stdout
    subprocess.run(["tar", "-xC", folder / "host"], input=archive, check=True)
    save(output / "host.json.gz", files(folder / "host"))

    cluster = read(folder / "inventory.yaml").cluster
    assert cluster
    vault.advance_rotation(cluster)
    (output / "rotating-secrets.json.gz").write_bytes(gzip.compress((state / "secrets.json").read_bytes(), mtime=0))


def record_bundle(folder: Path, output: Path, system_name: str) -> None:
    """A bundle with every kind of member. Each member holds its own name in place of a package or an image."""
    system = msgspec.structs.replace(requirements.parse_system(system_name, "x86_64"), components={"socat": ("a",)})
    format, index, package = (2, "index.tar", "a-1.rpm") if "rocky" in system_name else (1, "Packages", "a_1_all.deb")
    runtime = contents.BundledRuntime("runtime/a.tar.gz", __version__, "python3", (3, 11), "x86_64", system.libc)
    image = contents.BundledImage("web:1", "images/web.tar.gz", "2026 [layer]")
    tarball = f"tarballs/{hashlib.sha256(b'zookeeper').hexdigest()}"
    members = {}
    for name in (f"{system.folder}/{index}", f"{system.folder}/{package}", runtime.file, image.file, tarball):
        members[name] = folder / str(len(members))
        members[name].write_text(name)
    manifest = contents.BundleManifest(
        "2026-05-04 10:30 UTC", __version__, "record", (system,), (runtime,), (image,), format=format
    )
    path = contents.write(folder / "bundle.tar", manifest, members).path
    (output / f"bundle-{format}.tar.gz").write_bytes(gzip.compress(path.read_bytes(), mtime=0))


if __name__ == "__main__":
    kind, folder, output = sys.argv[1], Path(sys.argv[2]), Path(sys.argv[3])
    folder.mkdir(parents=True)
    if kind == "cluster":
        try:
            record_cluster(folder, output)
        finally:
            lab.down("record")
    else:
        record_bundle(folder, output, kind)

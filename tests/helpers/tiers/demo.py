"""The parts of `make demo` that no command of mesosctl does.

python -m tests.helpers.tiers.demo up LAB      # five hosts behind a proxy, and LAB.yaml
python -m tests.helpers.tiers.demo show LAB    # sees nginx answer, and says where to look
python -m tests.helpers.tiers.demo down LAB
"""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
import time
import urllib.error
import urllib.request
from collections.abc import Sequence
from pathlib import Path

from mesosctl import lab
from mesosctl.errors import MesosctlError
from mesosctl.inventory.load import read
from mesosctl.lab.state import lab_state
from mesosctl.model.private_files import write_private
from mesosctl.model.state import ClusterState
from mesosctl.model.vault import OPERATOR
from tests.helpers.sites import lab_proxy

ROOT = Path(__file__).parents[3]
APP = ROOT / "examples" / "nginx.json"
PATIENCE = 60.0
"""Seconds until nginx must answer."""


def read_readme_inventory() -> str:
    """Return the README's inventory, with the line for a proxy."""
    return "".join(re.findall(r"^```yaml\n(.*?)^```", (ROOT / "README.md").read_text(), re.MULTILINE | re.DOTALL))


def readme_inventory(addresses: Sequence[str], proxy: str) -> str:
    """The README's inventory with other addresses, those of the three servers first, and another value of `proxy`."""
    text = read_readme_inventory()
    example = re.compile(r"\b\d+\.\d+\.\d+\.\d+")
    real = dict(zip(dict.fromkeys(example.findall(text)), addresses, strict=True))
    return example.sub(lambda match: real[match[0]], text).replace("http://proxy.example.com:8080/", proxy)


def up(name: str) -> None:
    """Can be repeated: the hosts and the cluster stay, and get a new proxy."""
    hosts = lab.up(name, 5, progress=lambda text: print(f"lab: {text}", file=sys.stderr))
    lab_proxy.cut_off(hosts)
    lab_proxy.stop(_proxy_folder(name))
    proxy = lab_proxy.start(hosts.hosts[0].address, _proxy_folder(name))
    inventory = Path(f"{name}.yaml")
    cluster = read(inventory).cluster
    password = proxy.folder / "password"
    write_private(password, proxy.password)
    # `proxy set` cannot edit a YAML anchor, so the address is written twice.
    addresses = f"http: '{proxy.address}', https: '{proxy.address}'"
    login = f"{{{addresses}, username: {lab_proxy.USER}, password: 'file:{password}'}}"
    text = readme_inventory([host.address for host in hosts.hosts], login) + f"ssh: {{key: '{hosts.key}'}}\n"
    inventory.write_text(f"name: {cluster.name}\n{text}" if cluster else text)


def show(name: str) -> None:
    inventory = f"{name}.yaml"
    cluster = read(Path(inventory)).cluster
    assert cluster, "the demo is not up"
    status = json.loads(_output_of("status", inventory, "--output", "json"))
    task = json.loads(_output_of("api", "-i", inventory, "/v2/apps/nginx/tasks"))["tasks"][0]
    nginx = f"http://{task['host']}:{task['ports'][0]}"
    title = get(nginx).partition("<title>")[2].partition("</title>")[0]
    print(f"\nnginx:       {nginx}  ({title})")
    print(f"The master:  {status['masters']['address']}\nMarathon:    {status['marathon']['address']}")
    print(f"Log in as {OPERATOR}, with the password in {ClusterState(cluster.state_dir).password}")


def down(name: str) -> None:
    """The cluster's state goes too: the next demo has the same addresses, but other host keys."""
    inventory = Path(f"{name}.yaml")
    cluster = read(inventory, require_secrets=False).cluster
    # Whoever has pointed the file at other hosts still needs its passwords.
    is_of_the_lab = cluster is not None and all(host.ssh.key == lab_state(name).key for host in cluster.hosts)
    lab_proxy.stop(_proxy_folder(name))
    print(f"removed the lab {name}" if lab.down(name) else f"there is no lab {name}")
    if cluster and is_of_the_lab:
        shutil.rmtree(cluster.state_dir, ignore_errors=True)
        inventory.unlink()


def _proxy_folder(name: str) -> Path:
    return lab_state(name).directory / "proxy"


def _output_of(*arguments: str) -> str:
    return subprocess.check_output([sys.executable, "-m", "mesosctl", *arguments], text=True)


def get(url: str) -> str:
    """What a server answers, once it does: nginx may not listen yet when its container runs."""
    deadline = time.monotonic() + PATIENCE
    while True:
        try:
            with urllib.request.urlopen(url, timeout=5) as answer:
                body: bytes = answer.read()
                return body.decode()
        except (urllib.error.URLError, OSError):
            if time.monotonic() > deadline:
                raise
            time.sleep(0.5)


if __name__ == "__main__":
    try:
        {"up": up, "show": show, "down": down}[sys.argv[1]](sys.argv[2])
    except MesosctlError as error:
        sys.exit(str(error))

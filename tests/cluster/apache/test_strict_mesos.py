"""Every command works or refuses beforehand on masters and agents that have only what Apache's have."""

import os
import shlex
import subprocess
from pathlib import Path

import yaml

from mesosctl.errors import ExitCode
from mesosctl.lab import Lab
from tests import strict_mesos
from tests.cluster.conftest import Cluster
from tests.cluster.labs import cluster_on, further_addresses
from tests.helpers import forked
from tests.helpers.recordings import recorded
from tests.strict_mesos.tour import STEPS, Step

SMALL = {"cpus": 0.1, "mem": 32}
VOLUME = {"containerPath": "data", "mode": "RW", "persistent": {"size": 16}}
DEFINITIONS = {
    "web": {"id": "/web", "cmd": "echo $((6 * 7)) served; exec sleep 10000", **SMALL},
    "db": {
        "id": "/db",
        "cmd": "echo row >>data/rows; exec sleep 10000",
        "container": {"type": "MESOS", "volumes": [VOLUME]},
        **SMALL,
    },
    "unplaceable": {"id": "/unplaceable", "cmd": "true", **SMALL, "mem": 10**7},
    "job": {"id": "dump", "run": {"cmd": "echo $((6 * 7)) dumped", **SMALL}},
}
PROCESSES = "pgrep -xf 'sleep 10000'; systemctl show -p MainPID zookeeper mesos-master mesos-agent marathon"


def prepare(cluster: Cluster, folder: Path, second: str) -> None:
    """Write the files that the tour reads."""
    marathon = {"secrets": True, "flags": {"mesos_role": "marathon"}}
    cluster.edit(lambda document: document.update(distribution="preinstalled", secure=True, marathon=marathon))
    two = yaml.safe_load(cluster.inventory.read_text())
    two["hosts"]["h2"] = {"address": second, "roles": ["agent"]}
    for name, content in {**DEFINITIONS, "two": two}.items():
        (folder / f"{name}.yaml").write_text(yaml.safe_dump(content))
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / "colleague"], check=True)


def mistake(cluster: Cluster, step: Step, values: dict[str, str]) -> str:
    """Take a step. Returns what is wrong with its result, "" if nothing is."""
    folder, line = cluster.inventory.parent, step.command + step.arguments.format(**values)
    environment = os.environ | {"PASSPHRASE": recorded.PASSPHRASE, "HOME": str(folder)}
    before = cluster.sh("h1", PROCESSES) if step.code == ExitCode.REFUSED else None
    done = forked.mesosctl(shlex.split(line), folder, environment, stdin=line)
    code, printed = done.returncode, done.stdout + done.stderr
    if code != step.code or step.prints not in printed:
        return f"expected {step}, but it ended with {code}:\n{printed}"
    if before and cluster.sh("h1", PROCESSES) != before:
        return f"mesosctl {line} stopped a task or a service before it refused"
    return ""


def test_every_command_works_or_refuses_beforehand(used_host: Lab, tmp_path: Path) -> None:
    cluster = cluster_on(used_host, {"h1": "zookeeper master marathon agent"}, tmp_path / "inventory.yaml")
    with strict_mesos.installed(used_host, "h1", tmp_path / "bundles"), further_addresses(used_host) as (second, third):
        prepare(cluster, tmp_path, second)
        values = {"address": cluster.entry("h1"), "third": third, "lab": used_host.name, "key": str(used_host.key)}
        mistakes = [found for step in STEPS if (found := mistake(cluster, step, values))]
        refused = set(cluster.sh("h1", f"cat {strict_mesos.REFUSED}").splitlines())

    mistakes += [f"Apache Mesos lacks the route: {route}" for route in refused - strict_mesos.PROBED]
    assert not mistakes, "\n".join(mistakes)
    assert refused, "the stand-in has answered our own routes"

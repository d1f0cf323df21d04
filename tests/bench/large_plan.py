"""What the real `plan` of a large cluster costs the control machine: `python -m tests.bench.large_plan [HOSTS…]`.

The inventory is the secured one that `init` writes. The hosts are simulated behind real SSH, at 50 ms of round trip.
"""

import json
import sys
import tempfile
from collections.abc import Sequence
from ipaddress import IPv4Network
from pathlib import Path

import yaml

from mesosctl.errors import ExitCode
from tests.bench.fake_ssh_hosts import serving
from tests.bench.measure import Sample, measure
from tests.bench.targets import address

CASES = {"nothing differs": "ok", "everything differs": "pending create"}
"""What the hosts report for each resource."""
TRAFFIC_FILE = "traffic.json"
HOST_NETWORK = IPv4Network("198.18.0.0/16")
"""Reserved for benchmarks. Nothing connects to it."""
LATENCY = 0.05
LIMIT = 3600.0


def sample(folder: Path, hosts: int, result: str) -> Sample:
    """Measure one `plan`. Raises RuntimeError if it fails."""
    file = folder / "inventory.yaml"
    with serving(folder, latency=LATENCY, result=result) as crowd:
        members = [f"h{number}={address(number)}" for number in range(1, hosts + 1)]
        _mesosctl(folder, ["init", "--name", "bench", "--output", str(file), *members], ExitCode.OK)
        document = yaml.safe_load(file.read_text())
        document["ssh"].update(user="root", port=crowd.port, key=str(crowd.key))
        for number, host in enumerate(document["hosts"].values(), 1):
            # Hosts cannot reach each other on loopback, so `plan` would refuse that as their address.
            host["address"] = str(HOST_NETWORK[number])
            host["ssh"] = {"address": address(number)}
            host["host_keys"] = [crowd.host_key]
        file.write_text(yaml.safe_dump(document, sort_keys=False))
        return _mesosctl(folder, ["plan", str(file)], ExitCode.OK if result == "ok" else ExitCode.CHANGES_PENDING)


def _mesosctl(folder: Path, arguments: Sequence[str], expected: ExitCode) -> Sample:
    log = folder / "log"
    command = [sys.executable, "-m", "tests.bench.ssh_traffic", str(folder / TRAFFIC_FILE), *arguments]
    cost = measure(command, log, timeout=LIMIT, env={"MESOSCTL_STATE": str(folder / "state")})
    if cost.status != expected:
        raise RuntimeError(f"{arguments[0]} ended with {cost.status}\n{log.read_text()[-2000:]}")
    return cost


def main(sizes: Sequence[str]) -> None:
    for hosts in map(int, sizes or ["100", "1000"]):
        for case, result in CASES.items():
            with tempfile.TemporaryDirectory(prefix="bench-") as folder:
                cost = sample(Path(folder, "crowd"), hosts, result)
                traffic = json.loads(Path(folder, "crowd", TRAFFIC_FILE).read_text())

            sent = sum(counts["sent"] for counts in traffic.values()) / hosts
            print(
                f"{hosts} hosts, {case}: {cost.wall:.1f} s, {cost.cpu:.1f} s of CPU, {cost.memory / 1e6:.0f} MB,"
                f" {sent / 1000:.0f} KB sent to each host"
            )


if __name__ == "__main__":
    main(sys.argv[1:])

"""What commands cost that contact no host."""

import sys
from pathlib import Path

from tests.bench.measure import measure
from tests.helpers.sites.open_inventory import format_open_inventory
from tests.helpers.tiers.demo import read_readme_inventory

ROUNDS = 7


def samples(folder: Path) -> dict[str, list[float]]:
    """CPU seconds of each command, several times."""
    folder.mkdir()
    program = str(Path(sys.executable).with_name("mesosctl"))
    file = folder / "inventory.yaml"
    file.write_text(inventory(5))
    readme = folder / "readme.yaml"
    readme.write_text(read_readme_inventory())
    commands = {
        "mesosctl --help": [program, "--help"],
        "mesosctl validate, five hosts": [program, "validate", str(file)],
        "mesosctl validate, the README's": [program, "validate", str(readme)],
        # --force: over what the round before has written
        "mesosctl render, five hosts": [program, "render", str(folder / "out"), "--force", "-i", str(file)],
    }
    found: dict[str, list[float]] = {}
    for name, command in commands.items():
        for _ in range(ROUNDS):
            sample = measure(command, folder / "log", timeout=60)
            if sample.status != 0:
                raise RuntimeError(f"{name} ended with {sample.status}\n{(folder / 'log').read_text()[-2000:]}")
            found.setdefault(name, []).append(sample.cpu)
    return found


def inventory(hosts: int) -> str:
    """A cluster without passwords and TLS, of any size: three servers, the rest agents."""
    lines = ["name: bench", "hosts:"]
    for number in range(1, hosts + 1):
        server = number <= 3
        lines += [
            f"  h{number}:",
            f"    address: 10.{number >> 16}.{number >> 8 & 255}.{number & 255}",
            f"    roles: [{'zookeeper, master, marathon' if server else 'agent'}]",
            *([f"    zookeeper_id: {number}"] if server else []),
        ]
    return "\n".join(lines) + "\n" + format_open_inventory({})

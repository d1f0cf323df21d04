"""mesosctl with each of its SSH clients, beside a loop over `ssh`, on the same targets with the same payload.

All contenders take turns within a round, and ratios are taken within a round. It judges nothing.

Each client is compared with a loop that uses the same key exchange. The default of OpenSSH 9 is post-quantum, and costs
both sides several times the CPU of Paramiko's Curve25519.
"""

import argparse
import compileall
import shutil
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from statistics import median

from tests.bench import compared_tools, report
from tests.bench.__main__ import one_round
from tests.bench.compared_tools import Contender
from tests.bench.targets import Targets, inventory, is_possible

CHECKOUT = Path(__file__).parents[2]
LOOPS = {
    "default": compared_tools.ssh_loop,
    "paramiko": compared_tools.ssh_loop,
    "openssh": compared_tools.ssh_loop_by_default,
}
"""The loop to compare with, for each value of the inventory's key `ssh.client`. With `default`, the key is left out."""
HEAD = (
    "| first / second run | s | times the loop with the same key exchange | CPU of the client, s |\n|---|---|---|---|"
)

Rounds = list[tuple[report.Measured, report.Measured]]
"""The first and the second run of each round."""


def prepare_mesosctl(name: str, client: str, checkout: Path, targets: Targets, folder: Path) -> Contender:
    """Return a contender that runs a compiled copy of a checkout, as pip would leave it."""
    for package in ("mesosctl", "tests"):
        shutil.copytree(checkout / package, folder / package, ignore=shutil.ignore_patterns("unit"))
    compileall.compile_dir(folder, quiet=1)

    hosts = targets.list
    text = inventory([host.name for host in hosts], hosts[0].port, [host.host_key for host in hosts], targets.key)
    if client != "default":
        text = text.replace("\nssh:\n", f"\nssh:\n  client: {client}\n")
    (folder / "inventory.yaml").write_text(text)

    command = [sys.executable, "-P", "-m", "tests.bench.client", str(folder / "inventory.yaml")]
    return Contender(name, command, {"MESOSCTL_STATE": str(folder / "state"), "PYTHONPATH": str(folder)})


def measure_in_turns(contenders: Sequence[Contender], targets: Targets, rounds: int, log: Path) -> list[Rounds]:
    """Return the samples of each contender. Each round begins with another contender."""
    samples: list[Rounds] = [[] for _ in contenders]
    for number in range(rounds):
        for turn in range(len(contenders)):
            index = (number + turn) % len(contenders)
            samples[index].append(one_round(contenders[index], targets.list, log))
    return samples


def format_row(name: str, samples: Rounds, loop_samples: Rounds) -> str:
    """Return the medians of one contender as a line of a Markdown table."""
    walls, ratios, cpus = [], [], []
    for run in (0, 1):
        own, loop = [sample[run] for sample in samples], [sample[run] for sample in loop_samples]
        walls.append(median(sample.wall for sample in own))
        ratios.append(median(sample.wall / floor.wall for sample, floor in zip(own, loop, strict=True)))
        cpus.append(median(sample.cpu for sample in own))
    cells = (f"{first:.2f} / {second:.2f}" for first, second in (walls, ratios, cpus))
    return f"| {name} | {' | '.join(cells)} |"


def main(arguments: Sequence[str] | None = None) -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.ssh_clients", description=__doc__)
    parser.add_argument("--hosts", type=int, default=50, help="(default: 50)")
    parser.add_argument("--rounds", type=int, default=5, help="(default: 5)")
    parser.add_argument("--clients", nargs="+", choices=list(LOOPS), default=["default", "openssh"])
    parser.add_argument("--before", type=Path, metavar="FOLDER", help="also measure this checkout's clients")
    options = parser.parse_args(arguments)
    if not is_possible():
        parser.error("the targets need root and mount namespaces (unshare --mount)")

    variants = [(f"mesosctl, {client} client", client, CHECKOUT) for client in options.clients]
    if options.before:
        variants += [(f"{options.before}, {client} client", client, options.before) for client in options.clients]

    with (
        tempfile.TemporaryDirectory(prefix="bench-", dir="/tmp") as name,
        Targets(Path(name), options.hosts) as targets,
    ):
        folder = Path(name)
        loops = list(dict.fromkeys(LOOPS[client] for client in options.clients))
        contenders = [prepare_loop(targets, targets.list, folder, folder) for prepare_loop in loops]
        for number, variant in enumerate(variants):
            contenders.append(prepare_mesosctl(*variant, targets, folder / f"mesosctl-{number}"))
        samples = measure_in_turns(contenders, targets, options.rounds, folder / "log")

    print(HEAD)
    floors = [*loops, *(LOOPS[client] for _, client, _ in variants)]
    for contender, own_samples, floor in zip(contenders, samples, floors, strict=True):
        print(format_row(contender.name, own_samples, samples[loops.index(floor)]))


if __name__ == "__main__":
    main()

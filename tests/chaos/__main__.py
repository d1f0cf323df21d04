"""Breaks a cluster in many ways while it works, and prints what that did: `python -m tests.chaos [FAULT…]`.

README.md lists what it ends with.
"""

import argparse
import json
import os
import platform
import shutil
import signal
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import asdict
from enum import IntEnum
from pathlib import Path
from types import FrameType

from mesosctl import lab
from mesosctl.lab import ImageKind, Lab
from mesosctl.model.state import state_home
from tests.bench.report import cores
from tests.chaos.faults import AGENT_FOLDER, DISK_AGENT, FAULTS, Fault, Site, small_disk
from tests.chaos.measure import marathon, one_round
from tests.chaos.report import Round, table
from tests.chaos.steps import TROUBLE, say, step
from tests.cluster.campaign import AGENTS, MASTERS
from tests.cluster.conftest import Cluster


class End(IntEnum):
    """What the program ends with."""

    GOOD = 0
    HARM = 1
    """A fault did lasting harm."""
    TROUBLE = 2
    """Not all faults could be measured, or the arguments are wrong."""
    STOPPED = 130
    """By Ctrl-C, or another signal that asks a program to end."""


def main() -> End:
    options = _options()
    on_signals(signal.default_int_handler)
    rounds: list[Round] = []
    end = End.GOOD
    try:
        for fault in options.faults:
            fault.needs()
        with hosts(options.name, options.keep) as made:
            for found in measure(made, options.faults):
                rounds.append(found)
                print(table([found]), flush=True)
                if options.json:
                    save(options.json, rounds)
    except KeyboardInterrupt:
        say("stopped")
        end = End.STOPPED
    except TROUBLE as error:
        say(f"error: {error}")
        end = End.TROUBLE
    if rounds:
        print(f"\n{table(rounds)}")
    for each in rounds:
        for what, which in (("ran twice", each.twice), ("lost", each.lost), ("by a deposed leader", each.deposed)):
            if which:
                print(f"{each.fault}: {what}: {', '.join(which)}")
    return end or (End.GOOD if all(each.good for each in rounds) else End.HARM)


def on_signals(handler: Callable[[int, FrameType | None], object] | signal.Handlers) -> None:
    """What becomes of the program when it is asked to end. One that it was started to ignore, it ignores (nohup)."""
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) is not signal.SIG_IGN:
            signal.signal(number, handler)


def _options() -> argparse.Namespace:
    names = [fault.name for fault in FAULTS]
    parser = argparse.ArgumentParser(prog="python -m tests.chaos", description=__doc__)
    parser.add_argument("faults", nargs="*", metavar="FAULT", help=f"{', '.join(names)}; all, where none is named")
    parser.add_argument("--name", default="chaos", help="of the lab (default: %(default)s)")
    parser.add_argument("--keep", action="store_true", help="leave the hosts as they are; the next run uses them")
    parser.add_argument("--json", type=Path, help="write the figures to this file, too")
    options = parser.parse_args()
    if unknown := set(options.faults) - set(names):
        parser.error(f"unknown fault {min(unknown)}; choose from: {', '.join(names)}")
    if options.json and not options.json.absolute().parent.is_dir():
        parser.error(f"there is no folder {options.json.parent} for the figures")
    options.faults = [fault for fault in FAULTS if fault.name in options.faults or not options.faults]
    return options


@contextmanager
def hosts(name: str, keep: bool, count: int = len(MASTERS) + len(AGENTS)) -> Iterator[Lab]:
    """The lab of that name. One that is made now goes away at the end, with all that was kept of it, unless it is to
    stay."""
    there = name in [each.name for each in lab.list_labs()]
    state = state_home() / name
    old = state.exists()
    try:
        yield lab.up(name, count, ImageKind.BAKED, say)
    finally:
        if not there and not keep:
            on_signals(signal.SIG_IGN)  # a second Ctrl-C would leave a part of them
            say("removing the hosts …")
            lab.down(name)
            if not old:
                shutil.rmtree(state, ignore_errors=True)


def measure(made: Lab, faults: Sequence[Fault]) -> Iterator[Round]:
    """Ends early when the cluster does not become green. Raises MesosctlError that says what could not be done."""
    with step("bootstrap"):
        site = bring_up(made)
    for fault in faults:
        with step(fault.name):
            found = one_round(site, fault)
        yield found
        if found.green is None:
            say(f"the cluster is not green, and other faults are left out:\n{site.cluster.status_text()}")
            break


def bring_up(made: Lab) -> Site:
    """A green cluster on the hosts."""
    cluster = Cluster(made, made.state.inventory)
    cluster.turn_off_defaults()
    cluster.edit(lambda inventory: inventory.setdefault("mesos", {}).update(quick_detection=True))
    cluster.mesosctl("bootstrap", "--yes")
    small_disk(cluster, DISK_AGENT, "mesos-agent", AGENT_FOLDER)
    cluster.mesosctl("start-cluster")
    return Site(cluster, marathon(cluster))


def save(path: Path, rounds: list[Round]) -> None:
    machine = f"{platform.machine()}, {cores()} cores, {platform.platform()}"
    document = {"machine": machine, "load": os.getloadavg()[2], "rounds": [asdict(each) for each in rounds]}
    path.write_text(json.dumps(document, indent=1) + "\n")


if __name__ == "__main__":
    sys.exit(main())

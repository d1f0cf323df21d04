"""What commands cost by the number of hosts: `render`, and `plan` until it connects to the first host.

The peer reads the same inventory with PyYAML, renders seven small templates a host with Jinja, and writes each to a
file: the least that a program of this kind does. They take turns.
"""

import os
import sys
import tempfile
from pathlib import Path
from unittest.mock import patch

from tests.bench.measure import Sample, measure
from tests.bench.startup import inventory

FILES = 7
"""As many as `render` writes for an agent."""
LIMIT = 3600.0


def sample(folder: Path, hosts: int) -> dict[str, Sample]:
    """What each needs for a cluster of so many hosts."""
    file = folder / f"{hosts}.yaml"
    file.write_text(inventory(hosts))
    program = str(Path(sys.executable).with_name("mesosctl"))
    own = [sys.executable, "-m", "tests.bench.growth"]
    commands = {
        "render": [program, "render", str(folder / f"render-{hosts}"), "-i", str(file)],
        "loop": [*own, "loop", str(file), str(folder / f"loop-{hosts}")],
        "plan": [*own, "plan", str(file)],
    }
    found = {}
    for name, command in commands.items():
        found[name] = measure(command, folder / "log", timeout=LIMIT, env={"XDG_STATE_HOME": str(folder / "state")})
        if found[name].status != 0:
            raise RuntimeError(f"{name} ended with {found[name].status}\n{(folder / 'log').read_text()[-2000:]}")
    return found


def loop(file: str, folder: str) -> None:
    """The peer."""
    import jinja2
    import yaml

    with open(file) as stream:
        hosts = yaml.load(stream, yaml.CSafeLoader)["hosts"]
    template = jinja2.Template("{% for n in range(10) %}export NAME_{{ n }}={{ name }}:{{ address }}\n{% endfor %}")
    for name, host in hosts.items():
        os.makedirs(f"{folder}/{name}/etc")
        for number in range(FILES):
            Path(f"{folder}/{name}/etc/{number}").write_text(template.render(name=name, address=host["address"]))


def plan(file: str) -> None:
    """`mesosctl plan` until its first connection, which is not made."""
    from mesosctl.cli import main
    from mesosctl.transport.ssh import SshTransport

    with patch.object(SshTransport, "connect", lambda *_: os._exit(0)):
        main(["plan", file])


def table(hosts: int, found: dict[str, Sample]) -> str:
    """Seconds of CPU and MB, and in brackets how many times the peer's."""
    peer = found["loop"]
    cells = [
        f"{name} {each.cpu:.2f} s ({each.cpu / peer.cpu:.2f}x),"
        f" {each.memory / 1e6:.0f} MB ({each.memory / peer.memory:.2f}x)"
        for name, each in found.items()
    ]
    return f"{hosts:>6} hosts, CPU and largest memory: {'; '.join(cells)}"


def main(sizes: list[str]) -> None:
    for hosts in map(int, sizes or ["100", "1000", "10000"]):
        with tempfile.TemporaryDirectory(prefix="bench-") as folder:
            print(table(hosts, sample(Path(folder), hosts)), flush=True)


if __name__ == "__main__":
    if sys.argv[1:2] == ["loop"]:
        loop(*sys.argv[2:])
    elif sys.argv[1:2] == ["plan"]:
        plan(*sys.argv[2:])
    else:
        main(sys.argv[1:])

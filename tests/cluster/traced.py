"""Finds out which files services open, by tracing their restart on a lab host with this machine's strace."""

import re
import subprocess
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

from tests.cluster.conftest import Cluster
from tests.helpers.waiting import eventually

_FOLDER = "/var/tmp/traced"
_CALL = re.compile(r'(?P<pid>\d+) +\w+\([^"]*"(?P<path>[^"]*)".*?(?:= \d+<(?P<resolved>[^>]*)>)?$')
_FORK = re.compile(r"(?P<pid>\d+) +(?:<... )?(?:clone3?|v?fork)\b.*= (?P<child>\d+)")
_JOINS = re.compile(r"/(?P<service>[^/]+)\.service/(?:.*/)?cgroup\.procs$")
"""A child of systemd opens this file to enter its unit."""


def install(cluster: Cluster, host: str) -> None:
    libraries = re.findall(r"=> (\S+)", subprocess.check_output(["ldd", "/usr/bin/strace"], text=True))
    files = [path for path in ("/usr/bin/strace", *libraries) if "/libc.so" not in path]
    archive = subprocess.check_output(["tar", "-chP", "--transform=s|.*/||", *files])
    cluster.lab.exec(host, ["sh", "-c", f"mkdir -p {_FOLDER} && tar -x -C {_FOLDER}"], stdin=archive).check_returncode()


@contextmanager
def restarted(cluster: Cluster, host: str, services: Iterable[str]) -> Iterator[dict[str, set[str]]]:
    """Restart services. After the block, the mapping has all that each one, from its launcher on, has read or run.

    strace follows the children of systemd, so the units stay as they are.
    """
    calls = "open|openat2?|execve|clone3?|v?fork"
    strace = f"{_FOLDER}/strace -f -y -z -qq -s 0 -e signal=none -e 'trace=/^({calls})$' -o {_FOLDER}/log"
    tracer = cluster.sh(
        host, f"LD_LIBRARY_PATH={_FOLDER} setsid {strace} -p 1 >{_FOLDER}/errors 2>&1 & echo $!"
    ).strip()

    def is_attached() -> bool:
        return "TracerPid:\t0\n" not in cluster.sh(host, "cat /proc/1/status")

    opened: dict[str, set[str]] = defaultdict(set)
    try:
        eventually(is_attached, 30)
        cluster.sh(host, f"systemctl restart {' '.join(services)}")
        yield opened
    finally:
        cluster.sh(host, f"kill {tracer} || {{ cat {_FOLDER}/errors >&2; false; }}")
        eventually(lambda: not is_attached())
    for service, path in _reads(cluster.sh(host, f"grep -av '^1 ' {_FOLDER}/log").splitlines()):
        opened[service].add(path)


def _reads(lines: list[str]) -> Iterator[tuple[str, str]]:
    parents = {fork["child"]: fork["pid"] for fork in map(_FORK.match, lines) if fork}
    calls = [call for call in map(_CALL.match, lines) if call]
    units = {call["pid"]: joins["service"] for call in calls if (joins := _JOINS.search(call["path"]))}
    for call in calls:
        ancestor = call["pid"]
        while ancestor in parents:
            ancestor = parents[ancestor]
        if ancestor in units and not re.search("O_WRONLY|O_PATH", call.string):
            yield from ((units[ancestor], path) for path in call.group("path", "resolved") if path)

"""The resolvers of tasks, each as a program that looks up one name."""

import functools
import os
import re
import subprocess
import time
from pathlib import Path
from typing import NamedTuple

SOURCES = Path(__file__).parent
CLIENTS = ("glibc", "musl", "busybox", "go", "java")
_WITH_RESOLV_CONF = 'mount --bind "$0" /etc/resolv.conf && exec "$@"'


class Lookup(NamedTuple):
    addresses: frozenset[str]
    """Empty if it failed."""
    seconds: float

    def __str__(self) -> str:
        return f"{self.seconds:.2f} s" if self.addresses else f"fails after {self.seconds:.2f} s"


@functools.cache
def build(client: str, folder: Path) -> tuple[str | Path, ...]:
    """The command, which takes the name."""
    program = folder / f"lookup-{client}"
    match client:
        case "glibc":
            return ("getent", "-s", "dns", "ahosts")
        case "busybox":
            return ("busybox", "nslookup")
        case "musl":
            subprocess.run(["musl-gcc", "-static", "-o", program, SOURCES / "lookup.c"], check=True)
            return (program,)
        case "go":
            environment = os.environ | {"CGO_ENABLED": "0", "GOCACHE": str(folder / "go")}
            subprocess.run(["go", "build", "-o", program, SOURCES / "lookup.go"], check=True, env=environment)
            return (program,)
        case "java":
            compiler = ("java", "-m", "jdk.compiler/com.sun.tools.javac.Main")  # Debian's JRE has it, but no javac
            subprocess.run([*compiler, "-d", folder, SOURCES / "Lookup.java"], check=True)
            return ("java", "-XX:TieredStopAtLevel=1", "-cp", folder, "Lookup")
    raise ValueError(client)


def look_up(command: tuple[str | Path, ...], name: str, resolv_conf: Path) -> Lookup:
    started = time.monotonic()
    mounted = ("unshare", "--mount", "sh", "-c", _WITH_RESOLV_CONF, resolv_conf)
    result = subprocess.run([*mounted, *command, name], capture_output=True, text=True, timeout=120, check=False)
    measured = re.search(r"seconds (\S+)", result.stdout)
    addresses = re.findall(r"(?m)^(?:Address: )?([\d.]+)(?: +STREAM.*)?$", result.stdout)
    return Lookup(
        addresses=frozenset(addresses if result.returncode == 0 else ()),
        seconds=float(measured[1]) if measured else time.monotonic() - started,
    )

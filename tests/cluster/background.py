"""A `bootstrap` that runs while the test does something to it."""

import re
import subprocess
import sys
from collections.abc import Sequence

from tests.cluster.conftest import Cluster

LOCK = "/run/mesosctl.lock"


def start(cluster: Cluster, *options: str, prefix: Sequence[str] = (), **environment: str) -> subprocess.Popen[str]:
    """`mesosctl bootstrap` in the background."""
    return subprocess.Popen(
        cluster.command(*prefix, sys.executable, "-m", "mesosctl", "bootstrap", "--yes", "--verbose", *options),
        env=cluster.environment() | environment,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def wait_for_line(process: subprocess.Popen[str], pattern: str) -> str:
    """What a run prints up to a line."""
    assert process.stdout
    said = ""
    for line in process.stdout:
        said += line
        if re.search(pattern, line):
            return said
    raise AssertionError(f"it ended before it said {pattern}: {said}")


def holder(cluster: Cluster, host: str) -> str:
    """The run that holds a host's lock, "" for none."""
    return cluster.sh(host, f"cat {LOCK} 2>/dev/null || :").partition(" ")[0]

"""The commands that need hosts, and their site: a lab with the secured inventory that `init` writes.

The servers' time of these rows is that of all hosts together, and includes what their services do meanwhile.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from mesosctl.lab import ImageKind
from tests.bench.cluster import new_hosts
from tests.bench.commands.rows import PASSPHRASE, Command, Row
from tests.bench.commands.sites import OpenSite, Site

HOSTS_BY_SCALE = {1: 3, 10: 20}

# These prepare a row whose predecessors `--only` has left out.
INSTALL = "test -e installed || { mesosctl bootstrap -y && touch installed; }"
START = f"{INSTALL}; test -e started || {{ mesosctl start-cluster && touch started; }}"
ON_RUNNING_CLUSTER = (
    *("plan", "bootstrap -y", "start-cluster", "status", "doctor", "verify", "check", "exec -- true", "ssh h1 true"),
    *("nodes", "tasks", "volume list", "user list", "logs mesos-agent", "audit --all", "hosts trust -y"),
    *("proxy show", "selinux show", "keys show", "keys push -y", "unlock -y", "reset -n"),
)


@contextmanager
def lab(folder: Path, scale: int, checkout: Path) -> Iterator[Site]:
    """Three or twenty empty hosts whose packages are installed, and whose keys are trusted."""
    count = HOSTS_BY_SCALE[scale]
    with new_hosts(count, ImageKind.BAKED, checkout) as operator:
        operator.declare(count)
        variables = {**operator.environment, "PHRASE": "a long passphrase"}
        yield Site(variables, read_hosts_cpu=operator.read_hosts_cpu, size=count)


ROWS: dict[OpenSite, list[Row]] = {
    lab: [
        Command("plan", "new lab", is_repeatable=False),
        Command("bootstrap -y", "new lab", is_repeatable=False),
        Command("start-cluster", "new lab", before=INSTALL, is_repeatable=False),
        *(Command(line, "lab", before=START) for line in ON_RUNNING_CLUSTER),
        Command(f"backup new.backup {PASSPHRASE} -y", "lab", before=f"rm -f new.backup; {START}"),
    ]
}

"""Keeps the files of the version before an upgrade on the host, and restores them.

Programs refuse flags and units of a later version, so programs and configuration are restored together. An upgrade
copies each file before it first changes it, to /var/lib/mesosctl/former (see `former_version.sh`).
"""

from __future__ import annotations

import functools
import importlib.resources
from collections.abc import Iterable, Mapping, Sequence

from mesosctl.facts import Facts
from mesosctl.resources.program import STATE_DIR
from mesosctl.resources.types import Archive, Block, Command, File, FileReverted, Link, Resource, SettingLine
from mesosctl.templates.filters import sh

KEPT = f"{STATE_DIR}/former"
SHARED = "-"
"""Stands for no particular service in the list of files."""


def kept_copy(path: str) -> str:
    """The path of the kept copy of a file."""
    return f"{KEPT}/files/{path.replace('/', '%')}"


def keep(resources: Iterable[Resource], facts: Facts, packages: Mapping[str, str]) -> Command:
    """Keeps what the resources would change, and the versions of packages, as far as they are not kept yet."""
    wanted: dict[str, str] = {}
    for item in resources:
        if isinstance(item, File | FileReverted | Link | Block | SettingLine) or (
            isinstance(item, Archive) and _replaces(item, facts)
        ):
            services = [name for name in item.notify if name != "apt-lists"]
            wanted.setdefault(item.path, ",".join(services) or SHARED)
    words = " ".join(f"{path}:{services}" for path, services in wanted.items())
    versions = " ".join(f"{name}={version}" for name, version in packages.items())
    head = f"wanted={sh(words)} versions={sh(versions)}\n{_script()}"
    return Command(name="backup of the current version", check=f"{head}former_complete", apply=f"{head}former_keep")


def _replaces(item: Archive, facts: Facts) -> bool:
    """Whether an archive replaces another one in the same place."""
    return any(path == item.path and sha256 != item.sha256 for path, sha256 in facts.releases)


def bring_back(services: Sequence[str]) -> list[Command]:
    """Restores the kept files. Every service that has read one of them must restart."""
    script = _script()

    def command(name: str, service: str, notify: tuple[str, ...]) -> Command:
        check, apply = f"{script}former_is_back {sh(service)}", f"{script}former_bring_back {sh(service)}"
        return Command(name=name, check=check, apply=apply, notify=notify)

    shared = command("previous files of the start scripts", SHARED, ())
    return [*(command(f"previous files of {name}", name, (name,)) for name in services), shared]


def discard() -> Command:
    """Deletes the kept files. Without their list they count as deleted."""
    return Command(
        name="removal of the files kept for a rollback",
        check=f"[ ! -e {KEPT} ]",
        apply=f"rm -f {KEPT}/paths && rm -rf {KEPT}",
    )


@functools.cache
def _script() -> str:
    text = importlib.resources.files(__package__).joinpath("former_version.sh").read_text()
    return "".join(line for line in text.splitlines(keepends=True) if not line.lstrip().startswith("#"))

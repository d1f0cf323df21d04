"""Saves a host's files before an upgrade changes them, so that a rollback can restore them.

An older program may refuse the flags and systemd units that were written for a newer version. So a rollback must
restore the configuration together with the programs. For that, an upgrade copies each file to /var/lib/mesosctl/former
before changing the file for the first time.

The commands' shell code consists of the script `former_version.sh`, followed by a call of one of its functions:

    former_complete             tests whether everything is saved already
    former_keep                 saves the files and the package versions
    former_is_back SERVICE      tests whether a service's files equal their saved copies
    former_bring_back SERVICE   restores a service's files
"""

from collections.abc import Iterable, Mapping, Sequence

from mesosctl.facts import Facts
from mesosctl.resources.program import STATE_DIR, read_compact_script
from mesosctl.resources.types import Archive, Block, Command, File, FileReverted, Link, Resource, SettingLine
from mesosctl.templates.filters import sh

_SCRIPT = "tasks/common/former_version.sh"
BACKUP_DIR = f"{STATE_DIR}/former"
NO_SERVICE = "-"
"""In the list of saved files, this marks a file that belongs to no particular service."""


def saved_copy_path(path: str) -> str:
    """Return the path on the host at which the saved copy of a file is kept."""
    return f"{BACKUP_DIR}/files/{path.replace('/', '%')}"


def make_save_command(resources: Iterable[Resource], facts: Facts, packages: Mapping[str, str]) -> Command:
    """Return a command that saves the files which these resources would change, unless they are saved already.

    The command also records which services must restart when each file is restored. And it records `packages`, which
    maps each package that the upgrade will change to its current version.
    """
    services_by_path: dict[str, str] = {}
    for resource in resources:
        if not isinstance(resource, File | FileReverted | Link | Block | SettingLine | Archive):
            continue
        if isinstance(resource, Archive) and not _replaces_other_archive(resource, facts):
            continue
        # `apt-lists` is not a service. In `notify`, it asks for a refresh of the package lists.
        services = [name for name in resource.notify if name != "apt-lists"]
        services_by_path.setdefault(resource.path, ",".join(services) or NO_SERVICE)

    # The script gets two variables. `wanted` has a word `PATH:SERVICE,SERVICE` for each file, and `versions` has a word
    # `NAME=VERSION` for each package.
    paths_with_services = " ".join(f"{path}:{services}" for path, services in services_by_path.items())
    versions = " ".join(f"{name}={version}" for name, version in packages.items())
    script = f"wanted={sh(paths_with_services)} versions={sh(versions)}\n{read_compact_script(_SCRIPT)}"
    return Command(name="backup of the current version", check=f"{script}former_complete", apply=f"{script}former_keep")


def _replaces_other_archive(archive: Archive, facts: Facts) -> bool:
    """Return whether the host has a different archive unpacked at this archive's path."""
    return any(path == archive.path and sha256 != archive.sha256 for path, sha256 in facts.releases)


def make_restore_commands(services: Sequence[str]) -> list[Command]:
    """Return the commands that restore the saved files.

    There is a command for each service, and a last command for the files that belong to no service. A service restarts
    if any of its files is restored.
    """
    script = read_compact_script(_SCRIPT)

    def command(name: str, service: str, notify: tuple[str, ...]) -> Command:
        check = f"{script}former_is_back {sh(service)}"
        apply = f"{script}former_bring_back {sh(service)}"
        return Command(name=name, check=check, apply=apply, notify=notify)

    shared = command("previous files of the start scripts", NO_SERVICE, ())
    return [*(command(f"previous files of {name}", name, (name,)) for name in services), shared]


def make_discard_command() -> Command:
    """Return the command that deletes the saved files.

    The command first deletes the file `paths`, which lists the saved files. So if the command is interrupted, a
    rollback cannot mistake the remaining files for a complete backup.
    """
    return Command(
        name="removal of the files kept for a rollback",
        check=f"[ ! -e {BACKUP_DIR} ]",
        apply=f"refuse_mounts {BACKUP_DIR} && rm -f {BACKUP_DIR}/paths && delete_tree {BACKUP_DIR}",
    )

"""The scripts that give a volume new contents on an agent without a trash.

Each filling has a folder on the volume's disk, which only root can enter:

    FOLDER/incoming    the new data, while they arrive. They are a copy, so a later filling deletes what is left of them
    FOLDER/data        what the volume held before. Only emptying the host deletes it

The volume is untouched until all data are on the disk. The swap then only renames, and finishes even if the connection
is lost. If the host loses power in between, every file is still in one of the three places.
"""

from __future__ import annotations

import secrets
import shlex
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import PurePosixPath

from mesosctl.clients.volumes import Json, Volume

ON_WHOLE_DISK = ".trash-" + "[0-9a-f]" * 8
"""The pattern of the folders inside a volume that is a whole disk. The bundled agent's trash has such names too."""
SET_ASIDE = "set-aside"
"""What the swap prints on standard error if the volume had contents."""

# Leftovers are renamed first, so that a client that was only suspended cannot swap half of them in.
_PREPARE = """\
umask 077
mkdir -p "${folder%/*}" && cd -P "${folder%/*}" || exit 2
find . -mindepth 2 -maxdepth 2 -path "./$siblings/incoming" -execdir mv -T incoming stale ';'
find . -mindepth 2 -maxdepth 2 -path "./$siblings/stale" -execdir rm -rf --one-file-system stale ';'
find . -mindepth 1 -maxdepth 1 -name "$siblings" -type d -empty -delete
mkdir -m 700 "$folder" || exit 2
"""
# On a whole disk the task's account could put a link in place of the folder.
_ENTER = """\
cd -P "$folder" || exit 2
[ "$PWD" = "$(cd -P "${folder%/*}" && pwd)/${folder##*/}" ] && [ -n "$(find . -maxdepth 0 -user root ! -perm /077)" ] ||
  { echo "$folder has been replaced" >&2; exit 2; }
"""
# An account has different ids on different hosts, and Apache's agent hands over only the volume's top directory.
_HAND_OVER = """\
owner=$(stat -c %u incoming) || exit 2
heir=
for account; do
  id=$(id -u -- "$account" 2>/dev/null) || continue
  [ "$id" != "$owner" ] || { heir=; break; }
  heir=${heir:-+$id:+$(id -g -- "$account")}
done
if [ -n "$heir" ] && [ "$owner" = 0 ]; then
  chown -hR "$heir" incoming || exit 2
elif [ -n "$heir" ]; then
  chown -hR --from="+$owner" "$heir" incoming || exit 2
fi
sync -f .
"""
# Nothing slow may come before the renames: an interrupted client releases the instance without waiting for them.
_UNINTERRUPTED = """\
[ -d incoming ] || { echo 'another command has filled it meanwhile' >&2; exit 2; }
trap '' HUP INT TERM PIPE
"""
_SWAP_DIRECTORY = """\
[ ! -e "$volume" ] || mv -T "$volume" data || exit 2
mv -T incoming "$volume" || { mv -T data "$volume"; exit 2; }
"""
# A mount point cannot be renamed.
_SWAP_ENTRIES = """\
stays=lost+found
[ ! -e incoming/lost+found ] || stays=$siblings
move() { find "$1" -mindepth 1 -maxdepth 1 ! -name "$siblings" ! -name "$stays" -exec mv -t "$2" -- {} +; }
like() { chown --reference="$1" "$2" && chmod --reference="$1" "$2"; }
mkdir data && like .. data || exit 2
move .. data || { move data ..; exit 2; }
move incoming .. && like incoming .. || { move .. incoming && move data .. && like data ..; exit 2; }
"""
_REPORT = f"""\
sync -f . || exit 2
rmdir data/lost+found data 2>/dev/null
[ ! -e data ] || echo {SET_ASIDE} >&2
"""
_CLEAN_UP = """\
rm -rf --one-file-system incoming
rmdir "$folder" 2>/dev/null
[ "${folder%/*}" = "$volume" ] || rmdir "${folder%/*}" 2>/dev/null
exit 0
"""


def place_of_previous(volume: Volume) -> str:
    """Where the previous contents of a volume go, with `*` for the name that each filling chooses."""
    return f"{_folder_prefix(volume)}*/data"


def host_accounts(definition: Json, default: str | None) -> list[str]:
    """The host's accounts, other than root, that the tasks of an app or a pod run as. A Docker image has its own."""
    if (definition.get("container") or {}).get("type") == "DOCKER":
        return []
    members = definition.get("containers") or [definition]
    accounts = (member.get("user") or definition.get("user") or default for member in members)
    return [account for account in accounts if account and account != "root"]


@dataclass(frozen=True, slots=True)
class Swap:
    """One filling of a volume. Methods return scripts for root."""

    volume: Volume
    folder: str

    @classmethod
    def of(cls, volume: Volume) -> Swap:
        moment = "" if is_whole_disk(volume) else time.strftime("%Y%m%dT%H%M%SZ-", time.gmtime())
        return cls(volume, _folder_prefix(volume) + moment + secrets.token_hex(4))

    @property
    def incoming(self) -> str:
        return f"{self.folder}/incoming"

    @property
    def previous(self) -> str:
        return f"{self.folder}/data"

    def prepare(self) -> str:
        return self._script(_PREPARE, _ENTER, "mkdir -m 755 incoming\n")

    def hand_over(self, accounts: Sequence[str]) -> str:
        """Give the new files to the first of these accounts, unless they belong to one of them."""
        return self._script(_ENTER, f"set -- {shlex.join(accounts)}\n", _HAND_OVER)

    def commit(self) -> str:
        swap = _SWAP_ENTRIES if is_whole_disk(self.volume) else _SWAP_DIRECTORY
        return self._script(_ENTER, _UNINTERRUPTED, swap, _REPORT, _CLEAN_UP)

    def discard(self) -> str:
        """Must not follow a `commit`, which may still be running."""
        return self._script(_ENTER, _CLEAN_UP)

    def _script(self, *parts: str) -> str:
        siblings = ON_WHOLE_DISK if is_whole_disk(self.volume) else "*"
        variables = {"volume": self.volume.path, "folder": self.folder, "siblings": siblings}
        return "".join([*(f"{name}={shlex.quote(value)}\n" for name, value in variables.items()), *parts])


def is_whole_disk(volume: Volume) -> bool:
    """Any other volume is at DISK/volumes/roles/ROLE/ID."""
    return PurePosixPath(volume.path).name != volume.id


def _folder_prefix(volume: Volume) -> str:
    if is_whole_disk(volume):
        return f"{volume.path}/.trash-"
    return f"{PurePosixPath(volume.path).parents[2]}/previous/{volume.id}/"

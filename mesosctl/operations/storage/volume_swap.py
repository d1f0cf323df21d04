"""Shell scripts that replace the contents of a persistent volume, for agents that cannot do that themselves.

The agent of mesosctl's own Mesos swaps in new data on request, and keeps the old data in its "trash" folders. The agent
of Apache Mesos has no such feature, so `volume_data.py` runs these scripts as root. Each replacement is called a
*filling*. A filling has its own folder on the volume's disk, which only root can enter:

    FOLDER/incoming    the new data while it arrives. If this filling fails, the next filling deletes the leftovers.
    FOLDER/data        the volume's previous contents. They stay until all of the cluster's data on the host is deleted.

The volume is untouched until all new data is on the disk. The swap then only renames files, and finishes even if the
connection is lost. If the host loses power meanwhile, every file is still in the volume, in `incoming` or in `data`.

The scripts get three variables. `volume` is the volume's path, and `folder` is FOLDER. `siblings` is a glob that
matches the name of FOLDER, and the folder names of the volume's other fillings.
"""

import secrets
import shlex
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import PurePosixPath

from mesosctl.clients.volumes import Json, Volume
from mesosctl.resources.program import read_compact_script

ON_WHOLE_DISK = ".trash-" + "[0-9a-f]" * 8
"""The glob for the names of the fillings' folders, if the volume is a whole disk.

In that case the folders lie inside the volume. The glob also matches the trash folders that mesosctl's own agent keeps
there.
"""
SET_ASIDE = "set-aside"
"""The word that the swap prints on standard error if the volume had contents."""

# Prepares the parent directory, which `${folder%/*}` stands for. The next three commands rename each leftover
# `incoming` of an earlier filling to `stale`, delete each `stale`, and delete empty folders of earlier fillings. The
# last line creates FOLDER. The rename comes first because an earlier mesosctl process may only be suspended. If that
# process resumed, it could otherwise swap in half-deleted data. The loop skips links, which a task could have made.
_PREPARE = """\
umask 077
mkdir -p "${folder%/*}" && cd -P "${folder%/*}" || exit 2
find . -mindepth 2 -maxdepth 2 -path "./$siblings/incoming" -execdir mv -T incoming stale ';'
for earlier in "$PWD"/$siblings; do
  (cd -P "$earlier" 2>/dev/null && [ "$PWD" = "$earlier" ] && delete_tree stale)
done
find . -mindepth 1 -maxdepth 1 -name "$siblings" -type d -empty -delete
mkdir -m 700 "$folder" || exit 2
"""
# Changes into FOLDER, and checks that it is still ours: it is no link, it belongs to root, and only root can enter it.
# On a whole disk FOLDER lies inside the volume, so the task's account could have replaced FOLDER with a link.
_ENTER = """\
cd -P "$folder" || exit 2
[ "$PWD" = "$(cd -P "${folder%/*}" && pwd)/${folder##*/}" ] && [ -n "$(find . -maxdepth 0 -user root ! -perm /077)" ] ||
  { echo "$folder has been replaced" >&2; exit 2; }
"""
# Gives the new files to the app's account. That is needed because an account has different uids on different hosts, and
# Apache's agent changes the owner of only the volume's top directory. The script's arguments are account names. The
# loop sets `heir` to `+UID:+GID` of the first account that exists, or leaves `heir` empty if one of the accounts
# already owns the data. If the data belongs to root, all files then go to the heir. Otherwise only the files of the
# present owner do.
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
# Begins the swap, and ignores signals from here on. Nothing slow may come between this piece and the renames. If
# mesosctl is interrupted, it lets the app start without waiting for the script, so the renames must be done by then.
_UNINTERRUPTED = """\
[ -d incoming ] || { echo 'another command has filled it meanwhile' >&2; exit 2; }
trap '' HUP INT TERM PIPE
"""
# Swaps an ordinary volume: renames the volume to `data`, and `incoming` to the volume. If the second rename fails, the
# first is undone.
_SWAP_DIRECTORY = """\
[ ! -e "$volume" ] || mv -T "$volume" data || exit 2
mv -T incoming "$volume" || { mv -T data "$volume"; exit 2; }
"""
# Swaps a volume that is a whole disk. A mount point cannot be renamed, so its entries are moved instead. `..` is the
# volume. `move A B` moves the entries of A into B, except the fillings' folders and `$stays`. `$stays` keeps the disk's
# lost+found in place, unless the new data has its own lost+found. `like A B` gives B the owner and mode of A. The old
# entries move to `data`, and then the new entries move into the volume. A failed step is undone.
_SWAP_ENTRIES = """\
stays=lost+found
[ ! -e incoming/lost+found ] || stays=$siblings
move() { find "$1" -mindepth 1 -maxdepth 1 ! -name "$siblings" ! -name "$stays" -exec mv -t "$2" -- {} +; }
like() { chown --reference="$1" "$2" && chmod --reference="$1" "$2"; }
mkdir data && like .. data || exit 2
move .. data || { move data ..; exit 2; }
move incoming .. && like incoming .. || { move .. incoming && move data .. && like data ..; exit 2; }
"""
# Flushes the disk, removes `data` if it is empty, and prints `SET_ASIDE` if `data` remains.
_REPORT = f"""\
sync -f . || exit 2
rmdir data/lost+found data 2>/dev/null
[ ! -e data ] || echo {SET_ASIDE} >&2
"""
# Deletes `incoming`, and then FOLDER and its parent if they are empty. The parent is kept if it is the volume itself.
_CLEAN_UP = """\
delete_tree incoming
rmdir "$folder" 2>/dev/null
[ "${folder%/*}" = "$volume" ] || rmdir "${folder%/*}" 2>/dev/null
exit 0
"""


def place_of_previous(volume: Volume) -> str:
    """Return the path where a volume's previous contents are kept. A `*` stands for the filling's unique name."""
    return f"{_folder_prefix(volume)}*/data"


def list_host_accounts(definition: Json, default: str | None) -> list[str]:
    """Return the host's accounts, other than root, that the tasks of an app or a pod run as.

    `default` is the account for a definition without `user`. The list is empty for a Docker app, because its image has
    its own accounts.
    """
    if (definition.get("container") or {}).get("type") == "DOCKER":
        return []
    members = definition.get("containers") or [definition]
    accounts = (member.get("user") or definition.get("user") or default for member in members)
    return [account for account in accounts if account and account != "root"]


@dataclass(frozen=True, slots=True)
class Swap:
    """One filling of a volume. Its methods only return shell scripts, which the caller runs as root.

    The order is `prepare`, unpacking into `incoming`, optionally `hand_over`, and then `commit` or `discard`.
    """

    volume: Volume
    folder: str

    @classmethod
    def for_volume(cls, volume: Volume) -> Swap:
        """Return a new filling of a volume, with a unique name for its folder."""
        timestamp = "" if is_whole_disk(volume) else time.strftime("%Y%m%dT%H%M%SZ-", time.gmtime())
        return cls(volume, _folder_prefix(volume) + timestamp + secrets.token_hex(4))

    @property
    def incoming(self) -> str:
        return f"{self.folder}/incoming"

    @property
    def previous(self) -> str:
        return f"{self.folder}/data"

    def prepare(self) -> str:
        """Return the script that deletes leftovers of earlier fillings, and creates the empty folder `incoming`."""
        # Between two mounts, the swap's `mv` would copy the volume and then delete it, with all that is mounted in it.
        guard = "" if is_whole_disk(self.volume) else 'refuse_mounts "$volume" || exit 2\n'
        return self._build_script(guard, _PREPARE, _ENTER, "mkdir -m 755 incoming\n")

    def hand_over(self, accounts: Sequence[str]) -> str:
        """Return the script that gives the new files to the first of these accounts that exists.

        The script changes nothing if one of the accounts owns the data already.
        """
        return self._build_script(_ENTER, f"set -- {shlex.join(accounts)}\n", _HAND_OVER)

    def commit(self) -> str:
        """Return the script that moves the volume's contents to `previous`, and the new data into the volume."""
        swap = _SWAP_ENTRIES if is_whole_disk(self.volume) else _SWAP_DIRECTORY
        return self._build_script(_ENTER, _UNINTERRUPTED, swap, _REPORT, _CLEAN_UP)

    def discard(self) -> str:
        """Return the script that deletes the new data. Never run it after `commit`, which may still be running."""
        return self._build_script(_ENTER, _CLEAN_UP)

    def _build_script(self, *parts: str) -> str:
        siblings = ON_WHOLE_DISK if is_whole_disk(self.volume) else "*"
        variables = {"volume": self.volume.path, "folder": self.folder, "siblings": siblings}
        assignments = (f"{name}={shlex.quote(value)}\n" for name, value in variables.items())
        return "".join([read_compact_script("resources/trees.sh"), *assignments, *parts])


def is_whole_disk(volume: Volume) -> bool:
    """Return whether a volume is a whole disk, rather than a folder at DISK/volumes/roles/ROLE/ID."""
    return PurePosixPath(volume.path).name != volume.id


def _folder_prefix(volume: Volume) -> str:
    """Return the path of a filling's folder, without the part of its name that makes it unique."""
    if is_whole_disk(volume):
        return f"{volume.path}/.trash-"
    # `parents[2]` is DISK/volumes.
    return f"{PurePosixPath(volume.path).parents[2]}/previous/{volume.id}/"

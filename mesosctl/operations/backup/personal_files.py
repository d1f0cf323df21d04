"""Recognizes a user's personal SSH keys, to keep them out of backups and exports, which other people can read.

A file's path alone says little about whose key it is. The cluster's inventory file may be in the home directory, and
may refer to a link to a key or to a copy of a key. So these functions also follow links and compare contents. In the
names of functions, "own folder" means the user's ~/.ssh.
"""

import os
import pwd
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path, PurePath

from mesosctl.model import NODE_KEY

SSH_FOLDER_NAME = ".ssh"
MAX_KEY_BYTES = 1024 * 1024
"""The size in bytes above which a file is not taken for a key."""


def is_personal(path: Path) -> bool:
    """Return whether a file is personal, and so must not be exported.

    These files are personal:

    - any file in the user's ~/.ssh, and any link to or from such a file;
    - a copy of a private key from ~/.ssh;
    - a private key in any other folder named `.ssh`.
    """
    if is_in_own_folder(path):
        return True
    key = _read_private_key(path)
    is_in_ssh_folder = SSH_FOLDER_NAME in (*path.parts, *Path(os.path.realpath(path)).parts)
    return bool(key) and (is_in_ssh_folder or key in map(_read_private_key, _list_own_ssh_files()))


def is_personal_key_in_state_folder(path: Path) -> bool:
    """Return whether a key in mesosctl's state folder for a cluster is really the user's personal key.

    That is the case if the file is a link into ~/.ssh, or a copy of one of the `id_*` keys in ~/.ssh.

    A key of the cluster can also appear in ~/.ssh without being personal, so two kinds of files there are ignored. The
    first is a link that a user has made to the cluster's key. The second is `NODE_KEY`, the key that mesosctl installs
    on the masters for logging in to the other hosts.
    """
    key = _read_private_key(path)
    if not key:
        return False
    if path.is_symlink() and _is_below_own_folder(path):
        return True

    others = (file for file in _list_own_ssh_files() if os.path.realpath(file) != os.path.realpath(path))
    identities = (file for file in others if file.name.startswith("id_") and file.name != PurePath(NODE_KEY).name)
    return key in map(_read_private_key, identities)


def is_in_own_folder(path: Path) -> bool:
    """Return whether a path leads into the user's ~/.ssh, or to a file that a link in ~/.ssh points to."""
    return _is_below_own_folder(path) or (path.exists() and any(map(path.samefile, _list_own_ssh_files())))


def is_exported_key(name: str, content: bytes) -> bool:
    """Return whether a file in an export is a private key from a `.ssh` folder. `name` is its path in the export."""
    return SSH_FOLDER_NAME in PurePath(name).parts and _is_key(content)


def _is_below_own_folder(path: Path) -> bool:
    real = Path(os.path.realpath(path))
    return any(real.is_relative_to(folder) for folder in _list_own_ssh_folders())


def _list_own_ssh_folders() -> set[Path]:
    """Return every folder that may be the user's ~/.ssh.

    There can be several such folders. OpenSSH takes the home directory from the user database and not from $HOME. And
    under sudo, both the invoking user and the target user count.
    """
    homes = {os.path.expanduser("~")}
    with suppress(KeyError):
        homes.add(pwd.getpwuid(os.getuid()).pw_dir)
    with suppress(KeyError):
        homes.add(pwd.getpwnam(os.environ["SUDO_USER"]).pw_dir)
    return {Path(os.path.realpath(Path(home, SSH_FOLDER_NAME))) for home in homes}


def _list_own_ssh_files() -> Iterator[Path]:
    """Yield all files in the user's ~/.ssh.

    Links to folders are followed, unless they lead to a parent of ~/.ssh or to a folder that was already visited.
    """
    seen: set[str] = set()
    for own_folder in _list_own_ssh_folders():
        for folder, subfolders, names in os.walk(own_folder, followlinks=True):
            real = os.path.realpath(folder)
            is_above_own_folder = real != str(own_folder) and own_folder.is_relative_to(real)
            leads_back = real in seen or is_above_own_folder
            seen.add(real)
            if leads_back:
                subfolders.clear()
            else:
                yield from (Path(folder, name) for name in names if os.path.isfile(Path(folder, name)))


def _read_private_key(path: Path) -> bytes:
    """Return the private key in a file without its white space, or b"" if the file is unreadable or not a key."""
    with suppress(OSError):
        if path.stat().st_size <= MAX_KEY_BYTES and _is_key(content := path.read_bytes()):
            return b"".join(content.split())
    return b""


def _is_key(content: bytes) -> bool:
    return b"PRIVATE KEY-----" in content or content.startswith(b"PuTTY-User-Key-File-")

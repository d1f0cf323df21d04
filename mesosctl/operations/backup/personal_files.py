"""Keeps the SSH keys of a person out of backups and exports, which colleagues and CI jobs get to read.

A file's place says little about its owner: the inventory may be in the home directory, or name a link.
"""

from __future__ import annotations

import os
import pwd
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path, PurePath

from mesosctl.model import NODE_KEY

FOLDER = ".ssh"
MAX_KEY = 1024 * 1024
"""Bytes of a file that may be a key."""


def is_personal(path: Path) -> bool:
    """Whether a file is in the user's ~/.ssh under any name, is a copy of a key there, or a key in another `.ssh`."""
    if is_in_own_folder(path):
        return True
    key = _key_in(path)
    is_in_ssh_folder = FOLDER in (*path.parts, *Path(os.path.realpath(path)).parts)
    return bool(key) and (is_in_ssh_folder or key in map(_key_in, _own_files()))


def is_borrowed_identity(path: Path) -> bool:
    """Whether a key in the state folder is really the user's own: a link into ~/.ssh, or one of its `id_*` keys.

    The opposite is common and harmless: a master has the nodes' key in ~/.ssh, and users link to the operator's there.
    """
    key = _key_in(path)
    if not key:
        return False
    if path.is_symlink() and _is_below_own_folder(path):
        return True

    others = (file for file in _own_files() if os.path.realpath(file) != os.path.realpath(path))
    identities = (file for file in others if file.name.startswith("id_") and file.name != PurePath(NODE_KEY).name)
    return key in map(_key_in, identities)


def is_in_own_folder(path: Path) -> bool:
    """Whether a path leads into the user's ~/.ssh, or to a file that has a link there."""
    return _is_below_own_folder(path) or (path.exists() and any(map(path.samefile, _own_files())))


def is_exported_key(name: str, content: bytes) -> bool:
    """Whether a file of an export, by its path from the inventory, is a key that was taken from a `.ssh` folder."""
    return FOLDER in PurePath(name).parts and _is_key(content)


def _is_below_own_folder(path: Path) -> bool:
    real = Path(os.path.realpath(path))
    return any(real.is_relative_to(folder) for folder in _own_folders())


def _own_folders() -> set[Path]:
    """OpenSSH takes the home directory from the user database, not from $HOME. With sudo there are two users."""
    homes = {os.path.expanduser("~")}
    with suppress(KeyError):
        homes.add(pwd.getpwuid(os.getuid()).pw_dir)
    with suppress(KeyError):
        homes.add(pwd.getpwnam(os.environ["SUDO_USER"]).pw_dir)
    return {Path(os.path.realpath(Path(home, FOLDER))) for home in homes}


def _own_files() -> Iterator[Path]:
    """Links to folders are followed, but each folder is read only once."""
    seen: set[str] = set()
    for own_folder in _own_folders():
        for folder, subfolders, names in os.walk(own_folder, followlinks=True):
            real = os.path.realpath(folder)
            leads_back = real in seen or (real != str(own_folder) and own_folder.is_relative_to(real))
            seen.add(real)
            if leads_back:
                subfolders.clear()
            else:
                yield from (Path(folder, name) for name in names if os.path.isfile(Path(folder, name)))


def _key_in(path: Path) -> bytes:
    """The private key in a file without white space, or nothing."""
    with suppress(OSError):
        if path.stat().st_size <= MAX_KEY and _is_key(content := path.read_bytes()):
            return b"".join(content.split())
    return b""


def _is_key(content: bytes) -> bool:
    return b"PRIVATE KEY-----" in content or content.startswith(b"PuTTY-User-Key-File-")

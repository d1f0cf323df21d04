"""Reads /etc/passwd and /etc/group from a Docker image, to find the uid and gid that a container will run as."""

from __future__ import annotations

import io
import tarfile
from collections.abc import Iterator
from typing import NamedTuple

from mesosctl.runtime.docker.create import LABEL_AGENT, ContainerSettings
from mesosctl.runtime.docker.engine import Engine
from mesosctl.runtime.process.user import ROOT, Ids

_MAX_FILE_BYTES = 2**18
_MAX_ID = 2**31 - 1
_MAX_SERVICE_UIDS = 100
"""The maximum number of uids that `service_uids` returns.

The caller adds these uids to a directory's access control list, which must fit into one disk block.
"""
_FIRST_RESERVED_UID = 60_000
"""Uids from this number upwards do not count as service accounts.

Such uids belong to `nobody`, and to the accounts that mesosctl creates for the tasks of Marathon groups.
"""


class ImageAccounts(NamedTuple):
    """The users and groups that an image defines, by name."""

    default_user: str
    """The image's `USER`; empty for root."""
    users: dict[str, Ids]
    groups: dict[str, int]

    def resolve(self, user: str | None) -> Ids | None:
        """Return the uid and gid for `USER[:GROUP]`, as Docker would. Each part is a name or a number.

        If `user` is None or empty, the image's default user applies. The result is None if the image does not define
        the user's or the group's name.
        """
        name, _, group = (user or self.default_user or "0").partition(":")
        ids = self.users.get(name)
        if (uid := _parse_id(name)) is not None:
            # For a numeric user, the group is the primary group of the account with that uid. If the image has no such
            # account, it is root's group.
            ids = next((known for known in self.users.values() if known.uid == uid), Ids(uid, ROOT.gid))

        if ids is None or not group:
            return ids
        gid = _parse_id(group) if group.isdecimal() else self.groups.get(group)
        return None if gid is None else Ids(ids.uid, gid)

    def service_uids(self) -> list[int]:
        """Return the uids of the image's service accounts. A program that starts as root might switch to any of them.

        If there are more than `_MAX_SERVICE_UIDS`, the highest uids are returned.
        """
        uids = sorted({ids.uid for ids in self.users.values() if 0 < ids.uid < _FIRST_RESERVED_UID})
        return uids[-_MAX_SERVICE_UIDS:]


async def read_accounts(engine: Engine, image: str, settings: ContainerSettings) -> ImageAccounts:
    """Read the users and groups of an image. Raises EngineError.

    The engine gives access only to the files of containers, not of images. So a temporary container is created, but
    never started. The agent might exit before it has removed that container. To let the normal cleanup find the
    container, it gets the name and the label of the task's future container, from `settings`.
    """
    body = {"Image": image, "Cmd": ["none"], "Labels": {LABEL_AGENT: settings.agent_work_dir}}
    await engine.create(settings.name, body)
    try:
        container = await engine.inspect(settings.name)
        passwd = await engine.read_archive(settings.name, "/etc/passwd", _MAX_FILE_BYTES)
        group = await engine.read_archive(settings.name, "/etc/group", _MAX_FILE_BYTES)
    finally:
        await engine.remove(settings.name)
    default_user = container["Config"].get("User") if container else None
    return parse_accounts(default_user or "", passwd, group)


def parse_accounts(default_user: str, passwd: bytes, group: bytes) -> ImageAccounts:
    """Parse /etc/passwd and /etc/group, each given as a tar archive. The first line for a name counts."""
    accounts = ImageAccounts(default_user, users={}, groups={})
    for name, uid, gid in _read_entries(passwd):
        if uid is not None and gid is not None:
            accounts.users.setdefault(name, Ids(uid, gid))
    for name, gid, _ in _read_entries(group):
        if gid is not None:
            accounts.groups.setdefault(name, gid)
    return accounts


def _read_entries(archive: bytes) -> Iterator[tuple[str, int | None, int | None]]:
    """Yield the name and the third and fourth fields from each line of /etc/passwd or /etc/group.

    `archive` is a tar archive that contains the file. In passwd, the two fields are the uid and the gid. In group, the
    third field is the gid, and the fourth is of no use. A field that is not a valid id becomes None.
    """
    try:
        with tarfile.TarFile(fileobj=io.BytesIO(archive)) as tar:
            member = tar.next()
            file = tar.extractfile(member) if member and member.isfile() else None
            content = file.read(_MAX_FILE_BYTES) if file else b""
    except tarfile.TarError:
        return

    for line in content.decode(errors="replace").splitlines():
        fields = line.split(":")
        if len(fields) >= 4:
            yield fields[0], _parse_id(fields[2]), _parse_id(fields[3])


def _parse_id(text: str) -> int | None:
    is_number = text.isascii() and text.isdecimal() and len(text) <= len(str(_MAX_ID))
    return int(text) if is_number and int(text) <= _MAX_ID else None

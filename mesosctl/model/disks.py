"""The inventory's `disks`: additional disks on which an agent can keep persistent volumes."""

import re
from dataclasses import field
from enum import StrEnum
from typing import Any

from mesosctl.settings import formats as form
from mesosctl.settings.fields import inventory_key, setting
from mesosctl.settings.kinds import Choice, ListOf, Text, Wrong
from mesosctl.settings.section import Section
from mesosctl.support.frozen import frozen

_MEGABYTES_PER_UNIT = {"": 1, "M": 1, "G": 1024, "T": 1024 * 1024}


class DiskType(StrEnum):
    PATH = "path"
    """A directory that several volumes share."""
    MOUNT = "mount"
    """A file system that is given to a single volume as a whole."""


class DiskSize(Text):
    """A size with an optional unit, which is read into a number of megabytes."""

    def __init__(self) -> None:
        super().__init__("a number of megabytes, or a size such as 500GB")

    def parse(self, text: str) -> Any:
        """Return the megabytes in a size such as "2048", "500GB" or "1.5 TiB". Raise `Wrong` if the text is invalid."""
        match = re.fullmatch(r"([0-9]{1,12}(?:\.[0-9]{1,3})?) ?(?:([MGT])(?:I?B)?)?", text.upper())
        megabytes = int(float(match[1]) * _MEGABYTES_PER_UNIT[match[2] or ""]) if match else 0
        if not megabytes:
            raise Wrong
        return megabytes

    def schema(self) -> dict[str, Any]:
        return {"type": ["string", "integer"]}


@frozen(kw_only=True)
class Disk:
    """A place for an agent's persistent volumes outside its `work_dir`."""

    path: str = field(
        metadata=inventory_key(
            form.DIRECTORY,
            "The directory for the volumes. For the type `mount`, it is the disk's mount point.",
            example="/mnt/db",
        )
    )
    type: DiskType = field(
        metadata=inventory_key(
            # Accept `path` and `mount`, and also `PATH` and `MOUNT` as synonyms.
            Choice({str(kind): kind for kind in DiskType}, {kind.name: str(kind) for kind in DiskType}),
            "`path` for a directory that volumes share, or `mount` for a file system that one volume gets whole.",
            example="mount",
        )
    )
    size: int | None = setting(
        None,
        DiskSize(),
        "How much of the disk the agent offers for volumes. Default for the type `mount`: all of it.",
        example="500GB",
    )
    """In megabytes."""


DISKS = ListOf(Section(Disk), example="{path: /mnt/db, type: mount}", items_may_contain_separators=True)
DISKS_EXAMPLE = "[{path: /mnt/db, type: mount}, {path: /srv/volumes, type: path, size: 200GB}]"

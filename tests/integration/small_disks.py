"""Small file systems on loop devices."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

MB = 2**20
FORMATS = {
    "ext4": "mkfs.ext4 -q -N 4096",
    "xfs": "mkfs.xfs -q -m reflink=1",
    "btrfs": "mkfs.btrfs -q --mixed",
}


@contextmanager
def mounted(kind: str, place: Path) -> Iterator[Path]:
    """An empty file system of 400 MB."""
    if f"\t{kind}\n" not in Path("/proc/filesystems").read_text() and subprocess.call(["modprobe", "-q", kind]):
        pytest.skip(f"needs a kernel with {kind}")
    image = place.with_suffix(".image")
    image.touch()
    os.truncate(image, 400 * MB)
    place.mkdir()
    subprocess.run([*FORMATS[kind].split(), image], check=True, capture_output=True)
    subprocess.run(["mount", "-o", "loop", image, place], check=True)
    try:
        yield place
    finally:
        subprocess.run(["umount", "--lazy", place], check=True)
        image.unlink()

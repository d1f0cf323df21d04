"""Docker images for a bundle, from this machine's Docker engine, which pulls what it does not have."""

from __future__ import annotations

import gzip
import re
import shutil
import subprocess
from pathlib import Path
from typing import BinaryIO

from mesosctl.distribution.offline.contents import BundledImage
from mesosctl.errors import MesosctlError, RefusedError, UsageError
from mesosctl.support.atomic_files import replacing

LAYERS = "{{.Created}} {{json .RootFS.Layers}}"
"""What `docker image inspect` prints for it is the same on every engine that has the image."""


def check(names: tuple[str, ...]) -> None:
    """Raise UsageError for images that cannot be in a bundle, and RefusedError without a Docker engine."""
    for name in names:
        if "@" in name or not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._:/-]*", name):
            raise UsageError(f"{name!r} is not a valid image for a bundle", fix="add a tag, such as nginx:1.27")
    if names and (not shutil.which("docker") or _docker("version")):
        raise RefusedError(
            "images are fetched by a Docker engine, and none is running on this machine",
            fix="install and start one, or set DOCKER_HOST; without --image and --app the bundle has no images",
        )


def fetch(name: str, architecture: str, folder: Path) -> tuple[BundledImage, Path]:
    """Save an image to a file in a folder, pulled first if the engine does not have it. Raises MesosctlError.

    `architecture` is Docker's name of it.
    """
    if _docker("image", "inspect", name) and (error := _docker("pull", "--platform", f"linux/{architecture}", name)):
        raise MesosctlError(f"cannot be pulled: {error}", where=name, fix="check its name, and docker login")
    selection, layers = _variant(name, architecture)
    file = re.sub(r"[^A-Za-z0-9._-]", "_", name) + ".tar.gz"
    path = folder / file
    with replacing(path, sync=False) as target:
        _save(name, selection, target)
    return BundledImage(name, f"images/{file}", layers), path


def _save(name: str, selection: tuple[str, ...], target: BinaryIO) -> None:
    """Write an image, compressed so that the same one always gives the same bytes. Raises MesosctlError."""
    with subprocess.Popen(["docker", "save", *selection], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as process:
        assert process.stdout
        with gzip.GzipFile(filename="", mode="wb", compresslevel=3, fileobj=target, mtime=0) as packed:
            shutil.copyfileobj(process.stdout, packed, 1 << 20)
    if process.returncode:
        raise MesosctlError("cannot be saved", where=name, fix=f"see why: docker save {' '.join(selection)} >/dev/null")


def _variant(name: str, architecture: str) -> tuple[tuple[str, ...], str]:
    """The arguments of docker that select an image for an architecture, and its LAYERS. Raises MesosctlError.

    With containerd's image store, the default of Docker 29, one name has several variants, and by itself means that of
    this machine. Older engines have only one, and do not know `--platform`.
    """
    platform = ("--platform", f"linux/{architecture}")
    present = ""
    for selection in ((name,), (*platform, name)):
        command = ["docker", "image", "inspect", "--format", "{{.Architecture}} " + LAYERS, *selection]
        built_for, _, layers = subprocess.run(command, capture_output=True, text=True).stdout.strip().partition(" ")
        if built_for == architecture:
            return selection, layers
        present = present or built_for
    raise MesosctlError(
        f"is for {present or 'another architecture'}, and the hosts are {architecture}",
        where=name,
        fix=f"docker pull {' '.join(platform)} {name}",
    )


def _docker(*arguments: str) -> str:
    """Run a docker command: "", or the last line of its error."""
    done = subprocess.run(["docker", *arguments], capture_output=True, text=True)
    return (done.stderr.strip().splitlines() or ["failed"])[-1] if done.returncode else ""

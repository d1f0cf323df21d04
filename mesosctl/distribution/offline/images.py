"""Saves Docker images to files for an offline bundle.

The images come from this machine's Docker engine. If the engine does not have an image, it pulls the image first.
"""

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
"""A format for `docker image inspect` that prints an image's creation time and layer digests.

This text identifies the image, because the same image gives the same text on any engine.
"""


def check(names: tuple[str, ...]) -> None:
    """Check that these images can be put into a bundle.

    Raises UsageError for an invalid name or a name with a digest, and RefusedError if no Docker engine is running.
    """
    for name in names:
        if "@" in name or not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._:/-]*", name):
            raise UsageError(f"{name!r} is not a valid image for a bundle", fix="add a tag, such as nginx:1.27")
    if names and (not shutil.which("docker") or _run_docker_for_error("version")):
        raise RefusedError(
            "images are fetched by a Docker engine, and none is running on this machine",
            fix="install and start one, or set DOCKER_HOST; without --image and --app the bundle has no images",
        )


def fetch(name: str, architecture: str, folder: Path) -> tuple[BundledImage, Path]:
    """Save an image to a file in `folder`. Return the image's entry for the bundle's manifest, and the file's path.

    The image is pulled first if the engine does not have it. `architecture` is spelled as in Docker, such as `amd64`.
    Raises MesosctlError.
    """
    is_missing = bool(_run_docker_for_error("image", "inspect", name))
    if is_missing and (error := _run_docker_for_error("pull", "--platform", f"linux/{architecture}", name)):
        raise MesosctlError(f"cannot be pulled: {error}", where=name, fix="check its name, and docker login")

    selection, layers = _select_variant(name, architecture)
    file = re.sub(r"[^A-Za-z0-9._-]", "_", name) + ".tar.gz"
    path = folder / file
    with replacing(path, sync=False) as target:
        _save(name, selection, target)
    return BundledImage(name, f"images/{file}", layers), path


def _save(name: str, selection: tuple[str, ...], target: BinaryIO) -> None:
    """Write the output of `docker save` to `target`, compressed with gzip. Raises MesosctlError.

    `selection` has the arguments for `docker save`: the image's name, possibly after a `--platform` option. The gzip
    header has no file name and no time, so that the same image always gives the same bytes.
    """
    with subprocess.Popen(["docker", "save", *selection], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as process:
        assert process.stdout
        with gzip.GzipFile(filename="", mode="wb", compresslevel=3, fileobj=target, mtime=0) as packed:
            shutil.copyfileobj(process.stdout, packed, 1 << 20)
    if process.returncode:
        raise MesosctlError("cannot be saved", where=name, fix=f"see why: docker save {' '.join(selection)} >/dev/null")


def _select_variant(name: str, architecture: str) -> tuple[tuple[str, ...], str]:
    """Return the docker arguments that select the image for an architecture, and the image's `LAYERS` text.

    With containerd's image store, which is the default in Docker 29, an image can have a variant for each architecture.
    The name alone selects the variant for this machine, and `--platform` selects another variant. Older engines keep
    only one variant and reject `--platform`. So this function first tries the name alone.

    Raises MesosctlError if the engine has no variant for the architecture.
    """
    platform = ("--platform", f"linux/{architecture}")
    other_architecture = ""
    for selection in ((name,), (*platform, name)):
        command = ["docker", "image", "inspect", "--format", "{{.Architecture}} " + LAYERS, *selection]
        built_for, _, layers = subprocess.run(command, capture_output=True, text=True).stdout.strip().partition(" ")
        if built_for == architecture:
            return selection, layers
        other_architecture = other_architecture or built_for

    raise MesosctlError(
        f"is for {other_architecture or 'another architecture'}, and the hosts are {architecture}",
        where=name,
        fix=f"docker pull {' '.join(platform)} {name}",
    )


def _run_docker_for_error(*arguments: str) -> str:
    """Run a docker command, and return the last line of its error output if it fails, or "" if it succeeds."""
    result = subprocess.run(["docker", *arguments], capture_output=True, text=True)
    if not result.returncode:
        return ""
    error_lines = result.stderr.strip().splitlines()
    return error_lines[-1] if error_lines else "failed"

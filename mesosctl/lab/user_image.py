"""Makes the image of lab hosts from any image that has apt or dnf: `lab up --from IMAGE`.

It gets what a minimal server of its system has, from its own repositories, and nothing that `bootstrap` installs:
finding and installing those packages is what such a lab is meant to try.
"""

from __future__ import annotations

import os
import re
from dataclasses import dataclass

from mesosctl.distribution.debian import inherited_settings
from mesosctl.errors import UsageError
from mesosctl.lab.builds import (
    BUILD_LOG,
    build_image,
    has_image,
    lab_file,
    local_certificates,
    recipe_hash,
    remove_outdated,
)
from mesosctl.lab.docker import DockerEngine, DockerError, archive
from mesosctl.lab.image import SERVER_PACKAGES
from mesosctl.lab.state import Progress

REPOSITORY = "mesosctl-lab-from"
REFERENCE = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:/@-]*")
PULL_TIMEOUT = 1800.0
PROXY_VARIABLES = ("http_proxy", "https_proxy", "no_proxy", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY")
"""Docker hands these to a build without keeping them in the image."""


@dataclass(frozen=True, slots=True)
class UserImage:
    """The name of an image, as Docker takes it. Raises UsageError for anything else."""

    name: str

    def __post_init__(self) -> None:
        if not REFERENCE.fullmatch(self.name):
            raise UsageError(f"{self.name!r} is not the name of a Docker image", fix="specify one such as ubuntu:24.04")

    def __str__(self) -> str:
        return self.name


def ensure_host_image(docker: DockerEngine, image: UserImage, progress: Progress) -> str:
    """The name of the hosts' image, built first if it is missing, or if the user's image or the recipe has changed.

    The caller holds the lock `labs`. Raises UsageError for an image that is unknown or will not do, BuildError and
    DockerError.
    """
    image_id = _local_id(docker, image) or _pull(docker, image, progress)
    recipe = archive(_recipe(image_id))
    repository = f"{REPOSITORY}-{recipe_hash(image.name)}"
    tag = f"{repository}:{recipe_hash(recipe)}"
    if has_image(docker, tag):
        return tag

    _require_package_manager(docker, image, image_id)
    progress(f"building the hosts' image from {image} (once; takes a minute or two)")
    BUILD_LOG.unlink(missing_ok=True)
    proxy = [f"--build-arg={name}" for name in PROXY_VARIABLES if name in os.environ]
    build_image(docker, tag, recipe, progress, proxy)
    remove_outdated(docker, repository, {tag})
    return tag


def _local_id(docker: DockerEngine, image: UserImage) -> str:
    """Empty if the engine does not have the image."""
    try:
        return docker.run("image", "inspect", "--format", "{{.Id}}", image.name)
    except DockerError:
        return ""


def _pull(docker: DockerEngine, image: UserImage, progress: Progress) -> str:
    progress(f"pulling {image}")
    try:
        docker.run("pull", "--quiet", image.name, timeout=PULL_TIMEOUT)
    except DockerError as error:
        # The lab's own engine only runs while there is a lab.
        where = f" with DOCKER_HOST={docker.socket}, while another lab is up" if docker.socket else ""
        raise UsageError(
            f"the Docker engine has no image {image}, and cannot pull it: {error.what}",
            fix=f"check the name, or docker load or build the image first{where}",
        ) from error
    return _local_id(docker, image)


def _require_package_manager(docker: DockerEngine, image: UserImage, image_id: str) -> None:
    probe = "command -v apt-get || command -v dnf || true"
    fix = "use a full image of Debian, Ubuntu or the RHEL family, such as ubuntu:24.04 or rockylinux/rockylinux:9"
    try:
        found = docker.run("run", "--rm", "--network=none", "--user=0", "--entrypoint=/bin/sh", image_id, "-c", probe)
    except DockerError as error:
        raise UsageError(f"the image {image} cannot run a shell: {error.what}", fix=fix) from error
    if not found:
        raise UsageError(f"the image {image} has neither apt-get nor dnf", fix=fix)


def _recipe(image_id: str) -> dict[str, bytes]:
    """The Dockerfile, and the files that it copies."""
    files = {
        "Dockerfile": lab_file("user_image.dockerfile").replace(b"IMAGE_ID", image_id.encode()),
        "init.sh": lab_file("init.sh"),
        "cuts.sh": lab_file("cuts.sh"),
        "install.sh": lab_file("install.sh"),
        "setup.sh": lab_file("setup.sh"),
        "apt-packages": "\n".join(SERVER_PACKAGES).encode(),
        "apt.conf": inherited_settings().encode(),
    }
    return files | {f"certificates/{path.name}": path.read_bytes() for path in local_certificates()}

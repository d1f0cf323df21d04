"""Builds the image for lab hosts from any Docker image that has apt or dnf, for `mesosctl lab up --from IMAGE`.

The build adds the packages of a minimal server to the user's image, from that image's own repositories. The packages
that `mesosctl bootstrap` installs are deliberately left out, because such a lab exists to test whether bootstrap can
find and install them.
"""

import os
import re
from dataclasses import dataclass

from mesosctl.distribution.debian import read_download_settings
from mesosctl.errors import UsageError
from mesosctl.lab.builds import (
    BUILD_LOG,
    build_image,
    has_image,
    list_local_certificates,
    read_lab_file,
    recipe_hash,
    remove_outdated_images,
)
from mesosctl.lab.docker import DockerEngine, DockerError, make_tar_archive
from mesosctl.lab.image import SERVER_PACKAGES
from mesosctl.lab.state import Progress

REPOSITORY = "mesosctl-lab-from"
VALID_IMAGE_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:/@-]*")
PULL_TIMEOUT = 1800.0
PROXY_VARIABLES = ("http_proxy", "https_proxy", "no_proxy", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY")
"""The proxy variables that Docker passes to a build without storing them in the image."""


@dataclass(frozen=True, slots=True)
class UserImage:
    """The name of a Docker image that the user has chosen. Raises UsageError if the name is not valid."""

    name: str

    def __post_init__(self) -> None:
        if not VALID_IMAGE_NAME.fullmatch(self.name):
            raise UsageError(f"{self.name!r} is not the name of a Docker image", fix="specify one such as ubuntu:24.04")

    def __str__(self) -> str:
        return self.name


def ensure_host_image(docker: DockerEngine, image: UserImage, progress: Progress) -> str:
    """Return the name of the host image that is based on the user's `image`, and build it first if necessary.

    The host image is rebuilt when the user's image, or mesosctl's Dockerfile and its files, have changed. The caller
    must hold the machine-wide lock `labs`. Raises UsageError if the user's image is unknown or unsuitable, and
    BuildError or DockerError if the build fails.
    """
    image_id = _find_local_image_id(docker, image) or _pull(docker, image, progress)
    build_context = make_tar_archive(_collect_build_files(image_id))
    repository = f"{REPOSITORY}-{recipe_hash(image.name)}"
    tag = f"{repository}:{recipe_hash(build_context)}"
    if has_image(docker, tag):
        return tag

    _require_package_manager(docker, image, image_id)
    progress(f"building the hosts' image from {image} (once; takes a minute or two)")
    BUILD_LOG.unlink(missing_ok=True)
    proxy_options = [f"--build-arg={name}" for name in PROXY_VARIABLES if name in os.environ]
    build_image(docker, tag, build_context, progress, proxy_options)
    remove_outdated_images(docker, repository, {tag})
    return tag


def _find_local_image_id(docker: DockerEngine, image: UserImage) -> str:
    """Return the id of the image, or "" if the Docker engine does not have it."""
    try:
        return docker.run("image", "inspect", "--format", "{{.Id}}", image.name)
    except DockerError:
        return ""


def _pull(docker: DockerEngine, image: UserImage, progress: Progress) -> str:
    """Pull the image and return its id. Raises UsageError if it cannot be pulled."""
    progress(f"pulling {image}")
    try:
        docker.run("pull", "--quiet", image.name, timeout=PULL_TIMEOUT)
    except DockerError as error:
        # `docker.socket` is set if mesosctl has started a private Docker engine for labs. The user can load an image
        # into that engine only while it runs, and it runs only while a lab exists.
        where = f" with DOCKER_HOST={docker.socket}, while another lab is up" if docker.socket else ""
        raise UsageError(
            f"the Docker engine has no image {image}, and cannot pull it: {error.what}",
            fix=f"check the name, or docker load or build the image first{where}",
        ) from error
    return _find_local_image_id(docker, image)


def _require_package_manager(docker: DockerEngine, image: UserImage, image_id: str) -> None:
    """Raise UsageError unless the image has a shell and either apt-get or dnf."""
    probe = "command -v apt-get || command -v dnf || true"
    fix = "use a full image of Debian, Ubuntu or the RHEL family, such as ubuntu:24.04 or rockylinux/rockylinux:9"
    try:
        manager_path = docker.run(
            "run", "--rm", "--network=none", "--user=0", "--entrypoint=/bin/sh", image_id, "-c", probe
        )
    except DockerError as error:
        raise UsageError(f"the image {image} cannot run a shell: {error.what}", fix=fix) from error
    if not manager_path:
        raise UsageError(f"the image {image} has neither apt-get nor dnf", fix=fix)


def _collect_build_files(image_id: str) -> dict[str, bytes]:
    """Return the Dockerfile and the files that it copies, by their paths in the build context."""
    files = {
        "Dockerfile": read_lab_file("user_image.dockerfile").replace(b"IMAGE_ID", image_id.encode()),
        "init.sh": read_lab_file("init.sh"),
        "cuts.sh": read_lab_file("cuts.sh"),
        "install.sh": read_lab_file("install.sh"),
        "setup.sh": read_lab_file("setup.sh"),
        "apt-packages": "\n".join(SERVER_PACKAGES).encode(),
        "apt.conf": read_download_settings().encode(),
    }
    return files | {f"certificates/{path.name}": path.read_bytes() for path in list_local_certificates()}

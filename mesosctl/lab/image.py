"""Builds the Docker images for labs, which are throw-away hosts that run as containers on this machine.

There are two host images for each Debian release, and one image for apps:

- `plain` is a minimal Debian server, made with mmdebstrap.
- `baked` is `plain` plus the packages that `mesosctl bootstrap` would install. Bootstrap then takes only seconds.
- The nginx image has Debian's nginx and little else. It lets a lab run an example app without access to a registry.

Each tag contains the hash of all inputs (the "recipe"), so an image is rebuilt only when its recipe changes.
"""

import shutil
import subprocess
import tempfile
from collections.abc import Mapping
from dataclasses import replace
from enum import StrEnum
from pathlib import Path

from mesosctl.distribution.debian import PackageSource, Release, find_package_source
from mesosctl.errors import RefusedError
from mesosctl.lab.builds import (
    BUILD_LOG,
    build_image,
    has_image,
    list_local_certificates,
    read_lab_file,
    recipe_hash,
    remove_outdated_images,
    run_step,
)
from mesosctl.lab.docker import INSTALL_COMMAND, DockerEngine
from mesosctl.lab.state import MACHINE_STATE, Progress
from mesosctl.shared.trees import delete_tree, list_mounts

REPOSITORY = "mesosctl-lab"
NGINX = "mesosctl-lab-nginx"

SERVER_PACKAGES = [
    "systemd",
    "systemd-sysv",
    "libpam-systemd",
    "dbus",
    "openssh-server",
    "sudo",
    "python3",
    "iproute2",
    "iptables",
    "procps",
    "iputils-ping",
    "netbase",
    "kmod",
    "ca-certificates",
    "cron",
    "curl",
    "less",
    "logrotate",
    "wget",
]
BAKED_PACKAGES = [
    "docker.io",
    "default-jre-headless",
    "libzookeeper-java",
    "socat",
    "git",
    "maven",
    "haproxy",
    "unbound",
]
UNUSED_UNITS = ["haproxy.service", "unbound.service", "unbound-resolvconf.service"]
"""The systemd units that the baked image disables.

Debian's packages enable these units, but mesosctl runs HAProxy and Unbound in units of its own.
"""
ALSO_BAKED = {Release.TRIXIE: ["docker-cli"]}
"""Additional packages for the baked image, which exist only in some releases."""
MERGED_USR = Path("/usr/share/mmdebstrap/hooks/maybe-merged-usr")
"""An mmdebstrap hook that lays out /usr as Debian's installer does, with /bin and /lib as links into /usr.

Without the hook, apt would install a package that converts the old layout, and that package would pull perl into the
image.
"""


class ImageKind(StrEnum):
    PLAIN = "plain"
    BAKED = "baked"


def ensure_debian_image(
    docker: DockerEngine, kind: ImageKind, progress: Progress, release: Release = Release.BOOKWORM
) -> str:
    """Return the name of the host image of this kind and release, and build it first if it is missing or outdated.

    The caller must hold the machine-wide lock named `labs`, so that two builds do not collide. Raises BuildError or
    DockerError if the build fails, and RefusedError if mmdebstrap is missing.
    """
    source = find_package_source(release=release)
    tags = compute_tags(source)
    if has_image(docker, tags[kind]):
        return tags[kind]

    BUILD_LOG.unlink(missing_ok=True)
    if not has_image(docker, tags[ImageKind.PLAIN]):
        _build_plain(docker, tags[ImageKind.PLAIN], source, progress)
    if kind is ImageKind.BAKED:
        _build_baked(docker, tags, source, progress)

    current = {tag for release in Release for tag in compute_tags(replace(source, release=release)).values()}
    remove_outdated_images(docker, REPOSITORY, current)
    return tags[kind]


def compute_tags(source: PackageSource) -> dict[ImageKind, str]:
    """Return the tags that up-to-date plain and baked images have for this package source."""
    plain = f"{REPOSITORY}:plain-{_hash_plain_recipe(source)}"
    baked = f"{REPOSITORY}:baked-{recipe_hash(plain, _render_baked_dockerfile(plain, source.release))}"
    return {ImageKind.PLAIN: plain, ImageKind.BAKED: baked}


def ensure_nginx(docker: DockerEngine, progress: Progress) -> str:
    """Return the name of the nginx image, and build it first if it is missing.

    The caller must hold the lock `labs`. Raises BuildError or DockerError, and RefusedError if mmdebstrap is missing.
    """
    source = find_package_source()
    plain = compute_tags(source)[ImageKind.PLAIN]
    # The Dockerfile has the word PLAIN in place of its base image.
    recipe = read_lab_file("nginx.dockerfile").decode().replace("PLAIN", plain)
    tag = f"{NGINX}:{recipe_hash(recipe)}"

    if not has_image(docker, tag):
        if not has_image(docker, plain):
            _build_plain(docker, plain, source, progress)
        progress("building the image of nginx (once)")
        build_image(docker, tag, recipe.encode(), progress)
        remove_outdated_images(docker, NGINX, {tag})
    return tag


def _hash_plain_recipe(source: PackageSource) -> str:
    files = [read_lab_file(name) for name in ("setup.sh", "init.sh", "cuts.sh")]
    certificates = [path.read_bytes() for path in list_local_certificates()]
    return recipe_hash(source.release, source.sources_list, source.settings, *SERVER_PACKAGES, *files, *certificates)


def _format_baked_packages(release: Release) -> str:
    return " ".join([*BAKED_PACKAGES, *ALSO_BAKED.get(release, [])])


def _render_baked_dockerfile(plain: str, release: Release) -> str:
    install = f"apt-get install --yes --no-install-recommends {_format_baked_packages(release)}"
    return (
        f"FROM {plain}\n"
        f"RUN apt-get update && DEBIAN_FRONTEND=noninteractive {install} "
        f"&& systemctl disable {' '.join(UNUSED_UNITS)} "
        "&& apt-get clean && rm -rf /var/lib/apt/lists/*\n"
    )


def _build_plain(docker: DockerEngine, tag: str, source: PackageSource, progress: Progress) -> None:
    """Build the plain image: create a Debian root file system, set it up as a lab host, and import it into Docker."""
    mmdebstrap = shutil.which("mmdebstrap")
    if not mmdebstrap:
        raise RefusedError("building the lab's image needs mmdebstrap", fix=INSTALL_COMMAND)

    progress(f"building the plain image of {source.release} (once; takes a minute or two)")
    for leftover in MACHINE_STATE.glob("build-*"):
        remove_build_folder(leftover)
    folder = Path(tempfile.mkdtemp(dir=MACHINE_STATE, prefix="build-"))
    try:
        root, archive = folder / "root", folder / "root.tar"
        settings = folder / "apt.conf"
        settings.write_text(source.settings)

        phases = {
            "I: downloading": "downloading packages",
            "I: extracting": "unpacking the base system",
            "I: installing": "installing packages",
        }
        # The last three arguments are the release, the target directory, and `-`, which makes mmdebstrap read the apt
        # sources from standard input.
        command = [mmdebstrap, "--mode=root", "--format=directory", "--variant=minbase", f"--aptopt={settings}"]
        command += [f"--hook-dir={MERGED_USR}"]
        command += [f"--include={','.join(SERVER_PACKAGES)}", source.release, str(root), "-"]
        run_step(command, phases=phases, progress=progress, stdin=source.sources_list.encode())
        # Remove mmdebstrap's copy of the apt settings. `_place_files` writes them to their own file.
        (root / "etc/apt/apt.conf.d/99mmdebstrap").unlink(missing_ok=True)

        progress("making it a lab host")
        _place_files(root, source)
        run_step(["chroot", str(root), "sh", "/setup.sh"])
        (root / "setup.sh").unlink()

        progress("importing the image")
        run_step(["tar", "--create", "--numeric-owner", "--directory", str(root), "--file", str(archive), "."])
        run_step(docker.command("import", "--change", 'CMD ["/usr/local/sbin/lab-init"]', str(archive), tag))
    finally:
        remove_build_folder(folder)


def remove_build_folder(folder: Path) -> None:
    """Delete the folder of a build.

    A killed build may have left file systems such as /proc mounted in the folder. These are unmounted first.
    """
    for mount in reversed(list_mounts(folder)):
        subprocess.run(["umount", "--lazy", mount], check=True)
    delete_tree(folder)


def _place_files(root: Path, source: PackageSource) -> None:
    """Write the lab's scripts, the apt settings and this machine's CA certificates into the new root file system."""
    files = {
        "setup.sh": read_lab_file("setup.sh"),
        "usr/local/sbin/lab-init": read_lab_file("init.sh"),
        "usr/local/sbin/lab-cuts": read_lab_file("cuts.sh"),
        "etc/apt/sources.list": source.sources_list.encode(),
        "etc/apt/apt.conf.d/90lab": source.settings.encode(),
    }
    for certificate in list_local_certificates():
        files[f"usr/local/share/ca-certificates/{certificate.name}"] = certificate.read_bytes()
    for name, content in files.items():
        path = root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)


def _build_baked(
    docker: DockerEngine, tags: Mapping[ImageKind, str], source: PackageSource, progress: Progress
) -> None:
    packages = _format_baked_packages(source.release)
    progress(f"building the baked image of {source.release} (once; takes minutes): {packages}")
    dockerfile = _render_baked_dockerfile(tags[ImageKind.PLAIN], source.release)
    build_image(docker, tags[ImageKind.BAKED], dockerfile.encode(), progress)

"""Builds the two images of each Debian release that lab hosts start from, and one of nginx to run on them; each is kept
until its recipe changes.

`plain` is a minimal Debian server, made with mmdebstrap. `baked` is plain with the packages that a bootstrap installs
already in it, so that a bootstrap of five hosts takes seconds. nginx is Debian's, and little else: it stands for the
image that a registry would have. A tag is the hash of all inputs.
"""

from __future__ import annotations

import hashlib
import os
import shutil
import subprocess
import tempfile
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from enum import StrEnum
from importlib import resources
from pathlib import Path
from types import MappingProxyType

from mesosctl.distribution.debian import PackageSource, Release, package_source
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.lab.docker import INSTALL, DockerEngine, DockerError
from mesosctl.lab.state import MACHINE_STATE, Progress

REPOSITORY = "mesosctl-lab"
NGINX = "mesosctl-lab-nginx"
BUILD_LOG = MACHINE_STATE / "build.log"
LOCAL_CERTIFICATES = Path("/usr/local/share/ca-certificates")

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
"""The packages enable them, but mesosctl runs these programs in units of its own."""
ALSO_BAKED = {Release.TRIXIE: ["docker-cli"]}
"""Packages that only some releases have."""
MERGED_USR = Path("/usr/share/mmdebstrap/hooks/maybe-merged-usr")
"""Lays out /usr as Debian's installer does. Without it apt takes the package that converts an old layout, and perl."""


class ImageKind(StrEnum):
    PLAIN = "plain"
    BAKED = "baked"


class BuildError(MesosctlError):
    """An image that could not be built."""


def ensure(docker: DockerEngine, kind: ImageKind, progress: Progress, release: Release = Release.BOOKWORM) -> str:
    """The name of the image of that kind and release, built first if it is missing or outdated.

    The caller holds the lock `labs`, so that two builds do not collide. Raises BuildError, DockerError, and
    RefusedError if mmdebstrap is missing.
    """
    source = package_source(release=release)
    names = tags(source)
    if _exists(docker, names[kind]):
        return names[kind]
    BUILD_LOG.unlink(missing_ok=True)
    if not _exists(docker, names[ImageKind.PLAIN]):
        _build_plain(docker, names[ImageKind.PLAIN], source, progress)
    if kind is ImageKind.BAKED:
        _build_baked(docker, names, source, progress)
    current = {tag for release in Release for tag in tags(replace(source, release=release)).values()}
    _remove_outdated(docker, REPOSITORY, current)
    return names[kind]


def tags(source: PackageSource) -> dict[ImageKind, str]:
    """The names of the images that the present recipe makes from a package source."""
    plain = f"{REPOSITORY}:plain-{_plain_recipe(source)}"
    baked = f"{REPOSITORY}:baked-{_hash(plain, _dockerfile(plain, source.release))}"
    return {ImageKind.PLAIN: plain, ImageKind.BAKED: baked}


def ensure_nginx(docker: DockerEngine, progress: Progress) -> str:
    """The name of the nginx image, built first if it is missing. The caller holds the lock `labs`.

    Raises BuildError, DockerError, and RefusedError if mmdebstrap is missing.
    """
    source = package_source()
    plain = tags(source)[ImageKind.PLAIN]
    recipe = _file("nginx.dockerfile").decode().replace("PLAIN", plain)
    tag = f"{NGINX}:{_hash(recipe)}"
    if not _exists(docker, tag):
        if not _exists(docker, plain):
            _build_plain(docker, plain, source, progress)
        progress("building the image of nginx (once)")
        _build(docker, tag, recipe, progress)
        _remove_outdated(docker, NGINX, {tag})
    return tag


def _plain_recipe(source: PackageSource) -> str:
    files = [_file(name) for name in ("setup.sh", "init.sh", "cuts.sh")]
    certificates = [path.read_bytes() for path in _local_certificates()]
    return _hash(source.release, source.sources_list, source.settings, *SERVER_PACKAGES, *files, *certificates)


def _baked_packages(release: Release) -> str:
    return " ".join([*BAKED_PACKAGES, *ALSO_BAKED.get(release, [])])


def _dockerfile(plain: str, release: Release) -> str:
    install = f"apt-get install --yes --no-install-recommends {_baked_packages(release)}"
    return (
        f"FROM {plain}\n"
        f"RUN apt-get update && DEBIAN_FRONTEND=noninteractive {install} "
        f"&& systemctl disable {' '.join(UNUSED_UNITS)} "
        "&& apt-get clean && rm -rf /var/lib/apt/lists/*\n"
    )


def _file(name: str) -> bytes:
    return resources.files("mesosctl.lab").joinpath("files", name).read_bytes()


def _hash(*parts: str | bytes) -> str:
    digest = hashlib.sha256()
    for part in parts:
        data = part.encode() if isinstance(part, str) else part
        digest.update(b"%d:" % len(data) + data)
    return digest.hexdigest()[:12]


def _local_certificates() -> list[Path]:
    return sorted(LOCAL_CERTIFICATES.glob("**/*.crt"))


def _exists(docker: DockerEngine, tag: str) -> bool:
    return bool(docker.run("images", "--quiet", tag))


def _build_plain(docker: DockerEngine, tag: str, source: PackageSource, progress: Progress) -> None:
    mmdebstrap = shutil.which("mmdebstrap")
    if not mmdebstrap:
        raise RefusedError("building the lab's image needs mmdebstrap", fix=INSTALL)
    progress(f"building the plain image of {source.release} (once; takes a minute or two)")
    for leftover in MACHINE_STATE.glob("build-*"):
        discard(leftover)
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
        command = [mmdebstrap, "--mode=root", "--format=directory", "--variant=minbase", f"--aptopt={settings}"]
        command += [f"--hook-dir={MERGED_USR}"]
        command += [f"--include={','.join(SERVER_PACKAGES)}", source.release, str(root), "-"]
        _step(command, phases=phases, progress=progress, stdin=source.sources_list.encode())
        (root / "etc/apt/apt.conf.d/99mmdebstrap").unlink(missing_ok=True)  # the settings have a file of their own
        progress("making it a lab host")
        _place_files(root, source)
        _step(["chroot", str(root), "sh", "/setup.sh"])
        (root / "setup.sh").unlink()
        progress("importing the image")
        _step(["tar", "--create", "--numeric-owner", "--directory", str(root), "--file", str(archive), "."])
        _step(docker.command("import", "--change", 'CMD ["/usr/local/sbin/lab-init"]', str(archive), tag))
    finally:
        discard(folder)


def discard(folder: Path) -> None:
    """Remove the folder of a build. A killed build leaves mounted file systems in it, for example /proc."""
    mounts = [line.split()[4] for line in Path("/proc/self/mountinfo").read_text().splitlines()]
    for mount in reversed(mounts):
        if Path(mount).is_relative_to(folder):
            subprocess.run(["umount", "--lazy", mount], check=True)
    shutil.rmtree(folder)


def _place_files(root: Path, source: PackageSource) -> None:
    """Write the files into the new root file system that setup.sh does not create itself."""
    files = {
        "setup.sh": _file("setup.sh"),
        "usr/local/sbin/lab-init": _file("init.sh"),
        "usr/local/sbin/lab-cuts": _file("cuts.sh"),
        "etc/apt/sources.list": source.sources_list.encode(),
        "etc/apt/apt.conf.d/90lab": source.settings.encode(),
    }
    for certificate in _local_certificates():
        files[f"usr/local/share/ca-certificates/{certificate.name}"] = certificate.read_bytes()
    for name, content in files.items():
        path = root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)


def _build_baked(
    docker: DockerEngine, names: Mapping[ImageKind, str], source: PackageSource, progress: Progress
) -> None:
    packages = _baked_packages(source.release)
    progress(f"building the baked image of {source.release} (once; takes minutes): {packages}")
    _build(docker, names[ImageKind.BAKED], _dockerfile(names[ImageKind.PLAIN], source.release), progress)


def _build(docker: DockerEngine, tag: str, dockerfile: str, progress: Progress) -> None:
    phases = {
        "Get:": "downloading packages",
        "Unpacking": "installing packages",
        "Setting up": "configuring packages",
        "Successfully built": "the image is ready",
    }
    # The classic builder needs no plug-in, and with the host's network no bridge is needed.
    command = docker.command("build", "--network", "host", "--force-rm", *docker.share_of_cpu(), "--tag", tag, "-")
    _step(
        command,
        phases=phases,
        progress=progress,
        environment={**os.environ, "DOCKER_BUILDKIT": "0"},
        stdin=dockerfile.encode(),
    )


def _step(
    command: list[str],
    *,
    phases: Mapping[str, str] = MappingProxyType({}),
    progress: Progress = lambda text: None,
    environment: Mapping[str, str] | None = None,
    stdin: bytes = b"",
) -> None:
    """Run a command of the build. Its output goes to the log.

    Each phase, recognised by the beginnings of its lines, is reported once. Raises BuildError with the last line of the
    output.
    """
    awaited = dict(phases)
    last = ""
    with BUILD_LOG.open("ab") as log, tempfile.TemporaryFile() as source:
        log.write(f"$ {' '.join(command)}\n".encode())
        source.write(stdin)
        source.seek(0)
        with subprocess.Popen(
            command, env=environment, stdin=source, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
        ) as process:
            assert process.stdout is not None
            for raw in process.stdout:
                log.write(raw)
                line = raw.decode(errors="replace").strip()
                last = line or last
                for start in [start for start in awaited if line.startswith(start)]:
                    progress(awaited.pop(start))
    if process.returncode:
        raise BuildError(
            f"the lab's image could not be built: {last}",
            where=Path(command[0]).name,
            fix=f"the log is {BUILD_LOG}",
        )


def _remove_outdated(docker: DockerEngine, repository: str, current: set[str]) -> None:
    """Removes our images of earlier recipes; those that a lab still uses stay until the next build."""
    for tag in docker.run("images", "--format", "{{.Repository}}:{{.Tag}}", repository).splitlines():
        if tag not in current:
            with suppress(DockerError):
                docker.run("rmi", tag)

"""Stand-ins for the images that users pull for `lab up --from`. Each is built once, without a registry."""

import subprocess
import tempfile
from pathlib import Path

from mesosctl.distribution.debian import find_package_source
from mesosctl.lab import ImageKind, Release, UserImage
from mesosctl.lab.builds import build_image, has_image, recipe_hash, remove_outdated_images
from mesosctl.lab.docker import DockerEngine, ensure_engine
from mesosctl.lab.image import MERGED_USR
from mesosctl.lab.state import hold_machine_lock
from tests.cluster.rhel import mock_host

AS_PUBLISHED = """\
FROM {minbase}
RUN printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d \\
    && rm /etc/apt/apt.conf.d/99mmdebstrap
USER nobody
ENTRYPOINT ["/bin/false"]
"""
"""Debian's and Ubuntu's images start no services, and an image of an application has a user and an entry point."""

WITHOUT_THE_LAB = """\
FROM {stand_in}
RUN userdel --remove ops && userdel --remove opw \\
    && rm -r /usr/local/sbin/lab-* /etc/mesosctl-lab /etc/sudoers.d/op* /etc/ssh/sshd_config.d \\
    && chmod 0000 /etc/shadow \\
    && systemctl mask systemd-logind.service \\
    && printf '[baseos]\\nname=BaseOS\\nbaseurl=file://{rpms}/rocky\\ngpgkey=file://{rpms}/keys/rocky\\n' \\
        >/etc/yum.repos.d/rocky.repo
CMD ["/bin/bash"]
"""
"""The stand-in for Rocky is made of the lab's own image, so what makes that a lab host is removed again."""


def debian() -> UserImage:
    """Debian with nothing but apt, as in its official image."""
    source = find_package_source()
    with hold_machine_lock("labs", _quiet):
        docker = ensure_engine(_quiet)
        minbase = f"mesosctl-test-minbase:{recipe_hash(source.sources_list)}"
        if not has_image(docker, minbase):
            _import_minbase(docker, minbase)
        return _built(docker, "mesosctl-test-debian", AS_PUBLISHED.format(minbase=minbase))


def rocky() -> UserImage:
    """The stand-in for Rocky Linux 9, with a repository in its own file system."""
    with hold_machine_lock("labs", _quiet):
        docker = ensure_engine(_quiet)
        stand_in = mock_host.ensure_image(docker, ImageKind.PLAIN, _quiet, Release.BOOKWORM, firewalld=False)
        return _built(docker, "mesosctl-test-rocky", WITHOUT_THE_LAB.format(stand_in=stand_in, rpms=mock_host.RPMS))


def derived(image: UserImage, repository: str, instruction: str) -> UserImage:
    """An image after one more instruction of a Dockerfile, which root carries out."""
    with hold_machine_lock("labs", _quiet):
        return _built(ensure_engine(_quiet), repository, f"FROM {image}\nUSER root\n{instruction}\n")


def _import_minbase(docker: DockerEngine, tag: str) -> None:
    source = find_package_source()
    with tempfile.TemporaryDirectory() as folder:
        settings, archive = Path(folder, "apt.conf"), Path(folder, "root.tar")
        settings.write_text(source.settings)
        options = ["--quiet", "--variant=minbase", f"--aptopt={settings}", f"--hook-dir={MERGED_USR}"]
        command = ["mmdebstrap", *options, source.release, str(archive), "-"]
        subprocess.run(command, input=source.sources_list, text=True, check=True)
        docker.run("import", str(archive), tag)


def _built(docker: DockerEngine, repository: str, dockerfile: str) -> UserImage:
    tag = f"{repository}:{recipe_hash(dockerfile)}"
    if not has_image(docker, tag):
        build_image(docker, tag, dockerfile.encode(), _quiet)
        remove_outdated_images(docker, repository, {tag})
    return UserImage(tag)


def _quiet(text: str = "") -> None:
    """Nobody watches the progress of a test."""

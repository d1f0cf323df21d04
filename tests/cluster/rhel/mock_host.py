"""A host of the RHEL family, as far as can be without its packages: Red Hat's code paths on a Debian userland.

dnf, rpm, their databases, keys and repositories are real, and so is what the rpms carry; kernel, libraries and base
system are Debian's. `rhel_image/` makes the image and the rpms.
"""

import hashlib
import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

import pytest

import mesosctl
from mesosctl.lab import ImageKind, Lab, Release, lifecycle
from mesosctl.lab.docker import DockerEngine, DockerError
from mesosctl.lab.image import ensure_debian_image
from mesosctl.lab.state import Progress
from mesosctl.tasks.zookeeper import package
from tests.cluster import zookeeper_release
from tests.cluster.proxy_site import Site
from tests.conftest import temporary_lab

IMAGE = "mesosctl-lab-rhel"
RECIPE = Path(__file__).parent / "rhel_image"
RPMS = "/srv/rpms"
"""Where the image has repositories and keys that a site can serve."""
REPOSITORY = """\
[baseos]
name=Rocky Linux 9 - BaseOS
baseurl=http://{server}/rocky/
gpgcheck=1
enabled=1
countme=1
metadata_expire=6h
gpgkey=file:///etc/pki/rpm-gpg/RPM-GPG-KEY-Rocky-9

[crb]
name=Rocky Linux 9 - CRB
baseurl=http://{server}/crb/
gpgcheck=1
enabled=0
countme=1
metadata_expire=6h
gpgkey=file:///etc/pki/rpm-gpg/RPM-GPG-KEY-Rocky-9
"""
"""The settings of Rocky's stock file, with one mirror in place of its list. No repository has EPEL's packages."""


@contextmanager
def rhel_lab(name: str, hosts: int, *, firewalld: bool = False) -> Iterator[Lab]:
    """A lab of such hosts, as long as the block runs."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(lifecycle, "ensure_debian_image", partial(ensure_image, firewalld=firewalld))
        with temporary_lab(name, hosts, ImageKind.PLAIN) as lab:
            yield lab


def serve(lab: Lab, site: Site, key: str = "docker") -> None:
    """Put the repositories into a site: `rocky/` the distribution's, `docker/linux/centos/9` Docker's, which says that
    its rpms are signed with `key` (`docker`, or the wrong one, `stranger`)."""
    if not (site.folder / "rpms").exists():
        lab.docker.run("cp", f"{lab.hosts[0].container}:{RPMS}", str(site.folder / "rpms"))
        site.serve("rocky", "rpms/rocky")
        stable = site.folder / "docker/linux/centos/9/x86_64/stable"
        stable.parent.mkdir(parents=True)
        stable.symlink_to(site.folder / "rpms/docker")
    (site.folder / "docker/linux/centos/gpg").write_bytes((site.folder / "rpms/keys" / key).read_bytes())


def use_repository(lab: Lab, host: str, server: str) -> None:
    """Give a host the distribution's repository, held to a minor release as RHEL's subscriptions can."""
    files = {"/etc/yum.repos.d/rocky.repo": REPOSITORY.format(server=server), "/etc/dnf/vars/releasever": "9.3\n"}
    for path, content in files.items():
        done = lab.exec(host, ["sh", "-c", f"cat >{path}"], stdin=content.encode())
        assert done.returncode == 0, done.stderr


def mirror_zookeeper(mirror: Path, code: Path) -> None:
    """Fill a mirror with a stand-in for the pinned release, which the tests cannot download.

    mesosctl rejects it, so `code` gets a copy of the package that differs in nothing but the pinned checksum.
    """
    folder = mirror / f"zookeeper-{package.PINNED_VERSION}"
    folder.mkdir(parents=True)
    digest = hashlib.sha256(zookeeper_release.make(folder, package.PINNED_VERSION).read_bytes()).hexdigest()
    shutil.copytree(Path(mesosctl.__file__).parent, code / "mesosctl")
    module = code / "mesosctl/tasks/zookeeper/package.py"
    module.write_text(module.read_text().replace(package.PINNED_SHA256, digest))


def ensure_image(
    docker: DockerEngine, kind: ImageKind, progress: Progress, release: Release, *, firewalld: bool
) -> str:
    """Return the image's name, and build it if it is missing. Replaces `ensure_debian_image`, and uses its lock."""
    plain, baked = (ensure_debian_image(docker, kind, progress, release) for kind in (ImageKind.PLAIN, ImageKind.BAKED))
    files = [path.read_bytes() for path in sorted(RECIPE.iterdir())]
    digest = hashlib.sha256(b"\0".join([plain.encode(), baked.encode(), *files])).hexdigest()
    name = f"{IMAGE}-firewalld" if firewalld else IMAGE
    tag = f"{name}:{digest[:12]}"
    known = docker.run("images", "--format", "{{.Repository}}:{{.Tag}}", name).splitlines()
    if tag in known:
        return tag
    images = [*docker.make_cpu_share_options(), f"--build-arg=PLAIN={plain}", f"--build-arg=BAKED={baked}"]
    images += ["--build-arg=FIREWALL=firewalld"] if firewalld else []
    build = docker.command("build", "--network=host", "--force-rm", *images, f"--tag={tag}", str(RECIPE))
    done = subprocess.run(
        build, env={**os.environ, "DOCKER_BUILDKIT": "0"}, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    )
    assert done.returncode == 0, done.stdout
    for old in known:
        with suppress(DockerError):
            docker.run("rmi", old)
    return tag

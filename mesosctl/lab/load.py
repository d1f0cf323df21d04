"""Copies Docker images from this machine to the hosts of a lab, for `mesosctl lab load`.

A lab's hosts are containers on this machine, and each host runs its own Docker engine. The hosts cannot reach a
registry, so their images have to be copied.
"""

import subprocess
from collections.abc import Sequence

from mesosctl.errors import UsageError
from mesosctl.lab.docker import DockerEngine, DockerError
from mesosctl.lab.hosts import Lab, LabError, LabHost, run_on_hosts
from mesosctl.lab.image import ensure_nginx
from mesosctl.lab.state import Progress, hold_machine_lock

NGINX = "nginx"
"""The image of the example app in mesosctl's documentation.

If this machine has no such image, mesosctl builds a substitute from Debian's nginx package.
"""


def load(lab: Lab, image: str, names: Sequence[str] = (), progress: Progress = lambda text: None) -> list[LabHost]:
    """Copy an image from this machine's Docker engine to the named hosts, or else to all hosts that run an engine.

    Returns the hosts that now have the image. Raises UsageError for an unknown image or host, LabError if no host runs
    an engine, and DockerError if copying fails.
    """
    hosts = [lab.host(name) for name in names] or [host for host in lab.hosts if _has_engine(lab, host)]
    if not hosts:
        raise LabError(
            "no host runs a Docker engine", where=f"lab {lab.name}", fix="bootstrap the lab first, or specify the hosts"
        )

    source = _find_or_build_image(lab.docker, image, progress)
    progress(f"loading {image} on {', '.join(host.name for host in hosts)}")
    run_on_hosts(hosts, lambda host: _copy_image_to_host(lab, source, image, host))
    return hosts


def _has_engine(lab: Lab, host: LabHost) -> bool:
    return host.running and lab.exec(host.name, ["docker", "info"]).returncode == 0


def _find_or_build_image(docker: DockerEngine, image: str, progress: Progress) -> str:
    """Return the name of the local image to copy. A missing `nginx` is built; any other missing image is an error."""
    if docker.run("images", "--quiet", image):
        return image
    if image != NGINX:
        engine = f", with DOCKER_HOST={docker.socket}" if docker.socket else ""
        fix = f"docker pull or docker build it first{engine}"
        raise UsageError(f"this machine's Docker engine has no image {image}", fix=fix)
    with hold_machine_lock("labs", lambda: progress("waiting for another lab")):
        return ensure_nginx(docker, progress)


def _copy_image_to_host(lab: Lab, source: str, image: str, host: LabHost) -> None:
    """Copy the local image `source` to a host, and name it `image` there.

    `docker save` is piped into `docker load`, because an image may be too large to hold in memory.
    """
    receive = lab.docker.command("exec", "--interactive", host.container, "docker", "load", "--quiet")
    with (
        subprocess.Popen(lab.docker.command("save", source), stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as save,
        subprocess.Popen(receive, stdin=save.stdout, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as load,
    ):
        # Close our own copy of the pipe's reading end. Otherwise `docker save` would block if `docker load` exits
        # early.
        if save.stdout:
            save.stdout.close()
        error_output = load.communicate()[1].decode(errors="replace").strip()

    if save.returncode or load.returncode:
        raise DockerError(error_output or "could not be saved", where=f"image {image} on {host.name}")
    if source != image:
        lab.docker.run("exec", host.container, "docker", "tag", source, image)

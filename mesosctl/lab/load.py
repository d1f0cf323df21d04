"""Copies images to the Docker engines of a lab's hosts, which reach no registry."""

from __future__ import annotations

import subprocess
from collections.abc import Sequence

from mesosctl.errors import UsageError
from mesosctl.lab.docker import DockerEngine, DockerError
from mesosctl.lab.hosts import Lab, LabError, LabHost, each
from mesosctl.lab.image import ensure_nginx
from mesosctl.lab.state import Progress, locked

NGINX = "nginx"
"""The image of the guide's app. If this machine has none of that name, it is made of Debian's nginx."""


def load(lab: Lab, image: str, names: Sequence[str] = (), progress: Progress = lambda text: None) -> list[LabHost]:
    """Load an image of this machine's engine into those of the named hosts, or of all hosts with a running engine.

    Returns the hosts that now have it. Raises UsageError for an unknown image or host, LabError if no host has an
    engine, DockerError.
    """
    hosts = [lab.host(name) for name in names] or [host for host in lab.hosts if _has_engine(lab, host)]
    if not hosts:
        raise LabError(
            "no host runs a Docker engine", where=f"lab {lab.name}", fix="bootstrap the lab first, or specify the hosts"
        )
    source = _source(lab.docker, image, progress)
    progress(f"loading {image} on {', '.join(host.name for host in hosts)}")
    each(hosts, lambda host: _load(lab, source, image, host))
    return hosts


def _has_engine(lab: Lab, host: LabHost) -> bool:
    return host.running and lab.exec(host.name, ["docker", "info"]).returncode == 0


def _source(docker: DockerEngine, image: str, progress: Progress) -> str:
    """The name that the image has on this machine."""
    if docker.run("images", "--quiet", image):
        return image
    if image != NGINX:
        engine = f", with DOCKER_HOST={docker.socket}" if docker.socket else ""
        fix = f"docker pull or docker build it first{engine}"
        raise UsageError(f"this machine's Docker engine has no image {image}", fix=fix)
    with locked("labs", lambda: progress("waiting for another lab")):
        return ensure_nginx(docker, progress)


def _load(lab: Lab, source: str, image: str, host: LabHost) -> None:
    """Through a pipe: an image may be large."""
    receive = lab.docker.command("exec", "--interactive", host.container, "docker", "load", "--quiet")
    with (
        subprocess.Popen(lab.docker.command("save", source), stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as save,
        subprocess.Popen(receive, stdin=save.stdout, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as load,
    ):
        if save.stdout:
            save.stdout.close()
        said = load.communicate()[1].decode(errors="replace").strip()
    if save.returncode or load.returncode:
        raise DockerError(said or "could not be saved", where=f"image {image} on {host.name}")
    if source != image:
        lab.docker.run("exec", host.container, "docker", "tag", source, image)

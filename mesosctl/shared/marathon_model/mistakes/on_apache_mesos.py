"""What has another effect than expected on the agents of Apache Mesos or Clusterd."""

from __future__ import annotations

from collections.abc import Iterator

from mesosctl.shared.marathon_model.answers.verdict import Code
from mesosctl.shared.marathon_model.app import App
from mesosctl.shared.marathon_model.group import RunSpec
from mesosctl.shared.marathon_model.mistakes.notice import Notice
from mesosctl.shared.marathon_model.names import port_field, uses_names, vip_labels
from mesosctl.shared.marathon_model.secrets import secret_uses


def apache_warnings(spec: RunSpec) -> Iterator[Notice]:
    yield from _exposed_secrets(spec)
    yield from _ignored_user(spec)
    yield from _unserved_names(spec)


def _exposed_secrets(spec: RunSpec) -> Iterator[Notice]:
    """An agent passes a command's secrets to its executor as an argument. Pods have another executor."""
    if isinstance(spec, App) and any(secret_uses(spec)):
        message = "every account on the agent can read these in the process list, with Apache Mesos or Clusterd"
        yield Notice(Code.EXPOSED_SECRET, "/secrets", message, "the secrets of a pod do not show there")


def _ignored_user(spec: RunSpec) -> Iterator[Notice]:
    """Apache's Docker containerizer gives the sandbox to `user`, but does not pass it to Docker."""
    container = spec.container if isinstance(spec, App) else None
    docker = container.docker if container and container.type == "DOCKER" else None
    if spec.user and docker and not any(parameter.key == "user" for parameter in docker.parameters):
        message = "with Apache Mesos or Clusterd, the container will run as its image's user, which may be root"
        yield Notice(Code.NO_EFFECT, "/user", message, "set Docker's parameter `user`")


def _unserved_names(spec: RunSpec) -> Iterator[Notice]:
    """Warnings about VIPs and names of apps. They are no mistakes, because another program may serve them."""
    vips, _ = vip_labels(spec)
    for vip in vips:
        message = f"the VIP {vip.path}:{vip.port} will not be served, because VIPs need the bundled runtime"
        yield Notice(Code.NO_EFFECT, f"{port_field(spec, vip.port_index)}/labels", message)
    if not vips and uses_names(spec):
        yield Notice(Code.NO_EFFECT, "/", "mentions a name of an app or a VIP, which only the bundled runtime serves")

"""Finds out what one instance of a Marathon app or pod needs: resources, ports, constraints and Docker images.

Commands need this information when they move instances, for example to drain a host. This module reads the app's
definition as plain JSON, instead of using mesosctl's parser for definitions. That parser rejects some apps that Apache
Marathon accepts, and a drain must move those apps too.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from mesosctl.clients.answers import Spec
from mesosctl.clients.master import SCALARS
from mesosctl.clients.specs import is_pod, labels_of
from mesosctl.clients.state import AppState
from mesosctl.shared.marathon_model import SINGLE_INSTANCE, Constraint


@dataclass(frozen=True, slots=True)
class Image:
    """A Docker image that an instance needs."""

    name: str
    is_always_pulled: bool = False
    may_have_login: bool = False
    """Whether the task may have credentials for the image's registry.

    A task can get them from a secret, or from a file that is downloaded into its sandbox.
    """


def sum_resources(app: AppState) -> dict[str, float]:
    """Return the scalar resources of one instance, without its persistent volumes."""
    parts = [app.spec]
    if is_pod(app.spec):
        parts = [app.spec.get("executorResources", {}), *(member["resources"] for member in app.spec["containers"])]
    return {name: sum(part.get(name) or 0 for part in parts) for name in SCALARS}


def sum_resources_with_volumes(app: AppState) -> dict[str, float]:
    """Return the scalar resources of one instance, including its persistent volumes."""
    needed = sum_resources(app)
    needed["disk"] += sum(volume["persistent"].get("size", 0) for volume in app.volumes if volume.get("persistent"))
    return needed


def list_host_ports(app: AppState) -> list[int]:
    """Return the host ports that one instance needs. 0 stands for any free port."""
    spec = app.spec
    if is_pod(spec):
        mappings = [endpoint for container in spec["containers"] for endpoint in container.get("endpoints") or ()]
    elif _has_own_network(spec):
        container = spec.get("container") or {}
        mappings = container.get("portMappings") or (container.get("docker") or {}).get("portMappings") or []
    else:
        return [port.get("port", 0) if spec.get("requirePorts") else 0 for port in spec.get("portDefinitions") or ()]
    return [mapping["hostPort"] for mapping in mappings if mapping.get("hostPort") is not None]


def _has_own_network(app: Spec) -> bool:
    """Return whether the app's container has a network of its own. Before Marathon 1.5, `docker.network` said so."""
    docker = (app.get("container") or {}).get("docker") or {}
    modes = [network.get("mode", "container") for network in app.get("networks") or ()]
    return any(mode != "host" for mode in modes) or docker.get("network") in ("BRIDGE", "USER")


def why_pinned(app: AppState) -> str:
    """Return the reason why an instance must stop before its replacement can start, or "" if both can run at once."""
    if app.is_resident:  # persistent volumes bind each instance to its agent
        return "it has local volumes"
    if is_pod(app.spec):
        return ""
    if any(volume.get("external") for volume in app.volumes):
        return "only one instance can use its external volume"
    if labels_of(app.spec).get(SINGLE_INSTANCE) == "true":
        return "it may have only a single instance"
    return ""


def read_constraints(definition: Spec) -> list[Constraint]:
    """Return the placement constraints of an app, of a pod, or of a job's `run` section.

    Apps, pods and jobs each store constraints in a different field and format. A definition has at most one of these
    three fields, so this function simply reads all three.
    """
    placement = (definition.get("scheduling") or {}).get("placement") or {}
    pod_rules = placement.get("constraints") or ()
    job_rules = definition.get("placement", {}).get("constraints", ())
    app_rules = definition.get("constraints") or ()
    # Convert each rule to (field, operator, value). A job's operator `EQ` is the same as an app's `IS`.
    rules = (
        *app_rules,
        *((rule["fieldName"], rule["operator"], rule.get("value")) for rule in pod_rules),
        *((rule["attribute"], rule["operator"].replace("EQ", "IS"), rule.get("value")) for rule in job_rules),
    )
    return [Constraint(*parts) for parts in rules]


def list_images(app: AppState) -> list[Image]:
    return list(_pod_images(app.spec) if is_pod(app.spec) else _app_images(app.spec))


def _app_images(app: Spec) -> Iterator[Image]:
    if docker := (app.get("container") or {}).get("docker"):
        login = docker.get("pullConfig") or docker.get("credential") or app.get("fetch") or app.get("uris")
        yield Image(docker["image"], is_always_pulled=bool(docker.get("forcePullImage")), may_have_login=bool(login))


def _pod_images(pod: Spec) -> Iterator[Image]:
    for container in pod["containers"]:
        if image := container.get("image"):
            login = image.get("pullConfig") or container.get("artifacts")
            yield Image(image["id"], is_always_pulled=bool(image.get("forcePull")), may_have_login=bool(login))

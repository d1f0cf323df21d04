"""Finds the apps, pods and jobs that would be harmed by a rollback to the Marathon of an earlier mesosctl release.

`mesosctl rollback` lists these apps, pods and jobs in its plan. Each release declares what it supports as a list of
names, such as "fields" or "jobs" (see `mesosctl/shared/features.txt`). Throughout, `missing_features` is the set of
names that the previous release is missing.

One name can cover several features of a definition. For example, "fields" covers both `resourceLimits` and `secrets`.
`_FEATURES` has an entry for each such feature.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from pathlib import PurePosixPath
from typing import NamedTuple

from mesosctl.operations.dependents.listing import Json, Listing
from mesosctl.shared.marathon_model.answers.residents import Resident
from mesosctl.shared.marathon_model.names import is_shortened


class _Feature(NamedTuple):
    """Something that a definition can use, and that earlier releases do not support."""

    release_feature: str
    """The name in `mesosctl/shared/features.txt` that a release must have to support this feature."""
    loss: str
    """What a release without this feature does. The text continues a sentence that begins with "the previous
    version".
    """


_FEATURES = {
    "limits": _Feature("fields", "ignores resourceLimits, and removes them when the definition changes"),
    "check": _Feature("fields", "ignores the port of a check, and uses the app's first port"),
    "region": _Feature("fields", "starts no tasks outside the masters' region"),
    "image": _Feature("fields", "cannot start a Docker image with the type MESOS"),
    "volume": _Feature("fields", "mounts an empty directory where a hostPath names a persistent volume"),
    "secrets": _Feature("fields", "has no secrets: new tasks will start without them, and changes will be refused"),
    "job": _Feature("jobs", "cannot run jobs and will kill their active runs; their definitions will be kept"),
    "job timeout": _Feature("job_timeouts", "ignores timeoutSeconds, and removes it when the job changes"),
    "long id": _Feature("limits", "cuts a long id to get its DNS name, so the name with a hash will stop resolving"),
    "route": _Feature("ingress_policy", "ignores the labels HAPROXY_n_TIMEOUT and HAPROXY_n_BACKEND_PROTOCOL"),
    "numeric user": _Feature("limits", "cannot start a container whose `user` is a number"),
    "check host": _Feature("hostnames", "ignores the `host` of a check, so the check may fail"),
    "host name": _Feature("hostnames", "gives each new container a random host name, and forgets the present one"),
    "never root": _Feature("limits", "will run new tasks as the image's user, even if that is root"),
    "moved volume": _Feature("resizing", "cannot start a command whose volume has moved to another path"),
}


class AffectedApps(NamedTuple):
    """The apps, pods or jobs that a rollback affects in the same way, and the description of that effect."""

    ids: Sequence[str]
    loss: str

    def __str__(self) -> str:
        return f"{', '.join(self.ids)}: the previous version {self.loss}"


def could_lose(missing_features: Collection[str]) -> bool:
    """Return whether the rollback could affect any definition. If not, the caller need not fetch the definitions."""
    return any(feature.release_feature in missing_features for feature in _FEATURES.values())


def find_affected_apps(listing: Listing, missing_features: Collection[str], *, keeps_names: bool) -> list[AffectedApps]:
    """Return the apps, pods and jobs that would be affected, grouped by the unsupported feature that they use.

    `listing` has Marathon's definitions. `keeps_names` says whether the cluster still serves DNS names after the
    rollback. In that case an id that is too long for a DNS label counts too, because the previous release shortens such
    an id differently.
    """
    ids_by_feature: dict[str, list[str]] = {
        "job": [job["id"] for job in listing.jobs],
        "job timeout": [job["id"] for job in listing.jobs if job["run"].get("timeoutSeconds")],
    }
    for spec in (*listing.apps, *(pod["spec"] for pod in listing.pods)):
        for name in _detect_features(spec):
            ids_by_feature.setdefault(name, []).append(spec["id"])
        if keeps_names and is_shortened(spec["id"]):
            ids_by_feature.setdefault("long id", []).append(spec["id"])

    lacking = {name: feature for name, feature in _FEATURES.items() if feature.release_feature in missing_features}
    return [
        AffectedApps(ids_by_feature[name], feature.loss)
        for name, feature in lacking.items()
        if ids_by_feature.get(name)
    ]


def find_unfinished_changes(residents: Sequence[Resident], missing_features: Collection[str]) -> Iterator[AffectedApps]:
    """Yield the apps whose volumes are being changed in a way that the previous version cannot finish.

    `residents` are the instances with persistent volumes. An instance is "held" while a command keeps it stopped to
    work on its volumes.
    """
    moving = sorted({resident.app for resident in residents if resident.held_for or resident.move})
    if moving and "moves" in missing_features:
        loss = (
            "cannot hold or move volumes: it will start a held instance, and release the second copy of a moving volume"
        )
        yield AffectedApps(moving, f"{loss}; finish the interrupted command first")

    resizing = sorted({resident.app for resident in residents if resident.resizing})
    if resizing and "resizing" in missing_features:
        loss = "cannot enlarge reservations and volumes, so an instance will not start as defined"
        yield AffectedApps(resizing, f"{loss}; first finish or cancel the deployment, or else run mesosctl app restart")


def _detect_features(spec: Json) -> Iterator[str]:
    """Yield the key in `_FEATURES` of each feature that an app's or pod's definition uses."""
    if any(part.get("resourceLimits") for part in (spec, *spec.get("containers", ()))):
        yield "limits"

    if any("port" in spec.get("check", {}).get(kind, ()) for kind in ("http", "tcp")):
        yield "check"
    pod_checks = (member.get("healthCheck", {}).get("http", {}) for member in spec.get("containers", ()))
    if any("host" in check for check in (*spec.get("healthChecks", ()), *spec.get("readinessChecks", ()), *pod_checks)):
        yield "check host"

    pod_constraints = spec.get("scheduling", {}).get("placement", {}).get("constraints", ())
    # An app's constraint is a list that begins with the field's name. A pod's is an object.
    constrained_fields = (
        *(constraint[0] for constraint in spec.get("constraints", ())),
        *(constraint["fieldName"] for constraint in pod_constraints),
    )
    if "@region" in constrained_fields:
        yield "region"

    if spec.get("secrets"):
        yield "secrets"
    container = spec.get("container", {})
    if container.get("type") == "MESOS" and "docker" in container:
        yield "image"
    if any(re.fullmatch(r"HAPROXY_\d+_(TIMEOUT|BACKEND_PROTOCOL)", label) for label in spec.get("labels", ())):
        yield "route"
    # The user is given as a number, or as USER:GROUP.
    if re.fullmatch(r"\d+|.*:.*", spec.get("user") or ""):
        yield "numeric user"
    if spec.get("versionInfo", {}).get("neverRoot"):
        yield "never root"

    volumes = container.get("volumes", ())
    persistent = [PurePosixPath(volume["containerPath"]) for volume in volumes if "persistent" in volume]
    parameters = {parameter["key"] for parameter in container.get("docker", {}).get("parameters", ())}
    has_own_network = any(network.get("mode") != "host" for network in spec.get("networks", ()))
    # Newer releases give a Docker container a lasting host name if it has a persistent volume and its own network. An
    # app that sets `hostname` itself does not depend on that.
    uses_docker_volume = persistent and "docker" in container
    if uses_docker_volume and has_own_network and "hostname" not in parameters:
        yield "host name"

    # A `hostPath` may refer to a persistent volume, to mount the volume at another path.
    mounted = [PurePosixPath(volume["hostPath"]) for volume in volumes if volume.get("hostPath")]
    if any(path.is_relative_to(directory) for path in mounted for directory in persistent):
        yield "volume" if "docker" in container else "moved volume"

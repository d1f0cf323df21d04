"""Finds the versions of an app that differ from its present version only in the image behind a tag such as `latest`.

A restart pulls such an image again, so the restart is a release that can be rolled back.
"""

from __future__ import annotations

from mesosctl.clients import specs
from mesosctl.clients.answers import Spec
from mesosctl.clients.marathon import ROLLBACK_CHECK, Deployment, MarathonClient


def list_earlier_builds(marathon: MarathonClient, spec: Spec) -> tuple[str, ...]:
    """Return those versions, the newest first."""
    has_image = bool((spec.get("container") or {}).get("docker"))
    overview = marathon.overview(spec["id"]) if has_image else None
    return overview.earlier_builds if overview else ()


def get_configuration(spec: Spec) -> str:
    """Return the version in which an app was last changed or restarted, as opposed to scaled."""
    return str((spec.get("versionInfo") or {}).get("lastConfigChangeAt", ""))


def return_to_build(marathon: MarathonClient, earlier: Spec) -> Deployment | None:
    """Undo a finished restart that has changed the image. `earlier` is the app as it was before the restart.

    Returns None, and does nothing, if the restart has kept the image.
    """
    version = get_configuration(earlier)
    if version not in list_earlier_builds(marathon, earlier):
        return None
    return specs.update(marathon, earlier, {}, force=True, check=ROLLBACK_CHECK, image_of=version)

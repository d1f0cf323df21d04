"""Finds the versions of an app that differ from its present version only in the image behind a tag such as `latest`.

A restart pulls such an image again, so the restart is a release that can be rolled back.
"""

from mesosctl.clients import specs
from mesosctl.clients.answers import Spec
from mesosctl.clients.marathon import ROLLBACK_CHECK, Deployment, MarathonClient
from mesosctl.errors import MesosctlError
from mesosctl.shared.marathon_model.answers.status import AppOverview, WarningCode


def list_earlier_builds(marathon: MarathonClient, spec: Spec) -> tuple[str, ...]:
    """Return those versions, the newest first."""
    overview = _fetch_overview(marathon, spec)
    return overview.earlier_builds if overview else ()


def had_other_build(marathon: MarathonClient, earlier: Spec) -> bool:
    """Return whether this version of an app ran another image than the app does now."""
    overview = _fetch_overview(marathon, earlier)
    return overview is not None and get_configuration(earlier) in overview.differing_builds


def require_restored_build(marathon: MarathonClient, spec: Spec) -> None:
    """Raise MesosctlError if an app that was rolled back still runs another build on some agent."""
    overview = _fetch_overview(marathon, spec)
    for warning in overview.warnings if overview else ():
        if warning.code == WarningCode.WITHDRAWN_BUILD:
            raise MesosctlError(f"{spec['id']}: {warning.message}", fix=warning.fix)


def _fetch_overview(marathon: MarathonClient, spec: Spec) -> AppOverview | None:
    has_image = bool((spec.get("container") or {}).get("docker"))
    return marathon.overview(spec["id"]) if has_image else None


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

"""Recognizes a volume that cannot be mounted at an absolute path, because the app has no image."""

import posixpath
import re

from mesosctl.apps.inspection.causes.cause import Cause, get_image
from mesosctl.clients.answers import Spec

_MOUNT_FAILURE = re.compile(r"of a volume leads out of the sandbox|is an absolute path that does not exist")


def explain_absolute_volume_path(spec: Spec, message: str) -> Cause | None:
    """Return the cause if the `message` of a failed launch is about a volume with an absolute `containerPath`."""
    if get_image(spec) or not _MOUNT_FAILURE.search(message):
        return None

    volumes = (spec.get("container") or {}).get("volumes") or ()
    persistent_names = {volume["containerPath"] for volume in volumes if volume.get("persistent")}
    for volume in volumes:
        path = volume["containerPath"]
        if not path.startswith("/"):
            continue

        if volume.get("hostPath") in persistent_names:
            name, correction = volume["hostPath"], "Remove that entry from `volumes`"
        else:
            name = posixpath.basename(path.rstrip("/")) or "data"
            correction = f"Write `containerPath: {name}`"
        return Cause(
            problem=f"The app has no image, and so no file system of its own in which to create {path}.",
            advice=f"{correction}. The app then finds the volume in its working directory, at $MESOS_SANDBOX/{name}.",
        )
    return None

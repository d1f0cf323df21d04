"""Recognises the test app that `bootstrap` deploys for a moment, so that it is not taken for a user's app."""

from collections.abc import Mapping
from typing import Any

PROBE_APP, PROBE_LABEL = "/mesosctl-probe", "MESOSCTL_PROBE"
"""The id of the test app, and the label without which an app of that id is somebody else's."""


def is_probe_app(app: Mapping[str, Any]) -> bool:
    return app.get("id") == PROBE_APP and PROBE_LABEL in (app.get("labels") or {})

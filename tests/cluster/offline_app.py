"""An app whose image comes from a bundle."""

import json
from pathlib import Path

import pytest

from mesosctl.lab.image import ensure_nginx
from mesosctl.lab.state import hold_machine_lock
from tests.cluster.conftest import Cluster
from tests.helpers.tiers.demo import APP


def app_file(cluster: Cluster, folder: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The definition of an nginx whose image `bundle create` finds in the lab's engine."""
    with hold_machine_lock("labs", lambda: None):
        image = ensure_nginx(cluster.lab.docker, lambda text: None)
    if cluster.lab.docker.socket:
        monkeypatch.setenv("DOCKER_HOST", cluster.lab.docker.socket)
    app = json.loads(APP.read_text())
    app["container"]["docker"]["image"] = image
    (folder / "app.json").write_text(json.dumps(app))
    return folder / "app.json"

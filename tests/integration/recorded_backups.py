"""Restores apps from the backups that were recorded with each release."""

import json
from pathlib import Path

from tests.integration.restore_site import Site, database


def assert_apps_come_back(cluster: Site, file: Path) -> None:
    cluster.run(f"restore {file} --app /web")
    assert cluster.tasks("/web")


def assert_secrets_are_encrypted_with_this_clusters_key(cluster: Site, file: Path) -> None:
    (key_file,) = cluster.folder.glob("state/**/secret-keys")
    keys = key_file.read_text()
    cluster.run(f"restore {file} --app /shop")
    assert cluster.tasks("/shop/web")
    assert json.loads(cluster.run(f"restore {file} --app /shop -o json"))["secrets"] == [
        {"name": "shop/password", "state": "same"}
    ]
    assert key_file.read_text() == keys


def assert_volumes_come_back(cluster: Site, file: Path) -> None:
    """The recorded apps write their row at each start, so only one with another definition shows that it was filled."""
    cluster.apply(database("/switched", instances=0))
    assert "app scale /switched 1" in cluster.run(f"restore {file} --app /reserved --app /switched --replace-volume")
    assert cluster.tasks("/reserved")
    assert (cluster.rows("/switched"), cluster.tasks("/switched")) == (["row\n"], set())


RESTORES = {
    "cluster.backup": assert_apps_come_back,
    "features.backup": assert_secrets_are_encrypted_with_this_clusters_key,
    "volumes.backup": assert_volumes_come_back,
}
"""The check for each recorded file."""

"""`restore --app` with the backups of the releases before the last one."""

import os

import pytest

from tests.helpers.recordings import recorded
from tests.helpers.releases import COMMITS, LAST_RELEASE
from tests.integration.recorded_backups import RESTORES
from tests.integration.restore_site import (
    Site,
    cluster,
    module_site,
)
from tests.integration.sshd import SSHD

__all__ = ["cluster", "module_site"]  # fixtures

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(os.geteuid() != 0 or SSHD is None, reason="needs root and openssh-server"),
]


BACKUPS = [(name, commit) for name in RESTORES for commit in recorded.releases(name) if commit != COMMITS[LAST_RELEASE]]


@pytest.mark.parametrize(("name", "commit"), BACKUPS)
def test_a_backup_comes_back_in_another_cluster(cluster: Site, name: str, commit: str) -> None:
    RESTORES[name](cluster, recorded.FOLDER / commit / name)

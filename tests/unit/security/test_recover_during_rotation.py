"""`recover secrets` on a cluster whose rotation is unfinished."""

import json
from datetime import UTC, datetime
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl.model import Cluster, Host, Role
from mesosctl.operations.recovery import recover_vault
from mesosctl.security import vault
from tests.unit.operations.every_operation import cluster, hosts, master, mesosctl
from tests.unit.security.lost_state import run

__all__ = ["hosts", "master", "mesosctl", "run"]  # fixtures

MASTERS = tuple(Host(name=f"m{n}", address=f"192.0.2.{n}", roles=frozenset({Role.MASTER})) for n in (1, 2))
CLUSTER = Cluster(name="c", path=Path("i"), state_dir=Path("s"), hosts=MASTERS)


@pytest.mark.parametrize(("listed", "recovered"), [(["old", "new"], ["old", "new"]), (["kept"], ["kept", "kept"])])
def test_each_generation_gets_its_own_password_from_a_master_with_intact_files(listed, recovered):
    authorities = "".join(vault.create_generation("c", datetime.now(UTC)).authority.certificate for _ in recovered)
    credentials = [{"principal": principal, "secret": secret} for principal in vault.PRINCIPALS for secret in listed]
    files = dict.fromkeys(recover_vault.SECRET_FILES, "") | {"ca.pem": authorities}
    intact = files | {"credentials": json.dumps({"credentials": credentials})}

    *former, _ = recover_vault.rebuild_vault(CLUSTER, {"m1": files, "m2": intact}).generations
    assert [set(generation.passwords.values()) for generation in former] == [{secret} for secret in recovered]


def test_an_ordinary_rotation_is_continued_without_reading_the_hosts_secrets(run, monkeypatch):
    vault.advance_rotation(cluster())
    monkeypatch.setattr(recover_vault, "_read_host_files", Mock(side_effect=AssertionError))
    run("recover secrets -n", 2)

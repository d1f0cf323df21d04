"""A control machine that loses its state."""

import shutil
from dataclasses import replace
from functools import cache
from pathlib import Path

import pytest

from mesosctl.facts.identity import IdentityFacts
from mesosctl.model.state import ClusterState
from mesosctl.model.vault import parse_authorities
from mesosctl.operations.recovery import recover_vault
from mesosctl.tasks.common import configuration_directory
from tests.helpers.toolkit.snapshots import set_up_once
from tests.helpers.toolkit.without_defaults import add_settings
from tests.unit.operations.every_operation import cluster


def state():
    return ClusterState(cluster().state_dir)


@cache
def directory():
    """The same in all tests. Loading the inventory while its secrets are lost would make new ones each time."""
    return configuration_directory(cluster())


def files_of(host):
    resources = {name: host.resources.get(f"file {directory()}/{name}") for name in recover_vault.SECRET_FILES}
    return {name: getattr(file, "content", "") for name, file in resources.items()} | {recover_vault.KEYSTORE: ""}


@pytest.fixture
def run(mesosctl, hosts, monkeypatch):
    """Runs a command on a secured cluster whose fake hosts report the authorities that they were given."""
    add_settings("secure: true")
    monkeypatch.setattr(
        recover_vault, "_read_host_files", lambda context: {n: files_of(hosts[n]) for n in context.facts}
    )

    def run(line, code=0):
        for host in hosts.values():
            trusted = IdentityFacts(authorities=parse_authorities(files_of(host)["ca.pem"]))
            host.facts = replace(host.facts, identity=trusted)
        hosts.written.clear()
        return mesosctl(line, code)

    set_up_once(__name__, Path.cwd(), hosts, lambda: run("bootstrap -y"))
    return run


def lose_state():
    shutil.rmtree(state().folder)

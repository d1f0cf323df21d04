"""Every resource of every component can be described to the user who has to approve a plan."""

import re
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.inventory.load import load_inventory
from mesosctl.model.purpose import Topic
from mesosctl.resources.types import Account, Block, Packages, Service, ServiceRemoved, SettingLine
from mesosctl.tasks import COMPONENT_NAMES, STAGES, resources_of
from mesosctl.tasks.purposes import PURPOSE_BY_COMPONENT
from tests.unit.components.made_up import KEYS, facts_of

GOLDEN_INVENTORIES = sorted((Path(__file__).parents[1] / "golden").glob("*/inventory.yaml"))
ALL_ROLES = """\
name: demo
hosts:
  m1: {address: 192.0.2.1, roles: [zookeeper, master, marathon, ingress, monitoring], zookeeper_id: 1}
  a1: {address: 192.0.2.2, roles: [agent]}
lost_hosts: [192.0.2.9]
names: {enabled: true}
docker: {live_restore: true, mirrors: ["https://mirror.example"]}
"""
SHARED_PATH = re.compile(r"/(etc|root|home|boot|proc|sys)/")
"""Matches the folders whose files usually affect the whole host."""
OWN_PATH = re.compile(r"/etc/(zookeeper|mesos[\w-]*|init\.d)(/|$)|/etc/systemd/system/[\w-]+\.(service|timer)$")
"""Matches the files within those folders that only concern the cluster's own programs."""


@pytest.fixture(params=[*GOLDEN_INVENTORIES, None], ids=lambda path: path.parent.name if path else "all-roles")
def resources(request, tmp_path, monkeypatch):
    """All resources of an inventory, on every host and for both families of systems."""
    monkeypatch.setenv("GOLDEN_PASSWORD", "password")
    monkeypatch.setenv("GOLDEN_ZK", "password")
    (tmp_path / "inventory.yaml").write_text(ALL_ROLES)
    cluster = replace(load_inventory(request.param or tmp_path / "inventory.yaml"), keys=KEYS)
    return [
        resource
        for family in ("debian", "redhat")
        for host in cluster.hosts
        for stage in STAGES
        for resource in resources_of(stage, cluster, host, facts_of(family))
    ]


def test_every_component_has_a_purpose():
    assert set(PURPOSE_BY_COMPONENT) == set(COMPONENT_NAMES)


def test_every_resource_can_be_worded_for_bootstrap_and_for_reset(resources):
    for resource in resources:
        if not isinstance(resource, Account | Packages | Service | ServiceRemoved):
            assert resource.purpose.action, resource.id
            assert resource.purpose.undo, resource.id


def test_a_change_to_the_whole_host_is_not_hidden_in_the_configuration_of_the_cluster(resources):
    for resource in resources:
        path = getattr(resource, "path", "")
        if isinstance(resource, Block | SettingLine) or (SHARED_PATH.match(path) and not OWN_PATH.match(path)):
            assert resource.purpose.topic in (Topic.ACCESS, Topic.SYSTEM), f"{resource.id} needs its own purpose"


def test_only_the_setting_itself_promises_live_restore(resources):
    """The host may leave the setting to the owner of daemon.json, and still get the other files."""
    promising = {resource.id for resource in resources if "live-restore" in resource.purpose.action}
    assert all(name.endswith(" in /etc/docker/daemon.json") for name in promising)


def test_an_authorized_key_says_whose_account_it_opens(resources):
    keys = [resource for resource in resources if getattr(resource, "path", "").endswith("/authorized_keys")]
    assert keys
    for resource in keys:
        assert resource.purpose.topic is Topic.ACCESS
        assert not resource.purpose.brief, "a long plan would hide it"
        assert "log in as" in resource.purpose.action, resource.id

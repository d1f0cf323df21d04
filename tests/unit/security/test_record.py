"""The record's format, its storage on a server, and what is taken from it and from earlier releases."""

import json
import subprocess
from dataclasses import replace

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.facts.record import RecordFacts
from mesosctl.inventory import edit
from mesosctl.inventory.load import read_bytes
from mesosctl.model.record import Record, format_record, parse_record
from mesosctl.tasks.record import members, revision

PLACE = {"entry": "a3", "ip": "192.0.2.23", "kind": "found", "further_ips": [], "agent_listens_on_all": False}
STORED = {
    "id": "3f9c",
    "name": "shop",
    "revision": 2,
    "members": [{"name": "a1", "address": "192.0.2.21", "roles": ["agent"], "host_keys": [], "settings": {}}],
    "changes": [
        {
            "revision": 2,
            "name": "a2",
            "address": "192.0.2.22",
            "before": ["agent"],
            "after": [],
            "author": {"user": "anna@office", "machine": "71ea", "time": "2026-12-27 21:00 UTC"},
        }
    ],
    "learned": {
        "zookeeper": {"servers": [[2, "192.0.2.11"]], "retired": [1]},
        "unsupported": [],
        "places": [PLACE],
        "ssh_ports": [],
    },
    "edition": 2,
    "issued": [["agent@a1", "aa", "ca"]],
    "revoked": [["a2", ["bb"], 0]],
    "revoked_keys": ["ssh-ed25519 AAAA"],
    "other_addresses": ["192.0.2.23"],
}
RECORD = parse_record(json.dumps(STORED))
OWN = "work_dir: /srv/mesos, attributes: {rack: r1}, disks: [{path: /mnt/db, type: path, size: 2GB}]"
LISTS = "name: shop\nmasters: [192.0.2.11]\nslaves: [192.0.2.21, a2=192.0.2.22:2222]\n"
HOSTS = """name: shop
hosts:
  s1: {address: 192.0.2.11, roles: [zookeeper, master, agent], zookeeper_id: 1}
  a2: {address: 192.0.2.22, roles: [zookeeper, agent], zookeeper_id: 7, ssh: {port: 2222}, OWN}
selinux: unmanaged
""".replace("OWN", OWN)


def server(**record):
    return replace(make_typical_facts("debian"), record=RecordFacts(**record))


def test_the_stored_names_stay():
    assert json.loads(format_record(RECORD)) == STORED


def test_a_record_of_an_earlier_release_has_the_first_edition():
    earlier = {key: value for key, value in STORED.items() if key != "edition"}
    assert parse_record(json.dumps(earlier)) == replace(RECORD, edition=1)


@pytest.mark.parametrize("text", ["", "{", "[]", '{"id": 1}', json.dumps(STORED)[:-9]])
def test_a_damaged_copy_counts_as_missing(text):
    assert parse_record(text) is None


def test_a_server_keeps_the_revision_of_a_run_that_came_in_between(tmp_path):
    cluster, file = read_bytes(HOSTS.encode(), tmp_path / "inventory.yaml").cluster, tmp_path / "record.json"
    file.write_text(format_record(RECORD))

    def is_stored(record):
        [command] = revision.resources(cluster, record, cluster.host("s1"), server(copy=RECORD), configures=False)
        program = f"{command.apply} && {command.check}".replace(revision.RECORD, str(file))
        return subprocess.run(["sh", "-c", program], capture_output=True).returncode == 0

    first = replace(RECORD, revision=3, revoked_keys=("it's the first",))
    assert is_stored(first)
    assert not is_stored(replace(RECORD, revision=3))
    assert parse_record(file.read_text()) == first


@pytest.mark.parametrize("text", [HOSTS, LISTS, f"{LISTS}host_settings:\n  a2: {{{OWN}}}\n"])
def test_a_deleted_host_is_listed_again_with_its_settings(text, tmp_path):
    def declared(data):
        cluster = read_bytes(data, path).cluster
        return members.plan_members(cluster, Record(id="3f9c", name="shop"), {}, [host.name for host in cluster.hosts])

    path = tmp_path / "inventory.yaml"
    before, deleted = declared(text.encode()), edit.without_host(path, "a2", text.encode())
    relisted = edit.with_member(path, deleted, before[-1])
    assert declared(relisted) == before
    assert declared(edit.without_host(path, "a2", relisted)) == before[:-1]

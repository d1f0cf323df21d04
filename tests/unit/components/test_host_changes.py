"""docs/reference/host-changes.md lists every file, account, package and service that `bootstrap` puts on a host.

The page is not generated. These tests compare the first column of its tables with the hosts of the inventories below.
"""

import re
from collections import defaultdict
from dataclasses import replace
from fnmatch import fnmatch
from pathlib import Path

import pytest
import yaml

from mesosctl import tasks
from mesosctl.facts.docker import DockerFacts
from mesosctl.inventory.load import read_bytes
from mesosctl.model.distribution import Bundle
from mesosctl.model.user_account import UserAccount
from mesosctl.resources.file_command import FileCommand
from mesosctl.resources.types import (
    Account,
    Archive,
    Block,
    Command,
    Directory,
    File,
    Link,
    PackageProgram,
    Packages,
    Service,
    SettingLine,
)
from mesosctl.tasks.docker import repository
from mesosctl.tasks.mesos import os_packages
from mesosctl.tasks.mesos.python import platform_of
from mesosctl.tasks.packages.tools import PROGRAMS
from tests.helpers.sites.authority import Authority
from tests.helpers.sites.host_differences import DECLARED
from tests.unit.components.made_up import KEYS, facts_of

PAGE = Path(__file__).parents[3] / "docs/reference/host-changes.md"
KINDS = ("files", "account", "packages", "service")
"""The headings of the first column, in the tables that are compared."""

EVERYTHING = """
name: everything
secure: true
hosts:
  h1: {address: 192.0.2.1, roles: [zookeeper, master, marathon, agent, ingress, monitoring]}
  h2:
    address: 192.0.2.2
    roles: [agent]
    ssh: {port: 2222}
    host_keys: [ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIKAPK4Jq4k0n7v9d3qWq4Hn9yVt3cZ0mQ6Sx1Yb5uT2e]
lost_hosts: [192.0.2.99]
docker: {source: docker, mirrors: ["https://mirror.example"], authorities: {mirror.example: ca.pem}}
proxy:
  http: http://192.0.2.9:3128
  https: http://192.0.2.9:3128
  username: alice
  password: env:PASSWORD
  ca: ca.pem
ingress: {acme: {accept_terms: true}}
monitoring: {alerts: {webhooks: ["https://alerts.example"]}}
"""
VARIANTS = """
- proxy: {http: "http://192.0.2.9:3128", tools: {containers: true}}
- docker: {source: os, settings: {data-root: /srv/docker}}
  monitoring:
    alerts: {webhooks: ["https://alerts.example"]}
    prometheus: {location: "https://mirror.example/prometheus.tar.xz", sha256: SUM}
    node_exporter: {location: "https://mirror.example/node_exporter.tar.bz2", sha256: SUM}
    alertmanager: {location: "https://mirror.example/alertmanager.tar.gz", sha256: SUM}
- proxy: {http: "http://192.0.2.9:3128", username: alice, password: "env:PASSWORD", users: [root, alice]}
- proxy: {http: "http://192.0.2.9:3128", username: alice, password: "env:PASSWORD", credentials_for: everyone}
- distribution: clusterd
- distribution: {tarball: "https://mirror.example/mesos.tar.gz", sha256: SUM}
"""
"""Settings that exclude each other. Each entry replaces those keys of `EVERYTHING`."""

DEBIAN, REDHAT = (
    replace(facts_of(family), needrestart=True, missing_programs=frozenset(PROGRAMS)) for family in ("debian", "redhat")
)
SYSTEMS = (
    replace(DEBIAN, ssh=replace(DEBIAN.ssh, has_client_drop_ins=True)),
    replace(DEBIAN, os_version="13", init="script", ssh=replace(DEBIAN.ssh, has_client_drop_ins=False)),
    replace(DEBIAN, docker_engine=DockerFacts(lacks_apparmor_parser=True)),
    replace(REDHAT, accounts={**REDHAT.accounts, "alice": UserAccount(name="alice", uid=1, gid=1, home="/home/alice")}),
    replace(REDHAT, package_manager="yum"),
)
UNIT = re.compile(r"/etc/systemd/system/(?P<name>[\w-]+)\.service|/etc/init\.d/(?P<script>[\w-]+)")
SCRIPTED_FILES = (
    repository.APT_KEY_FILE,
    os_packages.APT_KEY_PREFIX,
    "/usr/local/share/ca-certificates",
    "/etc/pki/ca-trust/source/anchors",
    "/var/lib/mesosctl/cluster",
)
"""The beginnings of paths that shell commands write. Each counts as written while a command mentions it."""
OWN_FOLDER = re.compile(r".*(mesos|marathon|zookeeper).*|/opt/.+")
"""Only these folders may stand on the page for everything in them. Files in other folders need rows of their own."""


def read_clusters(folder):
    Authority(folder)
    for variant in yaml.safe_load(VARIANTS.replace("SUM", "a" * 64)):
        text = yaml.safe_dump(yaml.safe_load(EVERYTHING) | variant)
        loaded = read_bytes(text.encode(), folder / "inventory.yaml")
        assert not loaded.errors, loaded.errors
        yield loaded.cluster


def list_resources(cluster, host, facts):
    bundle = Bundle(Path("bundle.tar.gz"), "b" * 64)
    prepared = replace(cluster, keys=KEYS, bundles={platform_of(host, facts): bundle})
    for stage in tasks.STAGES:
        yield from tasks.resources_of(stage, prepared, host, facts)


def list_changes(resource):
    """Yield the kind and the name of each thing that a resource puts on a host. Removals do not count."""
    match resource:
        case Account():
            yield "account", resource.name
        case PackageProgram():
            yield "files", resource.path
        case Packages():
            yield from (("packages", name) for name in resource.names if name)  # RHEL has no Docker of its own
        case Service():
            yield "service", resource.name
        case Block() if not resource.content:
            pass
        case File() if unit := UNIT.fullmatch(resource.path):
            yield "service", unit["name"] or unit["script"]
        case Directory() | Archive():
            yield "files", f"{resource.path}/"
        case File() | Block() | Link() | SettingLine():
            yield "files", resource.path
        case FileCommand() if resource.files:
            yield from (("files", file.path) for file in resource.files)
        case Command():
            yield from (("files", path) for path in SCRIPTED_FILES if path in resource.apply)
            # The links to a release's programs depend on the release, so the page describes them in a sentence.
            is_single_file = isinstance(resource, FileCommand) and not resource.name.startswith("programs of")
            if is_single_file and (path := re.search(r" (/\S+)$", resource.name)):
                yield "files", path[1]


@pytest.fixture(scope="module")
def rendered(tmp_path_factory):
    """The names of all that is put on the hosts, by kind."""
    names = defaultdict(set)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PASSWORD", "password")
        for cluster in read_clusters(tmp_path_factory.mktemp("inventory")):
            for facts in SYSTEMS:
                for host in cluster.hosts:
                    for resource in list_resources(cluster, host, facts):
                        for kind, name in list_changes(resource):
                            names[kind].add(re.sub("^/(root|home/alice)/", "~/", name))
    return names


def read_listed_names(kind):
    """Return the names in the first column of the page's tables for one kind."""
    tables = re.findall(rf"^\| {kind} \|.*\n((?:\|.*\n)+)", PAGE.read_text(), re.MULTILINE)
    first_cells = [row.split("|")[1] for table in tables for row in table.splitlines()]
    return [name for cell in first_cells for name in re.findall(r"`([^`]+)`", cell)]


def covers(listed, name):
    """Return whether a name on the page, which may be a folder or have wildcards, stands for a rendered name."""
    return fnmatch(name, f"{listed}*" if listed.endswith("/") else listed)


def find_missing_rows(names, listed):
    def has_row(name):
        is_parent_of_row = name.endswith("/") and any(row.startswith(name) for row in listed)
        return is_parent_of_row or any(covers(row, name) for row in listed)

    return sorted(name for name in names if not has_row(name))


def find_stale_rows(names, listed):
    return [row for row in listed if not any(covers(row, name) for name in names)]


@pytest.mark.parametrize("kind", KINDS)
def test_every_change_has_a_row(rendered, kind):
    assert rendered[kind]
    assert find_missing_rows(rendered[kind], read_listed_names(kind)) == []


@pytest.mark.parametrize("kind", KINDS)
def test_no_row_is_stale(rendered, kind):
    assert find_stale_rows(rendered[kind], read_listed_names(kind)) == []


def test_no_row_stands_for_the_files_of_other_programs():
    patterns = [name for name in read_listed_names("files") if name.endswith("/") or "*" in name]
    assert [pattern for pattern in patterns if not OWN_FOLDER.fullmatch(pattern)] == []


def test_a_new_file_and_a_stale_row_are_noticed(rendered):
    files, listed = rendered["files"], read_listed_names("files")
    new = ["/etc/cron.d/mesosctl", "/usr/local/sbin/mesos-new", "/var/lib/mesos-new/"]
    assert find_missing_rows(files.union(new), listed) == new
    assert find_stale_rows(files - {"/etc/hosts"}, listed) == ["/etc/hosts"]


def test_the_page_mentions_every_declared_difference_of_a_whole_host():
    text = " ".join(PAGE.read_text().split())
    assert [entry.mention for entry in DECLARED if entry.mention not in text] == []

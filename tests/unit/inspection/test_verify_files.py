"""`verify` compares the managed files as `plan` does. The hosts are fakes that `bootstrap` has set up."""

import json
import xml.etree.ElementTree as Xml
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl import __version__
from mesosctl.facts import make_typical_facts
from mesosctl.inventory.load import load_inventory
from mesosctl.model.state import ClusterState
from mesosctl.resources.types import Packages, Service
from mesosctl.verify.managed_files import FileComparison, compare_managed_files
from tests.helpers.toolkit.fake_hosts import FakeHosts
from tests.helpers.toolkit.snapshots import set_up_once
from tests.helpers.toolkit.without_defaults import with_defaults_off, with_settings

INVENTORY = with_defaults_off("""\
name: demo
hosts:
  m1: {address: 10.0.0.1, roles: [zookeeper, master, marathon]}
  a1: {address: 10.0.0.4, roles: [agent]}
proxy: {http: 'http://10.0.0.9:3128', username: anna, password: 'env:PROXY_PASSWORD'}
""")
GITPROXY = "file /usr/bin/gitproxy"
DROP_IN = "file /etc/systemd/system/docker.service.d/http-proxy.conf"
SAME = FileComparison()


@pytest.fixture
def hosts(cli, monkeypatch):
    hosts = FakeHosts(monkeypatch)
    monkeypatch.setattr("mesosctl.verify.fixtures.Fixtures._connect_to", lambda _, node: hosts._reach(node.name))
    monkeypatch.setattr("mesosctl.operations.proxy_gate.check_changed_proxy_settings", lambda *_: None)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setenv("PROXY_PASSWORD", "not-for-output")
    Path("inventory.yaml").write_text(INVENTORY)
    return hosts


@pytest.fixture
def installed(cli, hosts, tmp_path):
    set_up_once(__name__, tmp_path, hosts, lambda: cli("bootstrap --yes"))
    return hosts


def compare():
    cluster = load_inventory(Path("inventory.yaml"), uses_proxy=False)
    return compare_managed_files(cluster, cluster.hosts, parallel=2)


def edit(host, resource_id):
    host.resources[resource_id] = replace(host.resources[resource_id], content="edited")


def set_release(host, version):
    digest = "0123456789abcdef"
    releases = {("/opt/mesos/current", digest), (f"/opt/mesos/{version}-{digest[:8]}", digest)}
    host.facts = replace(host.facts, releases=frozenset({*releases, ("/opt/mesos/0.1.0-ffffffff", "f" * 16)}))


def test_an_edited_file_is_found_on_its_host_alone(installed):
    assert compare() == {"m1": SAME, "a1": SAME}

    edit(installed["m1"], GITPROXY)
    assert compare() == {"m1": FileComparison(differences=("/usr/bin/gitproxy (differs)",)), "a1": SAME}


def test_files_that_a_command_maintains_count_but_services_and_packages_do_not(installed):
    resources = installed["m1"].resources
    installed["m1"].resources = {id: item for id, item in resources.items() if not isinstance(item, Service | Packages)}
    assert len(installed["m1"].resources) < len(resources)
    assert compare()["m1"] == SAME

    del installed["m1"].resources["programs of /opt/mesos/current in /usr/local"]
    assert compare()["m1"].differences == ("programs of /opt/mesos/current in /usr/local (differs)",)


def test_it_writes_nothing_and_ignores_another_runs_lock(installed):
    def read_control_machine():
        return {path: path.read_bytes() for path in Path.cwd().rglob("*") if path.is_file()}

    installed["m1"].lock = "another run"
    edit(installed["m1"], GITPROXY)
    before = read_control_machine()

    assert compare()["m1"].differences
    assert (installed.written, installed.locked, read_control_machine()) == ([], ["m1"], before)


def test_a_host_with_another_release_is_not_compared(installed):
    for host in installed.values():
        edit(host, GITPROXY)
    set_release(installed["m1"], __version__)
    set_release(installed["a1"], "0.6.0")

    comparisons = compare()
    assert comparisons["m1"].differences
    assert not comparisons["a1"].differences
    assert "release 0.6.0" in comparisons["a1"].omission


def test_a_host_without_the_runtime_has_the_release_of_the_others(installed):
    set_release(installed["m1"], "0.6.0")
    assert "release 0.6.0" in compare()["a1"].omission


def test_the_oldest_of_several_releases_is_reported(installed, monkeypatch):
    monkeypatch.setattr("mesosctl.verify.managed_files.__version__", "0.11.0")
    second_agent = "  a2: {address: 10.0.0.5, roles: [agent]}\n"
    Path("inventory.yaml").write_text(INVENTORY.replace("proxy:", f"{second_agent}proxy:"))
    set_release(installed["m1"], "0.10.0")
    set_release(installed["a2"], "0.9.0")
    assert "release 0.9.0" in compare()["a1"].omission


def test_an_unfinished_upgrade_is_not_compared(installed):
    installed["a1"].facts = replace(installed["a1"].facts, upgrading=True)
    assert "an upgrade is unfinished" in compare()["a1"].omission


def test_without_the_proxys_password_the_other_files_are_compared(installed, monkeypatch):
    monkeypatch.delenv("PROXY_PASSWORD")
    edit(installed["a1"], "file /etc/mesosctl-docker-proxy.env")
    edit(installed["m1"], GITPROXY)

    comparisons = compare()
    assert [comparisons[name].differences for name in ("m1", "a1")] == [("/usr/bin/gitproxy (differs)",), ()]
    assert "env:PROXY_PASSWORD" in comparisons["a1"].omission


@pytest.mark.parametrize(
    "setting",
    [
        "docker: {logins: {registry.example: {username: anna, password: 'env:ABSENT'}}}",
        "monitoring: {alerts: {webhooks: ['env:ABSENT']}}",
        "ingress: {certificates: ['env:ABSENT']}",
    ],
)
def test_a_missing_secret_that_only_hosts_use_is_reported_as_not_checked(cli, installed, monkeypatch, setting):
    monkeypatch.delenv("ABSENT", raising=False)
    Path("inventory.yaml").write_text(
        with_settings(INVENTORY.replace("[agent]", "[agent, ingress, monitoring]"), setting)
    )

    report = json.loads(cli("verify -k managed_files -o json").out)

    reasons = {omission["chapter"]: omission["reason"] for omission in report["not_checked"]}
    assert "env:ABSENT" in reasons["Managed files"]
    assert "ABSENT is not set" in cli("plan", 3).err


def test_without_the_clusters_secrets_nothing_is_compared(cli, hosts):
    Path("inventory.yaml").write_text(with_settings(INVENTORY, "secure: true"))
    cli("bootstrap --yes")
    cluster = load_inventory(Path("inventory.yaml"))
    for host in hosts.values():
        host.facts = replace(host.facts, identity=replace(host.facts.identity, authorities=cluster.vault.authorities))

    state = ClusterState(cluster.state_dir)
    for path in (state.secrets, state.authorities, state.password):
        path.unlink()

    comparison = compare()["m1"]
    assert (comparison.differences, comparison.error) == ((), "")
    assert "does not have the cluster's certificates and passwords" in comparison.omission


def test_a_host_from_a_bundle_needs_no_repository(hosts):
    def lacks_repository():
        return "/etc/yum.repos.d/docker-ce.repo (differs)" in compare()["a1"].differences

    hosts["a1"].facts = make_typical_facts("redhat")
    assert lacks_repository()

    hosts["a1"].facts = replace(make_typical_facts("redhat"), offline=True)
    assert not lacks_repository()


def test_an_unreachable_host_does_not_keep_the_others_from_being_compared(installed):
    installed["a1"].is_up = False
    assert compare() == {"m1": SAME, "a1": FileComparison(error="no route to host")}


def test_the_command_reports_the_host_and_the_file(cli, installed):
    edit(installed["a1"], DROP_IN)
    set_release(installed["m1"], "0.6.0")
    set_release(installed["a1"], __version__)

    document = json.loads(cli("verify -k managed_files -o json --junit report.xml", 1).out)
    [failed] = [check for check in document["promises"] if check["status"] == "broken"]
    difference, _, advice = failed["message"].partition("; ")
    assert (failed["host"], difference) == ("a1", f"{DROP_IN.removeprefix('file ')} (differs)")
    assert "mesosctl explain docs/reference/host-changes.md#files-that-other-programs-manage" in advice
    assert (document["not_checked"][-1]["chapter"], document["not_checked"][-1]["hosts"]) == ("Managed files", ["m1"])

    report = Xml.parse("report.xml")
    assert report.find("*/testcase[@classname='demo.a1.Files']/failure").get("message") == failed["message"]
    assert "release 0.6.0" in report.find("*/testcase[@name='Managed files on m1']/skipped").get("message")

    screen = cli("verify -k managed_files --limit m1").out
    assert "Managed files on m1: the hosts run release 0.6.0" in screen


def test_verify_gathers_the_facts_of_each_host_once(cli, installed, monkeypatch):
    monkeypatch.setattr("mesosctl.transport.host_key_scan.select_verifiable_hosts", lambda cluster, hosts: hosts)
    installed.gathered.clear()
    cli("verify -k test_managed_files")
    assert sorted(installed.gathered) == ["a1", "m1"]

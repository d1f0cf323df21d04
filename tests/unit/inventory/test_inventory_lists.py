"""The inventory that lists its hosts by role: what it means, and how it is edited."""

from dataclasses import replace

import jsonschema
import pytest
import yaml

from mesosctl.errors import RefusedError
from mesosctl.inventory import edit, proxy_edit
from mesosctl.inventory.load import read_bytes
from mesosctl.inventory.schema import json_schema
from mesosctl.model import NoProxy, ProxyUrl, Role
from tests.unit.inventory.inventory_texts import FILE, cluster_of, roles

FOUR_LINES = """\
masters: [10.0.0.11, 10.0.0.12, 10.0.0.13]
zookeepers: [10.0.0.11, 10.0.0.12, 10.0.0.13]
slaves: [10.0.0.21, 10.0.0.22]
proxy: http://proxy.example.com:8080/
"""


@pytest.fixture(autouse=True)
def _folder(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "state"))


def test_four_lines_are_a_secured_cluster_without_a_warning():
    loaded = read_bytes(FOUR_LINES.encode(), FILE)
    assert loaded.problems == ()
    assert loaded.cluster.secure is True
    assert loaded.cluster.mesos.authentication.operators == "all"
    assert str(loaded.cluster.proxy.http) == str(loaded.cluster.proxy.https) == "http://proxy.example.com:8080/"
    jsonschema.Draft202012Validator(json_schema()).validate(yaml.safe_load(FOUR_LINES))


def test_both_forms_become_the_same_cluster():
    common = "name: c\nsecure: false\n"
    lists = cluster_of(common + "masters: m1=10.0.0.11\nagents: [a1=ops@10.0.0.21:2222]\n")
    hosts = cluster_of(
        common + "hosts:\n  m1: {address: 10.0.0.11, roles: [zookeeper, master, marathon], zookeeper_id: 1}\n"
        "  a1: {address: 10.0.0.21, roles: [agent], ssh: {user: ops, sudo: true, port: 2222}}\n"
    )
    assert replace(lists, origins=hosts.origins) == hosts


def test_the_order_of_the_lists_changes_nothing():
    ordered = "name: c\nsecure: false\nmasters: [10.0.0.9, 10.0.0.10, m.example.com]\nagents: [10.0.0.1, 10.0.0.2]\n"
    shuffled = "agents: 10.0.0.2,10.0.0.1\nmasters: m.example.com 10.0.0.10 10.0.0.9\nname: c\nsecure: false\n"
    assert cluster_of(ordered) == cluster_of(shuffled)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("masters: m\n", {"m": "marathon master zookeeper"}),
        ("masters: m\nzookeepers: z\nmarathons: []\n", {"m": "master", "z": "zookeeper"}),
        (
            "masters: m=10.0.0.1\nslaves: m\nmarathon: [10.0.0.2]\n",
            {"m": "agent master zookeeper", "10.0.0.2": "marathon"},
        ),
        (
            "masters: m\ningress: i.example\nmonitors: [i.example]\n",
            {"m": "marathon master zookeeper", "i.example": "ingress monitoring"},
        ),
        (
            "masters: 'fd00::'\nagents: |\n  fd00::2\n  a\n",
            {"ip-fd00--0": "marathon master zookeeper", "a": "agent", "ip-fd00--2": "agent"},
        ),
    ],
)
def test_lists_give_the_roles(text, expected):
    assert roles(text) == expected
    jsonschema.Draft202012Validator(json_schema()).validate(yaml.safe_load(text))


def edited(text, old, new=None, *, keep=False):
    FILE.write_bytes(text.encode())
    if new is None:
        return edit.without_host(FILE, old).decode()
    name, _, address = new.rpartition("=")
    return edit.with_successor(FILE, old, name or address, address, keep=keep, zookeeper_id=0).decode()


@pytest.mark.parametrize("end", ["\n", "\r\n"])
@pytest.mark.parametrize(
    ("before", "without", "replaced", "joined"),
    [
        (" [a, b]  # c", " [b]  # c", " [x, b]  # c", " [a, x, b]  # c"),
        (" [b, 'a']", " [b]", " [b, x]", " [b, 'a', x]"),
        (" [a]", " []", " [x]", " [a, x]"),
        (" a  # c", " []  # c", " x  # c", " a, x  # c"),
        (' "b,a,c"', ' "b,c"', ' "b,x,c"', ' "b,a, x,c"'),
        ("\n# c\n- a  # d\n- b", "\n# c\n- b", "\n# c\n- x  # d\n- b", "\n# c\n- a  # d\n- x\n- b"),
        ("  # c\n  - a", " []  # c", "  # c\n  - x", "  # c\n  - a\n  - x"),
        (" [\n  b,  # c\n  a,\n]", " [\n  b,  # c\n]", " [\n  b,  # c\n  x,\n]", " [\n  b,  # c\n  a, x,\n]"),
        (" [b,\n  a]", " [b,\n  ]", " [b,\n  x]", " [b,\n  a, x]"),
        (" | # a\n  a\n  b", " | # a\n  b", " | # a\n  x\n  b", " | # a\n  a\n  x\n  b"),
        (" [ops@a:2222, b]", " [b]", " [ops@x:2222, b]", " [ops@a:2222, ops@x:2222, b]"),
    ],
)
def test_an_edited_list_keeps_its_form_and_comments(before, without, replaced, joined, end):
    def inventory(agents):
        return f"masters: [m]  # é\nslaves:{agents}\nsecure: false\n".replace("\n", end)

    assert edited(inventory(before), "a") == inventory(without)
    assert edited(inventory(before), "a", "x") == inventory(replaced)
    assert edited(inventory(before), "a", "x", keep=True) == inventory(joined)


def test_a_server_is_replaced_in_every_list():
    text = "masters: &all [m1=10.0.0.1, m2, m3]\nzookeepers: *all\nmonitoring: [m1]\nagents: 10.0.0.1\n"
    assert edited(text, "m1", "m4=10.0.0.4") == (
        "masters: &all [m4=10.0.0.4, m2, m3]\nzookeepers: *all\nmonitoring: [m4=10.0.0.4]\nagents: m4=10.0.0.4\n"
    )
    assert roles(edited(text, "m1", "10.0.0.4"))["10.0.0.4"] == "agent marathon master monitoring zookeeper"
    assert cluster_of(edited(text, "m1")).with_role(Role.MONITORING) == ()


def test_the_last_master_cannot_be_removed():
    with pytest.raises(RefusedError, match="would not form a cluster"):
        edited("masters: m\nagents: a\n", "m")


def test_secure_is_written_into_an_unnamed_inventory():
    FILE.write_text("---\n# ours\nmasters: m\n")
    assert edit.with_secure(FILE, "moving") == b"---\n# ours\nsecure: moving\nmasters: m\n"


SETTINGS = """\
host_settings:
  fast:
    hosts:
      - a1  # the only one
    zone: z1
  10.0.0.21:  # its disk is small
    work_dir: /srv/mesos
"""


@pytest.mark.parametrize(
    "hosts",
    [
        "masters: m\nagents: a1=10.0.0.21\n",
        "hosts:\n  m: {roles: [master]}\n  a1: {address: 10.0.0.21, roles: [agent]}\n",
    ],
)
def test_host_settings_follow_a_host_that_is_removed_or_replaced(hosts):
    assert edited(hosts + SETTINGS, "a1").endswith("host_settings:\n  fast:\n    hosts: []\n    zone: z1\n")
    replaced = SETTINGS.replace("a1", "a2").replace("10.0.0.21", "10.0.0.22")
    assert edited(hosts + SETTINGS, "a1", "a2=10.0.0.22").endswith(replaced)
    agents = cluster_of(edited(hosts + SETTINGS, "a1", "a2=10.0.0.22", keep=True)).with_role(Role.AGENT)
    assert [(agent.zone, agent.work_dir) for agent in agents] == [("z1", "/srv/mesos")] * 2


def test_the_guides_values_can_be_pasted():
    cluster = cluster_of(
        "masters: 10.0.0.1:5050\nzookeepers: zk://10.0.0.1:2181,10.0.0.2:2181,10.0.0.3:2181/mesos\nslaves: 10.0.0.4\n"
        'proxy:\n  HTTP_PROXY: "http://proxy.example.com:8080"\n  https_proxy: proxy.example.com:8443\n'
        "no_proxy: localhost,10.0.0.0/8,127.0.0.1, 192.168.*|.corp.example;git\n"
        "selinux: Disabled\nmesos:\n  slave:\n    containerizers: mesos,docker\n"
    )
    assert [(host.name, host.ssh.port) for host in cluster.hosts] == [(f"10.0.0.{last}", 22) for last in (1, 2, 3, 4)]
    assert (str(cluster.proxy.http), str(cluster.proxy.https)) == tuple(
        f"http://proxy.example.com:{port}/" for port in (8080, 8443)
    )
    assert cluster.proxy.no_proxy == NoProxy(
        hosts=("localhost", "127.0.0.1", "git"), domains=("corp.example",), cidrs=("10.0.0.0/8", "192.168.0.0/16")
    )
    assert (cluster.selinux, cluster.mesos.agent.containerizers) == ("disabled", ("mesos", "docker"))


def test_lines_of_zoo_cfg_set_the_ensembles_ports_and_survive_an_edit():
    text = "masters: m\nzookeepers: [a:2333:3222, b:2333:3222, c:2333:3222]\n"
    assert (cluster_of(text).zookeeper.peer_port, cluster_of(text).zookeeper.election_port) == (2333, 3222)
    assert edited(text, "a", "x") == text.replace("a:", "x:")


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("", "proxy: http://new:3128/\n"),
        ("proxy: http://old:8080/  # ours\n", "proxy: http://new:3128/  # ours\n"),
        ("proxy: 'bob:p%40ss@old:8080'\n", "proxy: http://bob:p%40ss@new:3128/\n"),
        (
            "proxy:\n  http_proxy: old:1  # a\n  https: old:2\n  no_proxy: git\n",
            "proxy:\n  http_proxy: http://new:3128/  # a\n  https: http://new:3128/\n  no_proxy: git\n",
        ),
        ("proxy:\n  no_proxy: git\n", "proxy:\n  http: http://new:3128/\n  https: http://new:3128/\n  no_proxy: git\n"),
    ],
)
def test_another_proxy_keeps_the_form_and_the_other_settings(before, after):
    FILE.write_text(f"masters: m\n{before}")
    assert proxy_edit.with_proxy(FILE, ProxyUrl("http", "new", 3128)).decode() == f"masters: m\n{after}"


def agents(text):
    return [host.address for host in cluster_of(text).with_role(Role.AGENT)]


def problems(text):
    return "\n".join(map(str, read_bytes(text.encode(), FILE).problems))


@pytest.mark.parametrize(
    ("entry", "hosts"),
    [
        ("node[08:10].corp", "node08.corp node09.corp node10.corp"),
        ("ops@node[9-10]:2222", "node10 node9"),
        ("10.0.0.[21:21]", "10.0.0.21"),
        ("ops@10.0.0.21-22:2222", "10.0.0.21 10.0.0.22"),
        ("10.0.0.255-10.0.1.1", "10.0.0.255 10.0.1.0 10.0.1.1"),
        ("10.0.0.21-22.example.com", "10.0.0.21-22.example.com"),
    ],
)
def test_a_range_stands_for_its_hosts(entry, hosts):
    assert agents(f"masters: [m]\nslaves: ['{entry}']") == hosts.split()


@pytest.mark.parametrize(
    ("entries", "message"),
    [
        ("10.0.0.40-21", "ends before it begins"),
        ("10.0.0.21-300", "is not a range of addresses"),
        ("10.0.0.1-11.0.0.1", "has 16,777,217 hosts"),
        ("'a[1:6000]', 'b[1:6000]'", "has too many hosts"),
        ("'r[1:2]n[1:2]'", "only one range"),
        ("node[01:20].corp", 'did you mean "node[01:20].corp"?'),
        ("{host: 10.0.0.1, user: ubuntu}", "did you mean ubuntu@10.0.0.1?"),
        ("10.0.0.1:5050", "warning: mesosctl will connect to port 5050 with SSH"),
    ],
)
def test_a_mistaken_entry_is_explained(entries, message):
    assert message in problems(f"masters: [m]\nslaves: [{entries}]")


@pytest.mark.parametrize(
    ("before", "host", "after"),
    [
        (" [10.0.0.21-40]  # c", "10.0.0.25", " [10.0.0.21-24, 10.0.0.26-40]  # c"),
        (" 10.0.0.21-10.0.0.24", "10.0.0.22", " 10.0.0.21, 10.0.0.23-10.0.0.24"),
        ("\n- n[08:12]\n- o[1-2]", "n10", '\n- "n[08:09]"\n- "n[11:12]"\n- o[1-2]'),
        (" ['ops@n[1:3]:2222']", "n1", ' ["ops@n[2:3]:2222"]'),
    ],
)
def test_a_host_is_taken_out_of_a_range(before, host, after):
    text, without = (f"secure: false\nmasters: [m]\nslaves:{hosts}\n" for hosts in (before, after))
    assert edited(text, host) == without
    assert set(agents(edited(text, host, "x"))) == {"x", *agents(without)}
    assert set(agents(edited(text, host, "x", keep=True))) == {"x", *agents(text)}


def test_a_set_of_hosts_takes_ranges():
    text = "masters: [m]\nslaves: n[1:4]\nhost_settings:\n  big: {hosts: ['n[2:4]'], attributes: {size: big}}\n"
    assert [host.name for host in cluster_of(edited(text, "n3")).hosts if host.attributes] == ["n2", "n4"]
    assert "has no host `n5`" in problems(text.replace("2:4", "2:9"))


def test_any_user_but_root_uses_sudo():
    hosts = cluster_of("masters: [root@m]\nslaves: [a]\nssh: {user: ubuntu}").hosts
    assert [(host.ssh.user, host.ssh.sudo) for host in hosts] == [("root", False), ("ubuntu", True)]

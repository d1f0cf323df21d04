"""Names and VIPs: what they are, who owns them, and what tasks get as their resolv.conf."""

import asyncio
import json
import re
from ipaddress import IPv4Network
from pathlib import Path

import msgspec
import pytest

from mesosctl.inventory.load import read_bytes
from mesosctl.model import Role
from mesosctl.runtime import routing
from mesosctl.runtime.docker.create import ContainerSettings, build_create_request
from mesosctl.runtime.marathon.api.names import NameTable
from mesosctl.runtime.names import records, resolv_conf, unbound
from mesosctl.runtime.names.feed import NameFeed
from mesosctl.runtime.names.identity import identify_agent
from mesosctl.runtime.names.published import ContainerResolver
from mesosctl.runtime.names.settings import NamesSettings
from mesosctl.runtime.names.vips import assign_addresses
from mesosctl.runtime.protocol.codec import decode
from mesosctl.runtime.protocol.containers import CommandInfo, ContainerInfo
from mesosctl.shared.marathon_model import App
from mesosctl.shared.marathon_model.app import PortDefinition
from mesosctl.shared.marathon_model.ingress import Upstream
from mesosctl.shared.marathon_model.names import (
    VIP_DOMAIN,
    NamedApp,
    NamedTask,
    NamesAnswer,
    TaskPort,
    VipRoute,
    app_names,
    find_lost_names,
    find_taken_names,
    task_name,
    vip_labels,
)

HEAD = NamesAnswer("", {}, complete=True, blank=False, master=("10.0.0.1", 5050), marathon=None)
WEB = NamedApp(("web-shop",), (NamedTask("web-shop-abcde-s0", "10.0.0.4", (TaskPort(31000, "tcp", "http"),)),))


def app(id, vip=None, protocol="tcp"):
    return App(id=id, portDefinitions=(PortDefinition(labels={"VIP_0": vip} if vip else {}, protocol=protocol),))


@pytest.fixture
def settings(tmp_path):
    return NamesSettings(
        marathons=("http://127.0.0.1:1",),
        masters=("10.0.0.1", "fd00::2"),
        agents=("10.0.0.4",),
        work_dir=str(tmp_path),
        run_dir=str(tmp_path),
        address="198.19.240.1",
        vip_network="198.19.248.0/21",
        resolv_conf=str(tmp_path / "resolv.conf"),
        docker_settings=str(tmp_path / "daemon.json"),
    )


@pytest.mark.parametrize(
    ("id", "names"),
    [
        ("/web", ("web",)),
        ("/shop/web", ("web-shop", "web.shop")),
        ("/shop/web.v2", ("web-v2-shop", "web.v2.shop")),
        (f"/shop/{'a' * 70}", (f"{'a' * 47}-8soyhtfh57-shop",)),
    ],
)
def test_names_are_those_of_mesos_dns(id, names):
    assert app_names(id) == names


def test_a_task_name_keeps_its_hash_however_long_the_id_is():
    assert task_name("/shop/web", "abc", "20f2-S12") == "web-shop-igcuh-s12"  # SHA-1 of abc begins with a9993e36
    assert task_name(f"/{'a' * 70}", "abc", "20f2-S12") == f"{'a' * 53}-igcuh-s12"


def test_an_app_has_address_and_service_records_in_both_domains():
    expected = {}
    for domain in ("marathon.mesos", "marathon.slave.mesos"):
        service = {f"SRV 0 0 31000 web-shop-abcde-s0.{domain}."}
        expected |= {f"web-shop.{domain}": {"A 10.0.0.4"}, f"web-shop-abcde-s0.{domain}": {"A 10.0.0.4"}}
        expected |= {f"_web-shop._tcp.{domain}": service, f"_http._web-shop._tcp.{domain}": service}
    assert records.build_app_records(WEB, str) == expected
    assert not records.build_app_records(WEB, lambda host: "")


def test_service_names_with_too_long_a_label_are_left_out():
    names = records.build_app_records(msgspec.structs.replace(WEB, names=("a" * 63,)), str)
    assert f"{'a' * 63}.marathon.mesos" in names
    assert not [name for name in names if name.startswith("_")]


def test_the_cluster_has_names_for_its_masters_agents_and_leaders(settings):
    names = records.build_cluster_records(settings, ("10.0.0.1", 5050), ("10.0.0.3", 8080), str)
    assert names["master.mesos"] == {"A 10.0.0.1", "AAAA fd00::2"}
    assert names["master0.mesos"] == names["leader.mesos"] == {"A 10.0.0.1"}
    assert (names["slave.mesos"], names["marathon.mesos"]) == ({"A 10.0.0.4"}, {"A 10.0.0.3"})
    assert names["_leader._tcp.mesos"] == {"SRV 0 0 5050 leader.mesos."}


@pytest.mark.parametrize(
    ("label", "protocol", "reason"),
    [
        ("10.0.0.1:80", "tcp", "fixed addresses"),
        ("[fd00::1]:80", "tcp", "fixed addresses"),
        ("/db", "tcp", "a name and a port"),
        ("/db:65536", "tcp", "a name and a port"),
        ('/db"\n  include: /etc/shadow:80', "tcp", "a name and a port"),
        ("/db\n:80", "tcp", "a name and a port"),
        ("/dns:53", "udp", "only TCP"),
    ],
)
def test_a_label_that_gives_no_vip_is_reported(label, protocol, reason):
    vips, (problem,) = vip_labels(app("/a", label, protocol))
    assert not vips
    assert reason in problem


def test_an_old_conflict_goes_to_the_group_of_the_path_or_the_deeper_id():
    apps = [app("/a/b/c", "/shop/db:1"), app("/shop/db", "/shop/db:2"), app("/db-shop"), app("/shop/db2", "shop/db:2")]
    expected = {"/a/b/c": {f"shopdb.{VIP_DOMAIN}": "/shop/db"}, "/db-shop": {"db-shop.marathon.mesos": "/shop/db"}}
    assert find_lost_names(apps) == find_lost_names(reversed(apps)) == expected


def test_a_change_cannot_take_a_name_and_shares_only_the_callers_own_vip():
    db, green = app("/shop/db", "/shop/db:5432"), app("/shop/green", "/shop/db:5432")

    def taken(new, old=None, is_own=True):
        return [name for _, name, _ in find_taken_names([(old, new)], [db, new], lambda id: is_own)]

    assert taken(app("/other/db", "/shopdb:80")) == taken(green, is_own=False) == [f"shopdb.{VIP_DOMAIN}"]
    assert taken(app("/db-shop")) == ["db-shop.marathon.mesos"]
    assert taken(green) == taken(app("/db-shop"), old=app("/db-shop")) == []


def test_followers_get_only_what_has_changed_and_share_the_answer():
    table = NameTable()
    table.update({"/a": WEB, "/b": WEB, "/c": WEB}, HEAD)
    first = table.digest
    assert not table.update({"/a": WEB, "/b": WEB, "/c": WEB}, HEAD)
    assert table.update({"/a": WEB, "/b": NamedApp()}, HEAD)
    assert table.encode_changes_since(first) is table.encode_changes_since(first)
    change = json.loads(table.encode_changes_since(first))
    assert (change["complete"], change["apps"]) == (False, {"/b": {}, "/c": None})
    for unknown in ("", "other.1", f"{first}0", f"{first}x"):
        whole = json.loads(table.encode_changes_since(unknown))
        assert (whole["complete"], sorted(whole["apps"])) == (True, ["/a", "/b"])


def answer(apps, **head):
    return msgspec.structs.replace(HEAD, apps={id: msgspec.Raw(msgspec.json.encode(apps[id])) for id in apps}, **head)


def test_a_host_refuses_a_malformed_app_and_keeps_its_names_if_marathon_has_lost_everything(settings):
    feed = NameFeed(lambda: settings, asyncio.Event())
    feed.apply_answer(answer({"/web": WEB, "/bad": {"names": ['a"\ninclude: x']}}))
    assert (feed.known.apps["/web"], feed.known.apps["/bad"].names) == (WEB, ())
    feed.apply_answer(answer({}, blank=True, master=None))
    assert (feed.known.apps["/web"], feed.known.master) == (WEB, HEAD.master)
    assert "no state at all" in feed.trouble
    feed.apply_answer(answer({"/new": WEB}, complete=False))
    assert (list(feed.known.apps), feed.trouble) == (["/new"], "")


def test_a_task_keeps_its_vip_while_a_new_leader_does_not_know_its_health(settings):
    def vip(*upstreams):
        return {"/db": NamedApp(vips=(VipRoute("db", 1, upstreams=upstreams),))}

    feed = NameFeed(lambda: settings, asyncio.Event())
    feed.apply_answer(answer(vip(Upstream("old", "h", 1))))
    feed.apply_answer(answer(vip(Upstream("old", "h", 1, "unknown"), Upstream("new", "h", 2, "unknown"))))
    assert [each.task for each in feed.known.apps["/db"].vips[0].upstreams] == ["old"]


def test_vips_keep_their_addresses_and_never_share_one():
    first = assign_addresses(["m", "n"], {}, "10.0.0.0/29")
    full = assign_addresses([*"abcdefmn"], first, "10.0.0.0/29")
    assert first.items() <= full.items()
    assert sorted(full.values()) == [f"10.0.0.{number}" for number in range(1, 7)]


def servers(path):
    return [line.removeprefix("nameserver ") for line in path.read_text().splitlines() if "nameserver" in line]


def test_tasks_have_only_the_resolver_while_it_serves_and_otherwise_the_hosts_servers(settings, tmp_path, monkeypatch):
    table = [routing.KernelRoute("docker0", IPv4Network("172.17.0.0/16"), flags=1)]
    monkeypatch.setattr(routing, "read_table", lambda: table)
    monkeypatch.setattr(resolv_conf, "UPLINK_FILES", (str(tmp_path / "uplinks"),))
    (tmp_path / "uplinks").write_text("nameserver 10.0.0.53\nnameserver fd00::53\n")
    lines = ["nameserver 198.19.240.1", "nameserver 127.0.0.53 # stub", "search corp", "options ndots:2"]
    Path(settings.resolv_conf).write_text("\n".join(lines))
    host, bridge, dns = tmp_path / "tasks/host.conf", tmp_path / "tasks/bridge.conf", resolv_conf.read_host(settings)
    resolv_conf.publish(settings, dns, serving=True, reachable=True)
    assert servers(host) == servers(bridge) == ["198.19.240.1"]
    assert host.read_text().endswith("search corp\noptions ndots:2\n")
    inode = bridge.stat().st_ino
    resolv_conf.publish(settings, dns, serving=True, reachable=False)
    assert (servers(host), servers(bridge)) == (["198.19.240.1"], ["10.0.0.53"])
    resolv_conf.publish(settings, dns, serving=False, reachable=True)
    assert (servers(host), servers(bridge), bridge.stat().st_ino) == (["127.0.0.53"], ["10.0.0.53"], inode)
    table.clear()  # the engine has a bridge whose name we do not know
    resolv_conf.publish(settings, resolv_conf.read_host(settings), serving=True, reachable=True)
    assert servers(bridge) == ["10.0.0.53"]


def test_other_names_of_containers_go_to_the_servers_of_the_docker_engine(settings, monkeypatch):
    networks = {"eth0": "10.0.0.0/24", "own0": "172.17.0.0/16"}
    table = [routing.KernelRoute(device, IPv4Network(network), flags=1) for device, network in networks.items()]
    monkeypatch.setattr(routing, "read_table", lambda: table)
    Path(settings.resolv_conf).write_text("nameserver 10.0.0.53\n")
    Path(settings.docker_settings).write_text('{"dns": ["10.9.9.9"], "bridge": "own0"}')
    clients = resolv_conf.read_host(settings).servers_by_client(settings.address)
    assert clients == {"198.19.240.1/32": ("10.0.0.53",), "172.17.0.0/16": ("10.9.9.9",)}


@pytest.mark.parametrize(
    ("network", "parameters", "file", "dns"),
    [
        ("HOST", {}, "/host", None),
        ("BRIDGE", {}, "/bridge", None),
        ("NONE", {}, None, None),
        ("BRIDGE", {"dns": "10.9.9.9"}, None, ["10.9.9.9"]),
        ("BRIDGE", {"dns-search": "corp"}, None, ["198.19.240.1"]),
        ("BRIDGE", {"net": "shop"}, None, ["198.19.240.1"]),
        ("BRIDGE", {"volume": "/own:/etc/resolv.conf"}, "/own", None),
    ],
)
def test_a_containers_own_settings_take_precedence(network, parameters, file, dns):
    docker = {"image": "i", "network": network, "parameters": [{"key": k, "value": v} for k, v in parameters.items()]}
    container = decode(ContainerInfo, json.dumps({"type": "DOCKER", "docker": docker}).encode())
    resolver = ContainerResolver("/host", "/bridge", ("198.19.240.1",))
    place = ContainerSettings("", "c", "/s", "/m", "/w", 1, 32, resolver=resolver)
    host = build_create_request(place, container, CommandInfo(value="true"))["HostConfig"]
    assert [bind.split(":")[0] for bind in host["Binds"] if "resolv.conf" in bind] == ([file] if file else [])
    assert host.get("Dns") == dns


def inventory(more, roles="zookeeper, master, marathon"):
    hosts = f"{{m: {{roles: [{roles}], address: 10.0.0.1}}, a: {{roles: [agent]}}}}"
    return read_bytes(f"{{name: c, secure: false, hosts: {hosts}, {more}}}".encode(), Path("inventory.yaml"))


def test_agents_have_names_unless_the_inventory_turns_them_off():
    assert not inventory("names: {enabled: false}").cluster.with_role(Role.NAMES)
    assert [host.name for host in inventory("").cluster.with_role(Role.NAMES)] == ["a"]
    assert inventory("", "zookeeper, master, names").errors


def test_another_runtime_gets_a_warning_and_no_names():
    loaded = inventory("names: {enabled: true}, distribution: clusterd")
    assert not loaded.cluster.with_role(Role.NAMES)
    assert any("names need the bundled runtime" in warning.message for warning in loaded.warnings)


@pytest.mark.parametrize(
    ("more", "message"),
    [
        ("names: {enabled: true}, marathon: {flags: {http_credentials: 'a:b'}}", "Marathon's only password"),
        ("names: {enabled: true, network: 10.0.0.0/16}", "has the address of `m`"),
    ],
)
def test_an_inventory_in_which_names_cannot_work_is_refused(more, message):
    assert any(message in error.message for error in inventory(more).errors)


@pytest.mark.parametrize(
    ("addresses", "host"),
    [({"a": "", "b": "127.0.1.1"}, "b"), ({"a": ""}, None), ({"a": "127.0.0.1", "b": "127.0.0.2"}, None)],
)
def test_an_agent_confirms_only_if_it_knows_which_one_it_is(addresses, host):
    settings = NamesSettings(marathons=(), agents=tuple(addresses), work_dir="", run_dir="", address="", vip_network="")
    identity = identify_agent(settings, addresses.get)
    assert (identity and identity.host) == host


@pytest.mark.parametrize(("first", "last"), [(32768, 60999), (1024, 65535), (10000, 30000)])
def test_unbound_keeps_a_thousand_outgoing_ports_in_the_kernels_range(first, last, tmp_path, monkeypatch):
    port_range = tmp_path / "ip_local_port_range"
    port_range.write_text(f"{first}\t{last}\n")
    monkeypatch.setattr(unbound, "_LOCAL_PORT_RANGE", port_range)
    settings = NamesSettings(marathons=(), work_dir="", run_dir="", address="", vip_network="")

    [last_avoided] = re.findall(r"outgoing-port-avoid: 0-(\d+)\n", unbound._render_base_configuration(settings))

    assert sum(port > int(last_avoided) for port in range(first, last + 1)) == 1000

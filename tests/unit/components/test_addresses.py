"""Where the other hosts reach a host, whatever its entry is, and what follows from that answer."""

from dataclasses import replace

import pytest

from mesosctl.facts import make_typical_facts, network
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.identity import ClusterRecord, IdentityFacts
from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.inventory import edit
from mesosctl.inventory.load import load_inventory
from mesosctl.inventory.resolve import resolve_cluster
from mesosctl.model import learned
from mesosctl.model.private_files import lock_state_folder, write_private
from mesosctl.model.state import ClusterState
from mesosctl.settings.problem import InvalidInventory
from mesosctl.tasks.common.source_addresses import list_source_addresses
from mesosctl.tasks.mesos import agent_identity, security
from mesosctl.tasks.mesos.agent_identity import Fate
from mesosctl.tasks.mesos.flags import agent_flags, master_flags
from mesosctl.tasks.network import hosts_file
from mesosctl.tasks.safety_checks import agents, machines
from mesosctl.tasks.safety_checks.network import check_addresses
from mesosctl.transport.configuration.endpoint import Endpoints

MASTER, AGENT = "10.0.0.11", "10.0.0.21"
FORWARDED = (("master", 2201), ("agent", 2202))
DNS = {"m.corp": MASTER, "a.corp": AGENT}


@pytest.fixture
def listing(tmp_path, monkeypatch):
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "state"))

    def load(masters, agents=None, more=""):
        path = tmp_path / "inventory.yaml"
        path.write_text(f"name: shop\nmasters: [{masters}]\n" + (f"agents: [{agents}]\n" if agents else "") + more)
        return load_inventory(path)

    return load


def host(*addresses, resolves=None, machine=None, hostname="box"):
    """The facts of a host with these addresses, as its program prints them. They are on eth0 unless they say."""
    resolves = resolves or {}
    interfaces = [text if " " in text else f"{text}/24 eth0" for text in addresses]
    answers = (
        f"{ip} STREAM name {ip} DGRAM {ip} RAW " * bool(ip) + "0.0.0.1 STREAM 0.0.0.1" for ip in resolves.values()
    )
    lines = [
        f"machine {machine or ' '.join(addresses)}",
        f"login_address {interfaces[0].partition('/')[0]}",
        *(f"address {text}" for text in ("127.0.0.1/8 lo", "172.17.0.1/16 docker0", "fe80::1/64 eth0", *interfaces)),
        f"looked_up {' '.join(resolves)}",
        f"answers {' '.join(answers)}",
    ]
    answer = PrintedValues("n")
    for line in lines:
        answer.add_line(f"n {line}")
    return replace(make_typical_facts("debian"), hostname=hostname, network=network.read(answer))


def installed(facts, *known_as, servers=(), agent=None, **of_mesos):
    """With our mark, and an agent that has run with these flags."""
    mark = ClusterRecord(name="shop", servers=tuple(servers), addresses=known_as)
    flags = {"work_dir": "/var/lib/mesos/agent", "port": "5051", "containerizers": "docker,mesos", **(agent or {})}
    program = ServiceConfiguration(runtime="bundled", started=True, flags=flags) if agent else None
    mesos = MesosFacts(agent=program, installed_services=frozenset({"mesos-agent"} if agent else ()), **of_mesos)
    return replace(facts, identity=IdentityFacts(record=mark), mesos=mesos, enabled=frozenset({"zookeeper"}))


def surveyed(cluster, *facts):
    """The resolved cluster, and the facts by name. They are given in the inventory's order; None for a silent host."""
    by_name = {one.name: of_host for one, of_host in zip(cluster.hosts, facts, strict=True) if of_host}
    return resolve_cluster(cluster, by_name), by_name


def addresses(cluster):
    return [one.address for one in cluster.hosts]


def lines_of_hosts_file(cluster):
    [block] = hosts_file.resources(cluster, cluster.hosts[0], make_typical_facts("debian"))
    return [line.split() for line in block.content.splitlines() if not line.startswith("#")]


def on_debian(name, address):
    """A host that resolves its own name to 127.0.1.1, and the others' by DNS."""
    return host(address, resolves={**DNS, name: "127.0.1.1", "box": "127.0.1.1"})


@pytest.mark.parametrize(("master", "agent"), [("m.corp", "a.corp"), (MASTER, "a.corp"), ("m.corp", AGENT)])
def test_hosts_with_names_advertise_the_addresses_that_the_others_resolve(listing, master, agent):
    cluster, facts = surveyed(listing(master, agent), on_debian("m.corp", MASTER), on_debian("a.corp", AGENT))
    first, second = cluster.hosts

    assert master_flags(cluster, first)["ip"] == MASTER
    assert (agent_flags(cluster, second)["ip"], agent_flags(cluster, second)["hostname"]) == (AGENT, agent)
    assert {agent, AGENT} == set(cluster.vault.find_certificate(agent).names)
    assert not list(check_addresses(cluster, facts))
    assert not lines_of_hosts_file(cluster)
    assert Endpoints(cluster).resolve(second).address == agent


@pytest.mark.parametrize(
    ("entry", "hostname", "lines"),
    [
        ("prod-a", "prod-a", [[AGENT, "prod-a"]]),
        ("203.0.113.5", AGENT, []),
        ("a1=203.0.113.5", "a1", [[AGENT, "a1"]]),
        ("localhost", AGENT, []),
        ("127.0.0.1:2201", "ip-127-0-0-1-2201", [[AGENT, "ip-127-0-0-1-2201"]]),
    ],
)
def test_an_entry_that_the_others_cannot_reach_gets_the_hosts_only_address(listing, entry, hostname, lines):
    cluster, _ = surveyed(listing(MASTER, entry), host(MASTER, resolves={"localhost": "127.0.0.1"}), host(AGENT))

    flags = agent_flags(cluster, cluster.hosts[1])
    assert (flags["ip"], flags["hostname"]) == (AGENT, hostname)
    assert lines_of_hosts_file(cluster) == lines


def test_a_name_that_the_others_resolve_to_a_public_address_is_pinned_to_the_private_one(listing):
    cluster, _ = surveyed(listing(MASTER, "a.corp"), host(MASTER, resolves={"a.corp": "203.0.113.5"}), host(AGENT))
    assert lines_of_hosts_file(cluster) == [[AGENT, "a.corp"]]


def test_our_own_line_of_the_hosts_file_is_not_taken_for_a_name_server(listing):
    cluster, _ = surveyed(listing(MASTER, "prod-a"), host(MASTER), host(AGENT))
    cluster, _ = surveyed(cluster, host(MASTER, resolves={"prod-a": AGENT}), host(AGENT))
    assert lines_of_hosts_file(cluster) == [[AGENT, "prod-a"]]


def test_the_nat_adapter_that_all_virtual_machines_have_is_no_choice(listing):
    cluster = listing("127.0.0.1:2201", "127.0.0.1:2202")
    cluster, _ = surveyed(cluster, host("10.0.2.15", MASTER), host("10.0.2.15", AGENT))

    assert [(one.name, one.address) for one in cluster.hosts] == [
        ("ip-127-0-0-1-2201", MASTER),
        ("ip-127-0-0-1-2202", AGENT),
    ]
    assert [Endpoints(cluster).resolve(one).port for one in cluster.hosts] == [2201, 2202]


def test_forwarded_ports_work_with_hosts_too(tmp_path):
    hosts = (f"  {name}: {{address: localhost, ssh: {{port: {port}}}, roles: [{name}]}}" for name, port in FORWARDED)
    (tmp_path / "inventory.yaml").write_text("\n".join(("name: shop", "hosts:", *hosts)))
    cluster, _ = surveyed(load_inventory(tmp_path / "inventory.yaml"), host(MASTER), host(AGENT))

    assert addresses(cluster) == [MASTER, AGENT]
    assert [(Endpoints(cluster).resolve(one).port) for one in cluster.hosts] == [2201, 2202]


def test_a_public_name_of_a_host_that_was_not_reached_at_first_is_pinned_later(listing):
    master = host(MASTER, resolves={"a.corp": "203.0.113.5"})
    cluster, _ = surveyed(listing(MASTER, "a.corp"), master, None)
    assert lines_of_hosts_file(surveyed(cluster, master, host(AGENT))[0]) == [[AGENT, "a.corp"]]


def test_a_name_that_leads_to_a_lost_address_is_refused(listing):
    cluster = listing(MASTER, "a.corp", f"lost_hosts: [{AGENT}]\n")
    [refusal] = check_addresses(*surveyed(cluster, host(MASTER, resolves=DNS), host(AGENT)))
    assert refusal.hosts == ("a.corp",)


def test_a_host_that_cannot_list_its_addresses_gets_the_one_of_our_login(listing):
    bare = replace(make_typical_facts("debian"), network=network.NetworkFacts(login_address=AGENT))
    assert addresses(surveyed(listing(MASTER, "prod-a"), host(MASTER), bare)[0]) == [MASTER, AGENT]


def test_a_network_that_no_other_host_is_on_is_no_choice(listing):
    cluster, _ = surveyed(listing(MASTER, "prod-a"), host(MASTER), host("192.168.7.2", AGENT))
    assert addresses(cluster) == [MASTER, AGENT]


def test_a_choice_is_refused_with_lines_that_settle_it(listing):
    facts = host(MASTER, "192.168.7.11"), host(AGENT, "192.168.7.21")
    [refusal] = check_addresses(*surveyed(listing("prod-m", "203.0.113.5"), *facts))
    assert (refusal.id, refusal.hosts) == ("host-address", ("prod-m", "203.0.113.5"))

    pasted = "".join(line.removeprefix("    ") + "\n" for line in refusal.fix.splitlines()[1:])
    cluster, by_name = surveyed(listing("prod-m", "203.0.113.5", pasted), *facts)
    assert addresses(cluster) == [MASTER, AGENT]
    assert not list(check_addresses(cluster, by_name))
    assert Endpoints(cluster).resolve(cluster.hosts[1]).address == "203.0.113.5"


def test_a_given_address_that_the_host_lacks_is_refused(listing):
    cluster = listing(MASTER, "prod-a", "host_settings: {prod-a: {address: 10.0.0.99}}\n")
    [refusal] = check_addresses(*surveyed(cluster, host(MASTER), host(AGENT)))
    assert f"prod-a: {{address: {AGENT}}}" in refusal.fix


@pytest.mark.parametrize("settings", ["{prod-a: {address: 10.0.0.11}}", "{all: {hosts: [prod-a], address: 10.0.0.21}}"])
def test_two_hosts_cannot_be_given_one_address(listing, settings):
    with pytest.raises(InvalidInventory):
        listing(MASTER, "prod-a", f"host_settings: {settings}\n")


def test_only_a_cluster_of_one_host_uses_loopback(listing):
    alone, facts = surveyed(listing("localhost", "localhost"), host(MASTER))
    assert addresses(alone) == ["127.0.0.1"]
    assert not list(check_addresses(alone, facts))

    grown = learned.apply_learned(listing("localhost", AGENT), alone.origins.learned)
    assert addresses(surveyed(grown, host(MASTER), host(AGENT))[0]) == [MASTER, AGENT]


def test_loopback_of_a_silent_master_is_not_given_to_an_agent(listing):
    [refusal] = check_addresses(*surveyed(listing("localhost", AGENT), None, host(AGENT)))
    assert (refusal.id, refusal.hosts) == ("host-address", ("localhost",))


def test_a_host_follows_its_name_but_stays_while_the_name_server_is_down(listing):
    cluster, _ = surveyed(listing(MASTER, "a.corp"), host(MASTER, resolves=DNS), host(AGENT))
    both = host(AGENT, "10.0.0.22")

    during_outage, _ = surveyed(cluster, host(MASTER, resolves={"a.corp": ""}), both)
    assert during_outage.origins.learned == cluster.origins.learned

    moved, _ = surveyed(cluster, host(MASTER, resolves={"a.corp": "10.0.0.22"}), both)
    assert addresses(moved) == [MASTER, "10.0.0.22"]


def test_the_firewall_admits_a_new_host_outside_the_run_at_the_address_of_its_name(listing):
    cluster, _ = surveyed(listing(MASTER, "a.corp"), host(MASTER, resolves=DNS), None)
    assert list_source_addresses(cluster, cluster.hosts[1]) == [AGENT]


def test_commands_without_a_survey_have_the_addresses_of_the_last_one(listing):
    cluster, _ = surveyed(listing("prod-m", "203.0.113.5"), host(MASTER), host(AGENT))
    state = ClusterState(cluster.state_dir)
    with lock_state_folder(state):
        write_private(state.learned, learned.format_learned(cluster.origins.learned))

    assert addresses(listing("prod-m", "203.0.113.5")) == [MASTER, AGENT]


def test_the_last_host_behind_a_gateway_keeps_its_name(listing):
    cluster = listing("127.0.0.1:2201", "127.0.0.1:2202")
    cluster.path.write_bytes(edit.without_host(cluster.path, "ip-127-0-0-1-2202"))
    assert [one.name for one in load_inventory(cluster.path).hosts] == ["ip-127-0-0-1-2201"]


def test_a_further_port_of_loopback_renames_no_host(listing):
    before = listing("127.0.0.1:2201", "prod-a").hosts[0]
    assert listing("127.0.0.1:2201", "prod-a, 127.0.0.1:2202").hosts[0].name == before.name


def test_a_successor_at_a_forwarded_port_renames_no_host(listing):
    cluster = listing("admin@203.0.113.5:2201", "prod-a")
    text = edit.with_successor(cluster.path, "prod-a", "a2", "203.0.113.5", keep=False, zookeeper_id=2, port=2202)
    cluster.path.write_bytes(text)

    after = load_inventory(cluster.path)
    assert [(one.name, Endpoints(after).resolve(one).port) for one in after.hosts] == [
        ("203.0.113.5", 2201),
        ("a2", 2202),
    ]


def test_another_way_in_does_not_change_a_certificate(listing):
    def names(entry):
        return surveyed(listing(MASTER, entry), host(MASTER), host(AGENT))[0].vault.find_certificate("a1").names

    assert names("a1=203.0.113.5") == names("a1=prod-a")


def test_a_successor_does_not_get_the_address_of_the_host_that_it_replaces(listing):
    cluster = listing(MASTER, "prod-a", f"host_settings:\n  prod-a: {{address: {AGENT}, zone: one}}\n")
    cluster.path.write_bytes(edit.with_successor(cluster.path, "prod-a", "prod-b", "prod-b", keep=True, zookeeper_id=2))

    agents = load_inventory(cluster.path).hosts[1:]
    assert [(one.address, one.zone) for one in agents] == [(AGENT, "one"), ("prod-b", "one")]


def test_one_machine_under_two_spellings_is_refused(listing):
    machine = host(MASTER, resolves=DNS)
    [refusal] = machines.find_duplicate_machines(*surveyed(listing(MASTER, "m.corp"), machine, machine))
    assert (refusal.id, refusal.hosts, refusal.may_be_accepted) == ("host-twice", ("m.corp",), False)


class TestClusterOfAnEarlierRelease:
    def facts(self, name, address, own_name):
        resolving = host(address, resolves={**DNS, "box": own_name})
        return installed(resolving, name, servers=["m.corp"], agent={"hostname": name} if name == "a.corp" else None)

    def test_names_that_work_stay_in_its_configuration(self, listing):
        facts = self.facts("m.corp", MASTER, MASTER), self.facts("a.corp", AGENT, AGENT)
        cluster, by_name = surveyed(listing("m.corp", "a.corp"), *facts)

        assert addresses(cluster) == ["m.corp", "a.corp"]
        assert not {"ip", "advertise_ip"} & agent_flags(cluster, cluster.hosts[1]).keys()
        assert "LIBPROCESS_SSL_VERIFY_IPADD" not in security.tls_variables(cluster, "/etc")
        assert list_source_addresses(cluster, cluster.hosts[1]) == [AGENT]
        assert not list(check_addresses(cluster, by_name))

    def test_a_server_outside_the_run_keeps_its_name(self, listing):
        cluster, _ = surveyed(listing("m.corp", "a.corp"), None, self.facts("a.corp", AGENT, AGENT))
        assert addresses(cluster) == ["m.corp", "a.corp"]

    def test_hosts_that_advertise_loopback_get_addresses_and_their_executors_keep_the_agent(self, listing):
        facts = self.facts("m.corp", MASTER, "127.0.1.1"), self.facts("a.corp", AGENT, "127.0.1.1")
        cluster, by_name = surveyed(listing("m.corp", "a.corp"), *facts)
        flags = agent_flags(cluster, cluster.hosts[1])

        assert addresses(cluster) == [MASTER, AGENT]
        assert (flags["advertise_ip"], "ip" in flags) == (AGENT, False)
        assert "LIBPROCESS_SSL_VERIFY_IPADD" not in flags
        assert (
            agent_identity.plan_reconfiguration(cluster, cluster.hosts[1], by_name["a.corp"], flags).fate is Fate.STAYS
        )

    def test_an_agent_below_masters_with_addresses_gets_its_address_into_its_certificate(self, listing):
        master = installed(host(MASTER, resolves=DNS), MASTER)
        cluster, _ = surveyed(listing(MASTER, "a.corp"), master, self.facts("a.corp", AGENT, AGENT))
        assert AGENT in cluster.vault.find_certificate("a.corp").names


class TestAgentAtANewAddress:
    NEW = "10.0.0.22"

    def changes_to_validate(self, listing, entry, flags=None, **of_mesos):
        flags = flags or {"hostname": AGENT, "ip": AGENT}
        moved = installed(host(self.NEW), AGENT, agent=flags, registered_as=AGENT, **of_mesos)
        cluster, facts = surveyed(listing(MASTER, entry), host(MASTER), moved)
        agent = cluster.hosts[1]
        fate = agent_identity.plan_reconfiguration(cluster, agent, moved, agent_flags(cluster, agent)).fate
        moves = {"agent-identity", "agent-containers"}
        return fate, [refusal for refusal in agents.find_refusals(cluster, facts) if refusal.id in moves]

    def test_it_gets_a_new_id_if_it_is_empty(self, listing):
        assert self.changes_to_validate(listing, self.NEW) == (Fate.RENEWED, [])

    def test_it_also_does_if_an_earlier_run_has_left_it_refused_by_the_masters(self, listing):
        assert self.changes_to_validate(listing, self.NEW, {"hostname": self.NEW, "ip": self.NEW}) == (Fate.RENEWED, [])

    @pytest.mark.parametrize("holdings", [{"volume_paths": ("/volumes/roles/db/data",)}, {"tasks": ("web.1",)}])
    def test_otherwise_one_refusal_prints_the_line_that_keeps_its_id(self, listing, holdings):
        _, [refusal] = self.changes_to_validate(listing, self.NEW, **holdings)
        line = refusal.fix.rpartition(" ")[2]

        assert line == f"{AGENT}={self.NEW}"
        assert self.changes_to_validate(listing, line, **holdings)[0] is Fate.STAYS

    @pytest.mark.parametrize(("kept", "refused"), [((), []), ((AGENT,), ["agent-containers"])])
    def test_it_follows_its_name_unless_its_tasks_could_still_be_saved(self, listing, kept, refused):
        flags = {"hostname": "a.corp", "ip": AGENT}
        moved = installed(host(self.NEW, *kept), AGENT, agent=flags, registered_as="a.corp", tasks=("web.1",))
        cluster, facts = surveyed(listing(MASTER, "a.corp"), host(MASTER, resolves={"a.corp": self.NEW}), moved)
        assert [one.id for one in agents.find_refusals(cluster, facts) if one.id == "agent-containers"] == refused

    def test_it_can_then_take_its_new_name(self, listing):
        assert self.changes_to_validate(listing, self.NEW, {"hostname": AGENT, "ip": self.NEW}) == (Fate.STAYS, [])

    @pytest.mark.parametrize(("kept", "refused"), [((), []), ((AGENT,), ["agent-containers"])])
    def test_a_new_lease_in_the_inventory_is_refused_only_if_tasks_could_still_be_saved(self, listing, kept, refused):
        flags = {"hostname": "a1", "ip": AGENT}
        moved = installed(host(self.NEW, *kept), AGENT, agent=flags, registered_as="a1", tasks=("web.1",))
        cluster, facts = surveyed(listing(MASTER, f"a1={self.NEW}"), host(MASTER), moved)
        assert [one.id for one in agents.find_refusals(cluster, facts) if one.id == "agent-containers"] == refused


class TestMissingAddress:
    """The agent was installed at `AGENT`. Both hosts also have a card on a management network."""

    MANAGEMENT = "192.168.7.21"

    def survey_again(self, listing, entry, *present, resolves_to="", more=""):
        """Install the agent, and return the cluster and the facts of a later run in which it has these addresses."""
        in_dns = entry == "a.corp"
        cluster, _ = surveyed(listing(MASTER, entry, more), host(MASTER, resolves=DNS if in_dns else {}), host(AGENT))
        master = host(MASTER, "192.168.7.11", resolves={entry: resolves_to})
        return surveyed(cluster, master, installed(host(*present), AGENT, entry))

    @pytest.mark.parametrize(
        ("entry", "resolves_to", "more"),
        [
            ("a.corp", AGENT, ""),
            ("a.corp", "", ""),
            ("prod-a", AGENT, ""),
            ("prod-a", "", f"host_settings: {{prod-a: {{address: {AGENT}}}}}\n"),
            (AGENT, "", ""),
        ],
    )
    def test_it_is_refused_and_nothing_points_to_the_other_network(self, listing, entry, resolves_to, more):
        cluster, facts = self.survey_again(listing, entry, self.MANAGEMENT, resolves_to=resolves_to, more=more)
        assert addresses(cluster) == [MASTER, AGENT]

        [refusal] = check_addresses(cluster, facts)
        assert (refusal.id, refusal.hosts) == ("host-address", (entry,))
        assert f"{AGENT} is missing" in refusal.text
        assert self.MANAGEMENT not in refusal.text + refusal.fix

    def test_a_name_that_still_leads_to_it_outweighs_a_second_address_on_the_same_network(self, listing):
        cluster, _ = self.survey_again(listing, "a.corp", "10.0.0.22", resolves_to=AGENT)
        assert addresses(cluster) == [MASTER, AGENT]

    @pytest.mark.parametrize(
        ("entry", "resolves_to", "new"),
        [("a.corp", MANAGEMENT, MANAGEMENT), ("a.corp", "", "10.0.0.22"), ("prod-a", AGENT, "10.0.0.22")],
    )
    def test_a_host_that_has_really_moved_is_followed(self, listing, entry, resolves_to, new):
        cluster, facts = self.survey_again(listing, entry, self.MANAGEMENT, "10.0.0.22", resolves_to=resolves_to)
        assert addresses(cluster) == [MASTER, new]
        assert not list(check_addresses(cluster, facts))

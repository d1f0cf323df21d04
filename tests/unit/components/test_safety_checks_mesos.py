"""Which changes of masters, agents and Marathon are refused: what the hosts have, what the inventory declares."""

import hashlib
import io
import re
import shlex
import tarfile
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from mesosctl.clients.master import parse_agent
from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts, make_typical_facts
from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.facts.zookeeper import DataDirectory, ZooKeeperFacts
from mesosctl.inventory.load import read
from mesosctl.model import (
    Authentication,
    Cluster,
    Credentials,
    Host,
    MarathonSettings,
    Mesos,
    MesosAgent,
    MesosMaster,
    Role,
    Secret,
    Tls,
    Zookeeper,
)
from mesosctl.model.distribution import MesosPackages, MesosTarball
from mesosctl.operations.agents.agent_changes import (
    find_agent_change,
    find_change_problems,
    find_refusals_before_upgrade,
)
from mesosctl.operations.recovery.restore import check_login
from mesosctl.operations.upgrade.steps import list_irreversible_changes
from mesosctl.problems import Problem
from mesosctl.tasks import safety_checks
from mesosctl.tasks.mesos.agent_identity import build_renewal_resources
from mesosctl.tasks.mesos.flags import agent_flags, master_flags

NEW = make_typical_facts("debian")
ENSEMBLE = tuple(
    Host(name=f"z{n}", address=f"10.0.1.{n}", roles=frozenset({Role.ZOOKEEPER}), zookeeper_id=n) for n in (1, 2, 3)
)
SERVERS = tuple(f"{host.address}:2181" for host in ENSEMBLE)
LOG = "/var/lib/mesos/replicated_log"


def host(name: str, *roles: Role) -> Host:
    return Host(name=name, address=f"10.0.0.{name[1:]}", roles=frozenset(roles))


def cluster(*hosts: Host, ensemble: bool = True, **keys: Any) -> Cluster:
    keys.setdefault("distribution", "bundled")
    members = ENSEMBLE if ensemble else ()
    return Cluster(name="c", path=Path("i"), state_dir=Path("s"), hosts=(*members, *hosts), **keys)


def has(facts: Facts = NEW, **mesos: Any) -> Facts:
    """A host with these facts about its Mesos."""
    return replace(facts, mesos=MesosFacts(**mesos))


def in_place(made: Cluster, name: str, *, runtime: str = "bundled", **changes: Any) -> Facts:
    """The facts of a host that was set up as this cluster declares it, and has run."""
    its = made.host(name)
    servers = SERVERS if made.with_role(Role.ZOOKEEPER) else ()
    found: dict[str, Any] = {
        "preinstalled_runtimes": {"mesos-master": runtime, "mesos-agent": runtime} if runtime == "apache" else {}
    }
    if its.has(Role.MASTER):
        path = made.mesos.zk_path if servers else ""
        flags = master_flags(made, its)
        found["master"] = ServiceConfiguration(
            runtime=runtime, started=True, flags=flags, zk_path=path, zookeeper=servers
        )
    if its.has(Role.AGENT):
        found["agent"] = ServiceConfiguration(runtime=runtime, started=True, flags=agent_flags(made, its))
    if its.has(Role.MARATHON):
        flags = dict(made.marathon.flags)
        path = made.marathon.zk_path
        found["marathon"] = ServiceConfiguration(
            runtime=runtime, started=True, flags=flags, zk_path=path, zookeeper=servers
        )
    return has(**(found | changes))


def ids(made: Cluster, facts: Mapping[str, Facts]) -> list[str]:
    found = safety_checks.find_refusals(made, facts)
    assert all(refusal.text and refusal.fix for refusal in found)
    return [refusal.id for refusal in found]


def masters(count: int) -> list[Host]:
    return [host(f"m{n}", Role.MASTER) for n in range(1, count + 1)]


@pytest.mark.parametrize(("before", "now"), [(1, 3), (3, 1), (3, 5), (5, 3), (1, 2)])
def test_the_bundled_runtime_takes_any_number_of_masters(before: int, now: int) -> None:
    old = cluster(*masters(before), mesos=Mesos(quorum=before // 2 + 1))
    facts = {its.name: in_place(old, its.name) for its in masters(before)}
    everybody = [
        replace(its, roles=its.roles if n < now else frozenset({Role.AGENT})) for n, its in enumerate(masters(5))
    ]
    assert ids(cluster(*everybody, mesos=Mesos(quorum=now // 2 + 1)), facts) == []


@pytest.mark.parametrize(
    ("have", "want", "quorum", "refused"),
    [
        ({}, 3, 2, []),
        ({1: 2, 2: 2, 3: 2}, 3, 2, []),
        ({1: 2}, 3, 2, []),  # an interrupted first bootstrap
        ({1: 2, 2: 2, 3: 2}, 3, 3, []),  # the first step from three to five
        ({1: 3, 2: 3, 3: 3}, 5, 3, []),  # the second
        ({1: 3, 2: 3, 3: 2}, 3, 3, []),  # the first step, interrupted
        ({1: 2, 2: 2, 3: 2}, 5, 3, ["mesos-quorum-step"]),
        ({1: 3, 2: 3, 3: 3, 4: 3, 5: 3}, 3, 3, []),
        ({1: 3, 2: 3, 3: 3, 4: 3, 5: 3}, 3, 2, ["mesos-quorum-step"]),
        ({1: 3, 2: 3, 3: 3}, 3, 2, []),
        ({1: 1}, 3, 2, ["mesos-quorum-from-one"]),
        ({1: 2, 2: 2, 3: 2}, 1, 1, ["mesos-quorum-to-one"]),
    ],
)
def test_quorum_of_apache_mesos(have: dict[int, int], want: int, quorum: int, refused: list[str]) -> None:
    hosts = [host(f"m{n}", Role.MASTER if n <= want else Role.AGENT) for n in range(1, 6)]
    facts = {its.name: NEW for its in hosts} | {
        f"m{n}": in_place(
            cluster(host(f"m{n}", Role.MASTER), mesos=Mesos(quorum=number)),
            f"m{n}",
            runtime="apache",
            registry_paths={LOG},
        )
        for n, number in have.items()
    }
    made = cluster(*hosts, mesos=Mesos(quorum=quorum), distribution="preinstalled")
    assert ids(made, facts) == refused
    never_led = {
        name: replace(its, mesos=replace(its.mesos, registry_paths=frozenset())) for name, its in facts.items()
    }
    assert ids(made, never_led) == [], "there is no log yet"


def test_new_masters_wait_for_the_one_that_may_have_the_log() -> None:
    made = cluster(*masters(3), mesos=Mesos(quorum=2), distribution="preinstalled")
    assert ids(made, {"m2": NEW, "m3": NEW}) == ["mesos-unseen"]
    assert ids(made, {"m3": NEW}) == [], "one alone is no quorum"
    assert ids(replace(made, distribution="bundled"), {"m2": NEW, "m3": NEW}) == []


@pytest.mark.parametrize(("before", "now"), [(3, 5), (5, 3), (3, 7), (7, 3), (5, 9)])
def test_following_the_steps_leads_there_through_valid_inventories(before: int, now: int, tmp_path: Path) -> None:
    """What a refusal tells to do is neither refused by the next run nor by `mesosctl validate`."""
    have, quorum, steps = before, before // 2 + 1, 0
    while (have, quorum) != (now, now // 2 + 1):
        refusal = _refusal(have, quorum, now)
        for step in (
            re.findall(r"first (.*?), bootstrap; then (.*?), bootstrap again", refusal.fix)[0] if refusal else [""]
        ):
            names = len(re.findall(r"m\d+", step)) if step.startswith(("add", "remove")) else 0
            named = re.search(r"mesos.quorum: (\d+)", step)
            next_have = have + (names if step.startswith("add") else -names)
            next_quorum = int(named[1]) if named else quorum
            if not step:
                next_have, next_quorum = now, now // 2 + 1
            assert _refusal(have, quorum, next_have, next_quorum) is None, step
            assert _is_valid(tmp_path, next_have, next_quorum), step
            have, quorum = next_have, next_quorum
        steps += 1
        assert steps < 10


def _refusal(have: int, quorum: int, want: int, wanted: int = 0) -> Problem | None:
    hosts = [host(f"m{n}", Role.MASTER if n <= want else Role.AGENT) for n in range(1, max(have, want) + 1)]
    old = cluster(*masters(have), mesos=Mesos(quorum=quorum))
    facts = {its.name: in_place(old, its.name, runtime="apache", registry_paths={LOG}) for its in masters(have)}
    facts |= {its.name: NEW for its in hosts if its.name not in facts}
    made = cluster(*hosts, mesos=Mesos(quorum=wanted or want // 2 + 1), distribution="preinstalled")
    return next(iter(safety_checks.find_refusals(made, facts)), None)


def _is_valid(folder: Path, count: int, quorum: int) -> bool:
    path = folder / "inventory.yaml"
    hosts = "".join(f"  m{n}: {{address: 10.0.0.{n}, roles: [master]}}\n" for n in range(1, count + 1))
    zookeeper = "  z1: {address: 10.0.1.1, roles: [zookeeper], zookeeper_id: 1}\n"
    path.write_text(f"name: c\nhosts:\n{hosts}{zookeeper}mesos: {{quorum: {quorum}}}\ndistribution: preinstalled\n")
    return read(path).cluster is not None


def test_a_master_that_left_the_inventory_still_votes() -> None:
    old = cluster(*masters(3), mesos=Mesos(quorum=2))
    addresses = tuple(its.address for its in masters(3))
    facts = {
        n: in_place(old, n, runtime="apache", registry_paths={LOG}, master_addresses=addresses)
        for n in ("m1", "m2", "m3")
    }
    made = replace(old, distribution="preinstalled")
    assert ids(made, facts) == []
    less = replace(made, hosts=made.hosts[:-1])
    [refusal] = safety_checks.find_refusals(less, {"m1": facts["m1"], "m2": facts["m2"]})
    assert refusal.id == "mesos-master-left"
    assert "10.0.0.3" in refusal.text


REGISTRY = "/var/lib/mesos/registry"


@pytest.mark.parametrize(
    ("runtime", "ensemble", "data", "mesos", "refused"),
    [
        ("bundled", (True, True), set(), {"zk_path": "/other"}, True),
        ("bundled", (True, True), set(), {"master": MesosMaster(work_dir="/srv/m")}, False),
        ("bundled", (True, True), set(), {"master": MesosMaster(flags={"registry": "in_memory"})}, True),
        ("bundled", (False, True), {REGISTRY}, {}, True),  # one master gets ZooKeeper, to become three
        ("bundled", (False, True), set(), {}, False),  # it never ran
        ("bundled", (True, False), set(), {}, True),
        ("bundled", (False, False), {REGISTRY}, {"master": MesosMaster(work_dir="/srv/m")}, True),
        ("bundled", (False, False), {REGISTRY, "/srv/m/registry"}, {"master": MesosMaster(work_dir="/srv/m")}, False),
        ("apache", (True, True), {LOG}, {"master": MesosMaster(work_dir="/srv/m")}, True),
        ("apache", (True, True), {LOG, "/srv/m/replicated_log"}, {"master": MesosMaster(work_dir="/srv/m")}, False),
        ("apache", (True, True), {LOG}, {"zk_path": "/other"}, False),  # only where masters find each other
    ],
)
def test_the_registry_stays_where_it_is(
    runtime: str, ensemble: tuple[bool, bool], data: set[str], mesos: dict[str, Any], refused: bool
) -> None:
    distribution = "bundled" if runtime == "bundled" else "preinstalled"
    old, new = (cluster(*masters(1), ensemble=there, distribution=distribution) for there in ensemble)
    facts = {"m1": in_place(old, "m1", runtime=runtime, registry_paths=data)}
    made = replace(new, mesos=Mesos(**mesos))
    assert ids(made, facts) == (["mesos-registry"] if refused else [])
    assert all(refusal.may_be_accepted for refusal in safety_checks.find_refusals(made, facts))


def test_a_file_that_cannot_be_read_is_not_taken_for_fine() -> None:
    found = safety_checks.find_refusals(
        cluster(*masters(1)), {"m1": has(unreadable_paths=("/usr/local/etc/mesos/mesos-master-env.sh",))}
    )
    assert [(refusal.id, refusal.where) for refusal in found] == [("mesos-unread", "m1")]


AGENT = host("a1", Role.AGENT)
TASKS = tuple(f"web.{n}" for n in range(7))


@pytest.mark.parametrize(
    ("runtime", "agent", "refused"),
    [
        ("bundled", {}, []),
        ("bundled", {"work_dir": "/srv/a"}, ["agent-work-dir"]),
        ("bundled", {"containerizers": ("mesos",)}, ["agent-containers"]),
        ("bundled", {"flags": {"recover": "cleanup"}}, ["agent-containers"]),
        ("bundled", {"flags": {"ip": "10.9.9.9"}}, ["agent-containers"]),
        ("bundled", {"flags": {"runtime_dir": "/srv/r"}}, []),
        ("apache", {"flags": {"runtime_dir": "/srv/r"}}, ["agent-containers"]),
        ("apache", {"flags": {"runtime_dir": "/var/run/mesos"}}, []),
        ("apache", {"flags": {"default_role": "prod"}}, ["agent-identity"]),
        ("bundled", {"flags": {"authenticate_http_executors": "true"}}, ["agent-authentication"]),
        ("bundled", {"flags": {"LIBPROCESS_SSL_ENABLED": "true"}}, ["agent-tls"]),
    ],
)
def test_changes_that_end_tasks(runtime: str, agent: dict[str, Any], refused: list[str]) -> None:
    old = cluster(AGENT, distribution="bundled" if runtime == "bundled" else "preinstalled")
    made = replace(old, mesos=Mesos(agent=MesosAgent(**agent)))
    found = safety_checks.find_refusals(made, {"a1": in_place(old, "a1", runtime=runtime, tasks=TASKS)})
    assert [refusal.id for refusal in found] == refused
    if refused and refused != ["agent-identity"]:
        assert "web.0, web.1, web.2, web.3, web.4 … (7 tasks)" in found[0].text
        assert found[0].may_be_accepted
        assert ids(made, {"a1": in_place(old, "a1", runtime=runtime)}) == [], "an empty agent loses nothing"


def test_a_copy_of_an_agent_is_recognized_and_the_tasks_of_the_original_are_not_listed() -> None:
    made = cluster(AGENT, replace(AGENT, name="a2", address="10.9.9.9"))
    [refusal] = safety_checks.find_refusals(made, {"a2": in_place(made, "a1", tasks=TASKS)})
    assert (refusal.id, refusal.where) == ("agent-identity", "a2")
    assert "the state of the agent on a1" in refusal.text
    assert "drain" not in refusal.fix


def test_a_host_that_loses_the_role() -> None:
    old = cluster(AGENT, host("m1", Role.MASTER))
    made = cluster(host("a1", Role.MARATHON), host("m1", Role.MASTER))
    [refusal] = safety_checks.find_refusals(made, {"a1": in_place(old, "a1", tasks=("web.1",))})
    assert (refusal.id, refusal.where) == ("agent-removed", "a1")
    assert refusal.text.endswith("These tasks would end: web.1")
    assert ids(made, {"a1": in_place(old, "a1")}) == []


def test_volumes_outlive_tasks() -> None:
    old = cluster(AGENT)
    made = replace(old, mesos=Mesos(agent=MesosAgent(work_dir="/srv/a")))
    [refusal] = safety_checks.find_refusals(made, {"a1": in_place(old, "a1", volume_paths=("/v/1", "/v/2"))})
    assert refusal.id == "agent-work-dir"
    assert "2 persistent volumes would be lost" in refusal.text


def test_switching_tls_on_and_off() -> None:
    old = cluster(AGENT, host("a2", Role.AGENT))
    made = replace(old, mesos=Mesos(tls=Tls(certificate="c", key="k")))
    for before, now in ((old, made), (made, old)):
        facts = {name: in_place(before, name, tasks=(f"t{name}",)) for name in ("a1", "a2")}
        [refusal] = safety_checks.find_refusals(now, facts)
        assert (refusal.id, refusal.where) == ("agent-tls", "a1, a2")
        assert "ta1, ta2" in refusal.text


def test_asking_for_credentials_ends_pods_and_unknown_frameworks() -> None:
    old = cluster(host("m1", Role.MASTER), AGENT)
    facts = {"m1": in_place(old, "m1"), "a1": in_place(old, "a1", tasks=("t", "pod"), grouped_tasks=("pod",))}

    def made(**keys: Any) -> Cluster:
        authentication = Authentication(credentials={"operator": Secret("env:X", "x")}, **keys)
        return replace(old, mesos=Mesos(authentication=authentication))

    assert ids(made(frameworks=False, operators="none"), facts) == []
    [refusal] = safety_checks.find_refusals(made(frameworks=False), facts)
    assert refusal.id == "agent-authentication"
    assert refusal.text.endswith("These tasks would end: pod")
    assert ids(made(operators="none"), facts) == ["framework-authentication"]


@pytest.mark.parametrize(
    ("before", "now", "equal", "additive"),
    [
        ({}, {}, True, True),
        ({"resources": "mem:8;cpus:2"}, {"resources": "cpus:2.0;mem:8"}, True, True),
        ({"attributes": "rack:r1"}, {"attributes": "rack:r1;zone:a"}, False, True),
        ({"attributes": "rack:r1"}, {"attributes": "rack:r2"}, False, False),
        ({"attributes": "rack:r1"}, {}, False, False),
        ({"attributes": "size:1"}, {"attributes": "size:2"}, False, False),
        ({"attributes": "ids:[1-3]"}, {"attributes": "ids:[0-5]"}, False, True),
        ({"resources": "cpus:2"}, {"resources": "cpus:4"}, False, True),
        ({"resources": "cpus:4"}, {"resources": "cpus:2"}, False, False),
        ({"resources": "ports:[31000-32000]"}, {"resources": "ports:[30000-31500,31400-33000]"}, False, False),
        ({"resources": "ports:[31000-32000]"}, {"resources": "ports:[30000-33000,40000-40001]"}, False, True),
        ({"resources": "disks:{a,b}"}, {"resources": "disks:{b,a,c}"}, False, True),
        ({"resources": "disks:{a,b}"}, {"resources": "disks:{a}"}, False, False),
        ({"resources": "licences:2"}, {}, False, False),
        ({"resources": "cpus:2"}, {}, False, True),  # it may find more by itself
        ({"hostname": "old"}, {}, False, False),
        ({"port": "6051"}, {}, False, False),
    ],
)
def test_changes_that_prevent_an_agent_from_starting(
    before: dict[str, str], now: dict[str, str], equal: bool, additive: bool
) -> None:
    old = cluster(AGENT)
    for policy, allowed in (("equal", equal), ("additive", additive)):
        declared = {
            name: dict(part.split(":") for part in now.get(name, "").split(";") if part)
            for name in ("attributes", "resources")
        }
        agent = MesosAgent(**declared, flags={"reconfiguration_policy": policy})  # type: ignore[arg-type]
        made = replace(old, mesos=Mesos(agent=agent))
        was = ServiceConfiguration(runtime="bundled", started=True, flags={**agent_flags(old, AGENT), **before})
        assert ids(made, {"a1": has(agent=was, tasks=TASKS)}) == ([] if allowed else ["agent-identity"])
        assert ids(made, {"a1": has(agent=was, volume_paths=("/v",))}) == ([] if allowed else ["agent-identity"])
        assert not ids(made, {"a1": has(agent=was)}), "an empty one becomes a new agent"
        assert bool(build_renewal_resources(made, AGENT, has(agent=was), agent_flags(made, AGENT))) != allowed
        unset = replace(old, mesos=Mesos(agent=replace(agent, flags={})))
        assert ids(unset, {"a1": has(agent=was, tasks=TASKS)}) == (["agent-identity"] if "port" in before else [])
        assert not build_renewal_resources(unset, AGENT, has(agent=was), agent_flags(unset, AGENT))
        assert not ids(made, {"a1": has(agent=replace(was, started=False))}), (
            "one that never ran takes what it is given"
        )


MARATHON = host("m1", Role.MARATHON)


@pytest.mark.parametrize(
    ("before", "now", "refused"),
    [
        ({}, {}, []),
        ({}, {"zk_path": "/other"}, ["marathon-zk-path"]),
        ({}, {"flags": {"internal_store_backend": "mem"}}, ["marathon-zk-path"]),
        ({"flags": {"internal_store_backend": "mem"}}, {}, []),
        ({"flags": {"mesos_authentication_principal": "m"}}, {}, ["marathon-principal"]),
        ({}, {"flags": {"mesos_authentication_principal": "m"}}, ["marathon-principal"]),
        ({}, {"home": "/srv/marathon", "port": 8081}, []),
    ],
)
def test_marathon_keeps_its_apps(before: dict[str, Any], now: dict[str, Any], refused: list[str]) -> None:
    old = cluster(MARATHON, marathon=MarathonSettings(**before))
    made = replace(old, marathon=MarathonSettings(**now))
    assert ids(made, {"m1": in_place(old, "m1")}) == refused
    assert ids(made, {"m1": NEW}) == []


def test_a_running_server_is_not_replaced_by_a_service_without_a_program() -> None:
    made = cluster(host("h1", Role.MASTER, Role.AGENT, Role.MARATHON), distribution="preinstalled")
    strangers = {"mesos-master": "7 -", "mesos-agent": "8 mesos-slave.service", "marathon": "9 -"}
    programs = {"mesos-master": "apache", "mesos-agent": "apache"}
    found = safety_checks.find_refusals(made, {"h1": has(foreign_services=strangers, preinstalled_runtimes=programs)})
    assert [(refusal.id, refusal.may_be_accepted) for refusal in found] == [("mesos-program", False)]
    assert "/usr/local/marathon/bin/start" in found[-1].text


@pytest.mark.parametrize(
    ("before", "now", "volume_roles", "refused"),
    [
        ("db", "prod", {"db"}, ["marathon-role"]),
        ("db", "", {"db"}, ["marathon-role"]),
        ("db", "prod", None, ["marathon-role"]),  # the agent was not asked
        ("db", "prod", {"other"}, []),
        ("db", "db", {"db"}, []),
        ("", "db", None, []),
    ],
)
def test_marathon_keeps_the_role_of_its_volumes(
    before: str, now: str, volume_roles: set[str] | None, refused: list[str]
) -> None:
    flags = [{"mesos_role": role} if role else {} for role in (before, now)]
    old, new = (cluster(MARATHON, host("a2", Role.AGENT), marathon=MarathonSettings(flags=each)) for each in flags)
    agent = {} if volume_roles is None else {"a2": has(volume_roles=frozenset(volume_roles))}
    assert ids(new, {"m1": in_place(old, "m1"), **agent}) == refused


def test_the_last_marathon() -> None:
    old = cluster(MARATHON, host("m2", Role.AGENT))
    made = cluster(host("m1", Role.AGENT), host("m2", Role.AGENT))
    facts = {"m1": in_place(old, "m1"), "m2": NEW}
    assert ids(made, facts) == ["marathon-removed"]
    assert ids(cluster(host("m1", Role.AGENT), host("m2", Role.MARATHON)), facts) == []


def test_another_ensemble_has_none_of_the_data() -> None:
    old = cluster(*masters(1))
    facts = {"m1": in_place(old, "m1")} | {f"n{n}": NEW for n in (1, 2, 3)}
    others = tuple(
        Host(name=f"n{n}", address=f"10.0.2.{n}", roles=frozenset({Role.ZOOKEEPER}), zookeeper_id=n) for n in (1, 2, 3)
    )
    made = replace(old, hosts=(*others, *masters(1)))
    assert ids(made, facts) == ["zookeeper-replaced"]
    data = {"/d": DataDirectory(path="/d", commits=True)}
    renamed = facts | {"n1": replace(NEW, zookeeper=ZooKeeperFacts(directories=data))}
    assert "zookeeper-replaced" not in ids(made, renamed), "they are the same servers under other addresses"
    former = {"dataDir": "/d", "server.1": f"{old.hosts[0].address}:2888:3888"}
    for myid, is_refused in (("1", False), ("2", True)):
        unused = ZooKeeperFacts(settings=former, directories={"/d": DataDirectory(path="/d", myid=myid)})
        corrected = facts | {"n1": replace(NEW, zookeeper=unused)}
        assert ("zookeeper-replaced" in ids(made, corrected)) is is_refused, "only its address was wrong"


def test_another_login_for_zookeeper() -> None:
    def made(password: str) -> Cluster:
        credentials = Credentials("u", Secret("env:X", password)) if password else None
        return cluster(*masters(1), zookeeper=Zookeeper(credentials=credentials))

    def logged_in(password: str) -> dict[str, Facts]:
        its = in_place(made(""), "m1")
        assert its.mesos.master
        login = hashlib.sha256(f"u:{password}".encode()).hexdigest() if password else ""
        return {"m1": has(master=replace(its.mesos.master, login=login))}

    for before, now, refused in (("a", "a", []), ("a", "b", ["zookeeper-login"]), ("a", "", ["zookeeper-login"])):
        assert ids(made(now), logged_in(before)) == refused
    assert ids(made("a"), logged_in("")) == [], "what nobody owns is open to everybody"


PACKAGES = MesosPackages(("mesos",))


def test_another_runtime_reads_nothing_of_this_one(tmp_path: Path) -> None:
    old = cluster(*masters(1), AGENT)
    for runtime, distribution, refused in (
        ("bundled", "bundled", False),
        ("bundled", PACKAGES, True),
        ("bundled", _tarball(tmp_path, "exec python3 -m mesosctl.runtime.master"), False),
        ("bundled", _tarball(tmp_path, "\x7fELF"), True),
        ("bundled", "preinstalled", True),
        ("apache", "bundled", True),
        ("apache", PACKAGES, False),
        ("apache", _tarball(tmp_path, "\x7fELF"), False),
        ("apache", "preinstalled", False),
    ):
        made = replace(old, distribution=distribution)
        facts = {name: in_place(old, name, runtime=runtime) for name in ("m1", "a1")}
        found = safety_checks.find_refusals(made, facts)
        assert [refusal.id for refusal in found] == (["mesos-distribution"] if refused else []), (runtime, distribution)
        assert not any(refusal.may_be_accepted for refusal in found)
        assert ids(made, {"m1": NEW, "a1": NEW}) == [], "nothing has run yet"


def _tarball(folder: Path, program: str) -> MesosTarball:
    path = folder / f"{hashlib.sha256(program.encode()).hexdigest()}.tar.gz"
    with tarfile.open(path, "w:gz") as archive:
        info = tarfile.TarInfo("mesos/sbin/mesos-master")
        info.size = len(program)
        archive.addfile(info, io.BytesIO(program.encode()))
    return MesosTarball(str(path), "0" * 64)


@pytest.mark.parametrize(("rejected", "expected"), [(False, ["agent-identity"]), (True, [])])
def test_flags_that_an_agent_rejects_can_be_undone(rejected: bool, expected: list[str]) -> None:
    made = cluster(host("m1", Role.MASTER), host("a2", Role.AGENT))
    flags = {**agent_flags(made, made.host("a2")), "port": "6051"}
    agent = ServiceConfiguration(runtime="bundled", started=True, flags=flags, rejected=rejected)
    assert ids(made, {"a2": in_place(made, "a2", agent=agent, tasks=TASKS)}) == expected


def test_a_restore_that_cannot_finish_stops_no_service() -> None:
    made = cluster(host("m1", Role.MASTER), host("a2", Role.AGENT))
    servers = {each.name: NEW for each in ENSEMBLE}
    check_login(made, {**servers, "m1": in_place(made, "m1")})
    other = has(master=ServiceConfiguration(started=True, zookeeper=SERVERS, login="another"))
    with pytest.raises(MesosctlError, match="different credentials"):
        check_login(made, {**servers, "m1": other})


@pytest.mark.parametrize(
    ("resources", "text"),
    [
        ({"mem": "600"}, None),
        ({"mem": "599"}, "mem would be reduced to 599, but tasks and reservations there hold 600"),
        ({"mem(db)": "900"}, "mem would be reduced to nothing, but tasks and reservations there hold 600"),
        ({"ports": "[1-7]"}, "ports would be reduced to [1-7], but tasks and reservations there hold 8"),
    ],
)
def test_only_a_reduction_below_what_is_held_is_refused(resources: dict[str, str], text: str | None) -> None:
    reserved = {"name": "mem", "scalar": {"value": 500}, "reservations": [{"type": "DYNAMIC", "role": "db"}]}
    used = [{"name": "mem", "scalar": {"value": 100}}, {"name": "ports", "ranges": {"range": [{"begin": 7, "end": 8}]}}]
    view = {"hostname": "a1", "reserved_resources_full": {"db": [reserved]}, "used_resources_full": [reserved, *used]}
    made = cluster(AGENT, mesos=Mesos(agent=MesosAgent(resources=resources)))
    change = find_agent_change(made, AGENT, in_place(cluster(AGENT), "a1"))
    assert change
    assert [problem.text for problem in find_change_problems(made, change, [parse_agent(view)])] == (
        [text] if text else []
    )


@pytest.mark.parametrize(("drained", "refused"), [(False, ["agent-identity"]), (True, [])])
def test_an_empty_agent_must_also_be_drained_for_a_new_port(drained: bool, refused: list[str]) -> None:
    made = cluster(AGENT, mesos=Mesos(agent=MesosAgent(port=6051)))
    change = find_agent_change(made, AGENT, in_place(cluster(AGENT), "a1"))
    assert change
    listed = parse_agent({"hostname": "a1", "deactivated": drained})
    assert [problem.id for problem in find_change_problems(made, change, [listed])] == refused


def with_memory(amount: str) -> Cluster:
    return cluster(AGENT, mesos=Mesos(agent=MesosAgent(resources={"mem": amount})))


def test_an_earlier_release_never_meets_a_changed_agent():
    facts = {"a1": in_place(with_memory("8192"), "a1")}
    assert "a1: resource mem: 8192 -> 64" in list_irreversible_changes(with_memory("64"), facts)
    context = Mock(cluster=with_memory("9000"), facts=facts, limit=Mock(hosts=[AGENT]))
    assert [problem.id for problem in find_refusals_before_upgrade(context)] == ["agent-identity"]


@pytest.mark.parametrize(
    ("resources", "attributes", "refused"),
    [
        ({"mem": "9000"}, {}, ["a1: resource mem: 8192 -> 9000"]),
        ({"cpus": "2"}, {}, ["a1: resource cpus: none given -> 2"]),
        ({}, {"rack": "r1"}, ["a1: attribute rack: none given -> r1"]),
        ({"disk": "999"}, {}, ["a1: resource disk: 1000 -> 999"]),
        ({"disk": "1001"}, {}, []),
    ],
)
def test_an_upgrade_adds_nothing_that_its_rollback_would_take_away(resources, attributes, refused):
    offered = {"mem": "8192", "disk": "1000"}
    before = cluster(AGENT, mesos=Mesos(agent=MesosAgent(resources=offered)))
    after = cluster(AGENT, mesos=Mesos(agent=MesosAgent(resources=offered | resources, attributes=attributes)))
    reasons = list_irreversible_changes(after, {"a1": in_place(before, "a1")})
    assert [reason for reason in reasons if "->" in reason] == refused


def test_the_advice_to_move_the_log_quotes_its_folders() -> None:
    old = cluster(*masters(1), distribution="preinstalled")
    facts = {"m1": in_place(old, "m1", runtime="apache", registry_paths={LOG})}
    moved = replace(old, mesos=Mesos(master=MesosMaster(work_dir="/srv/bob's data/master")))
    [refusal] = safety_checks.find_refusals(moved, facts)
    script = shlex.split(re.search(r"`(mesosctl exec .*?)`", refusal.fix)[1])[-1]
    target = "/srv/bob's data/master"
    assert shlex.split(script) == ["mkdir", "-p", target, "&&", "cp", "-a", LOG, f"{target}/"]

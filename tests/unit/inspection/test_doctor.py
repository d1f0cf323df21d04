"""The causes that `mesosctl doctor` names, and what it leaves out because another cause explains it."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ed25519
from cryptography.x509.oid import NameOID

from mesosctl.facts import make_typical_facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.facts.zookeeper import DataDirectory, ZooKeeperFacts
from mesosctl.inspection.doctor.causes import describe_effects, diagnose
from mesosctl.inspection.status import disks
from mesosctl.inspection.status.status import ClusterStatus, parse_host_status
from mesosctl.model import Cluster, Host, Mesos, Role, Tls
from mesosctl.model.report import HostFailure
from mesosctl.problems import Problem
from mesosctl.tasks.mesos import master
from mesosctl.tasks.mesos.agent import AgentState
from mesosctl.tasks.mesos.master import MasterState
from mesosctl.tasks.status import HostStatus, ServiceState
from mesosctl.tasks.zookeeper.component import ZooKeeperMember, judge_ensemble

NAMES = ("z1", "z2", "z3")
HOSTS = tuple(Host(name=name, address=f"10.0.0.{name[1]}", roles=frozenset({Role.ZOOKEEPER})) for name in NAMES)
CLUSTER = Cluster(name="c", hosts=HOSTS, path=Path("inventory.yaml"), state_dir=Path("state"))
NOW = datetime(2026, 1, 1, tzinfo=UTC)
RUNS = ServiceState(name="zookeeper", state="active", enabled=True)


def host(name, mode, problems=()):
    problems = tuple(replace(problem, hosts=(name,)) for problem in problems)
    return HostStatus(
        host=name, services=(RUNS,), standings={Role.ZOOKEEPER: ZooKeeperMember(mode=mode)}, problems=problems
    )


def causes(*hosts, cluster=CLUSTER, facts=None, findings=()):
    status = ClusterStatus(hosts=hosts, healths={"ensemble": judge_ensemble(cluster, hosts)})
    return [(cause.id, cause.hosts) for cause in diagnose(cluster, facts or {}, findings, status, NOW)]


def test_nothing_is_wrong():
    assert not causes(host("z1", "leader"), host("z2", "follower"), host("z3", "follower"))


@pytest.mark.parametrize(
    ("figures", "warning", "is_green"),
    [
        ("2100000 7900000 900 1000", "", True),
        ("1900000 8100000 - -", "/srv/my data: 81% used, 1855 MB free", True),
        ("9000000 1000000 3000 20000", "/srv/my data: 85% of the inodes used, 3000 free", True),
        ("0 10000000 900 1000", "", False),
        ("9000000 1000000 0 20000", "", False),
    ],
)
def test_a_disk_is_a_warning_long_before_it_is_full(figures, warning, is_green):
    answer = PrintedValues("N")
    answer.add_line(f"N space {figures} /srv/my data")
    z1 = replace(host("z1", "leader"), disks=disks.parse_answer(answer))

    assert "".join(problem.text for problem in disks.find_warnings(CLUSTER, [z1])) == warning
    assert ClusterStatus(hosts=(z1,)).green is is_green
    assert [problem.id for problem in disks.find_full_disks(z1.disks)] == ([] if is_green else ["no-space"])


def test_a_full_disk_explains_the_service_and_the_quorum():
    problems = (Problem("no-space", (), "full"), Problem("keeps-ending", (), "exits"))
    found = causes(host("z1", "", problems=problems), host("z2", "", problems=problems), host("z3", ""))
    assert found == [("no-space", ("z1", "z2"))]


def test_lost_data_explain_why_zookeeper_does_not_run():
    empty = {"/var/lib/zookeeper": DataDirectory(path="/var/lib/zookeeper")}
    lost = replace(make_typical_facts("debian"), zookeeper=ZooKeeperFacts(started=True, directories=empty))
    problems = (Problem("keeps-ending", (), "myid file is missing"),)
    found = causes(*(host(name, "", problems=problems) for name in NAMES), facts=dict.fromkeys(NAMES, lost))
    assert found == [("zookeeper-data", NAMES)]


@pytest.mark.parametrize(("cause", "title"), [("authentication", "login refused"), ("timeout", "unreachable")])
def test_a_host_that_refuses_the_login_is_not_called_unreachable(cause, title):
    status = ClusterStatus(hosts=(HostStatus(host="z1", failure=HostFailure(cause=cause, message="")),))
    [problem] = diagnose(CLUSTER, {}, [Problem("ssh", ("z1",), cause)], status, NOW)
    assert (problem.id, problem.title) == ("ssh", title)


def test_unreachable_hosts_come_first_and_explain_the_lost_quorum():
    down = [HostStatus(host=name, failure=HostFailure(cause="timeout", message="")) for name in NAMES[:2]]
    findings = [Problem("ssh", (name,), "timeout") for name in NAMES[:2]]
    assert causes(*down, host("z3", ""), findings=findings) == [("ssh", ("z1", "z2"))]


def test_a_lost_quorum_without_another_cause_is_named():
    assert causes(host("z1", ""), host("z2", ""), host("z3", "")) == [("zookeeper-unhealthy", NAMES)]


def test_a_stopped_and_a_disabled_service():
    stopped, disabled = replace(RUNS, state="inactive"), replace(RUNS, enabled=False)
    found = causes(
        replace(host("z1", "leader"), services=(disabled,)),
        replace(host("z2", ""), services=(stopped,)),
        host("z3", "follower"),
    )
    assert found == [("disabled", ("z1",)), ("stopped", ("z2",))]


def test_servers_configured_for_another_ensemble_or_path():
    masters = replace(CLUSTER, hosts=tuple(replace(each, roles=each.roles | {Role.MASTER}) for each in HOSTS))
    settings = {"server.1": "10.0.0.1:2888:3888", "server.2": "10.0.0.9:2888:3888"}
    its = replace(
        make_typical_facts("debian"),
        zookeeper=ZooKeeperFacts(config="read", settings=settings),
        mesos=MesosFacts(master=ServiceConfiguration(zk_path="/old")),
    )
    found = causes(*(host(name, "follower") for name in NAMES), cluster=masters, facts={"z1": its})
    assert found[:2] == [("ensemble", ("z1",)), ("zk-path", ("z1",))]


def test_certificates_that_expire():
    def certified(each, days):
        return replace(each, certificate=certificate(NOW + timedelta(days=days)))

    hosts = tuple(certified(each, days) for each, days in zip(HOSTS, (-1, 5, 100), strict=True))
    cluster = replace(CLUSTER, hosts=hosts, mesos=Mesos(tls=Tls(certificate="{host}.pem", key="{host}.key")))
    found = causes(host("z1", "leader"), host("z2", "follower"), host("z3", "follower"), cluster=cluster)
    assert found == [("certificate", ("z1",)), ("certificate", ("z2",))]


def test_a_cluster_that_is_half_secured(tmp_path):
    cluster = replace(CLUSTER, secure="moving", state_dir=tmp_path)
    found = causes(host("z1", "leader"), host("z2", "follower"), host("z3", "follower"), cluster=cluster)
    assert found == [("moving", ())]


def test_tasks_without_an_owner():
    alone = replace(HOSTS[0], roles=frozenset({Role.MASTER}))
    state = HostStatus(host="z1", standings={Role.MASTER: MasterState(standing="leader", disconnected=1)})
    assert causes(state, cluster=replace(CLUSTER, hosts=(alone,))) == [("no-owner", ("z1",))]


def with_role(role):
    return replace(CLUSTER, hosts=tuple(replace(each, roles=frozenset({role})) for each in HOSTS))


def configured(**programs):
    return replace(make_typical_facts("debian"), mesos=MesosFacts(**programs))


def test_an_agent_or_marathon_that_looks_for_the_masters_elsewhere():
    for role in (Role.AGENT, Role.MARATHON):
        facts = {"z2": configured(**{role: ServiceConfiguration(masters_path="/other")})}
        assert causes(cluster=with_role(role), facts=facts) == [("zk-path", ("z2",))]


def test_the_fix_of_a_wrong_path_depends_on_the_other_masters():
    def fix(*paths):
        facts = {
            name: configured(master=ServiceConfiguration(zk_path=path)) for name, path in zip(NAMES, paths, strict=True)
        }
        return diagnose(with_role(Role.MASTER), facts, (), ClusterStatus(hosts=()))[0].fix

    assert fix("/mesos", "/old", "/mesos").startswith("`mesosctl bootstrap --accept mesos-registry`")
    assert "set `mesos.zk_path: /old`" in fix("/old", "/old", "/old")


def test_an_unregistered_agent_is_not_blamed_on_the_masters():
    cluster = replace(CLUSTER, hosts=(with_role(Role.MASTER).hosts[0], with_role(Role.AGENT).hosts[1]))
    hosts = (
        HostStatus(host="z1", standings={Role.MASTER: MasterState(standing="leader")}),
        HostStatus(host="z2", standings={Role.AGENT: AgentState(False)}),
    )
    [cause] = diagnose(
        cluster, {}, (), ClusterStatus(hosts=hosts, healths={"masters": master.judge_masters(cluster, hosts)})
    )
    assert "mesosctl logs mesos-agent --limit z2" in cause.fix


def test_a_taken_port_explains_the_service():
    taken = Problem("ports", ("z1",), "2181 is in use")
    answer = PrintedValues("N")
    answer.add_line("N exits zookeeper")
    answer.add_line("N complaint zookeeper BindException: Address already in use")
    problems = parse_host_status(answer, HOSTS[0]).problems
    assert causes(host("z1", "", problems=problems)) == [("keeps-ending", ("z1",))]
    assert causes(host("z1", "", problems=problems), findings=[taken]) == [("ports", ("z1",))]


def test_a_lost_quorum_is_named_after_its_causes():
    hosts = tuple(host(name, "") for name in NAMES)
    [line] = describe_effects(ClusterStatus(hosts=hosts, healths={"ensemble": judge_ensemble(CLUSTER, hosts)}))
    assert "lost its quorum" in line


def test_a_host_that_missed_the_renewal_of_its_certificate():
    installed = {"z1": certificate(NOW + timedelta(days=90)), "z2": certificate(NOW - timedelta(days=1))}
    [cause] = diagnose(CLUSTER, {}, (), ClusterStatus(hosts=()), NOW, installed)
    assert (cause.title, cause.hosts) == ("expired certificate", ("z2",))


def certificate(end):
    key = ed25519.Ed25519PrivateKey.generate()
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "z")])
    made = x509.CertificateBuilder(name, name, key.public_key(), 1, end - timedelta(days=900), end)
    return made.sign(key, None).public_bytes(serialization.Encoding.PEM).decode()

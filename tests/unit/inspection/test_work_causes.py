"""What `status` and `doctor` make of apps, probes, sessions, Pythons and certificates."""

import base64
import gzip
import json
import subprocess
import sys
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import click
import pytest
from msgspec import structs

from mesosctl.cli.diagnose import doctor
from mesosctl.cli.output.health_lines import format_expiry_notices, format_troubled_apps
from mesosctl.engine.scripts import TELL
from mesosctl.facts import make_typical_facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.inspection.doctor import work_causes
from mesosctl.inspection.doctor.causes import diagnose, find_faulty_hosts
from mesosctl.inspection.doctor.run import Examination
from mesosctl.inspection.probes.agent_probes import AgentProbe, ProbeVerdict
from mesosctl.inspection.status.status import ClusterStatus, parse_host_status
from mesosctl.model import Cluster, Host, Mesos, Role, Tls
from mesosctl.problems import Problem
from mesosctl.security import certificates
from mesosctl.shared.marathon_model.answers.diagnosis import (
    Diagnosis,
    FailingInstances,
    InstanceCounts,
    WaitingInstances,
)
from mesosctl.support.expiry import Expiry
from mesosctl.tasks.marathon import component as marathon
from mesosctl.tasks.mesos import interpreter, master
from mesosctl.tasks.mesos.master import MastersHealth
from mesosctl.tasks.monitoring import certificate_expiry
from mesosctl.tasks.monitoring import service as monitoring
from mesosctl.tasks.status import HostStatus
from mesosctl.tasks.zookeeper import session
from tests.helpers.repository.advice import commands_in

AGENT = Host(name="a1", address="10.0.0.9", roles=frozenset({Role.AGENT}))
SERVER = Host(name="z1", address="10.0.0.1", roles=frozenset({Role.ZOOKEEPER, Role.MONITORING}), zookeeper_id=1)
CLUSTER = Cluster(name="c", hosts=(SERVER, AGENT), path=Path("inventory.yaml"), state_dir=Path("state"))
NOW = datetime.now(UTC)


def answer(*lines):
    values = PrintedValues("N")
    for line in lines:
        values.add_line(f"N {line}")
    return values


def status_with(*apps, drained=()):
    members = {"leaders": ("m1",), "followers": (), "missing": (), "address": "", "tasks": 0}
    masters = MastersHealth(**members, agents=1, agents_declared=1, drained=drained, draining=(), frameworks=1)
    marathons = marathon.MarathonHealth(**members, apps=len(apps), troubled=apps)
    return ClusterStatus(hosts=(), healths={"masters": masters, "marathon": marathons})


def waits(cause, *hosts, status="waiting"):
    return Diagnosis("/db", "app", status, InstanceCounts(1), cause, "why", waiting=WaitingInstances(hosts=hosts))


CRASHES = Diagnosis("/web", "app", "failing", InstanceCounts(desired=2, running=1), "crash", "crashed once")


def test_the_document_has_a_summary_of_each_diagnosis_even_if_its_details_are_unreadable():
    summary = {"id": "/web", "kind": "app", "status": "failing", "cause": "crash", "message": "why"}
    known = summary | {"instances": {"desired": 3, "running": 1, "old": 1}, "failing": {"host": "a1"}}
    word = base64.b64encode(gzip.compress(json.dumps({"diagnoses": [known, known | {"failing": 1}]}).encode())).decode()
    state = marathon.parse_status(answer("marathon leader", f"diagnoses {word}"))
    status = replace(status_with(*state.troubled), hosts=(HostStatus(host="m1", standings={Role.MARATHON: state}),))
    document = json.loads(json.dumps(status.to_document()))
    assert document["marathon"]["troubled"] == [
        summary | {"running": 2, "desired": 3, "hosts": ["a1"]},
        summary | {"running": 0, "desired": 0, "hosts": []},
    ]
    assert document["hosts"][0]["marathon"]["troubled"] == document["marathon"]["troubled"]


def test_apps_in_trouble_are_listed_and_the_cluster_stays_green():
    status = status_with(waits("resources"), CRASHES)
    assert status.green
    assert [click.unstyle(line) for line in format_troubled_apps(status)] == [
        "Apps: 1 failing, 1 waiting",
        "  /web is failing, 1 of 2 running: crashed once",
        "  /db is waiting, 0 of 1 running: why",
    ]


@pytest.mark.parametrize(
    ("app", "drained", "causes"),
    [
        (CRASHES, ("a1",), []),
        (waits("resources"), (), []),
        (waits("volume", "a1"), (), []),
        (waits("no-offers"), ("a1",), [("drained", ("a1",))]),
        (waits("volume", "a1"), ("a1",), [("drained-volume", ("a1",))]),
        (waits("volume", "old"), (), [("lost-volume", ("old",))]),
    ],
)
def test_an_app_is_a_cause_only_if_the_cluster_is_at_fault(app, drained, causes):
    named = work_causes.find_apps_awaiting_agents(CLUSTER, status_with(app, drained=drained))
    assert [(cause.id, cause.hosts) for cause in named] == causes


def test_agents_with_room_are_not_called_full_and_the_whitelist_is_named():
    master = ServiceConfiguration(flags={"whitelist": "file:///etc/agents"})
    facts = {"m1": replace(make_typical_facts("debian"), mesos=MesosFacts(master=master))}
    [cause] = work_causes.find_withheld_offers(facts, [waits("no-offers")], ["a1"])
    assert (cause.id, cause.hosts) == ("offers-withheld", ("a1",))
    assert cause.fix.endswith("whitelist, file:///etc/agents")
    assert list(work_causes.find_withheld_offers(facts, [waits("no-offers")], [])) == []


@pytest.mark.parametrize(
    ("app", "cause"),
    [
        (waits("volume", "a1"), "missing-volume"),
        (waits("unreachable", "old"), "cut-off"),
        (waits("secret"), "secrets-off"),
        (waits("held"), None),
        (waits("no-offers"), "full"),
        (waits("a cause of a later release"), "apps-stuck"),
        (waits("refused", status="unserved"), "apps-stuck"),
        (waits("bad-label", status="unserved"), None),
        (waits("constraint"), None),
        (CRASHES, None),
    ],
)
def test_an_app_that_cannot_work_is_a_cause_unless_the_fault_is_its_own(app, cause):
    assert [named.id for named in work_causes.find_stuck_apps(CLUSTER, [app])] == ([cause] if cause else [])


def test_tasks_on_a_disconnected_agent_are_a_cause():
    agents = [
        {"hostname": "gone", "active": False, "used_resources": {"cpus": 1}},
        {"hostname": "empty", "active": False, "used_resources": {"cpus": 0}},
        {"hostname": "drained", "active": False, "deactivated": True, "used_resources": {"cpus": 1}},
    ]
    word = base64.b64encode(gzip.compress(json.dumps({"slaves": agents}).encode())).decode()
    state = master.parse_status(answer("standing leader", f"slaves {word}"))
    status = ClusterStatus(hosts=(HostStatus(host="m1", standings={Role.MASTER: state}),))
    assert [(cause.id, cause.hosts) for cause in work_causes.find_cut_off_agents(status, ())] == [
        ("cut-off", ("gone",))
    ]
    assert not list(work_causes.find_cut_off_agents(status, ["gone"]))


def test_probes_that_fail_alike_are_one_cause():
    verdicts = (ProbeVerdict.PASSED, ProbeVerdict.PORT, ProbeVerdict.NOT_PROBED, ProbeVerdict.PORT)
    (cause,) = work_causes.summarize_failed_probes(
        AgentProbe(f"a{number}", verdict) for number, verdict in enumerate(verdicts)
    )
    assert (cause.id, cause.hosts) == ("port-blocked", ("a1", "a3"))


@pytest.mark.parametrize(
    ("knocks", "verdict", "is_repeated"),
    [
        ({31000: "silent", 5051: "open"}, ProbeVerdict.PORT, True),
        ({31000: "silent", 5051: "silent"}, ProbeVerdict.PORT, False),
        ({31000: "silent", 5051: "refused"}, ProbeVerdict.PORT, False),
        ({31000: "silent", 5051: "open"}, ProbeVerdict.NOT_PROBED, False),
    ],
)
def test_a_firewall_before_the_tasks_is_one_cause(knocks, verdict, is_repeated):
    server = replace(SERVER, roles=frozenset({Role.MASTER, Role.MARATHON}))
    port_probes = {(AGENT.address, port): outcome for port, outcome in knocks.items()}
    facts = {server.name: replace(make_typical_facts("debian"), port_probes=port_probes)}
    cause = Problem("node-ports", (server.name,), "", title="blocked connections")
    cluster = replace(CLUSTER, hosts=(server, AGENT))
    assert work_causes.is_covered_by_probes(cause, cluster, facts, [AgentProbe(AGENT.name, verdict)]) is is_repeated


def test_an_agent_with_a_volume_that_is_set_aside_is_not_green():
    items = {"set_aside": [{"kind": "volume", "id": "db#data#1", "reason": "why"}]}
    word = base64.b64encode(gzip.compress(json.dumps(items).encode())).decode()
    host = parse_host_status(answer(f"unit mesos-agent {UNIT}", "registered yes", f"agent_set_aside {word}"), AGENT)
    assert not ClusterStatus(hosts=(host,)).green


def test_marathon_is_counted_by_the_names_of_1_7_too():
    state = marathon.parse_status(
        answer("metric marathon.apps.active.gauge 3", "metric marathon.instances.running.gauge 7")
    )
    assert (state.apps, state.tasks) == (3, 7)


UNIT = "LoadState=loaded ActiveState=active UnitFileState=enabled"


@pytest.mark.parametrize(
    ("host", "works", "fault", "cause"),
    [
        (
            AGENT,
            (f"unit mesos-agent {UNIT}", "registered yes"),
            "python_replaced /usr/bin/python3.11",
            "python-replaced",
        ),
        (
            replace(SERVER, roles={Role.ZOOKEEPER}),
            (f"unit zookeeper {UNIT}", "srvr Mode: leader"),
            "refuses_sessions yes",
            "no-session",
        ),
    ],
)
def test_a_service_that_runs_but_cannot_work_is_not_green(host, works, fault, cause):
    assert ClusterStatus(hosts=(parse_host_status(answer(*works), host),)).green
    status = ClusterStatus(hosts=(parse_host_status(answer(*works, fault), host),))
    assert not status.green
    assert [each.id for each in diagnose(CLUSTER, {}, (), status)] == [cause]


@pytest.mark.parametrize(
    ("error", "is_hosts_fault"),
    [
        ('runc create failed: namespace {"time" ""} does not exist: unknown', True),
        ('unable to retrieve OCI runtime error (open log.json): exec: "runc": executable file not found', True),
        ('runc create failed: unable to start container process: exec: "serve": executable file not found', False),
        ('runc create failed: sysctl "net.core.somaxconn" not allowed in host network namespace', False),
    ],
)
def test_a_runtime_that_starts_no_container_is_not_the_fault_of_the_app(error, is_hosts_fault):
    failing = FailingInstances(host="a1", error=f"failed to create shim task: OCI runtime create failed: {error}")
    app = Diagnosis("/web", "app", "failing", InstanceCounts(1), cause="launch", failing=failing)
    causes = work_causes.find_broken_runtimes([app])
    assert [(cause.id, cause.hosts) for cause in causes] == [("container-runtime", ("a1",))] * is_hosts_fault


def test_an_agent_without_its_docker_engine_is_not_green():
    host = parse_host_status(answer(f"unit mesos-agent {UNIT}", "registered yes", "docker_stopped yes"), AGENT)
    status = ClusterStatus(hosts=(host,))
    assert not status.green
    assert [problem.id for problem in host.problems] == ["docker-stopped"]
    assert host.problems[0].fix == f"mesosctl exec --limit {host.host} -- systemctl start docker"
    assert diagnose(CLUSTER, {}, (), status) == [], "`of_docker` names it, and only once"


@pytest.mark.parametrize(
    ("srvr", "in_use"),
    [
        ("Mode: leader\nNode count: 5", False),
        ("Node count: 12\r\nProposal sizes: 1", True),
        ("not serving", False),
        ("", False),
    ],
)
def test_an_empty_ensemble_gets_no_session(srvr, in_use):
    command = f"_srvr='{srvr}'; {session.IN_USE_TEST}"
    assert (subprocess.run(["sh", "-c", command], check=False).returncode == 0) is in_use


PRESENT = f"python{sys.version_info[0]}.{sys.version_info[1]}"


@pytest.mark.parametrize(
    ("packed_for", "link", "replaced"),
    [(PRESENT, sys.executable, False), (PRESENT, "/gone", True), ("python3.1", sys.executable, True)],
)
def test_the_runtimes_python_is_tried(tmp_path, packed_for, link, replaced):
    (tmp_path / "lib/mesosctl/lib" / packed_for).mkdir(parents=True)
    (tmp_path / "lib/mesosctl/bin").mkdir()
    (tmp_path / "lib/mesosctl/bin/python3").symlink_to(link)
    program = f"n=N\n{TELL}{interpreter.build_python_check((str(tmp_path), str(tmp_path / 'none')))}"
    printed = subprocess.run(["sh", "-c", program], capture_output=True, text=True, check=True).stdout
    assert printed == (f"N python_replaced {link}\n" if replaced else "")


def test_only_the_authority_that_signed_counts_and_no_key_is_sent(tmp_path):
    authority, stranger = certificates.create_ca("c", NOW), certificates.create_ca("old", NOW - timedelta(days=9000))
    own = certificates.issue_certificate(authority, ("a1",), NOW)
    cluster = replace(CLUSTER, mesos=Mesos(prefix=str(tmp_path), tls=Tls(certificate="c.pem", key="k.pem")))
    (tmp_path / "etc/mesos").mkdir(parents=True)
    (tmp_path / "etc/mesos/certificate.pem").write_text(own.identity.key + own.identity.certificate)
    (tmp_path / "etc/mesos/ca.pem").write_text(stranger.certificate + authority.certificate)
    program = f"n=N\n{TELL}{certificate_expiry.build_certificate_query(cluster).splitlines()[0]}"
    word = subprocess.run(["sh", "-c", program], capture_output=True, text=True, check=True).stdout.split()[2]
    assert b"PRIVATE" not in base64.b64decode(word)
    host, signer = certificate_expiry.parse_certificate_answers([word])
    assert (host, signer.kind) == (Expiry("host", int(own.until)), "authority")
    assert signer.until == host.until

    (problem,) = certificate_expiry.report_expiring_certificates(cluster, {"a1": (host, signer)}, host.end)
    assert problem.id == "authority"


@pytest.mark.parametrize(
    ("kind", "days", "green", "words"),
    [
        ("host", 91, True, []),
        ("host", 89.5, True, ["Certificates on a1: the certificate expires in 89 days, on", "→ mesosctl bootstrap"]),
        ("authority", 30.5, True, ["the certificate authority expires in 30 days", "→ mesosctl secure --rotate"]),
        ("host", 14.5, True, ["the certificate expires in 14 days", "→ mesosctl bootstrap"]),
        ("host", 13.5, False, ["the certificate expires in 13 days", "→ mesosctl bootstrap"]),
        ("authority", 13.5, False, ["the certificate authority expires in 13 days", "→ mesosctl secure --rotate"]),
        ("host", -1, False, ["the certificate expired on", "→ mesosctl bootstrap"]),
    ],
)
def test_certificates_are_reported_90_days_ahead(kind, days, green, words):
    expiry = Expiry(kind, int((NOW + timedelta(days=days)).timestamp()))
    status = ClusterStatus(hosts=(HostStatus(host="a1", certificates=(expiry,)),))
    lines = map(click.unstyle, format_expiry_notices(replace(CLUSTER, secure=True), status))
    assert all(word in line for word, line in zip(words, lines, strict=True))
    assert status.green is green


@pytest.mark.parametrize(("days", "faulty"), [(3, set()), (-1, {"a1"})])
def test_only_an_expired_certificate_keeps_doctor_from_probing(days, faulty):
    made = NOW + timedelta(days=days) - certificates.CA_LIFETIME
    own = certificates.issue_certificate(certificates.create_ca("c", made), ("a1",), made)
    causes = diagnose(CLUSTER, {}, [], ClusterStatus(hosts=()), certificates={"a1": own.identity.certificate})
    assert [cause.id for cause in causes] == ["certificate"]
    assert find_faulty_hosts(causes) == faulty


def test_the_node_exporter_has_the_certificates_and_all_disks():
    authority = certificates.create_ca("c", NOW)
    own = certificates.issue_certificate(authority, ("a1",), NOW)
    cluster = replace(CLUSTER, mesos=Mesos(tls=Tls(certificate="c.pem", key="k.pem", ca=authority.certificate)))
    resources = monitoring.resources(
        cluster, replace(AGENT, certificate=own.identity.certificate), make_typical_facts("debian")
    )
    content = "".join(getattr(resource, "content", "") for resource in resources)
    assert f'mesosctl_certificate_expiry_timestamp_seconds{{kind="host"}} {int(own.until)}\n' in content
    assert '{kind="authority"}' in content
    assert "--collector.filesystem.mount-points-exclude=^/(dev|proc|run|sys|var/" in content


def test_an_app_that_other_tasks_crowd_out_is_not_blamed():
    causes = work_causes.find_stuck_apps(CLUSTER, [waits("resources")], crowded_out={"/db"})
    assert [cause.id for cause in causes] == ["full"]
    assert not list(work_causes.find_stuck_apps(CLUSTER, [waits("resources")]))


def test_doctor_does_not_end_with_healthy_below_an_app_in_trouble():
    assert click.unstyle(doctor.format_conclusion(Examination(status_with(), (), ()))) == "healthy"
    troubled = Examination(status_with(CRASHES), (), ())
    assert troubled.healthy
    assert click.unstyle(doctor.format_conclusion(troubled)) == (
        "1 app in trouble, but no fault in the cluster; see mesosctl app show /web"
    )


@pytest.mark.parametrize(
    ("cause", "seconds", "drained", "is_missing"),
    [("volume", 60, (), True), ("volume", 1, (), False), ("volume", 60, ("a1",), False), ("resources", 60, (), False)],
)
def test_an_app_that_waits_for_a_lost_volume_makes_status_fail(monkeypatch, cause, seconds, drained, is_missing):
    monkeypatch.setattr(ClusterStatus, "is_working", True)
    app = waits(cause, "a1")
    app = structs.replace(app, waiting=structs.replace(app.waiting, seconds=seconds))
    assert status_with(app, drained=drained).green != is_missing


def test_the_advice_for_a_missing_volume_begins_with_the_least_destructive_way():
    (cause,) = work_causes.find_stuck_apps(CLUSTER, [waits("volume", "a1")])
    assert cause.fix.startswith("bring its host or disk back")
    assert [words[:2] for words in commands_in(cause.fix)] == [
        ["volume", "list"],
        ["restore", "FILE"],
        ["volume", "start-empty"],
    ]

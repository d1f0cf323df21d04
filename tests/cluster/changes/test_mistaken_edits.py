"""Edits of the inventory that break a running cluster, and awkward ones that do not. The tests share one cluster."""

from contextlib import contextmanager

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from mesosctl.resources.program import APPLIED_SETTINGS
from mesosctl.tasks.record.revision import BASELINE
from tests.cluster.labs import initialized
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.slow

ROLES = {"h1": "zookeeper master marathon ingress", "h2": "agent", "h3": "agent"}
INGRESS = {"domains": ["*.edits.test"]}
APP = """\
id: /back
cmd: exec python3 -m http.server $PORT0
cpus: 0.01
mem: 64
instances: 2
constraints: [[hostname, UNIQUE], [rack, UNLIKE, R1]]
labels: {HAPROXY_GROUP: internal, HAPROXY_0_VHOST: back.edits.test}
portDefinitions: [{port: 0, labels: {VIP_0: "/back:80"}}]
"""
SLOW_APP = """\
id: /slow
cmd: |
  exec python3 -c 'import http.server as h, os, time
  class Handler(h.BaseHTTPRequestHandler):
      def do_GET(self): time.sleep(2); self.send_error(503)
  h.ThreadingHTTPServer(("", int(os.environ["PORT0"])), Handler).serve_forever()'
cpus: 0.01
mem: 64
labels: {HAPROXY_GROUP: internal, HAPROXY_0_VHOST: slow.edits.test}
portDefinitions: [{port: 0}]
"""


@pytest.fixture(scope="module")
def cluster(make_lab, tmp_path_factory):
    folder = tmp_path_factory.mktemp("edits")
    cluster = initialized(make_lab("edits", 3, ImageKind.BAKED), ROLES, folder / "inventory.yaml")
    cluster.edit(lambda document: document.update(ingress=INGRESS))
    cluster.mesosctl("bootstrap", "--yes")
    cluster.mesosctl("start-cluster")
    (folder / "app.yaml").write_text(APP)
    cluster.mesosctl("app", "apply", str(folder / "app.yaml"), "--stable", "0")
    return cluster


@contextmanager
def edited(cluster, **sections):
    """Replace sections of the inventory. Afterwards, one `bootstrap` with the old inventory must succeed."""
    before = cluster.inventory.read_text()
    cluster.edit(lambda document: document.update(sections))
    yield
    cluster.inventory.write_text(before)
    cluster.mesosctl("bootstrap", "--yes")
    cluster.sh("h1", f"test ! -e {BASELINE}")
    assert cluster.status()["green"]


def fail_bootstrap(cluster):
    hosts = cluster.report("bootstrap", "--yes", expect=ExitCode.FAILED)["hosts"]
    return {name: host["failure"] for name, host in hosts.items() if host["failure"]}


def list_agent_pids(cluster):
    return {(host, cluster.sh(host, "systemctl show -p MainPID mesos-agent")) for host in ("h2", "h3")}


@pytest.mark.parametrize(
    ("flag", "cause"),
    [("executor_registration_timeout", "lost-launch"), ("executor_reregistration_timeout", "lost-tasks")],
)
def test_a_bad_flag_reaches_one_agent_however_often_it_is_applied(cluster, flag, cause):
    before = list_agent_pids(cluster)
    with edited(cluster, mesos={"agent": {"flags": {flag: "1ms"}}}):
        for _ in range(2):
            [failure] = fail_bootstrap(cluster).values()
            assert failure["cause"] == cause
            assert f"MESOS_{flag} in " in failure["message"]
        assert len(before & list_agent_pids(cluster)) == 1


def test_a_flag_of_the_masters_that_breaks_marathon_is_named_with_its_error(cluster):
    with edited(cluster, mesos={"master": {"flags": {"roles": "prod,dev"}}}):
        message = fail_bootstrap(cluster)["h1"]["message"]
        assert "not present in the master's --roles" in message
        assert "MESOS_roles in " in message


def test_a_shorter_whitelist_can_be_accepted(cluster):
    cluster.sh("h1", "echo h2 >/tmp/whitelist")
    with edited(cluster, mesos={"master": {"flags": {"whitelist": "file:///tmp/whitelist"}}}):
        assert {host: failure["cause"] for host, failure in fail_bootstrap(cluster).items()} == {"h3": "lost-offers"}
        cluster.mesosctl("bootstrap", "--yes", "--accept", "lost-offers")
        cluster.mesosctl("bootstrap", "--yes")


def test_a_task_that_exits_at_once_has_not_started(cluster):
    flags = {"executor_environment_variables": '{"PATH": "/opt/java/bin"}'}
    with edited(cluster, mesos={"agent": {"flags": flags}}):
        assert any("status 127" in failure["message"] for failure in fail_bootstrap(cluster).values())


def test_offers_must_be_of_use_to_the_same_apps_as_before(cluster):
    marathon = {"flags": {"default_accepted_resource_roles": "slave_public"}}
    with edited(cluster, marathon=marathon, mesos={"agent": {"flags": {"docker_socket": "/run/missing.sock"}}}):
        [failure] = fail_bootstrap(cluster).values()
        assert "cannot reach Docker" in failure["message"]
        assert "reserved for slave_public" in failure["message"]


def test_new_ports_are_checked_at_both_ends_and_not_blamed(cluster):
    # An earlier edit has crashed a task of the app, and the URLs of such an app are not checked.
    cluster.mesosctl("app", "destroy", "/back", "--yes")
    cluster.mesosctl("app", "apply", str(cluster.inventory.with_name("app.yaml")), "--stable", "0")

    with edited(cluster, marathon={"port": 8090}, mesos={"master": {"port": 5055}}):
        assert "note:" not in cluster.mesosctl("bootstrap", "--yes").stderr


def test_an_ingress_that_turns_its_clients_away_fails_every_run(cluster):
    with edited(cluster, ingress=INGRESS | {"internal_networks": ["100.64.0.0/10"]}):
        for _ in range(2):
            errors = cluster.mesosctl("bootstrap", "--yes", expect=ExitCode.FAILED).stderr
            for scheme in ("http", "https"):
                assert f"{scheme}://back.edits.test/ of /back on h1: the ingress answers 403" in errors


def test_a_timeout_that_an_app_cannot_meet_fails_with_the_way_back(cluster, tmp_path):
    (tmp_path / "slow.yaml").write_text(SLOW_APP)
    cluster.mesosctl("app", "apply", str(tmp_path / "slow.yaml"), "--stable", "0")
    with edited(cluster, ingress=INGRESS | {"timeout": 1}):
        errors = cluster.mesosctl("bootstrap", "--yes", expect=ExitCode.FAILED).stderr
        assert "of /slow on h1: the ingress answers 504" in errors
        assert "The way back: ingress.timeout: 30" in errors

    # The app's own 503 blames no edit.
    with edited(cluster, ingress=INGRESS | {"timeout": 20}):
        assert "ingress.timeout  30 → 20" in cluster.mesosctl("bootstrap", "--yes").stdout
    cluster.mesosctl("app", "destroy", "/slow", "--yes")


def test_a_former_ingress_is_listed_and_leaves_no_loaded_unit(cluster):
    before = cluster.inventory.read_text()
    cluster.edit(lambda document: document["hosts"]["h2"]["roles"].append("ingress"))
    assert "h2  gains the role ingress" in cluster.mesosctl("bootstrap", "--yes").stdout
    cluster.inventory.write_text(before)
    assert "h2  loses the role ingress" in cluster.mesosctl("bootstrap", "--yes").stdout
    assert " loaded " not in cluster.sh("h2", "systemctl list-units --all --plain --no-legend 'mesos-ingress*'")
    assert cluster.sh("h2", f"stat -c '%U %a' {APPLIED_SETTINGS}").split() == ["root", "600"]


def test_urls_may_move_to_other_ports_and_get_a_new_certificate(cluster):
    with edited(cluster, ingress={"domains": ["back.edits.test"], "http_port": 81, "https_port": 444}):
        assert "not checked" not in cluster.mesosctl("bootstrap", "--yes").stderr


@pytest.mark.parametrize(
    ("sections", "message"),
    [
        ({"ingress": {"domains": ["*.shop.test"]}}, "/back (back.edits.test) [lost-urls]"),
        ({"mesos": {"agent": {"attributes": {"rack": "R1"}}}}, "/back [lost-host]"),
    ],
)
def test_a_predictable_loss_is_refused(cluster, sections, message):
    with edited(cluster, **sections):
        assert message in cluster.mesosctl("bootstrap", "--yes", expect=ExitCode.REFUSED).stderr


def test_a_new_app_must_get_its_port(cluster):
    with edited(cluster, marathon={"flags": {"env_vars_prefix": "MARATHON_"}}):
        assert "it gets no variable PORT0" in cluster.mesosctl("bootstrap", "--yes", expect=ExitCode.FAILED).stderr
        assert "mesosctl-probe" not in cluster.mesosctl("app", "list").stdout


def test_a_low_limit_names_the_apps_above_it(cluster):
    with edited(cluster, marathon={"limits": {"definition_size": 256}}):
        errors = cluster.mesosctl("bootstrap", "--yes").stderr
        assert "nor be created again: /back" in errors
        assert "not checked whether a new app starts" in errors


def test_the_plan_warns_of_a_proxy_between_the_hosts(cluster):
    cluster.sh("h1", "systemd-run --unit fake-proxy python3 -m http.server --directory /media 3128")
    proxy = {"http": "http://h1:3128/", "no_proxy": {"nodes": False}, "tools": {"packages": False}}
    with edited(cluster, proxy=proxy):
        assert "no_proxy.nodes is false" in cluster.mesosctl("plan", expect=ExitCode.CHANGES_PENDING).stderr
    cluster.sh("h1", "systemctl stop fake-proxy")


def test_a_deleted_line_about_the_operator_key_is_said_to_stay_in_force(cluster):
    with edited(cluster, ssh_keys={"operator_key": False}):
        cluster.mesosctl("bootstrap", "--yes", "--limit", "h1")  # the limit keeps the key on the hosts
        cluster.edit(lambda document: document.pop("ssh_keys"))
        assert "set it to true" in cluster.mesosctl("bootstrap", "--yes", "--limit", "h1").stderr
        cluster.edit(lambda document: document.update(ssh_keys={"operator_key": True}))
        cluster.mesosctl("bootstrap", "--yes")


@pytest.mark.parametrize(
    ("harm", "repair", "cause"),
    [
        ("sysctl -w net.ipv4.ip_forward=0", "sysctl -w net.ipv4.ip_forward=1", "forwarding is switched off"),
        ("iptables -I DOCKER-USER -j DROP", "iptables -D DOCKER-USER -j DROP", "chain DOCKER-USER"),
    ],
)
def test_unreachable_containers_fail_doctor_and_verify(cluster, harm, repair, cause):
    cluster.sh("h2", harm)
    try:
        for command in (["doctor"], ["verify", "--limit", "h2"]):
            assert cause in " ".join(cluster.mesosctl(*command, expect=ExitCode.FAILED).stdout.split())
    finally:
        cluster.sh("h2", repair)
    cluster.green_status()  # service discovery may have noticed the harm too
    assert not cluster.sh("h2", "docker images --quiet mesosctl-probe")


def test_a_file_that_would_switch_forwarding_off_is_only_a_warning(cluster):
    cluster.sh("h2", "echo 'net.ipv4.ip_forward = 0' >/etc/sysctl.d/60-cis.conf")
    for command in ("doctor", "check"):
        assert "/etc/sysctl.d/60-cis.conf" in cluster.mesosctl(command).stdout
    cluster.sh("h2", "echo 'net.ipv4.ip_forward=1' >/etc/sysctl.d/70-docker.conf")
    assert "container-port" not in str(cluster.report("doctor"))


def test_a_host_outside_the_limit_that_has_just_vanished_is_not_blamed_on_the_edit(cluster):
    with edited(cluster, mesos={"master": {"flags": {"offer_timeout": "5mins"}}}):
        cluster.sh("h3", "iptables -I INPUT -i eth0 -j DROP")
        assert "mesos-agent" not in cluster.mesosctl("bootstrap", "--yes", "--limit", "h1,h2").stderr
        cluster.sh("h3", "iptables -D INPUT -i eth0 -j DROP")
        cluster.green_status()


def test_marathon_is_asked_with_its_installed_settings_what_apps_will_lose(cluster, monkeypatch):
    user, password = cluster.sh("h1", "cat /usr/local/etc/mesos/zk").removeprefix("zk://").split("@")[0].split(":")
    monkeypatch.setenv("PASSWORD", password)
    zookeeper = {"credentials": {"username": user, "password": "env:PASSWORD"}}
    credentials = dict.fromkeys(("ops", "marathon"), "env:PASSWORD")
    mesos = {"authentication": {"credentials": credentials, "marathon": "marathon", "agents": None}}
    # Only a secured cluster can have `ingress.domains`.
    with edited(cluster, secure=False, ingress={}, names={"enabled": False}, zookeeper=zookeeper, mesos=mesos):
        accepted = ("--accept", "cluster-secured", "--accept", "agent-tls")
        assert "/back [lost-names]" in cluster.mesosctl("plan", *accepted, expect=ExitCode.REFUSED).stderr


def test_tasks_that_never_started_do_not_block_the_repair_of_their_agent(cluster):
    with edited(cluster, mesos={"agent": {"flags": {"advertise_port": 27051}}}):
        assert "[agent-identity]" in cluster.mesosctl("bootstrap", "--yes", expect=ExitCode.REFUSED).stderr
        cluster.mesosctl("app", "scale", "/back", "1")
        cluster.mesosctl("drain", "h3", "--yes")
        assert "the test task is left out" in cluster.mesosctl("bootstrap", "--yes", "--limit", "h3").stderr
        cluster.mesosctl("undrain", "h3")
        cluster.mesosctl("app", "scale", "/back", "2", "--no-wait")
        eventually(lambda: cluster.status()["masters"]["tasks"] == 2)
    cluster.mesosctl("app", "wait", "/back")


def test_reset_clears_the_baseline(cluster):
    cluster.edit(lambda document: document.update(marathon={"flags": {"task_user": "missing"}}))
    assert {failure["cause"] for failure in fail_bootstrap(cluster).values()} == {"lost-launch"}
    cluster.sh("h1", f"test -s {BASELINE}")
    cluster.mesosctl("reset", "--yes-really", cluster.lab.name)
    cluster.sh("h1", f"test ! -e {BASELINE} && test ! -e {APPLIED_SETTINGS}")

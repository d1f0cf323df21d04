"""Advice leads out: each test provokes a common problem, does what its fix says, and sees it gone with nothing lost.

Commands are taken from the fix as it was printed. Where it asks for an edit or for work on a host, the test first
asserts that it says so. The tests run in this order on one secured cluster, from the first contact to a disaster.
Those at the end have a second cluster, with three servers.
"""

import ipaddress
import json
import re
import subprocess
import sys
from contextlib import contextmanager

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from tests.cluster.labs import full, initialized
from tests.cluster.snapshots import lab_with_snapshots
from tests.cluster.workload import DATABASE, WEB, Workload
from tests.helpers.repository.advice import commands_in
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.slow

ROLES = {"h1": "zookeeper master marathon agent", "h2": "agent"}
SERVERS = {"h1": "zookeeper master marathon agent", "h2": "zookeeper master", "h3": "zookeeper master marathon"}
MESOS = "/usr/local/etc/mesos"
LOG_IN = ("exec", "--limit", "h2", "true")
BOOTSTRAP = ("bootstrap", "--yes")
PASSPHRASE = ("--passphrase", "env:PROXY_PASSWORD")


@pytest.fixture(scope="module")
def hosts(make_lab, tmp_path_factory):
    inventory = tmp_path_factory.mktemp("advice") / "inventory.yaml"
    return initialized(make_lab("advice", 2, ImageKind.BAKED), ROLES, inventory)


@pytest.fixture
def new(hosts):
    """The hosts, with an inventory that the test may edit."""
    original = hosts.inventory.read_text()
    yield hosts
    hosts.inventory.write_text(original)


@pytest.fixture(scope="module")
def workload(hosts):
    hosts.mesosctl(*BOOTSTRAP)
    hosts.mesosctl("start-cluster")
    return Workload(hosts)


@pytest.fixture
def running(workload, new):
    """The cluster with its apps. After the test the database must be the same process, on the same data."""
    with workload.database_untouched():
        yield new


def failure(cluster, id, *command):
    """Return the fix for the failure of h2 in a command."""
    printed = cluster.mesosctl(command[0], "--output", "json", *command[1:], expect=ExitCode.FAILED).stdout
    failed = json.loads(printed)["hosts"]["h2"]["failure"]
    assert failed["cause"] == id, failed
    return failed["fix"]


def refusal(cluster, id, *command, expect=ExitCode.REFUSED):
    """Return the fix for a refusal of a command, without the offer to accept it."""
    printed = cluster.mesosctl(*command, expect=expect).stderr
    match = re.search(rf"\[{id}\]\n +(.+(?:\n    (?!to do it anyway).+)*)", printed)
    assert match, printed
    return match[1]


def cause(cluster, id):
    """Return the fix for the first cause that doctor names."""
    causes = cluster.report("doctor", "--no-probe", expect=ExitCode.FAILED)["causes"]
    assert causes[0]["id"] == id, causes
    return causes[0]["fix"]


def follow(cluster, fix, *answers, step=0, **placeholders):
    """Run a command of a fix. `answers` are options in place of what a user would type at its prompts."""
    cluster.mesosctl(*(placeholders.get(word, word) for word in commands_in(fix)[step]), *answers)


def set_on_h2(cluster, **keys):
    cluster.edit(lambda document: document["hosts"]["h2"].update(keys))


def assert_healthy(cluster):
    cluster.green_status()
    assert cluster.report("doctor", "--no-probe")["causes"] == []


def test_an_unknown_host_key_is_trusted(new, tmp_path, monkeypatch):
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path))
    follow(new, failure(new, "host-key-unknown", *LOG_IN), "--yes")
    new.mesosctl(*LOG_IN)


def test_a_changed_host_key_is_replaced(new):
    new.sh("h2", "rm /etc/ssh/ssh_host_* && ssh-keygen -A && systemctl restart ssh")
    follow(new, failure(new, "host-key-changed", *LOG_IN), "--yes")
    new.mesosctl(*LOG_IN)


def test_a_refused_connection_names_the_port(new):
    set_on_h2(new, ssh={"port": 2222})
    assert "correct ssh.port" in failure(new, "refused", *LOG_IN)
    set_on_h2(new, ssh={"port": 22})
    new.mesosctl(*LOG_IN)


def test_a_rejected_login_names_the_user(new):
    set_on_h2(new, ssh={"user": "opps", "sudo": True})
    assert "ssh.user" in failure(new, "authentication", *LOG_IN)
    set_on_h2(new, ssh={"user": "ops", "sudo": True})
    new.mesosctl(*LOG_IN)


def test_sudo_gets_its_password(new, monkeypatch):
    monkeypatch.setenv("RIGHT", new.lab.state.password.read_text())
    monkeypatch.setenv("FOR_SUDO", "mistyped")
    set_on_h2(new, ssh={"user": "opw", "sudo": True, "password": "env:RIGHT", "sudo_password": "env:FOR_SUDO"})
    assert "ssh.sudo_password" in failure(new, "sudo-password", *LOG_IN)
    monkeypatch.setenv("FOR_SUDO", new.lab.state.password.read_text())
    new.mesosctl(*LOG_IN)


def test_a_cloud_image_gets_the_user_that_it_asks_for(new):
    keys = "/root/.ssh/authorized_keys"
    answer = 'command="echo Please login as the user ops rather than the user root.; exit 142"'
    new.sh("h2", f"cp -a {keys} /root/kept; sed -i 's/^ssh-/{answer} &/' {keys}")
    try:
        [user] = re.findall(r"set ssh.user: (\w+) and ssh.sudo: true", failure(new, "wrong-user", *LOG_IN))
        set_on_h2(new, ssh={"user": user, "sudo": True})
        new.mesosctl(*LOG_IN)
    finally:
        new.sh("h2", f"mv /root/kept {keys}")


def test_a_host_behind_nat_gets_its_own_address(new):
    own = new.lab.host("h2").address
    set_on_h2(new, address=str(ipaddress.ip_address(own) + 100), ssh={"address": own})
    assert f"h2: {{address: {own}}}" in refusal(new, "host-address", *BOOTSTRAP)
    set_on_h2(new, address=own)
    new.mesosctl("plan", expect=ExitCode.CHANGES_PENDING)


def test_a_taken_port_is_left_to_its_program(new):
    new.sh("h2", "systemd-run --unit rival python3 -m http.server 5051")
    eventually(lambda: ":5051 " in new.sh("h2", "ss -ltn"))
    try:
        assert "change mesos.agent.port" in refusal(new, "port-foreign", *BOOTSTRAP)
        new.edit(lambda document: document.setdefault("mesos", {}).update(agent={"port": 5061}))
        new.mesosctl("plan", expect=ExitCode.CHANGES_PENDING)
        new.sh("h2", "systemctl is-active rival")
    finally:
        new.sh("h2", "systemctl stop rival")


def test_a_start_before_the_installation_leads_to_bootstrap(new):
    failed = new.report("start-cluster", expect=ExitCode.FAILED)["hosts"]["h1"]["failure"]
    assert failed["cause"] == "not-installed"
    follow(new, failed["fix"], "--yes")
    new.mesosctl("start-cluster")


def test_the_lock_of_a_lost_control_machine_is_released(running):
    running.sh(
        "h2",
        'printf "%s\\n" "run elsewhere $(($(date +%s) + 600)) 0 eve@elsewhere" "1 1 1 upgrade" >/run/mesosctl.lock',
    )
    follow(running, running.mesosctl("start-cluster", expect=ExitCode.REFUSED).stderr, "--yes")
    running.mesosctl("start-cluster")


def test_a_cluster_is_renamed_with_a_copy_of_its_folder(running):
    for name in ("renamed", running.lab.name):
        running.edit(lambda document, name=name: document.update(name=name))
        assert "To rename the cluster, accept this" in refusal(running, "cluster-name", *BOOTSTRAP)
        running.mesosctl(*BOOTSTRAP, "--accept", "cluster-name")
    assert_healthy(running)


def test_secrets_that_no_master_shares_are_imported(running, tmp_path, monkeypatch):
    file = str(tmp_path / "export")
    running.sh("h1", "rm /var/lib/mesosctl/passwords.json")  # an earlier release writes none
    with monkeypatch.context() as elsewhere:
        elsewhere.setenv("MESOSCTL_STATE", str(tmp_path / "state"))
        running.mesosctl("hosts", "trust", "--yes")
        fix = refusal(running, "cluster-secrets", *BOOTSTRAP)
    follow(running, fix, *PASSPHRASE, FILE=file)
    with monkeypatch.context() as elsewhere:
        elsewhere.setenv("MESOSCTL_STATE", str(tmp_path / "state"))
        follow(running, fix, *PASSPHRASE, "--yes", step=1, FILE=file)
        running.mesosctl(*BOOTSTRAP)
    running.mesosctl("plan")


def test_a_run_continues_once_the_disk_has_room(running):
    running.sh("h2", f"rm {MESOS}/mesos-slave-env.sh")
    with full(running, "h2", MESOS, "size=1m"):
        assert "free some space there, then run this again" in failure(running, "no-space", *BOOTSTRAP)
    running.mesosctl(*BOOTSTRAP)
    running.sh("h2", f"test -s {MESOS}/mesos-slave-env.sh")


@pytest.mark.parametrize(
    ("id", "fault", "answers"),
    [
        pytest.param("stopped", "systemctl stop mesos-agent", (), id="stopped"),
        pytest.param("disabled", "systemctl disable mesos-agent", ("--yes",), id="disabled"),
        pytest.param("docker-stopped", "systemctl stop docker.socket docker", (), id="docker-stopped"),
    ],
)
def test_a_service_is_brought_back(running, id, fault, answers):
    running.sh("h2", fault)
    follow(running, cause(running, id), *answers)
    assert_healthy(running)


def test_a_service_that_keeps_exiting_gets_its_flags_again(running):
    running.sh("h2", f"echo export MESOS_gc_delay=nonsense >>{MESOS}/mesos-agent-env.sh")
    running.kill("h2", "mesos-agent")
    eventually(lambda: int(running.sh("h2", "systemctl show --value -p NRestarts mesos-agent")) > 1)
    follow(running, cause(running, "keeps-ending"), "--yes")
    assert_healthy(running)


def test_a_misspelt_field_is_corrected(running, workload, tmp_path):
    app = {"id": "/typo", "cmd": "sleep 1000", "cpus": 0.01, "mem": 16}
    (tmp_path / "app.json").write_text(json.dumps({**app, "replicas": 0}))
    fix = refusal(running, "unknown-field", "app", "run", str(tmp_path / "app.json"), expect=ExitCode.USAGE)
    assert fix == "did you mean instances?"
    workload.run({**app, "instances": 0})


def test_a_backup_brings_back_zookeepers_data(running, workload, tmp_path):
    file = str(tmp_path / "backup")
    running.mesosctl("backup", file, *PASSPHRASE, "--yes", expect=ExitCode.FAILED)  # it lacks the volume
    with workload.surviving():
        running.sh("h1", "systemctl stop zookeeper && rm -r /var/lib/zookeeper/version-2")
        follow(running, refusal(running, "zookeeper-data", "start-cluster"), *PASSPHRASE, "--yes", FILE=file)
        assert_healthy(running)


def test_a_destroyed_app_finds_its_restored_volume_without_a_constraint(running, workload, tmp_path):
    app = {**DATABASE, "id": "/notes", "cmd": "echo started >>data/notes && exec sleep 100005", "constraints": []}
    file = tmp_path / "notes.json"
    file.write_text(json.dumps(app))

    def notes(host):
        return running.sh(host, "cat /var/lib/mesos/agent/volumes/roles/*/*/notes 2>/dev/null || :").split()

    for host in ROLES:  # Marathon would choose one of them anyway
        workload.run({**app, "constraints": [["hostname", "IS", host]]})
        eventually(lambda host=host: notes(host))
        running.mesosctl("app", "destroy", "/notes", "--yes")
        eventually(lambda: any(volume["state"] == "trashed" for volume in running.report("volume", "list")["volumes"]))

        follow(running, running.mesosctl("volume", "restore", "/notes", "--yes").stdout, FILE=str(file))
        assert notes(host) == ["started", "started"]

        running.mesosctl("app", "destroy", "/notes", "--yes")
        eventually(lambda host=host: not notes(host))
        running.mesosctl("volume", "purge", "--all", "--yes")


def test_an_app_that_waits_for_a_drained_agent_starts(running, workload):
    workload.run({**WEB, "id": "/pinned", "instances": 1, "constraints": [["hostname", "IS", "h2"]]})
    running.mesosctl("drain", "h2", "--yes")
    eventually(lambda: bool(running.status()["marathon"]["troubled"]))
    follow(running, cause(running, "drained"))
    eventually(lambda: bool(workload.tasks("/pinned")))
    running.mesosctl("app", "destroy", "/pinned", "--yes")


def run_on_both_agents(workload, id):
    """Start an app that has a task on h2, and can do without that host."""
    workload.run({**WEB, "id": id, "cmd": "exec sleep 100003"})
    assert "h2" in workload.tasks(id).values()


def test_an_agent_gets_another_work_dir_after_a_drain(running, workload):
    run_on_both_agents(workload, "/first")
    set_on_h2(running, work_dir="/srv/agent")
    fix = refusal(running, "agent-work-dir", *BOOTSTRAP)
    follow(running, fix, "--yes", HOST="h2")
    assert "--limit" in fix
    running.mesosctl(*BOOTSTRAP, "--limit", "h2")
    follow(running, fix, step=-1, HOST="h2")
    assert_healthy(running)
    assert len(workload.tasks("/first")) == WEB["instances"]


def test_a_host_loses_its_agent_after_a_drain(running, workload):
    run_on_both_agents(workload, "/second")
    running.assign(h2="ingress")
    fix = refusal(running, "agent-removed", *BOOTSTRAP)
    assert fix.startswith("put the role back")
    running.assign(h2="agent")
    follow(running, fix, "--yes", HOST="h2")
    running.assign(h2="ingress")
    running.mesosctl(*BOOTSTRAP)
    assert list(workload.tasks("/second").values()) == ["h1", "h1"]


@pytest.fixture(scope="module")
def snapshots(state_home):
    with lab_with_snapshots("servers", 3) as snapshots:
        snapshots.take("new", "h2", "h3")
        yield snapshots


@pytest.fixture(scope="module")
def three(snapshots, tmp_path_factory):
    cluster = initialized(snapshots.lab, SERVERS, tmp_path_factory.mktemp("servers") / "inventory.yaml")
    cluster.mesosctl(*BOOTSTRAP)
    cluster.mesosctl("start-cluster")
    return cluster


@pytest.fixture(scope="module")
def apps(three):
    return Workload(three)


@contextmanager
def on_a_clone(cluster, folder, monkeypatch):
    """A control machine that has the inventory, and trusts the hosts."""
    with monkeypatch.context() as elsewhere:
        elsewhere.setenv("MESOSCTL_STATE", str(folder))
        cluster.mesosctl("hosts", "trust", "--yes")
        yield


def test_a_server_that_returns_to_a_snapshot_gets_the_current_secrets(three, apps, snapshots):
    snapshots.take("before the rotation", "h3")
    three.mesosctl("secure", "--rotate", "--yes")

    with apps.surviving():
        snapshots.revert("before the rotation", "h3")
        assert "mesosctl doctor" in three.mesosctl("status", expect=ExitCode.FAILED).stdout
        three.mesosctl("plan", expect=ExitCode.CHANGES_PENDING)
        assert commands_in(three.mesosctl("recover", "secrets", "--yes").stdout) == [["bootstrap"]]

        failed = three.report("start-cluster", expect=ExitCode.FAILED)["hosts"]["h3"]["failure"]
        assert failed["cause"] == "retired-secrets"
        fix = cause(three, "retired-secrets")
        assert commands_in(fix) == commands_in(failed["fix"])

        follow(three, fix, "--yes")
        assert_healthy(three)


def test_two_reinstalled_servers_copy_the_data_of_the_third(three, apps, snapshots):
    inventory = three.inventory.read_text()

    with apps.surviving():
        snapshots.revert("new", "h2", "h3")
        eventually(lambda: three.status()["disasters"])
        refused = (("plan",), BOOTSTRAP, ("start-cluster",), ("recover", "without-backup", "--yes"))
        fixes = [
            cause(three, "zookeeper-data"),
            three.status()["disasters"][0]["fix"],
            *(refusal(three, "zookeeper-data", *command) for command in refused),
            refusal(three, "host-not-lost", "recover", "quorum", "h2", "h3", "--yes"),
        ]
        assert [commands_in(fix) for fix in fixes] == [[["recover", "quorum"]]] * len(fixes)

        what_next = three.mesosctl(*commands_in(fixes[0])[0], "--yes").stdout.partition("Next:")[2]
        follow(three, what_next, "--yes")
        follow(three, what_next, step=1)
        assert_healthy(three)

    assert three.inventory.read_text() == inventory


def starts_of_the_database(cluster):
    return cluster.sh("h1", "find /var/lib/mesos/agent/volumes -name starts -exec cat {} +").split()


def reset_and_install_again(cluster, install):
    """Afterwards the database runs on the data that it had."""
    starts = starts_of_the_database(cluster)
    cluster.mesosctl("reset", "--yes-really", cluster.lab.name)

    install()
    eventually(lambda: len(starts_of_the_database(cluster)) > len(starts))
    assert starts_of_the_database(cluster)[: len(starts)] == starts


def test_a_clone_installs_a_cluster_again_after_a_reset(three, apps, tmp_path, monkeypatch):
    set_secret = [sys.executable, "-m", "mesosctl", "secret", "set", "token"]
    subprocess.run(set_secret, input=b"sesame", env=three.environment(), check=True)
    secret = {"secrets": {"token": {"source": "token"}}, "env": {"TOKEN": {"secret": "token"}}}
    apps.run({**WEB, **secret, "id": "/keyed", "instances": 1, "cmd": 'test "$TOKEN" = sesame && exec sleep 100004'})

    def install():
        with on_a_clone(three, tmp_path / "clone", monkeypatch):
            follow(three, cause(three, "not-installed"), "--yes")
            three.mesosctl("start-cluster")
            eventually(lambda: three.sh("h1", "pgrep -fx 'sleep 100004' || :"))
            assert_healthy(three)

    reset_and_install_again(three, install)
    three.mesosctl(*BOOTSTRAP)  # the machine that has reset it still manages it


def test_data_that_one_server_has_kept_without_their_passwords_are_not_lost(three, apps, tmp_path, monkeypatch):
    file = str(tmp_path / "export")

    def install():
        for name in SERVERS:
            three.sh(name, "rm /var/lib/mesosctl/passwords.json")  # the reset of an earlier release does
        for name in ("h2", "h3"):
            three.sh(name, "rm -r /var/lib/zookeeper/version-2")

        with on_a_clone(three, tmp_path / "clone", monkeypatch):
            fix = refusal(three, "zookeeper-login", "plan")
            assert refusal(three, "zookeeper-login", *BOOTSTRAP) == fix

        follow(three, fix, *PASSPHRASE, FILE=file)
        with on_a_clone(three, tmp_path / "clone", monkeypatch):
            follow(three, fix, *PASSPHRASE, "--yes", step=1, FILE=file)
            follow(three, refusal(three, "zookeeper-data", *BOOTSTRAP), "--yes")
            three.mesosctl(*BOOTSTRAP)
            three.mesosctl("start-cluster")

    reset_and_install_again(three, install)


def test_a_reset_of_the_data_leaves_no_secrets(three):
    three.mesosctl("reset", "--yes-really", three.lab.name)
    three.mesosctl("reset", "--data", "--yes-really", three.lab.name)
    for name in SERVERS:
        three.sh(name, f"test ! -e /var/lib/mesosctl/passwords.json && test ! -e {MESOS}/secret-keys")

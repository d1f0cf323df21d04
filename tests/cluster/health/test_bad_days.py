"""Disasters on one secured cluster, in this order. Each test follows the printed advice, and counts the rows."""

import json
import os
from pathlib import Path
from unittest import mock

import pytest

from mesosctl.apps.operations import restored
from mesosctl.clients.zookeeper import open_session
from mesosctl.errors import ExitCode
from mesosctl.inventory.load import load_inventory
from mesosctl.operations.backup import previous, trees
from tests.cluster.labs import initialized
from tests.cluster.snapshots import lab_with_snapshots
from tests.cluster.workload import DATABASE
from tests.helpers import forked
from tests.helpers.repository.advice import commands_in
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.slow

HOSTS = ("h1", "h2", "h3")
CONFIRM = ("--passphrase", "env:PROXY_PASSWORD", "--yes")
WORK_DIR = "/var/lib/mesos/agent"
ZOOKEEPER_DATA = "cd $(sed -n 's/^dataDir=//p' /etc/zookeeper/conf/zoo.cfg)"


@pytest.fixture(scope="module")
def snapshots(state_home):
    with lab_with_snapshots("baddays", 3) as snapshots:
        snapshots.take("new", "h2")
        yield snapshots


@pytest.fixture(scope="module")
def three(snapshots, tmp_path_factory):
    roles = dict.fromkeys(HOSTS, "zookeeper master marathon agent")
    cluster = initialized(snapshots.lab, roles, tmp_path_factory.mktemp("baddays") / "inventory.yaml")
    cluster.mesosctl("bootstrap", "--yes")
    cluster.mesosctl("start-cluster")
    return cluster


def deploy(cluster, app, host):
    """Start an app with a volume, and write the row `first` into it."""
    definition = cluster.inventory.with_name("app.json")
    definition.write_text(json.dumps({**DATABASE, "id": f"/{app}", "constraints": [["hostname", "IS", host]]}))
    cluster.mesosctl("app", "run", str(definition), "--stable", "0")
    write(cluster, app, host, "first")


def write(cluster, app, host, row):
    cluster.sh(host, f"cd {WORK_DIR}/volumes/roles/*/{app}#* && echo {row} >>rows")


def read(cluster, app, host):
    return cluster.sh(host, f"cat {WORK_DIR}/volumes/roles/*/{app}#*/rows 2>/dev/null || :").split()


def back_up(cluster):
    file = str(cluster.inventory.with_name("cluster.backup"))
    cluster.mesosctl("backup", file, "--volumes", *CONFIRM)
    return file


def await_fix(cluster, id):
    """Wait until doctor lists a cause, and return its fix."""

    def find_fix():
        causes = json.loads(cluster._run("doctor", "--no-probe", "--output", "json").stdout)["causes"]
        return next((cause["fix"] for cause in causes if cause["id"] == id), None)

    return eventually(find_fix, seconds=150)


def restore_as_advised(cluster, file):
    fix = await_fix(cluster, "missing-volume")
    cluster.mesosctl("status", expect=ExitCode.FAILED)
    look, restore, start_empty = commands_in(fix)
    assert (look, start_empty[:2]) == (["volume", "list"], ["volume", "start-empty"])
    cluster.mesosctl(*(file if word == "FILE" else word for word in restore), *CONFIRM)
    cluster.green_status()


def test_a_server_with_an_empty_log_copies_the_data_of_the_quorum(three):
    empty_log = "version-2/log.$(printf %x $(cat version-2/currentEpoch))7fffffff"
    three.sh("h3", f"systemctl stop zookeeper && {ZOOKEEPER_DATA} && install -o zookeeper /dev/null {empty_log}")
    three.sh("h3", "systemctl start --no-block zookeeper")

    set_aside, start = commands_in(await_fix(three, "zookeeper-damaged"))
    three.mesosctl(*set_aside)
    three.mesosctl(*start)
    three.green_status()
    assert three.sh("h3", f"{ZOOKEEPER_DATA} && find before-recovery-* -name 'log.*' -empty").strip()


def test_an_agent_with_an_older_work_folder_does_not_start_its_database_empty(three):
    three.sh("h2", f"cp -a {WORK_DIR} /root/older")
    deploy(three, "db", "h2")
    file = back_up(three)

    three.sh("h2", f"systemctl stop mesos-agent && mv {WORK_DIR} /root/newer && mv /root/older {WORK_DIR}")
    three.lab.stop("h2")
    three.lab.start("h2")
    await_fix(three, "missing-volume")
    assert not three.sh("h2", f"find {WORK_DIR} -path '*/volumes/roles/*' -name 'db#*'").strip()
    restore_as_advised(three, file)
    assert read(three, "db", "h2") == ["first"]


def test_a_host_with_old_logins_is_reported(three):
    folder = "/usr/local/etc/mesos"
    three.mesosctl("user", "add", "leaver", "--level", "admin", "--yes")
    three.sh("h2", f"tar -C {folder} -cf /root/logins.tar users.json agent-logins.json")
    three.mesosctl("user", "remove", "leaver", "--yes")
    three.sh("h2", f"tar -C {folder} -xf /root/logins.tar")

    three.mesosctl(*commands_in(await_fix(three, "stale-users"))[0], "--yes")
    assert three.report("doctor", "--no-probe")["causes"] == []


def test_the_database_of_a_reinstalled_host_is_restored(three, snapshots):
    file = back_up(three)
    snapshots.revert("new", "h2")
    three.mesosctl("hosts", "trust", "--replace", "h2", "--yes")
    three.mesosctl("bootstrap", "--yes")
    three.mesosctl("start-cluster")
    restore_as_advised(three, file)
    assert read(three, "db", "h2") == ["first"]


def test_a_server_with_newer_data_than_the_quorum_keeps_them(three):
    def run_everywhere(command, hosts=HOSTS):
        for host in hosts:
            three.sh(host, command)

    run_everywhere(f"{ZOOKEEPER_DATA} && cp -a version-2 /root/version-2", HOSTS[1:])
    for _ in range(3):  # each election raises the epoch
        three.mesosctl("restart", "zookeeper", "--yes")
    deploy(three, "newer", "h1")
    run_everywhere("systemctl stop zookeeper")
    run_everywhere(f"{ZOOKEEPER_DATA} && rm -r version-2 && mv /root/version-2 .", HOSTS[1:])
    run_everywhere("systemctl start --no-block zookeeper", HOSTS[1:])
    eventually(lambda: "Mode: " in three.sh("h2", "zkServer.sh status 2>&1 || :"))
    three.sh("h1", "systemctl start --no-block zookeeper")

    set_aside, recover, look = commands_in(await_fix(three, "zookeeper-newer"))
    assert set_aside[:3] == ["exec", "--limit", "h2,h3"]
    three.mesosctl(*set_aside)
    bootstrap, start = commands_in(three.mesosctl(*recover, "--yes").stdout.partition("Next:")[2])
    three.mesosctl(*bootstrap, "--yes")
    three.mesosctl(*start)
    assert "/newer" in three.mesosctl("app", "list").stdout
    assert "/newer" in three.mesosctl(*look).stdout
    three.mesosctl("app", "destroy", "/newer", "--yes")
    three.green_status()


def test_an_interrupted_restore_is_named(three):
    file = back_up(three)
    with mock.patch.dict(os.environ, three.environment()):
        cluster = load_inventory(three.inventory, require_secrets=False)
        with open_session(cluster) as zookeeper:
            zookeeper.set(cluster.marathon.zk_path + trees.REGISTRY, trees.UNFINISHED_MARK + b"[]")
    three.mesosctl("exec", "systemctl restart --no-block marathon")

    assert commands_in(await_fix(three, "unfinished-restore")) == [["restore", "FILE"]]
    three.mesosctl("restore", file, *CONFIRM)
    three.green_status()


def die(*arguments, **options):
    os._exit(9)


def test_repeating_a_killed_restore_of_everything_keeps_the_new_rows(three):
    restore = ("restore", back_up(three), "--replace-volume", "/", *CONFIRM)
    at_the_end = {"mesosctl.operations.recovery.restore.await_tasks": die}
    assert forked.mesosctl(restore, Path.cwd(), three.environment(), constants=at_the_end, timeout=600).returncode == 9
    write(three, "db", "h2", "newer")

    # The nightly backup comes in between.
    file = Path(restore[1])
    earlier = previous.list_kept_backups(file)
    back_up(three)
    assert "[other-backup]" in three.mesosctl(*restore, expect=ExitCode.REFUSED).stderr
    [kept] = {*previous.list_kept_backups(file)}.difference(earlier)
    assert "will be skipped" in three.mesosctl("restore", str(kept), *restore[2:]).stdout
    assert read(three, "db", "h2") == ["first", "newer"]
    three.sh("h2", f"sed -i /newer/d {WORK_DIR}/volumes/roles/*/db#*/rows")


def destroy_and_await(marathon, expected, *arguments, **options):
    marathon.destroy("/gone", force=True)
    restored.await_tasks(marathon, expected, *arguments, **options)


def test_an_app_that_is_destroyed_while_a_restore_waits_comes_back_as_advised(three):
    deploy(three, "gone", "h1")
    file = back_up(three)
    failed = forked.mesosctl(
        ("restore", file, "--replace-volume", "/gone", *CONFIRM),
        Path.cwd(),
        three.environment(),
        constants={"mesosctl.operations.recovery.restore.await_tasks": destroy_and_await},
    )
    assert failed.returncode == ExitCode.FAILED

    advice = commands_in(" ".join(failed.stderr.split()))[0]
    assert advice == ["restore", "FILE", "--app", "/gone"]
    for _ in range(2):
        three.mesosctl("restore", file, *advice[2:], *CONFIRM)
        assert read(three, "gone", "h1") == ["first"]
    three.green_status()
    three.mesosctl("app", "destroy", "/gone", "--yes")


def test_repeating_a_failed_restore_keeps_the_new_rows_of_the_finished_app(three):
    deploy(three, "notes", "h3")
    file = back_up(three)
    three.lab.stop("h3")
    removal = " ".join(three.mesosctl("remove", "h3", "--force", "--yes").stdout.split())
    assert "switch h3 off first: if it is only cut off, /notes would run twice" in removal
    assert f"{WORK_DIR}/volumes/roles" in removal

    restore = ("restore", file, "--app", "/db", "--app", "/notes", "--replace-volume", *CONFIRM)
    assert "These have their data: /db" in three.mesosctl(*restore, expect=ExitCode.FAILED).stderr
    write(three, "db", "h2", "second")
    three.mesosctl("app", "update", "/notes", 'constraints=[["hostname", "IS", "h1"]]', "--no-wait", "--no-rollback")
    assert "/db will be skipped" in three.mesosctl(*restore).stdout
    assert (read(three, "db", "h2"), read(three, "notes", "h1")) == (["first", "second"], ["first"])

    three.mesosctl(*restore)
    assert read(three, "db", "h2") == ["first"]

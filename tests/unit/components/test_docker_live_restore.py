"""Docker's live-restore stays on where the edition asks for it, and never against the operator."""

import json
import os
import re
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

import mesosctl
from mesosctl.facts import make_typical_facts
from mesosctl.facts.docker import DockerFacts
from mesosctl.facts.ownership import OwnershipFacts
from mesosctl.inventory.load import read_bytes
from mesosctl.resources.program import read_compact_script
from mesosctl.tasks.docker import daemon_json, engine, live_restore, restart

SETTING = "live-restore in /etc/docker/daemon.json"
OURS = DockerFacts(path="/usr/bin/dockerd", running=True, live_restore=True, has_own_live_restore=True)
FILES = [
    None,
    "{}\n",
    '{"debug": true}',
    '{\n  "log-opts": {"max-size": "1m"},\n  "debug": true\n}\n',
]


def ids(more="", roles="zookeeper, master, agent", **facts):
    text = f"name: c\nhosts: {{h1: {{address: 192.0.2.1, roles: [{roles}]}}}}\n{more}"
    cluster = read_bytes(text.encode(), Path("inventory.yaml")).cluster
    return [
        item.id for item in engine.resources(cluster, cluster.hosts[0], replace(make_typical_facts("debian"), **facts))
    ]


def test_the_setting_comes_after_the_engine_and_after_what_stops_containers_at_shutdown():
    declared = ids("docker: {live_restore: true}")
    assert declared[-1] == SETTING
    assert declared.index("service docker") < declared.index(f"file {live_restore.DROP_IN}")


@pytest.mark.parametrize(
    "other",
    [
        {"more": ""},
        {"more": "docker: {live_restore: true}\ndistribution: preinstalled"},
        {"more": "docker: {live_restore: true}\nmesos: {agent: {containerizers: [mesos]}}"},
        {"more": "docker: {live_restore: true}", "roles": "zookeeper, master"},
    ],
)
def test_other_hosts_do_not_get_it_and_lose_only_ours(other):
    assert not [
        name for name in ids(**other, docker_engine=replace(OURS, has_own_live_restore=False)) if SETTING in name
    ]

    files = OwnershipFacts(paths=frozenset({live_restore.DROP_IN, live_restore.SHUTDOWN_SCRIPT}))
    declared = ids(**other, docker_engine=OURS, ownership=files)
    assert declared.index(f"removal of {SETTING}") < declared.index(f"file {live_restore.DROP_IN}")


class Host:
    """A folder that stands for a host with systemd, whose daemon reloads on SIGHUP unless there is a file `deaf`."""

    def __init__(self, folder, text):
        self.folder, self.config = folder, folder / "daemon.json"
        (folder / "state").mkdir()
        (folder / "docker").write_text('#!/bin/sh\ncase "$*" in *Swarm*) cat swarm ;; *) cat live ;; esac\n')
        (folder / "docker").chmod(0o755)
        (folder / "sleep").symlink_to("/bin/true")
        (folder / "live").write_text("false\n")
        (folder / "swarm").write_text("inactive\n")
        if text is not None:
            self.config.write_text(text)

    @property
    def text(self):
        return self.config.read_text() if self.config.exists() else None

    @property
    def is_on(self):
        return (self.folder / "live").read_text().strip() == "true"

    def run(self, commands, *, arguments=()):
        """The shell stands for the daemon's process, so `arguments` are on that one's command line."""
        live_restore = read_compact_script("tasks/docker/live_restore.sh").replace("/run/systemd/system", ".")
        script = f"""
            S=$PWD/state service=docker docker=$PWD/docker config=$PWD/daemon.json PATH=$PWD:$PATH
            {restart.read_restart_script()}{live_restore}
            {read_compact_script("resources/trees.sh")}
            place() {{ mv -f "$1" "$2"; }}
            label() {{ :; }}
            daemon_pid() {{ echo $$; }}
            kill() {{ [ -e deaf ] || sed -n 's/.*"live-restore": \\([a-z]*\\).*/\\1/p' daemon.json >live; }}
            {commands}
        """
        command = ["dash", "-s", "--", *arguments]
        return subprocess.run(command, input=script, cwd=self.folder, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("before", FILES)
def test_the_file_is_as_before_once_the_setting_is_removed(tmp_path, before):
    host = Host(tmp_path, before)
    assert host.run("! is_settled_for_good && turn_on_for_good && is_settled_for_good").returncode == 0
    assert host.is_on
    assert json.loads(host.text) == {**json.loads(before or "{}"), "live-restore": True}
    predicted = live_restore.strip_own_setting(OURS, host.text)

    assert host.run("remove_own_setting").returncode == 0
    assert (host.text, host.is_on) == (before, False)
    assert predicted == (before or "{}\n")
    assert os.listdir(tmp_path / "state") == []


def test_a_daemon_that_had_the_setting_in_the_facts_is_not_asked_again(tmp_path):
    host = Host(tmp_path, None)
    host.run("turn_on_for_good")
    (tmp_path / "docker").write_text("#!/bin/sh\n: >asked\n")

    assert host.run("was_in_effect=1; is_settled_for_good").returncode == 0
    assert not (tmp_path / "asked").exists()

    host.config.write_text('{"live-restore": false}')
    assert host.run("was_in_effect=1; is_settled_for_good").returncode == 1


@pytest.mark.parametrize("edited", ['{"a": 1, "live-restore": true}', '{"a": 1,\n "live-restore": true,\n "b": 2}'])
def test_the_setting_is_removed_wherever_it_has_moved(tmp_path, edited):
    host = Host(tmp_path, None)
    host.run("turn_on_for_good")
    host.config.write_text(edited)

    assert host.run("remove_own_setting").returncode == 0
    assert json.loads(host.text) == {key: value for key, value in json.loads(edited).items() if key != "live-restore"}
    assert host.text == live_restore.strip_own_setting(OURS, edited)


@pytest.mark.parametrize(
    ("text", "swarm", "arguments", "reason"),
    [
        ('{"live-restore": false}', "inactive", (), "daemon.json sets it"),
        (None, "active", (), "part of a swarm"),
        (None, "inactive", ("--live-restore=false",), "command line sets it"),
    ],
)
def test_a_swarm_and_the_operators_setting_win(tmp_path, text, swarm, arguments, reason):
    host = Host(tmp_path, text)
    (tmp_path / "swarm").write_text(swarm)

    done = host.run("is_settled_for_good && turn_on_for_good", arguments=arguments)
    assert done.returncode == 0
    assert done.stdout.startswith("note: a restart of Docker by hand ends its containers")
    assert reason in done.stdout
    assert (host.text, os.listdir(tmp_path / "state")) == (text, [])


@pytest.mark.parametrize("command", ["turn_on_for_good", "remove_own_setting"])
def test_a_setting_that_the_operator_has_turned_off_becomes_theirs(tmp_path, command):
    host = Host(tmp_path, None)
    host.run("turn_on_for_good")
    host.config.write_text('{"live-restore": false}')

    assert host.run(f"{command} && is_settled_for_good").returncode == 0
    assert (host.text, os.listdir(tmp_path / "state")) == ('{"live-restore": false}', [])


AS_DEFAULT = f"is_default=1 own_keys='{'|'.join(daemon_json.OWN_KEYS)}';"


@pytest.mark.parametrize(("more", "is_default"), [("defaults: 2", True), ("docker: {live_restore: true}", False)])
def test_an_edition_does_not_count_as_stating_the_setting(more, is_default):
    text = f"name: c\nhosts: {{h1: {{address: 192.0.2.1, roles: [zookeeper, master, agent]}}}}\n{more}"
    cluster = read_bytes(text.encode(), Path("inventory.yaml")).cluster
    setting = live_restore.resources(cluster, cluster.hosts[0], make_typical_facts("debian"))[-1]
    assert setting.check.startswith("is_default=1") is is_default


@pytest.mark.parametrize(
    ("text", "is_created", "is_added"),
    [
        (None, False, True),
        ("{}", False, False),
        ('{"debug": true}', False, False),
        ('{\n  "mtu": 1400\n}\n', True, True),
        ('{"registry-mirrors": ["https://mirror.example.com:5000"]}', True, True),
        ('{"mtu": 1400, "debug": true}', True, False),
    ],
)
def test_the_default_goes_only_into_a_file_without_another_owner(tmp_path, text, is_created, is_added):
    host = Host(tmp_path, text)
    (tmp_path / "state/manifest").write_text(f"created {host.config}\n" if is_created else "")

    done = host.run(f"{AS_DEFAULT} is_settled_for_good || {{ turn_on_for_good && is_settled_for_good; }}")
    assert (done.returncode, host.is_on, host.text != text) == (0, is_added, is_added)
    assert ('can add "live-restore": true' in done.stdout) is not is_added


def test_a_default_that_is_in_the_file_stays_until_somebody_removes_it(tmp_path):
    host = Host(tmp_path, '{"debug": true}')
    assert host.run(f"turn_on_for_good; {AS_DEFAULT} is_settled_for_good").stdout == ""
    assert host.is_on

    host.config.write_text('{"debug": true}')
    done = host.run(f"{AS_DEFAULT} is_settled_for_good")
    assert (done.returncode, "somebody has removed it" in done.stdout) == (0, True)
    assert host.run("is_settled_for_good").returncode == 1, "a setting that the inventory states is repaired"

    assert host.run("touch deaf; remove_own_setting").returncode == 0
    assert (host.text, os.listdir(tmp_path / "state")) == ('{"debug": true}', [])


def test_an_interrupted_run_is_not_taken_for_a_removal(tmp_path):
    host = Host(tmp_path, None)
    assert host.run(f"{AS_DEFAULT} place() {{ exit 9; }}; turn_on_for_good").returncode == 9
    assert host.run(f"{AS_DEFAULT} ! is_settled_for_good && turn_on_for_good").returncode == 0
    assert host.is_on


def test_a_daemon_that_does_not_reload_keeps_its_file(tmp_path):
    host = Host(tmp_path, '{"debug": true}')
    (tmp_path / "deaf").touch()

    done = host.run("turn_on_for_good")
    assert done.returncode == 1
    assert "did not turn on live-restore" in done.stdout
    assert (host.text, os.listdir(tmp_path / "state")) == ('{"debug": true}', [])


def test_a_removal_that_failed_halfway_is_completed(tmp_path):
    host = Host(tmp_path, None)
    assert host.run("turn_on_for_good; touch deaf; remove_own_setting").returncode == 1

    assert host.run("rm deaf; remove_own_setting").returncode == 0
    assert (host.text, host.is_on) == (None, False)


def test_no_advice_to_restart_docker_is_silent_about_its_containers():
    advice = re.compile(r'^.*"[^"\n]*(?<!not )\brestart Docker\b.*$', re.MULTILINE)
    sources = Path(mesosctl.__file__).parent.rglob("*.py")
    lines = [line for path in sources for line in advice.findall(path.read_text()) if '"""' not in line]
    assert len(lines) >= 3
    assert [line for line in lines if "drain" not in line] == []


def test_the_note_stays_while_only_the_running_daemon_has_the_setting(tmp_path):
    host = Host(tmp_path, '{"debug": true}')
    (tmp_path / "live").write_text("true\n")
    assert 'can add "live-restore": true' in host.run(f"{AS_DEFAULT} is_settled_for_good").stdout


@pytest.mark.parametrize(
    ("changes", "advice"),
    [
        ({"settings": "{}"}, 'can add "live-restore": true'),
        ({"settings": None}, 'can add "live-restore": true'),
        ({"settings": '{"live-restore": true}', "live_restore": False}, "systemctl reload docker"),
        ({"settings": '{"live-restore": true}'}, ""),
        ({"has_live_restore_flag": True}, ""),
    ],
)
def test_the_note_about_an_unmanaged_file_depends_on_the_daemon_and_on_the_file(changes, advice):
    text = "name: c\ndefaults: 2\nhosts: {h1: {address: 192.0.2.1, roles: [zookeeper, master, agent]}}\n"
    text += "unmanaged_files: [/etc/docker/daemon.json]"
    cluster = read_bytes(text.encode(), Path("inventory.yaml")).cluster
    facts = replace(make_typical_facts("debian"), docker_engine=replace(OURS, **changes))

    notes = [item.check for item in live_restore.resources(cluster, cluster.hosts[0], facts) if item.id == SETTING]
    assert [advice in note for note in notes] == ([True] if advice else [])

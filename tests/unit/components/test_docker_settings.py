"""`docker.settings`: how the inventory is read, and which changes reload, restart or are refused."""

import json
from dataclasses import replace

import pytest

from mesosctl.inventory.document import Document
from mesosctl.inventory.yaml_text import format_flow
from mesosctl.model.shared_files import DAEMON_JSON
from mesosctl.resources.types import concerns_foreign_service
from mesosctl.tasks.docker import daemon_change, daemon_json, engine
from mesosctl.tasks.safety_checks.docker import find_settings_refusals
from mesosctl.tasks.shared_files import advise_on_shared_files
from tests.unit.components.daemon_plans import list_written, make_agent, read_inventory

BUSY = {"has_data": True, "info": {"ContainersRunning": 1, "DockerRootDir": "/var/lib/docker", "Driver": "overlay2"}}
MOVED = {
    "settings": '{"data-root": "/srv/d"}',
    "own_settings": {"data-root": {"before": None, "after": "/srv/d"}},
    "has_data": True,
    "info": {"DockerRootDir": "/srv/d"},
}


def declare(settings, more=""):
    return f"docker: {{settings: {{{settings}}}}}\n{more}"


def test_values_keep_their_types_and_a_host_overrides_the_cluster():
    own = "host_settings: {h1: {docker_settings: {debug: null, mtu: 1300}}}"
    agent = make_agent(declare("debug: true, mtu: 1400, group: '7', log-opts: {max-file: 3}", own))
    assert list_written(*agent) == [{"live-restore": True, "mtu": 1300, "group": "7", "log-opts": {"max-file": "3"}}]


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("docker: {mirrors: ['https://a'], settings: {registry-mirrors: ['https://b']}}", "docker.mirrors"),
        ("docker: {live_restore: true, settings: {live-restore: false}}", "docker.live_restore"),
        ("host_settings: {h1: {docker_settings: {data-root: /var/lib/mesos/agent/d}}}", "work_dir"),
        (declare("debug: true", "unmanaged_files: [/etc/docker/daemon.json]"), "unmanaged_files"),
        (declare("proxies: {}", "proxy: {http: 'http://p:1'}"), "proxy.tools.docker"),
        (declare("data_root: /srv/d"), "data_root"),
        (declare("data-root: [a]"), "is a list"),
        (declare("log-opts: {max-size: lots}"), "a size such as"),
        (declare("log-opts: {max-size: 0m}"), "a size such as"),
        (declare("log-opts: {max-file: 0}"), "above 0"),
    ],
)
def test_a_conflict_or_a_wrong_value_is_an_error_with_its_line(text, words):
    [error] = read_inventory(text).errors
    assert (error.line, words in error.message) == (3, True)


@pytest.mark.parametrize(
    ("text", "facts", "refusals"),
    [
        (declare("log-driver: local"), BUSY, []),
        (declare("log-driver: local"), {}, ["docker-settings"]),
        (declare("debug: true"), {"settings": "{"}, ["docker-settings"]),
        (declare("insecure-registries: [r]"), {"flags": ("--insecure-registry",)}, ["docker-settings"]),
        (declare("debug: true"), {"flags": ("--insecure-registry",)}, []),
        (declare("debug: true, live-restore: false"), BUSY, []),
        (declare("log-driver: local, live-restore: false"), BUSY, ["docker-containers"]),
        (declare("log-driver: local"), BUSY | {"swarm": True}, ["docker-containers"]),
        (declare("log-driver: local", "distribution: preinstalled"), BUSY, ["docker-containers"]),
        (declare("mtu: 1400"), BUSY, ["docker-containers"]),
        (declare("mtu: 1400"), BUSY | {"settings": '{"mtu": 1400}'}, []),
        (declare("data-root: /srv/d"), BUSY, ["docker-data", "docker-containers"]),
        (declare("data-root: /var/lib/docker, storage-driver: overlay2"), BUSY, []),
        (declare("features: {containerd-snapshotter: true}"), BUSY, ["docker-data", "docker-containers"]),
        (declare("features: {containerd-snapshotter: false, buildkit: true}"), BUSY, []),
        ("", MOVED, ["docker-data"]),
        ("", MOVED | {"has_data": False}, []),
    ],
)
def test_only_harmful_changes_are_refused(text, facts, refusals):
    assert [problem.id for problem in find_settings_refusals(*make_agent(text, **facts))] == refusals


@pytest.mark.parametrize(("settings", "takes_turns"), [("insecure-registries: [r]", False), ("dns: [a]", True)])
def test_hosts_take_turns_for_a_restart_which_a_reset_does_not_make(settings, takes_turns):
    command = engine.resources(*make_agent(declare(settings), **BUSY))[0]
    assert (concerns_foreign_service(command), concerns_foreign_service(command, revert=True)) == (takes_turns, False)


def test_the_diff_shows_no_secret():
    agent = make_agent(declare("debug: true, log-opts: {splunk-token: a}"), settings='{"labels": ["b"]}')
    assert engine.resources(*agent)[0].diff.splitlines()[2:] == ['+  "debug": true', '+  "log-opts": ***']


@pytest.mark.parametrize(("is_uninstalled", "left"), [(True, {}), (False, {"data-root": "/srv/d"})])
def test_an_engine_that_outlives_a_reset_still_finds_its_data(is_uninstalled, left):
    cluster, _, facts = make_agent("", **MOVED)
    assert daemon_change.plan_reset(cluster, replace(facts.docker_engine, ours=is_uninstalled)).new.settings == left


@pytest.mark.parametrize("text", ["{}", '{"a":"},\\"b\\": 1"}', '{\r\n\t"a": {"b": [1,\n2]},\r\n\t"c": null\r\n}\r\n'])
def test_an_edit_and_its_reversal_leave_the_text_as_it_was(text):
    edited = daemon_json.edit(text, daemon_json.parse(text) | {"b": [True]})
    assert json.loads(edited) == json.loads(text) | {"b": [True]}
    assert daemon_json.edit(edited, daemon_json.parse(text)) == text


def test_the_settings_of_a_recorded_host_can_be_put_back_into_an_inventory():
    hosts = {"h1": {"docker_settings": {"mtu": 1400, "debug": True, "group": "7", "dns": None}}}
    text = Document(b"selinux: disabled\n").with_key(("host_settings",), hosts, format_flow(hosts)).data.decode()
    assert read_inventory(text).cluster.hosts[0].docker_settings == hosts["h1"]["docker_settings"]


@pytest.mark.parametrize(
    ("options", "more", "count"),
    [("max-size: 1.5g", "", 1), ("max-file: 3", "tasks: {log_size: 0B}", 0), ("tag: a", "", 0)],
)
def test_log_limits_that_tasks_do_not_get_cause_a_warning(options, more, count):
    loaded = read_inventory(declare(f"log-opts: {{{options}}}", more))
    assert not loaded.errors
    assert sum("tasks.log_size" in problem.expected for problem in loaded.problems) == count


def test_a_key_with_underscores_gets_dockers_spelling_as_a_suggestion():
    [error] = read_inventory(declare("insecure_registries: [r]")).errors
    assert error.suggestion == "insecure-registries"


@pytest.mark.parametrize(("settings", "words"), [("debug: true", "reload Docker"), ("data-root: /srv/d", "root.conf")])
def test_the_plan_mentions_a_reload_and_the_drop_in(settings, words):
    assert words in engine.resources(*make_agent(declare(settings)))[0].purpose.action


def test_the_refusal_of_another_data_root_lists_every_step():
    refusal, _ = find_settings_refusals(*make_agent(declare("data-root: /srv/d"), **BUSY))
    for step in ("mesosctl drain h1", "docker.socket", "/var/lib/docker to /srv/d", "--limit h1", "undrain h1"):
        assert step in refusal.fix


@pytest.mark.parametrize(("path", "key"), [(DAEMON_JSON, "unmanaged_files"), ("/etc/hosts", "hosts_file: false")])
def test_the_advice_on_an_edited_file_has_the_key_that_leaves_it_alone(path, key):
    assert f"`{key}`" in advise_on_shared_files([f"settings in {path}"])


def test_a_reset_says_where_dockers_data_stays():
    assert engine.resources(*make_agent("", **MOVED))[-1].purpose.undo.endswith("keep the folder /srv/d")

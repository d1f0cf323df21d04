"""A plan lists the settings that differ from those of each host's last successful run."""

import json
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import msgspec
import pytest

from mesosctl.ansible import gate as ansible
from mesosctl.facts.mesos import ServiceConfiguration
from mesosctl.facts.proxy import ProxyOverride
from mesosctl.inspection.proxy import proxy_processes
from mesosctl.inspection.proxy.proxy_overrides import Finding, Fixer
from mesosctl.operations import gate, proxy_gate
from mesosctl.operations.setup import remaining_overrides
from mesosctl.operations.upgrade.steps import rollback_steps
from mesosctl.resources.program import APPLIED_SETTINGS, Lock, Mode, compile_program
from mesosctl.tasks import safety_checks
from tests.helpers.toolkit.fake_services import AGENT, MISTAKES, FakeServices

HEADING = "Settings changed since the run of "
PROXY = "http://192.0.2.9:8080/"


@pytest.fixture
def cluster(cli, monkeypatch):
    monkeypatch.setattr(proxy_gate, "check_changed_proxy_settings", lambda *_, **__: None)
    monkeypatch.setattr(remaining_overrides, "check_after_run", lambda *_: None)
    return FakeServices(monkeypatch)


def plan(cluster, *options, expect=2):
    """Return the lines below the heading, with single spaces."""
    listed = cluster.bootstrap(*options, command=["plan"], expect=expect).partition(HEADING)[2].partition("\n\n")[0]
    return [" ".join(line.split()) for line in listed.splitlines()[1:]]


def change_facts(cluster, name, topic, **values):
    host = cluster.hosts[name]
    host.facts = replace(host.facts, **{topic: replace(getattr(host.facts, topic), **values)})


def test_a_later_bootstrap_fails_a_host_on_which_an_older_proxy_wins(cli, monkeypatch):
    monkeypatch.setattr(proxy_gate, "check_changed_proxy_settings", lambda *_, **__: None)
    cluster = FakeServices(monkeypatch)
    override = ProxyOverride(tool="git", path="", message="git uses an older proxy", fix="remove it")
    remaining = {"a2": [Finding(override, Fixer.ADMINISTRATOR)]}
    monkeypatch.setattr(remaining_overrides, "_search_after_run", lambda *_: remaining)
    assert not cluster.hosts["a2"].facts.is_new_host

    cluster.set("proxy", PROXY)
    assert "git uses an older proxy" in cluster.bootstrap(expect=1)
    remaining.clear()
    cluster.bootstrap()


def test_roles_values_and_lost_lines_are_listed_with_their_cautions(cluster):
    cluster.set("ingress.trusted_proxies", ["10.0.0.5"])
    cluster.set("hosts.m2.roles", ["zookeeper", "master", "marathon", "ingress"])
    cluster.bootstrap()

    cluster.revert()
    cluster.set("tasks.process_limit", 40)
    cluster.set("hosts.a2.flags.gc_delay", "3weeks")
    assert plan(cluster) == [
        "m2 loses the role ingress",
        "Clients that connect to this host will get no answer.",
        "ingress.trusted_proxies removed 10.0.0.5/32 (the line is gone)",
        "Clients behind the removed proxy may count as internal.",
        "mesos.agent.flags.gc_delay unset → 3weeks on a2",
        "tasks.process_limit unset → 40",
        "A task that needs more processes and threads will fail when it next starts.",
    ]


def test_yes_the_json_and_the_audit_log_have_the_list(cluster):
    cluster.set("ingress.timeout", 3)
    [planned] = json.loads(cluster.bootstrap("-o", "json", command=["plan"], expect=2))["changed_settings"]
    assert (planned["key"], planned["old"], planned["new"], planned["hosts"]) == ("ingress.timeout", 30, 3, ["m1"])

    assert "ingress.timeout  30 → 3\n" in cluster.bootstrap()
    run = json.loads(cluster.bootstrap("-o", "json", command=["audit"]))[-1]
    assert run["changed_settings"] == [planned]
    assert "ingress.timeout  30 → 3\n" in cluster.bootstrap("--run", run["run"], command=["audit"])
    assert plan(cluster, expect=0) == []


def test_an_edit_of_one_host_is_judged_as_a_run_on_the_whole_cluster(cluster, monkeypatch):
    checked = Mock(wraps=safety_checks.run_checks)
    monkeypatch.setattr(safety_checks, "run_checks", checked)
    cluster.set("hosts.a2.flags.gc_delay", "3weeks")
    assert "3weeks on a2" in cluster.bootstrap()
    assert {call.args[1].changes_members for call in checked.call_args_list} == {True}


def test_a_limit_leaves_the_edit_to_the_other_hosts_and_stages(cluster):
    cluster.set("mesos.agent.flags.gc_delay", "3weeks")
    cluster.set("limits.nproc", 50000)
    assert "gc_delay" not in cluster.bootstrap("--limit", "prepare")
    cluster.bootstrap("--limit", "a1")
    assert plan(cluster) == ["mesos.agent.flags.gc_delay unset → 3weeks on a2"]


def test_a_host_that_was_down_keeps_its_edit_and_the_others_do_not(cluster):
    cluster.set("limits.nproc", 50000)
    cluster.hosts["a2"].is_up = False
    cluster.bootstrap(expect=1)
    cluster.hosts["a2"].is_up = True
    cluster.set("limits.nofile", 70000)
    assert plan(cluster) == ["limits.nofile 65536 → 70000", "limits.nproc 32768 → 50000 on a2"]


def test_a_failed_check_prints_the_way_back_until_the_revert(cluster):
    stored = {name: host.facts.record.settings for name, host in cluster.hosts.items()}
    cluster.set(*MISTAKES["no task starts"])
    for _ in range(2):
        assert "The way back: no mesos.agent.flags.executor_registration_timeout\n" in cluster.bootstrap(expect=1)
    assert {name: host.facts.record.settings for name, host in cluster.hosts.items()} == stored

    cluster.revert()
    assert HEADING not in cluster.bootstrap()


def test_ctrl_c_records_nothing(cluster):
    def interrupt(host, service):
        if (host, service) == ("a1", AGENT):
            raise KeyboardInterrupt

    cluster.set("mesos.agent.flags.gc_delay", "3weeks")
    cluster.on_restart = interrupt
    cluster.bootstrap(expect=130)
    assert plan(cluster)[0].startswith("mesos.agent.flags.gc_delay unset → 3weeks")


def test_the_proxy_commands_show_and_record_only_the_proxy(cluster):
    cluster.set("ingress.timeout", 50)
    said = cluster.bootstrap(PROXY, command=["proxy", "set", "--yes"])
    assert f"proxy.http   unset → {PROXY}" in said
    assert "ingress.timeout" not in said
    assert plan(cluster) == ["ingress.timeout 30 → 50"]

    assert f"proxy.http   {PROXY} → unset" in cluster.bootstrap(command=["proxy", "unset", "--yes"])
    assert plan(cluster)[1] == f"proxy.http unset → {PROXY}"


def test_proxy_set_shows_the_alerts_that_it_rewrites_and_leaves_them_pending(cluster):
    cluster.set("monitors", ["m1"])
    cluster.set("monitoring.alerts.webhooks", ["http://192.0.2.7/"])
    cluster.bootstrap()
    host = cluster.hosts["m1"]
    host.facts = replace(host.facts, enabled=host.facts.enabled | {"mesos-alertmanager"})
    cluster.set("monitoring.alerts.repeat", 96)
    cluster.set("monitoring.retention", 99)
    said = " ".join(cluster.bootstrap(PROXY, command=["proxy", "set", "--yes"]).split())
    assert "monitoring.alerts.repeat 4 → 96" in said
    assert "monitoring.retention" not in said
    assert "monitoring.retention 15 → 99" in plan(cluster)


def test_proxy_unset_does_not_claim_that_the_inventory_has_lost_lines(cluster):
    cluster.set("proxy", PROXY)
    cluster.bootstrap()
    said = cluster.bootstrap("--dry-run", command=["proxy", "unset"], expect=2)
    assert f"proxy.http {PROXY} → unset" in " ".join(said.split())
    assert "the line is gone" not in said


@pytest.mark.parametrize("has_tasks", [True, False])
def test_the_plan_says_that_running_apps_keep_the_old_proxy(cluster, has_tasks):
    cluster.bootstrap()
    for name in cluster.hosts:
        change_facts(cluster, name, "mesos", tasks=("web.1",) if has_tasks else ())
    cluster.set("proxy", PROXY)
    assert ("running apps will keep the previous proxy" in cluster.bootstrap(command=["plan"], expect=2)) == has_tasks


def test_a_role_that_returns_is_compared_with_its_last_settings(cluster):
    for monitors, retention in ((["m1"], 365), ([], 15)):
        cluster.set("monitors", monitors)
        cluster.set("monitoring.retention", retention)
        cluster.bootstrap()
    cluster.set("monitors", ["m1"])
    assert plan(cluster)[1:] == ["monitoring.retention 365 → 15", "Older metrics will be deleted."]


@pytest.mark.parametrize("line", ["secure", "remove a2 --force --start-empty"])
def test_a_command_for_something_else_refuses_an_edit_with_a_caution(cluster, line):
    cluster.set("mesos.agent.flags.gc_delay", "1days")
    for option in ("--dry-run", "--yes"):
        said = cluster.bootstrap(option, command=line.split(), expect=4)
        assert "unset → 1days" in said
        assert "risky edit of the inventory: mesos.agent.flags.gc_delay [other-edits]" in said
        assert not cluster.restarts


def test_a_removal_applies_an_accepted_edit_and_checks_the_cluster(cluster):
    cluster.set("mesos.agent.flags.gc_delay", "1days")
    cluster.bootstrap("--accept", "other-edits", command=["remove", "m3", "--force", "--yes"])
    assert cluster.launches
    assert not cluster.baselines
    assert plan(cluster, expect=0) == []


def test_a_removal_fails_if_an_edit_breaks_the_cluster(cluster):
    cluster.set(*MISTAKES["no task starts"])
    said = cluster.bootstrap(command=["remove", "m3", "--force", "--yes"], expect=1)
    assert "The way back: no mesos.agent.flags.executor_registration_timeout\n" in said

    cluster.set("mesos.agent.flags", {})
    cluster.bootstrap()
    assert not cluster.baselines


def test_a_new_route_of_a_download_is_announced(cluster):
    cluster.set("proxy", {"http": PROXY, "no_proxy": ".other.example"})
    for name in ("a1", "a2"):
        settings = f"export http_proxy={PROXY}\nexport no_proxy='localhost,corp.example,other.example'"
        change_facts(cluster, name, "proxy_files", settings=settings)
    cluster.apps["/db"]["fetch"] = [{"uri": "http://me:word@files.corp.example:81/db.tgz"}, {"uri": "http://[bad"}]
    cluster.apps["/web"]["fetch"] = [{"uri": "http://other.example/a"}, {"uri": "http://far.example/"}, {"uri": "/a"}]

    said = cluster.bootstrap(command=["proxy", "set", "--dry-run"], expect=2)
    assert f"unless that way works: /db (files.corp.example: direct → {PROXY})\n" in said


@pytest.mark.parametrize("text", ["", "{", '{"format": 2, "scopes": {"": {}}}'])
def test_a_missing_file_is_no_change_and_is_written_by_a_run_without_changes(cluster, text):
    cluster.hosts["m1"].set_settings(text)
    assert "no earlier settings" not in cluster.bootstrap(command=["plan"])
    cluster.set("ingress.timeout", 50)
    assert "no earlier settings are stored on m1," in cluster.bootstrap(command=["plan"], expect=2)

    cluster.revert()
    cluster.bootstrap()
    cluster.set("ingress.timeout", 50)
    assert plan(cluster) == ["ingress.timeout 30 → 50"]


def test_a_stale_file_is_not_listed_for_a_host_that_stays_as_it_is(cluster):
    stale = cluster.hosts["m1"].facts.record.settings
    cluster.set("ingress.timeout", 50)
    cluster.bootstrap()
    change_facts(cluster, "m1", "record", settings=stale)
    assert plan(cluster, expect=0) == []

    cluster.set("mesos.agent.flags.gc_delay", "3weeks")
    assert "ingress.timeout" not in cluster.bootstrap()
    assert cluster.hosts["m1"].facts.record.settings.scopes != stale.scopes


def test_a_file_that_cannot_be_written_fails_no_run(cluster):
    cluster.read_only = {"a1"}
    cluster.set("limits.nproc", 50000)
    assert "could not write /var/lib/mesosctl/settings.json on a1" in cluster.bootstrap()


def test_hosts_store_no_secret_and_no_local_path(cluster, monkeypatch):
    monkeypatch.setenv("PASSWORD", "hidden-1")
    cluster.set("ssh", {"user": "alice-hidden"})
    cluster.set("docker.logins", {"r.example": {"username": "deploy", "password": "env:PASSWORD"}})
    cluster.set("docker.settings", {"log-opts": {"splunk-token": "hidden-2", "splunk-url": "https://s/?k=hidden-3"}})
    cluster.bootstrap()

    stored = b"".join(msgspec.json.encode(host.facts.record.settings) for host in cluster.hosts.values()).decode()
    assert all(text in stored for text in ("env:PASSWORD", "splunk-token", "https://s/?***"))
    assert not any(text in stored for text in ("hidden", str(Path.cwd()), "http_credentials", "mesos.tls"))


def test_a_new_password_is_listed_as_changed_and_only_the_masters_have_the_key(cluster, monkeypatch):
    monkeypatch.setenv("PASSWORD", "hidden-1")
    cluster.set("docker.logins", {"r.example": {"username": "deploy", "password": "env:PASSWORD"}})
    cluster.bootstrap()
    keys = {name: host.facts.record.digest_key for name, host in cluster.hosts.items()}
    assert {name for name in keys if keys[name]} == {"m1", "m2", "m3"}

    monkeypatch.setenv("PASSWORD", "hidden-2")
    assert plan(cluster) == ["docker.logins.r.example.password changed (the value is hidden)"]
    cluster.bootstrap("--limit", "a1")
    assert plan(cluster) == ["docker.logins.r.example.password changed (the value is hidden) on a2"]

    digest = cluster.hosts["a1"].facts.record.settings.scopes["docker"]["docker.logins.r.example.password"].digest
    audit = cluster.bootstrap("-o", "json", command=["audit"])
    assert not any(text in audit for text in ("hidden-", keys["m1"], digest))


@pytest.mark.parametrize(
    ("days", "retention", "options", "code"),
    [(90, None, (), 4), (90, None, ("--accept", "metrics-retention"), 2), (90, 15, (), 2), (15, None, (), 2)],
)
def test_a_lost_retention_is_refused_unless_it_is_meant(cluster, days, retention, options, code):
    cluster.set("monitors", ["m1"])
    if retention:
        cluster.set("monitoring.retention", retention)
    change_facts(cluster, "m1", "record", metrics_days=days)
    said = cluster.bootstrap(*options, command=["plan"], expect=code)
    assert ("write `retention: 90`" in said) == (code == 4)


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("hosts.a1.flags.gc_disk_headroom", "10"),
        ("ingress.trusted_proxies", ["0.0.0.0/0"]),
        ("mesos.master.flags.firewall_rules", "{}"),
        ("mesos.agent.flags.isolation", "linux/seccomp"),
        ("mesos.agent.flags.executor_environment_variables", '{"SHARD": 1}'),
        ("docker.settings", {"log-opts": {"splunk-token": "env:TOKEN"}}),
        ("proxy", {"http": PROXY, "https": PROXY, "username": "alice", "password": "$PASSWORD"}),
    ],
)
def test_a_value_that_would_be_ignored_is_refused_only_where_it_is_applied(cluster, key, value):
    cluster.set(key, value)
    assert ": error: " in cluster.bootstrap(command=["validate"], expect=3)
    assert "[invalid-setting]" in cluster.bootstrap(expect=4)
    assert ": warning: " in cluster.bootstrap(command=["start-cluster", "--dry-run"])


@pytest.mark.parametrize(("present", "code"), [("/var/lib/mesos", 4), ("/tmp/mesos", 2)])
def test_a_directory_that_a_reboot_empties_is_given_to_no_further_agent(cluster, present, code):
    cluster.set("hosts.a1.work_dir", "/tmp/mesos")
    change_facts(cluster, "a1", "mesos", agent=ServiceConfiguration(flags={"work_dir": present}))
    assert ("[volatile-directory]" in cluster.bootstrap(command=["plan"], expect=code)) == (code == 4)


def test_a_rollback_is_not_held_up_by_the_inventory():
    assert "inventory" not in [check.name for check in gate.select_checks(rollback_steps({}, {}), revert=False)]


@pytest.mark.parametrize(
    ("action", "mode", "deletes"),
    [
        ("bootstrap", Mode(write=True), False),
        ("reset", Mode(write=False, revert=True), False),
        ("reset", Mode(write=True, revert=True), True),
        ("rollback", Mode(write=True), True),
        (ansible.ACTION, Mode(write=True), True),
    ],
)
def test_what_changes_a_host_without_its_settings_deletes_them(action, mode, deletes):
    lock = Lock(run="r", control_machine="m", seconds=9, owner="o", action=action)
    assert (f"rm -f {APPLIED_SETTINGS}" in compile_program([], mode, nonce="n", step_timeout=9, lock=lock)) == deletes


def test_the_advice_to_restart_says_which_apps_will_be_down(monkeypatch):
    volume = {"container": {"volumes": [{"persistent": {"size": 1}}]}}
    definitions = {
        "/db": volume,
        "/replicas": volume | {"instances": 3},
        "/single": {"upgradeStrategy": {"minimumHealthCapacity": 0}},
        "/web": {},
    }
    monkeypatch.setattr(proxy_processes, "find_outdated_apps", lambda *_: list(definitions))
    monkeypatch.setattr(proxy_processes.specs, "fetch_definitions", lambda *_: definitions)
    assert "down during their own turn: /db, /single\n" in proxy_processes.advise_on_restarts([], Mock())

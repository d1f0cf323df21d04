"""The defaults: who gets them, what overrides them, and what is left out."""

from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.facts.mesos import MesosFacts
from mesosctl.inspection.check.all_checks import run_all_checks
from mesosctl.inventory.defaults import DEFAULTS, Default
from mesosctl.inventory.effective import EffectiveSetting, list_effective_settings
from mesosctl.inventory.initial import generate_inventory, parse_given_hosts
from mesosctl.inventory.load import read_bytes
from mesosctl.inventory.yaml_text import format_flow
from mesosctl.model import Cluster, Role
from mesosctl.problems import Problem
from mesosctl.runtime.agent.containerizer.isolation import make_isolators
from mesosctl.runtime.docker.create import ContainerSettings, build_create_request
from mesosctl.runtime.flags.agent import AgentFlags
from mesosctl.runtime.flags.base import load
from mesosctl.runtime.protocol.basics import Parameter
from mesosctl.runtime.protocol.containers import CommandInfo, ContainerInfo
from mesosctl.tasks.marathon import configuration as marathon
from mesosctl.tasks.marathon.flags import build_marathon_flags
from mesosctl.tasks.mesos.flags import agent_flags, master_flags
from tests.helpers.toolkit.without_defaults import with_defaults_off

INITIAL = generate_inventory("c", parse_given_hosts(["10.0.0.1"]))
PLAIN = "name: c\nhosts: {h1: {address: 10.0.0.1, roles: [zookeeper, master, marathon, agent], zookeeper_id: 1}}\n"
AGENT = {"enforce_container_mem": "true", "task_log_size": "10MB", "task_log_files": "5", "image_retention": "7days"}
WITHOUT_LIMITS = "mesos: {quick_detection: null}\ntasks: {enforce_cpus: null, limit_swap: null}\n"
MARATHON = {
    "mesos_role": "marathon",
    "mesos_authentication_principal": "marathon",
    "enable_features": "task_killing,maintenance_mode",
}


def cluster_of(text: str) -> Cluster:
    loaded = read_bytes(text.encode(), Path("inventory.yaml"))
    assert loaded.cluster is not None, loaded.errors
    return loaded.cluster


def warnings_of(text: str) -> list[str]:
    return [each.message for each in read_bytes(text.encode(), Path("inventory.yaml"), require_secrets=False).warnings]


def effective(text: str) -> dict[str, EffectiveSetting]:
    loaded = read_bytes(text.encode(), Path("inventory.yaml"))
    assert loaded.cluster is not None, loaded.errors
    return {setting.key: setting for setting in list_effective_settings(loaded.cluster, loaded.positions)}


def suggestion(text: str) -> Problem:
    (result,) = (each for each in run_all_checks(cluster_of(text), {}, {}) if each.id == "defaults")
    return result


@pytest.mark.parametrize("text", [INITIAL, PLAIN, "masters: m\nagents: m\n"], ids=["init", "hosts", "lists"])
def test_every_form_of_inventory_sets_the_flags_of_agents_and_marathon(text: str) -> None:
    cluster = cluster_of(text)
    assert cluster.secure is ("secure: false" not in text)
    assert agent_flags(cluster, cluster.hosts[0]).items() >= AGENT.items()
    assert build_marathon_flags(cluster, cluster.hosts[0]).items() >= MARATHON.items()
    assert AGENT.keys() <= AgentFlags.declarations().keys()
    assert suggestion(text).severity == "ok"


def test_the_old_values_remove_those_flags() -> None:
    cluster = cluster_of(with_defaults_off(PLAIN))
    assert not AGENT.keys() & agent_flags(cluster, cluster.hosts[0]).keys()
    assert not MARATHON.keys() & build_marathon_flags(cluster, cluster.hosts[0]).keys()


@pytest.mark.parametrize(
    "default",
    [default for default in DEFAULTS if not default.key.startswith("mesos.authentication.")],  # it needs credentials
    ids=lambda default: default.key,
)
def test_a_default_is_what_writing_its_key_gives(default: Default) -> None:
    written = format_flow(default.value)
    for key in reversed(default.path[1:]):
        written = f"{{{key}: {written}}}"
    plain = PLAIN.replace("agent]", "agent, ingress]")
    implicit = effective(plain)[default.key]
    explicit = effective(f"{plain}{default.path[0]}: {written}\n")[default.key]
    assert (implicit.origin, explicit.origin, explicit.line) == ("default", "inventory", 3)
    assert implicit.value == explicit.value


def all_flags(cluster: Cluster) -> set[str]:
    host = cluster.hosts[0]
    return {*master_flags(cluster, host), *agent_flags(cluster, host), *build_marathon_flags(cluster, host)}


@pytest.mark.parametrize(
    ("distribution", "added"),
    [
        ("bundled", {"quick_agent_detection", "enforce_container_cpus", "limit_container_swap"}),
        ("clusterd", set()),
        ("preinstalled", set()),
    ],
)
def test_the_defaults_add_only_flags_that_the_programs_have(distribution: str, added: set[str]) -> None:
    plain = f"{PLAIN}distribution: {distribution}\n"
    opted_out = f"{WITHOUT_LIMITS}marathon: {{flags: {{enable_features: null}}}}\n"

    assert all_flags(cluster_of(plain)) ^ all_flags(cluster_of(plain + opted_out)) == {*added, "enable_features"}


def test_apache_gets_no_flag_for_settings_that_it_lacks() -> None:
    plain = f"{PLAIN}distribution: preinstalled\n"
    text = f"{plain}mesos: {{quick_detection: true}}\ndocker: {{live_restore: true}}\n"

    assert all_flags(cluster_of(text)) == all_flags(cluster_of(plain))
    assert [warning.partition(" has no effect")[0] for warning in warnings_of(text)] == [
        "`mesos.quick_detection`",
        "`docker.live_restore`",
    ]


def test_keys_and_timers_of_the_inventory_win_over_the_defaults() -> None:
    opted_out = "mesos: {quick_detection: false}\ntasks: {enforce_cpus: false, limit_swap: false}\n"
    assert all_flags(cluster_of(PLAIN + opted_out)) == all_flags(cluster_of(PLAIN + WITHOUT_LIMITS))

    cluster = cluster_of(f"{PLAIN}mesos: {{master: {{flags: {{agent_ping_timeout: 1mins}}}}}}\n")
    assert master_flags(cluster, cluster.hosts[0])["agent_ping_timeout"] == "1mins"


@pytest.mark.parametrize(
    ("present", "own", "has_features"),
    [("", "", True), ("apache", "", False), ("apache", "marathon: {flags: {enable_features: vips}}", True)],
)
def test_the_default_features_are_only_for_the_bundled_marathon(present: str, own: str, has_features: bool) -> None:
    cluster = cluster_of(f"{PLAIN}distribution: preinstalled\n{own}\n")
    facts = replace(make_typical_facts("debian"), mesos=MesosFacts(preinstalled_runtimes={"marathon": present}))

    start_script = marathon.resources(cluster, cluster.hosts[0], facts)[0]
    assert ("--enable_features" in start_script.content) is has_features


def test_explicit_keys_override_the_defaults_one_by_one() -> None:
    explicit = "secure: false\nhardening: {task_user: null}\nmarathon: {flags: {mesos_role: '*'}}\n"
    settings = effective(f"{PLAIN}{explicit}")
    assert [settings[key].value for key in ("secure", "hardening.task_user")] == [False, None]
    assert settings["hardening.group_users"].origin == "left-out"
    assert settings["marathon.flags.mesos_role"].value == "*"
    assert settings["marathon.flags.mesos_authentication_principal"].value == "marathon"


@pytest.mark.parametrize("distribution", ["clusterd", "preinstalled", "{packages: [mesos]}"])
def test_other_distributions_leave_out_what_they_lack_but_stay_secured(distribution: str) -> None:
    text = generate_inventory("c", parse_given_hosts(["10.0.0.1"]), secure=True) + f"distribution: {distribution}\n"
    cluster = cluster_of(text)
    assert warnings_of(text) == []
    assert not AGENT.keys() & agent_flags(cluster, cluster.hosts[0]).keys()
    assert not cluster.with_role(Role.INGRESS)
    assert cluster.mesos.tls
    assert cluster.mesos.authentication
    assert all(word in suggestion(text).text for word in ("left out", "names.enabled", "the role ingress"))


def test_explicit_settings_that_a_distribution_lacks_are_reported() -> None:
    text = "masters: m\nagents: a\ningress: [m]\ntasks: {log_size: 1MB}\ndistribution: clusterd\n"
    assert [problem.message for problem in read_bytes(text.encode(), Path("inventory.yaml")).problems] == [
        "`tasks` has no effect: only the bundled agent has these settings",
    ]
    turned_off = text.replace("1MB}", "0B, enforce_mem: false}\nvolume_retention: 0secs")
    assert not read_bytes(turned_off.encode(), Path("inventory.yaml")).problems


def test_the_defaults_set_no_second_principal_for_marathon() -> None:
    text = INITIAL + "mesos: {authentication: {credentials: {apps: env:A, ops: env:B}, marathon: apps, agents: null}}\n"
    assert warnings_of(text) == []
    flag = "marathon: {flags: {mesos_authentication_principal: marathon}}\n"
    assert warnings_of(text + flag) == ["Marathon would log in as `marathon` with the secret of `apps`"]


def test_the_effective_settings_include_a_key_whose_field_has_another_name() -> None:
    mail = "{to: [ops@example.com], from: alerts@example.com, server: 'smtp.example.com:587'}"
    settings = effective(f"masters: m\nmonitors: [m]\nmonitoring: {{alerts: {{mail: {mail}}}}}\n")
    assert settings["monitoring.alerts.mail.from"].value == "alerts@example.com"


def test_the_effective_settings_show_no_secret(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SECRET", "sesame")
    text = (
        "masters: m\nproxy: http://bob:sesame@proxy:8080\nssh: {password: sesame}\n"
        "docker: {logins: {docker.io: {username: bob, password: env:SECRET}}}\n"
        "marathon: {flags: {mesos_authentication_secret: env:SECRET, reporter_graphite: env:SECRET}}\n"
    )
    loaded = read_bytes(text.encode(), Path("inventory.yaml"))
    shown = str(list_effective_settings(loaded.cluster, loaded.positions))
    assert "env:SECRET" in shown
    for secret in ("sesame", loaded.cluster.vault.keystore, *loaded.cluster.vault.passwords.values()):
        assert secret not in shown


def test_an_agent_without_the_memory_controller_starts_with_a_warning(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    given = ["--master=127.0.0.1:1", f"--work_dir={tmp_path}", f"--cgroups_hierarchy={tmp_path}"]
    assert make_isolators(load(AgentFlags, [*given, "--enforce_container_mem"], {})[0])
    assert "The memory of tasks outside Docker is not limited" in caplog.text


@pytest.mark.parametrize(
    ("default", "parameters", "expected"),
    [
        ("json-file", {}, {"Type": "json-file", "Config": {"max-size": "9", "max-file": "2"}}),
        ("json-file", {"log-opt": "max-size=1g"}, {"Type": "json-file", "Config": {"max-size": "1g", "max-file": "2"}}),
        ("json-file", {"log-driver": "syslog"}, {"Type": "syslog"}),
        ("journald", {}, None),
        ("local", {"log-driver": "json-file"}, {"Type": "json-file", "Config": {"max-size": "9", "max-file": "2"}}),
    ],
)
def test_only_dockers_json_files_get_limits(default: str, parameters: dict[str, str], expected: object) -> None:
    options = {"max-size": "9", "max-file": "2"}
    place = ContainerSettings("", "c", "/s", "/s", "/w", 1, 32, log_driver=default, log_options=options)
    docker = ContainerInfo.DockerInfo(image="web", parameters=tuple(Parameter(*each) for each in parameters.items()))
    container = ContainerInfo(type=ContainerInfo.Type.DOCKER, docker=docker)
    assert build_create_request(place, container, CommandInfo(shell=False))["HostConfig"].get("LogConfig") == expected

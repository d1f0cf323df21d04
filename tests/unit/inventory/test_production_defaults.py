"""The edition of the defaults: who gets it, what overrides it, and what is left out."""

from __future__ import annotations

from pathlib import Path

import pytest

from mesosctl.inspection.check.all_checks import findings
from mesosctl.inventory.editions import EDITIONS, Default
from mesosctl.inventory.effective import EffectiveSetting, effective_settings
from mesosctl.inventory.initial import initial, targets
from mesosctl.inventory.load import read_bytes
from mesosctl.inventory.yaml_text import flow
from mesosctl.model import Cluster, Role
from mesosctl.problems import Problem
from mesosctl.runtime.agent.containerizer.isolation import isolators
from mesosctl.runtime.docker.create import ContainerPlace, create_request
from mesosctl.runtime.flags.agent import AgentFlags
from mesosctl.runtime.flags.base import load
from mesosctl.runtime.protocol.basics import Parameter
from mesosctl.runtime.protocol.containers import CommandInfo, ContainerInfo
from mesosctl.tasks.marathon.configuration import marathon_flags
from mesosctl.tasks.mesos.configuration import agent_flags

INITIAL = initial("c", targets(["10.0.0.1"]))
PLAIN = "name: c\nhosts: {h1: {address: 10.0.0.1, roles: [zookeeper, master, marathon, agent], zookeeper_id: 1}}\n"
AGENT = {"enforce_container_mem": "true", "task_log_size": "10MB", "task_log_files": "5", "image_retention": "7days"}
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
    return {setting.key: setting for setting in effective_settings(loaded.cluster, loaded.lines)}


def suggestion(text: str) -> Problem:
    (result,) = (each for each in findings(cluster_of(text), {}, {}) if each.id == "defaults")
    return result


def test_init_sets_the_flags_of_agents_and_marathon() -> None:
    cluster = cluster_of(INITIAL)
    assert agent_flags(cluster, cluster.hosts[0]).items() >= AGENT.items()
    assert marathon_flags(cluster, cluster.hosts[0]).items() >= MARATHON.items()
    assert AGENT.keys() <= AgentFlags.declarations().keys()
    assert suggestion(INITIAL).severity == "ok"


def test_an_existing_inventory_keeps_its_flags_and_check_suggests_the_edition() -> None:
    cluster = cluster_of(PLAIN)
    assert not AGENT.keys() & agent_flags(cluster, cluster.hosts[0]).keys()
    assert not MARATHON.keys() & marathon_flags(cluster, cluster.hosts[0]).keys()
    result = suggestion(PLAIN + "tasks: {log_size: 0B}\n")
    assert result.severity == "warning"
    assert result.fix.startswith("run mesosctl secure, then add `defaults: 1`")
    assert "tasks.enforce_mem" in result.text
    assert "tasks.log_size" not in result.text
    assert "ingress" not in result.text, "it has none"


@pytest.mark.parametrize("default", EDITIONS[1], ids=lambda default: default.key)
def test_a_default_is_what_writing_its_key_gives(default: Default) -> None:
    written = flow(default.value)
    for key in reversed(default.path[1:]):
        written = f"{{{key}: {written}}}"
    plain = PLAIN.replace("agent]", "agent, ingress]")
    implicit = effective(f"{plain}defaults: 1\n")[default.key]
    explicit = effective(f"{plain}defaults: 1\n{default.path[0]}: {written}\n")[default.key]
    assert (implicit.origin, explicit.origin, explicit.line) == ("edition", "inventory", 4)
    assert implicit.value == explicit.value


def test_explicit_keys_override_the_edition_one_by_one() -> None:
    explicit = "secure: false\nhardening: {task_user: null}\nmarathon: {flags: {mesos_role: '*'}}\n"
    settings = effective(f"{PLAIN}defaults: 1\n{explicit}")
    assert [settings[key].value for key in ("secure", "hardening.task_user")] == [False, None]
    assert settings["hardening.group_users"].origin == "left-out"
    assert settings["marathon.flags.mesos_role"].value == "*"
    assert settings["marathon.flags.mesos_authentication_principal"].value == "marathon"


@pytest.mark.parametrize("distribution", ["clusterd", "preinstalled", "{packages: [mesos]}"])
def test_other_distributions_leave_out_what_they_lack_but_stay_secured(distribution: str) -> None:
    text = initial("c", targets(["10.0.0.1"]), secure=True) + f"distribution: {distribution}\n"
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


def test_the_edition_does_not_set_a_second_principal_for_marathon() -> None:
    text = INITIAL + "mesos: {authentication: {credentials: {apps: env:A, ops: env:B}, marathon: apps}}\n"
    assert warnings_of(text) == []
    flag = "marathon: {flags: {mesos_authentication_principal: marathon}}\n"
    assert warnings_of(text + flag) == ["Marathon would log in as `marathon` with the secret of `apps`"]


def test_the_effective_settings_show_no_secret(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SECRET", "sesame")
    text = (
        "masters: m\nproxy: http://bob:sesame@proxy:8080\nssh: {password: sesame}\n"
        "docker: {logins: {docker.io: {username: bob, password: env:SECRET}}}\n"
        "marathon: {flags: {mesos_authentication_secret: env:SECRET, reporter_graphite: env:SECRET}}\n"
    )
    loaded = read_bytes(text.encode(), Path("inventory.yaml"))
    shown = str(effective_settings(loaded.cluster, loaded.lines))
    assert "env:SECRET" in shown
    for secret in ("sesame", loaded.cluster.vault.keystore, *loaded.cluster.vault.passwords.values()):
        assert secret not in shown


def test_an_agent_without_the_memory_controller_starts_with_a_warning(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    given = ["--master=127.0.0.1:1", f"--work_dir={tmp_path}", f"--cgroups_hierarchy={tmp_path}"]
    assert isolators(load(AgentFlags, [*given, "--enforce_container_mem"], {})[0])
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
    place = ContainerPlace("", "c", "/s", "/s", "/w", 1, 32, log_driver=default, log_options=options)
    docker = ContainerInfo.DockerInfo(image="web", parameters=tuple(Parameter(*each) for each in parameters.items()))
    container = ContainerInfo(type=ContainerInfo.Type.DOCKER, docker=docker)
    assert create_request(place, container, CommandInfo(shell=False))["HostConfig"].get("LogConfig") == expected

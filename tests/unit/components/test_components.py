"""Every component is complete: what a new one lacks is named here."""

import functools
import importlib.util
import json
import re
from dataclasses import replace
from pathlib import Path

import pytest
import yaml

import mesosctl
from mesosctl import tasks
from mesosctl.facts import make_typical_facts
from mesosctl.inventory.load import read_bytes
from mesosctl.model import LISTED_ROLES, Role
from mesosctl.resources.types import Directory, File, FileReverted, Service, ServiceRemoved
from mesosctl.tasks import components, ports
from mesosctl.tasks.common import runtime_programs
from mesosctl.tasks.components import COMPONENTS
from mesosctl.tasks.mesos import logins
from mesosctl.tasks.system import needrestart

ROOT = Path(mesosctl.__file__).parents[1]
FACTS = make_typical_facts("debian")
PROGRAMS = {program.role: program for program in runtime_programs.ALL}
WITH_PROGRAM = [component for component in COMPONENTS if component.role in PROGRAMS]
WITH_LOGIN = [component for component in WITH_PROGRAM if PROGRAMS[component.role].login]


def for_all(chosen):
    return pytest.mark.parametrize("component", chosen, ids=lambda component: component.role)


def loaded(**settings):
    """An inventory whose one host has every component."""
    hosts = {"h1": {"address": "10.0.0.1", "zookeeper_id": 1, "roles": LISTED_ROLES}}
    document = {"name": "components", "hosts": hosts, **settings}
    document["names"] = {"enabled": True, **document.get("names", {})}
    return read_bytes(json.dumps(document).encode(), Path("inventory.yaml"))


@pytest.fixture(scope="module")
def cluster():
    return loaded().cluster


def resources(names, cluster, host, facts=FACTS):
    return [resource for name in names for resource in tasks.module_of(name).resources(cluster, host, facts)]


def unit_path(component):
    return f"/etc/systemd/system/{component.service}.service"


def test_every_role_has_a_component():
    assert sorted(component.role for component in COMPONENTS) == sorted(Role)


def test_services_start_in_the_order_of_the_stages():
    stages = [component.stage for component in COMPONENTS]
    assert stages == [stage.name for stage in tasks.STAGES if stage.name in stages]


def test_every_program_of_the_runtime_belongs_to_one_component():
    assert sorted(PROGRAMS[component.role].path for component in WITH_PROGRAM) == sorted(
        program.path for program in runtime_programs.ALL
    )


@for_all(COMPONENTS)
class TestComponent:
    def test_its_stage_runs_its_service(self, component, cluster):
        in_stage = tasks.resources_of(tasks.get_stage(component.stage), cluster, cluster.hosts[0], FACTS)
        assert component.service in [resource.name for resource in in_stage if isinstance(resource, Service)]

    def test_the_node_exporter_watches_its_unit(self, component, cluster):
        monitoring = tasks.resources_of(tasks.get_stage("monitoring"), cluster, cluster.hosts[0], FACTS)
        files = [resource for resource in monitoring if isinstance(resource, File)]
        (unit,) = [file for file in files if file.path.endswith("/mesos-node-exporter.service")]
        watched = re.search(r"unit-include=(\S+)", unit.content)[1]
        assert re.fullmatch(watched, f"{component.service}.service")

    def test_its_first_port_is_that_of_its_service(self, component, cluster):
        assert all(port.program == component.service for port in ports.list_role_ports(cluster, component.role)[:1])

    def test_needrestart_leaves_it_alone_unless_it_may_restart(self, component, cluster):
        [file] = needrestart.resources(cluster, cluster.hosts[0], replace(FACTS, needrestart=True))
        patterns = re.findall(r"qr\((.*)\)\}", file.content)
        is_exempt = any(re.search(pattern, f"{component.service}.service") for pattern in patterns)
        assert is_exempt is not component.may_restart_unattended

    def test_its_folders_must_not_belong_to_the_system(self, component, cluster):
        """The keys are listed in `mesosctl.inventory.checks`, which imports no component."""
        host = cluster.hosts[0]
        folders = component.folders(cluster, host).all
        everything = resources(tasks.COMPONENT_NAMES, cluster, host)
        keys = {item.key for item in everything if isinstance(item, Directory) and item.path in folders and item.key}
        assert keys
        for key in keys:
            setting = functools.reduce(lambda value, name: {name: value}, reversed(key.split(".")), "/proc")
            assert "/proc belongs to the operating system" in [error.message for error in loaded(**setting).errors], key

    def test_it_has_acceptance_checks(self, component):
        suite = ROOT / "mesosctl" / "verify" / "suite"
        assert any(f"Role.{component.role.name}" in path.read_text() for path in suite.glob("test_*.py"))

    def test_keys_in_the_status_document_are_its_own(self, component):
        others = [other.probe for other in COMPONENTS if other is not component]
        assert component.probe.key not in [other.key for other in others]
        assert component.probe.summary_key not in [other.summary_key for other in others if other.summary_key]


@for_all(WITH_PROGRAM)
def test_a_program_exists_and_has_the_service_of_its_component(component):
    program = PROGRAMS[component.role]
    assert program.service == component.service
    assert importlib.util.find_spec(f"{program.module}.__main__")


@for_all(WITH_LOGIN)
def test_a_login_is_on_its_host_and_known_to_marathon_and_no_user_can_take_it(component, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    secured = loaded(secure=True).cluster
    host, login = secured.hosts[0], PROGRAMS[component.role].login
    name = login.name_on(host)
    in_stage = tasks.resources_of(tasks.get_stage(component.stage), secured, host, FACTS)
    credential = f"{name}:{secured.vault.derive_passwords(name)[0]}"
    assert any(credential in file.content for file in in_stage if isinstance(file, File) and file.secret)

    [of_marathon] = [file for file in logins.resources(secured, host, FACTS) if "marathon" in file.path]
    assert f'"{name}"' in of_marathon.content
    assert logins.is_reserved(secured, name)


@for_all([component for component in COMPONENTS if component.removal_modules])
def test_a_host_that_loses_all_roles_loses_the_service_and_its_unit(component, cluster):
    before = resources(tasks.COMPONENT_NAMES, cluster, cluster.hosts[0])
    paths = frozenset(resource.path for resource in before if isinstance(resource, File | Directory))
    facts = replace(
        FACTS,
        enabled=frozenset({component.service}),
        ownership=replace(FACTS.ownership, paths=paths),
        zookeeper=replace(FACTS.zookeeper, ours=True),
    )
    host = replace(cluster.hosts[0], roles=frozenset())
    removal = resources(component.removal_modules, cluster, host, facts)
    assert component.service in [resource.name for resource in removal if isinstance(resource, ServiceRemoved)]
    assert unit_path(component) in [resource.path for resource in removal if isinstance(resource, FileReverted)]


@pytest.mark.parametrize(
    ("roles", "modules"),
    [
        ((), ["zookeeper", "mesos", "mesos_service", "task_ports", "marathon", "ingress_service", "names_service"]),
        ((Role.MASTER,), ["zookeeper", "task_ports", "marathon", "ingress_service", "names_service"]),
        ((Role.AGENT, Role.MARATHON), ["zookeeper", "ingress_service"]),
        (LISTED_ROLES, []),
    ],
)
def test_ansible_removes_only_what_no_role_of_the_host_has_applied(cluster, roles, modules):
    assert components.list_removal_modules(replace(cluster.hosts[0], roles=frozenset(roles))) == modules


@for_all(COMPONENTS)
class TestAnsibleRole:
    @staticmethod
    def steps(component):
        steps = yaml.safe_load((ROOT / "roles" / component.group / "tasks" / "main.yml").read_text())
        # The limits of frameworks are set through the masters' API, so they follow the masters' stage.
        return [step for step in steps if step.get("mesosctl_chapters", {}).get("chapters") != ["quotas"]]

    def modules(self, component):
        lists = (
            step["vars"]["common_chapters"] if "vars" in step else step["mesosctl_chapters"]["chapters"]
            for step in self.steps(component)
        )
        return [name for names in lists for name in names]

    def test_it_is_complete(self, component):
        folder = ROOT / "roles" / component.group
        assert {path.name for path in folder.iterdir()} >= {"README.md", "defaults", "meta", "molecule", "tasks"}

    @pytest.mark.parametrize("page", ["docs/ansible.md", "roles/README.md"])
    def test_its_group_is_documented(self, component, page):
        assert f"`{component.group}`" in (ROOT / page).read_text()

    def test_it_applies_modules_in_the_order_of_bootstrap_and_ends_with_its_stage(self, component):
        modules, of_stage = self.modules(component), list(tasks.get_stage(component.stage).components)
        assert modules == [name for name in tasks.COMPONENT_NAMES if name in modules]
        assert modules[-len(of_stage) :] == of_stage

    def test_it_installs_what_the_service_needs(self, component, cluster):
        modules = self.modules(component)
        assert {"tools", "identity", *component.removal_modules} <= set(modules)
        assert ("mesos_package" in modules) is (component.role in PROGRAMS)
        files = [resource for resource in resources(modules, cluster, cluster.hosts[0]) if isinstance(resource, File)]
        assert unit_path(component) in [file.path for file in files]

    def test_it_restarts_in_the_same_turns_as_bootstrap(self, component):
        stage, variables = tasks.get_stage(component.stage), self.steps(component)[-1].get("vars", {})
        one_at_a_time = stage.quorum_role or stage.rolling_role
        assert variables.get("common_stage") == (stage.name if one_at_a_time or stage.canary else None)

    def test_it_is_removed_by_a_last_play_or_applied_to_every_host(self, component):
        plays = yaml.safe_load((ROOT / "roles" / "site.yml").read_text())
        [play] = [play for play in plays if component.group in [role["role"] for role in play.get("roles", [])]]
        assert component.removal_modules or "groups.mesosctl_members" in play["hosts"]

"""Every component is complete: what a new one lacks is named here."""

from pathlib import Path

import pytest

import mesosctl
from mesosctl import tasks
from mesosctl.inventory.load import read_bytes
from mesosctl.model import Role
from mesosctl.tasks import ports
from mesosctl.tasks.components import COMPONENTS

ROOT = Path(mesosctl.__file__).parents[1]


def test_every_role_has_a_component():
    assert sorted(component.role for component in COMPONENTS) == sorted(Role)


@pytest.mark.parametrize("component", COMPONENTS, ids=lambda component: component.role)
class TestComponent:
    def test_its_stage_starts_its_service(self, component):
        assert tasks.stage(component.stage).components

    def test_services_start_in_the_order_of_the_stages(self, component):
        order = [stage.name for stage in tasks.STAGES]
        earlier = COMPONENTS[: COMPONENTS.index(component)]
        assert all(order.index(other.stage) < order.index(component.stage) for other in earlier)

    def test_its_first_port_is_that_of_its_service(self, component):
        inventory = b"{name: c, hosts: {h1: {roles: [zookeeper, master]}}}"
        own = ports.of_role(read_bytes(inventory, Path("inventory.yaml")).cluster, component.role)
        assert [port.program for port in own[:1]] == [component.service] * (component.role is not Role.NAMES)

    def test_it_has_an_ansible_role(self, component):
        folder = ROOT / "roles" / component.group
        assert {path.name for path in folder.iterdir()} >= {"README.md", "defaults", "meta", "molecule", "tasks"}
        assert f"role: {component.group}" in (ROOT / "roles" / "site.yml").read_text()

    @pytest.mark.parametrize("page", ["docs/ansible.md", "roles/README.md"])
    def test_its_ansible_group_is_documented(self, component, page):
        assert f"`{component.group}`" in (ROOT / page).read_text()

    def test_it_has_acceptance_checks(self, component):
        suite = ROOT / "mesosctl" / "verify" / "suite"
        assert any(f"Role.{component.role.name}" in path.read_text() for path in suite.glob("test_*.py"))

    def test_keys_in_the_status_document_are_its_own(self, component):
        others = [other.probe for other in COMPONENTS if other is not component]
        assert component.probe.key not in [other.key for other in others]
        assert component.probe.summary_key not in [other.summary_key for other in others if other.summary_key]

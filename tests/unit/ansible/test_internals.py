"""Ansible's private parts are used in one module, and a change to them is explained to the user."""

import ast
import re
import sys
from pathlib import Path

import pytest

from mesosctl.ansible.versions import NEWEST_TESTED, IncompatibleAnsibleError
from tests.cluster.playbooks import ROLES, run
from tests.helpers.repository.imports import imports_of
from tests.helpers.tiers import needs

ROOT = ROLES.parent
INTERNALS = ROOT / "mesosctl/ansible/internals.py"
PUBLIC_IMPORTS = ("ansible.errors.", "ansible.plugins.action.ActionBase")


def find_private_attributes(source):
    """Return the uses of attributes with a leading underscore that the module does not define itself."""
    nodes = list(ast.walk(ast.parse(source)))
    attributes = [node for node in nodes if isinstance(node, ast.Attribute) and re.match("_[^_]", node.attr)]

    defined = {node.name for node in nodes if isinstance(node, ast.FunctionDef)}
    for node in attributes:
        if isinstance(node.ctx, ast.Store) and ast.unparse(node.value) == "self":
            defined.add(node.attr)
    return [ast.unparse(node) for node in attributes if node.attr not in defined or ast.unparse(node.value) != "self"]


def test_the_search_finds_inherited_and_foreign_private_attributes():
    source = "self._own = action._task; self._own.close(); self._templar.template(text); executor._own = None"
    assert sorted(find_private_attributes(source)) == ["action._task", "executor._own", "self._templar"]


def test_only_one_module_uses_private_parts_of_ansible():
    folders = ("mesosctl/ansible", "plugins/action", "roles/common/action_plugins")
    private_uses = {}
    for path in (path for folder in folders for path in (ROOT / folder).rglob("*.py")):
        from_ansible = [name for name in imports_of(path) if name.partition(".")[0] == "ansible"]
        private_imports = [name for name in from_ansible if not name.startswith(PUBLIC_IMPORTS)]
        if uses := private_imports + find_private_attributes(path.read_text()):
            private_uses[path] = uses

    assert private_uses.pop(INTERNALS)
    assert private_uses == {}


def test_every_function_of_that_module_reports_an_incompatible_release():
    functions = [node for node in ast.parse(INTERNALS.read_text()).body if isinstance(node, ast.FunctionDef)]
    unguarded = [node.name for node in functions if "_private_call()" not in map(ast.unparse, node.decorator_list)]
    assert unguarded == ["_private_call"]


def test_the_message_and_the_manual_name_the_version_that_ci_tests():
    (pin,) = re.findall(r"^ansible-core==(\S+)$", (ROOT / "constraints.txt").read_text(), re.MULTILINE)
    message = str(IncompatibleAnsibleError("9.0.0", "a reason"))

    assert f"tested with ansible-core up to {pin}." in message
    assert f"-m pip install --upgrade 'ansible-core<={pin}'" in message
    assert re.findall(r"ansible-core<=([\d.]+)", (ROOT / "docs/ansible.md").read_text()) == [pin]


class ActionThatRaises:
    def __init__(self, error):
        self.error = error

    def _low_level_execute_command(self, command, in_data):
        raise self.error


@pytest.mark.needs(needs.ANSIBLE)
def test_a_failure_of_the_host_is_not_blamed_on_the_release():
    from ansible.errors import AnsibleConnectionFailure

    from mesosctl.ansible import internals

    with pytest.raises(AnsibleConnectionFailure):
        internals.run_command(ActionThatRaises(AnsibleConnectionFailure("no route to host")), "true")


@pytest.mark.needs(needs.ANSIBLE)
def test_an_unexpected_exception_is_reported_without_its_values():
    from mesosctl.ansible import internals

    with pytest.raises(IncompatibleAnsibleError, match=r"failed \(ValueError\)") as raised:
        internals.run_command(ActionThatRaises(ValueError("s3cret")), "true")
    assert "s3cret" not in str(raised.value)


PLAYBOOK_WITH_A_CHANGED_EXECUTOR = """
from ansible.cli.playbook import main
from ansible.executor.task_executor import TaskExecutor

# Ansible's own executor keeps working, as it would in a new release.
TaskExecutor.__init_subclass__ = classmethod(lambda subclass: setattr(subclass, "_get_connection", lambda self: None))
main()
"""


@pytest.mark.needs(needs.ANSIBLE)
def test_a_playbook_names_the_tested_release_if_a_private_call_fails(tmp_path: Path):
    (tmp_path / "hosts").write_text(
        "[zookeeper]\nh1\n[mesos_master]\nh1\n[mesos_agent]\nh1\n"
        "[all:vars]\nansible_host=127.0.0.1\nansible_connection=local\nmesosctl_cluster={'name': 'trial'}\n"
    )
    command = [sys.executable, "-c", PLAYBOOK_WITH_A_CHANGED_EXECUTOR, "--check", "-i", "hosts", ROLES / "site.yml"]

    screen = run(command, tmp_path, {"HOME": str(tmp_path)}, works=False)

    assert re.search(r"a call to an internal interface of ansible-core [\d.]+ failed \(TypeError: ", screen), screen
    assert f"pip install --upgrade 'ansible-core<={NEWEST_TESTED}'" in screen
    assert "Traceback" not in screen

"""The advice for an inventory of Ansible: it carries over each variable, or lists it as left out."""

from pathlib import Path

import pytest

from mesosctl.errors import ExitCode
from tests.unit.cli.command_line import run

INI = """\
# lab
[all:vars]
ansible_user = ubuntu
ansible_password=hunter2

[mesos_masters]
m1 ansible_host=10.0.0.1 ansible_ssh_user=ops zoo_id=3  # was=here

[slaves:children]
rack

[slaves:vars]
ansible_port=2200
port=8080

[rack]
node[01:20]
big:2222

[rack:vars]
ansible_port=2201

[edge]
e1
"""
YAML = """\
all:
  vars: {ansible_user: ubuntu, ansible_password: hunter2}
  hosts:
    m1: {ansible_host: 10.0.0.1, ansible_ssh_user: ops, zoo_id: 3}
  children:
    mesos_masters:
      hosts: {m1: }
    slaves:
      vars: {ansible_port: 2200, port: [8080]}
      children:
        rack:
          vars: {ansible_port: 2201}
          hosts:
            node[01:20]:
            big:2222:
    edge:
      hosts: {e1: }
"""


def validate(tmp_path: Path, text: str, code: ExitCode = ExitCode.INVALID_INVENTORY) -> str:
    (tmp_path / "hosts").write_text(text)
    done = run("validate", str(tmp_path / "hosts"))
    assert done.returncode == code, done.stderr
    return " ".join(done.stderr.split())


@pytest.mark.parametrize("text", [INI, YAML], ids=["ini", "yaml"])
def test_logins_are_carried_over_and_other_variables_are_listed(tmp_path, text):
    told = validate(tmp_path, text)
    lists = ["masters: [m1=ops@10.0.0.1]", 'agents: ["ubuntu@node[01:20]:2201", ubuntu@big:2222]']
    assert "this is an inventory of Ansible" in told
    assert ", ".join(f"`{line}`" for line in lists) in told
    assert "add the hosts of [edge] (ubuntu@e1) to" in told
    assert "left out: ansible_password, port, zoo_id;" in told
    assert "init --from" in told
    assert "hunter2" not in told

    validate(tmp_path, "\n".join(lists), ExitCode.OK)


def test_a_template_is_left_out(tmp_path):
    told = validate(tmp_path, '[masters]\nm1 ansible_user="{{ admin }}" ansible_port=ssh\n')
    assert "`masters: [m1]`; these variables are left out: ansible_port, ansible_user;" in told


def test_folders_of_variables_are_named_as_left_out(tmp_path):
    (tmp_path / "host_vars").mkdir()
    assert "all of host_vars/ is left out" in validate(tmp_path, "[masters]\nm1\n")


def test_a_file_may_begin_with_a_host_whose_password_is_not_shown(tmp_path):
    told = validate(tmp_path, "jump ansible_password=hunter2\n[masters]\nm_1 ansible_host=10.0.0.1\n")
    assert "`masters: [m-1=10.0.0.1]`; add the hosts of [ungrouped] (jump)" in told
    assert "hunter2" not in told


def test_groups_may_contain_each_other(tmp_path):
    assert "`masters: [m1]`;" in validate(tmp_path, "[masters:children]\na\n[a:children]\nmasters\n[a]\nm1\n")


def test_an_inventory_with_a_misplaced_section_is_not_taken_for_ansible(tmp_path):
    assert "Ansible" not in validate(tmp_path, "masters: [m1]\ningress: {hosts: {m1: }}\n")

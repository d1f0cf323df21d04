"""The cluster's SSH keys, with several operators: each has a key of their own, the nodes' key is shared."""

from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.errors import UsageError
from mesosctl.facts import Facts, make_typical_facts
from mesosctl.facts.ssh import SshFacts
from mesosctl.model import Cluster, Secret
from mesosctl.model.state import ClusterState
from mesosctl.model.user_account import USUAL_ROOT, UserAccount
from mesosctl.operations.parts import key_files as keys
from mesosctl.resources.types import Block, Command
from mesosctl.tasks.ssh import keys as ssh_keys
from tests.unit.security.key_owners import COLLEAGUE, HOST, host_with, operator


def blocks(cluster: Cluster, facts: Facts) -> dict[str, Block]:
    found = ssh_keys.resources(cluster, HOST, facts)
    return {item.id: item for item in found if isinstance(item, Block)}


def test_bootstrap_keeps_the_keys_of_other_operators(tmp_path: Path) -> None:
    anna = operator(tmp_path)
    block = blocks(anna, host_with(None, COLLEAGUE))["block operator in /root/.ssh/authorized_keys"]
    assert block.content.splitlines() == [COLLEAGUE, anna.keys.operator_public]


def test_two_operators_alternate_without_changes(tmp_path: Path) -> None:
    anna, bea = operator(tmp_path / "anna"), operator(tmp_path / "bea")
    both = (bea.keys.operator_public, anna.keys.operator_public)
    name = "block operator in /root/.ssh/authorized_keys"
    assert blocks(anna, host_with(None, *both))[name] == blocks(bea, host_with(None, *both))[name]


def test_rotation_removes_the_replaced_key_and_no_other(tmp_path: Path) -> None:
    anna = operator(tmp_path)
    old = anna.keys.operator_public
    keys.stage_rotation(anna)
    rotated = replace(anna, keys=keys.adopt_staged_keys(anna))
    for cluster in (rotated, replace(rotated, keys=keys.read_keys(rotated))):  # also in every later run
        block = blocks(cluster, host_with(None, old, COLLEAGUE))["block operator in /root/.ssh/authorized_keys"]
        assert block.content.splitlines() == [COLLEAGUE, rotated.keys.operator_public]


def test_a_new_control_machine_takes_the_nodes_key_from_the_masters(tmp_path: Path) -> None:
    anna, bea = operator(tmp_path / "anna"), operator(tmp_path / "bea")
    seen = keys.merge_keys_from_hosts(bea, {"m1": host_with(anna)}, store=False)
    assert seen.node_public == anna.keys.node_public
    assert keys.read_keys(bea) == bea.keys, "a plan writes nothing"
    keys.merge_keys_from_hosts(bea, {"m1": host_with(anna)}, store=True)
    stored = keys.read_keys(bea)
    assert (stored.node_public, stored.operator_public) == (anna.keys.node_public, bea.keys.operator_public)
    assert stored.node_private
    assert anna.keys.node_private
    assert stored.node_private.reveal() == anna.keys.node_private.reveal()


def test_the_control_machines_own_nodes_key_counts_if_a_master_has_it(tmp_path: Path) -> None:
    anna, bea = operator(tmp_path / "anna"), operator(tmp_path / "bea")
    own = replace(make_typical_facts("debian"), ssh=SshFacts(has_node_key=True))
    assert keys.merge_keys_from_hosts(bea, {"m1": host_with(anna), "m2": own}, store=True) == bea.keys


def test_a_replaced_nodes_key_never_comes_back(tmp_path: Path) -> None:
    anna = operator(tmp_path)
    keys.stage_rotation(anna)
    rotated = replace(anna, keys=keys.adopt_staged_keys(anna))
    assert keys.merge_keys_from_hosts(rotated, {"m1": host_with(anna)}, store=True) == rotated.keys


def test_a_rotation_replaces_the_nodes_key_of_another_control_machine(tmp_path: Path) -> None:
    anna, bea = operator(tmp_path / "anna"), operator(tmp_path / "bea")
    staged = replace(bea, keys=keys.stage_rotation(bea))
    during = keys.merge_keys_from_hosts(staged, {"m1": host_with(anna)}, store=True).node_public.splitlines()
    assert during[0] == anna.keys.node_public
    assert len(during) == 2
    after = keys.adopt_staged_keys(bea)
    assert after.node_public == during[1]
    assert ssh_keys.extract_key(anna.keys.node_public) in after.replaced


def test_revocation_keeps_other_operators(tmp_path: Path) -> None:
    anna = operator(tmp_path)
    revoked = replace(anna, keys=keys.mark_all_replaced(anna))
    found = blocks(revoked, host_with(anna, anna.keys.operator_public, COLLEAGUE))
    assert found["block operator in /root/.ssh/authorized_keys"].content == f"{COLLEAGUE}\n"
    assert found["block nodes in /root/.ssh/authorized_keys"].content == ""


def test_another_operator_can_be_revoked(tmp_path: Path) -> None:
    anna = operator(tmp_path)
    without = replace(anna, keys=keys.revoke_operator(anna, f'from="192.0.2.0/24" {COLLEAGUE}'))
    block = blocks(without, host_with(None, COLLEAGUE))["block operator in /root/.ssh/authorized_keys"]
    assert block.content.strip() == anna.keys.operator_public
    for wrong in ("bea", anna.keys.operator_public):
        with pytest.raises(UsageError):
            keys.revoke_operator(anna, wrong)


def test_invalid_keys_on_a_master_are_ignored(tmp_path: Path) -> None:
    anna = operator(tmp_path)
    facts = replace(
        make_typical_facts("debian"), ssh=SshFacts(has_node_key=True, node_key=Secret("the masters", "garbage"))
    )
    assert keys.merge_keys_from_hosts(anna, {"m1": facts}, store=True) == anna.keys


@pytest.mark.parametrize(
    ("path", "mode", "owner"),
    [("/root/.ssh/authorized_keys2", "0600", "root"), ("/etc/ssh/keys/root", "0644", "root")],
)
def test_keys_go_where_sshd_reads_them(path: str, mode: str, owner: str, tmp_path: Path) -> None:
    found = blocks(operator(tmp_path), host_with(authorized_keys={"root": path}))
    block = found[f"block operator in {path}"]
    assert (block.mode, block.owner) == (mode, owner)
    assert found["block operator in /root/.ssh/authorized_keys"].content == "", "sshd does not read that"


def test_the_operators_key_is_for_whoever_logged_in(tmp_path: Path) -> None:
    """~/.ssh/config may name another user than the inventory."""
    ops = UserAccount(name="ops", uid=1000, gid=100, home="/home/ops")
    facts = replace(make_typical_facts("debian"), ssh=SshFacts(login="ops"), accounts={"root": USUAL_ROOT, "ops": ops})
    found = blocks(operator(tmp_path), facts)
    assert "block operator in /home/ops/.ssh/authorized_keys" in found
    assert "block operator in /root/.ssh/authorized_keys" not in found


def test_a_key_found_in_two_files_is_listed_once() -> None:
    own = "ssh-ed25519 AAAAown mesosctl-c1"
    assert (
        ssh_keys.merge_operator_keys((COLLEAGUE, f"{own} anna@desk", COLLEAGUE), own, "")
        == f"{COLLEAGUE}\n{own} anna@desk"
    )


def test_says_so_if_sshd_reads_no_keys(tmp_path: Path) -> None:
    found = ssh_keys.resources(operator(tmp_path), HOST, host_with(authorized_keys={"root": "none"}))
    [operators, nodes] = [item for item in found if isinstance(item, Command)]
    assert "note: sshd reads no keys of root" in operators.check
    assert operators.id != nodes.id


def test_state_of_an_earlier_release_opens(tmp_path: Path) -> None:
    anna = operator(tmp_path)
    assert not ClusterState(tmp_path).replaced_keys.exists()
    assert keys.ensure_keys(anna) == anna.keys


@pytest.mark.parametrize(
    "line",
    [
        "ssh-ed25519 AAAAreal ssh-rsa AAAAcomment",
        'command="echo \\" ssh-rsa AAAAquoted x",no-pty ssh-ed25519 AAAAreal',
        "  restrict\tssh-ed25519\tAAAAreal\r",
    ],
)
def test_the_key_of_a_line_is_the_one_that_sshd_reads(line: str) -> None:
    assert ssh_keys.extract_key(line) == "ssh-ed25519 AAAAreal"


def test_a_machine_with_a_replaced_nodes_key_does_not_install_it(tmp_path: Path) -> None:
    anna = operator(tmp_path)
    behind = replace(anna, keys=replace(anna.keys, replaced=anna.keys.node_public))
    assert "block nodes in /root/.ssh/authorized_keys" not in blocks(behind, host_with())

"""A control machine without the cluster's current secrets: it says so, writes nothing, and can get them back."""

import itertools
import json
from pathlib import Path

import pytest

from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.status import status
from mesosctl.model import Role
from mesosctl.operations.access import secure
from mesosctl.security import vault
from mesosctl.tasks import identity
from mesosctl.tasks.safety_checks.authority import check_machine_is_current
from tests.helpers.toolkit import fake_hosts
from tests.helpers.toolkit.refusing_checks import assert_each_check_stops
from tests.helpers.toolkit.without_defaults import add_settings
from tests.surface import released
from tests.surface.documents import fields
from tests.unit.operations.every_operation import cluster, control_machine, hosts, master, mesosctl
from tests.unit.security.lost_state import files_of, lose_state, run, state

__all__ = ["hosts", "master", "mesosctl", "run"]  # fixtures

ROTATION = ("old", "accepted", "used", "new")


def assert_recovered(run, hosts, lost):
    stored = vault.read(state())
    assert (len(stored.generations), stored.rotating) == (1, False)
    everything = "".join(text for host in hosts.values() for text in files_of(host).values())
    assert not any(secret in everything for secret in (*lost.passwords.values(), lost.zookeeper, lost.trusted))
    assert {files_of(host)["ca.pem"] for host in hosts.values()} == {stored.trusted}


def test_no_operation_begins_without_the_secrets(run, hosts):
    lose_state()
    for line in ("plan", "bootstrap -y --limit a1", "secure -y", "secure --rotate -y", "keys push", "remove a1 -y"):
        assert "mesosctl recover secrets" in run(line, 4).err, line
        assert (control_machine().keys(), hosts.written) == ({Path("inventory.yaml").absolute()}, []), line


def test_no_secrets_are_recovered_if_a_check_refuses(run, hosts):
    lose_state()
    assert "ownership" in assert_each_check_stops("recover secrets -y", run, hosts)


def test_only_reset_may_do_without_the_secrets(run):
    lose_state()
    run("bootstrap -y --accept cluster-secrets", 4)
    run("reset --yes-really demo --accept cluster-secrets")
    assert not state().secrets.exists()


def test_the_locks_of_a_lost_machine_can_be_released_without_its_secrets(run):
    lose_state()
    run("unlock -y")


def test_no_secrets_are_stored_while_no_host_can_say_whether_there_are_any(run, hosts):
    lose_state()
    run("render out")
    for host in hosts.values():
        host.is_up = False
    run("bootstrap -y", 1)
    del hosts["a1"]
    assert "reaches no server" in run("bootstrap -y --limit a1", 4).err
    assert not state().secrets.exists()


def test_an_agent_keeps_new_servers_from_getting_another_authority(run, hosts):
    lose_state()
    for name in ("m1", "m2", "m3"):
        del hosts[name]
    assert "[cluster-secrets]" in run("bootstrap -y --limit master", 4).err


def test_an_inventory_from_before_secure_is_named(run):
    add_settings("secure: false")
    assert "the cluster is secured, but the inventory is not" in run("plan", 4).err
    run("plan --accept zookeeper-login", 2)


@pytest.mark.parametrize(("lost", "cause"), [("secrets", "secrets"), ("inventory", "identity")])
def test_status_and_doctor_name_this_machine(lost, cause, run, monkeypatch):
    answer = PrintedValues("n")
    answer.add_line(f"n authorities {''.join(cluster().vault.trusted.splitlines())}")
    monkeypatch.setattr(status, "ask", lambda run, *_: {host.name: answer for host in run.hosts})
    assert "This machine" not in run("status", 1).out
    if lost == "secrets":
        lose_state()
    else:
        add_settings("secure: false")
    screen = run("status", 1).out
    assert "This machine" in screen
    assert not any(text in screen for text in ("Ports that need no password", "Log in to the web UIs"))
    assert ("no leader" in screen) is (lost == "secrets")
    assert json.loads(run("doctor -o json", 1).out)["causes"][0]["id"] == cause


def test_a_machine_is_current_only_if_its_step_of_a_rotation_leads_on_from_the_hosts(run):
    steps = [cluster()]
    for _ in ROTATION[1:]:
        vault.advance_rotation(cluster())
        steps.append(cluster())
    current = {
        (ours, theirs)
        for ours, machine in zip(ROTATION, steps, strict=True)
        for theirs, installed in zip(ROTATION, steps, strict=True)
        if not check_machine_is_current(machine, {"m1": installed.vault.authorities})
    }
    same = {(step, step) for step in ROTATION}
    ahead = {("accepted", "old"), ("used", "accepted"), ("new", "used"), ("new", "accepted")}
    assert current == same | ahead | {("accepted", "used")}


def with_seed(lost):
    """The passwords of a recovered generation, which lacks the key that its seed came from."""
    return {**lost.passwords, "seed": lost.generations[0].seed}


def test_recovery_keeps_every_password_and_certificate_until_all_hosts_accept_the_new_ones(run, hosts, monkeypatch):
    lost, steps = vault.read(state()), []
    monkeypatch.setattr(secure, "_update_zookeeper_acls", lambda cluster: steps.append(cluster.vault))
    lose_state()
    run("recover secrets -n", 2)
    assert not state().secrets.exists()
    run("recover secrets -y")
    first = steps[0]
    assert (first.passwords, first.zookeeper, first.authorities[0]) == (
        with_seed(lost),
        lost.zookeeper,
        *lost.authorities,
    )
    assert [each.identity for each in first.hosts.values()] == [each.identity for each in lost.hosts.values()]
    assert [len(step.generations) for step in steps] == [2, 2, 1]
    assert_recovered(run, hosts, lost)
    assert vault.read(state()).retired == (lost.authorities[0].fingerprint,)
    assert "Nothing to recover" in run("recover secrets -y").out
    assert set(fields("recover secrets", json.loads(run("recover secrets -n -o json").out))) == {
        line for line in released.lines() if line.startswith("document recover secrets:")
    }


@pytest.mark.parametrize(("step", "loses_state_again"), [(0, False), (1, False), (2, False), (1, True)])
def test_recovery_continues_after_an_interruption_in_each_step(step, loses_state_again, run, hosts, monkeypatch):
    """The interruption comes when only some hosts have the files of that step."""
    lost = vault.read(state())
    apply, steps = fake_hosts._apply, itertools.count()

    def interrupting(host, resource, mode):
        if mode.write and host is hosts["m2"] and resource.id == identity.RESOURCE_NAME and next(steps) == step:
            raise KeyboardInterrupt
        return apply(host, resource, mode)

    monkeypatch.setattr(fake_hosts, "_apply", interrupting)
    lose_state()
    run("recover secrets -y --parallel 1", 130)
    assert len({files_of(host)["ca.pem"] for host in hosts.values()}) == 2
    if loses_state_again:
        lose_state()
    run("recover secrets -y")
    assert_recovered(run, hosts, lost)


def test_recovery_with_a_host_down_brings_back_the_passwords_and_continues_later(run, hosts):
    lost, hosts["a1"].is_up = vault.read(state()), False
    lose_state()
    assert "remove HOST --force" in run("recover secrets -y", 1).err
    assert (vault.read(state()).passwords, hosts.written) == (with_seed(lost), [])
    run("remove a1 --force -n", 2)
    hosts["a1"].is_up = True
    run("recover secrets -y")
    assert_recovered(run, hosts, lost)


def test_recovery_keeps_a_copy_of_secrets_that_are_not_the_clusters(run, hosts):
    lost = vault.read(state())
    lose_state()
    vault.store_vault(cluster())
    wrong = state().secrets.read_bytes()
    assert "not those of the cluster" in run("plan", 4).err
    run("recover secrets -y")
    assert state().secrets.with_name("secrets.json.before-recovery").read_bytes() == wrong
    assert_recovered(run, hosts, lost)


def test_a_host_with_another_authority_needs_consent(run, hosts):
    ours = state().secrets.read_bytes()
    lose_state()
    for host in cluster().with_role(Role.MASTER):
        hosts[host.name].is_up = False
    del hosts["a1"]
    run("bootstrap -y --limit a1 --accept cluster-secrets")
    state().secrets.write_bytes(ours)
    for host in hosts.values():
        host.is_up = True
    assert "a1: trusts a different certificate authority" in run("bootstrap -y", 4).err
    run("bootstrap -y --accept host-authority")
    assert files_of(hosts["a1"])["ca.pem"] == cluster().vault.trusted

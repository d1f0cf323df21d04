"""Whether a cluster gets operator keys, how the choice is remembered, and when an installed key is removed."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from mesosctl.errors import ExitCode
from mesosctl.inspection.ssh_keys import KeySearch
from mesosctl.operations.access import revocation
from mesosctl.tasks.record.revision import RECORD, RESOURCE_NAMES
from mesosctl.tasks.ssh.policy import SITE_LOGINS
from mesosctl.transport import LoginMethod, TransportError, ssh
from tests.helpers.toolkit.team import NODE_KEY, OPERATORS, SERVERS, Team, inventory

HOSTS = ("s1", "a1")
NODES = "/root/.ssh/authorized_keys nodes"


@pytest.fixture
def team(tmp_path, monkeypatch):
    monkeypatch.setattr(revocation, "search_hosts", lambda *_: KeySearch())
    made = Team(tmp_path, monkeypatch, is_set_up=False)
    declare(made)
    return made


def declare(team, settings=""):
    team.check_out(f"{inventory(servers=SERVERS[:1])}secure: false\nssh_keys: {{{settings}}}\n")


def log_in_with(team, method):
    for name in HOSTS:
        team.hosts[name].login_method = method


def count_operator_keys(team):
    return [len(team.hosts.files(name).get(OPERATORS, "").splitlines()) for name in HOSTS]


def refuse_other_logins(monkeypatch, cause):
    transport = Mock(**{"connect.side_effect": TransportError(cause, "no login", host="s1")})
    monkeypatch.setattr(ssh, "TransportWithoutClusterKey", lambda *_: transport)


def test_every_login_method_is_classified():
    assert set(LoginMethod) - set(SITE_LOGINS) == {LoginMethod.KEY, LoginMethod.PASSWORD}


@pytest.mark.parametrize("method", LoginMethod)
def test_the_first_login_decides(team, method):
    log_in_with(team, method)
    text = team.anna.run("bootstrap -y").text

    has_key = method not in SITE_LOGINS
    assert count_operator_keys(team) == [int(has_key)] * 2
    assert team.anna.state.operator_key.exists() is has_key
    assert ("gets no operator key" in text) is not has_key
    assert team.hosts.files("a1")[NODES]


def test_later_runs_and_colleagues_follow_the_choice_even_if_the_record_loses_it(team):
    log_in_with(team, LoginMethod.CERTIFICATE)
    team.anna.run("bootstrap -y")
    node_key = team.hosts.files("s1")[NODE_KEY]

    # An earlier release rewrites the record without the field that it does not know.
    resources, name = team.hosts["s1"].resources, RESOURCE_NAMES[RECORD]
    resources[name] = replace(resources[name], apply=resources[name].apply.replace(',"has_operator_keys":false', ""))
    assert team.hosts.record("s1").has_operator_keys is None

    log_in_with(team, LoginMethod.KEY)
    team.ben.run("bootstrap -y")
    assert "only the nodes' key is installed" in team.ben.run("keys push").text
    assert count_operator_keys(team) == [0, 0]
    assert team.hosts.record("s1").has_operator_keys is False
    assert team.hosts.files("s1")[NODE_KEY] == node_key


def test_the_inventory_overrides_the_choice_for_good(team):
    log_in_with(team, LoginMethod.KERBEROS)
    team.anna.run("bootstrap -y")

    declare(team, "operator_key: true")
    team.anna.run("bootstrap -y")
    declare(team)
    team.anna.run("bootstrap -y")
    assert count_operator_keys(team) == [1, 1]


def test_an_existing_cluster_keeps_its_keys_and_its_record(team):
    team.anna.run("bootstrap -y")
    record = team.hosts.record("s1")

    log_in_with(team, LoginMethod.CERTIFICATE)
    team.anna.run("bootstrap -y")
    assert (count_operator_keys(team), team.hosts.record("s1")) == ([1, 1], record)


def test_each_operator_removes_only_their_own_key(team):
    team.anna.run("bootstrap -y")
    team.ben.run("keys push")
    declare(team, "operator_key: false")

    assert (
        "no longer let this machine's operator key log in as root"
        in team.anna.run("plan", ExitCode.CHANGES_PENDING).text
    )
    team.anna.run("bootstrap -y")
    assert team.hosts.files("a1")[OPERATORS] == team.ben.state.operator_public.read_text()
    team.ben.run("bootstrap -y")
    assert count_operator_keys(team) == [0, 0]


@pytest.mark.parametrize(
    ("method", "cause"),
    [
        (LoginMethod.KEY, "authentication"),
        (LoginMethod.SECOND_FACTOR, "timeout"),
        (LoginMethod.SHARED_CONNECTION, "authentication"),
    ],
)
def test_the_key_stays_unless_another_login_is_proven(team, monkeypatch, method, cause):
    team.anna.run("bootstrap -y")
    declare(team, "operator_key: false")
    log_in_with(team, method)
    refuse_other_logins(monkeypatch, cause)

    assert "no other login" in team.anna.run("bootstrap -y").text
    team.anna.run("keys rotate", ExitCode.REFUSED)
    team.anna.run("keys revoke -y", ExitCode.REFUSED)
    assert count_operator_keys(team) == [1, 1]


def test_a_login_with_a_certificate_is_proof_enough(team, monkeypatch):
    team.anna.run("bootstrap -y")
    declare(team, "operator_key: false")
    log_in_with(team, LoginMethod.CERTIFICATE)
    refuse_other_logins(monkeypatch, "authentication")

    assert "--limit leaves out" in team.anna.run("bootstrap -y --limit a1").text
    assert count_operator_keys(team) == [1, 1]
    team.anna.run("bootstrap -y")
    assert count_operator_keys(team) == [0, 0]


def test_a_rotation_gives_a_cluster_without_operator_keys_none(team):
    declare(team, "operator_key: false")
    team.anna.run("bootstrap -y")
    node_key = team.hosts.files("s1")[NODE_KEY]

    team.anna.run("keys rotate")
    assert team.hosts.files("s1")[NODE_KEY] != node_key
    assert (count_operator_keys(team), team.anna.state.operator_key.exists()) == ([0, 0], False)


def test_unmanaged_files_are_in_no_plan(team):
    declare(team, "authorized_keys: unmanaged")
    for line in ("bootstrap -y", "keys push", "keys revoke -y", "bootstrap -y"):
        team.anna.run(line)
        touched = [
            id for name in HOSTS for id in team.hosts[name].resources if "authorized_keys" in id or "revoked keys" in id
        ]
        assert not touched, line
    assert "cannot install new keys" in team.anna.run("keys rotate", ExitCode.REFUSED).text


def test_the_note_on_the_missing_key_mentions_the_password_of_a_secured_cluster(team):
    team.check_out(inventory(servers=SERVERS[:1]))
    log_in_with(team, LoginMethod.CERTIFICATE)
    assert "`operator` password on this machine can still run tasks as root" in team.anna.run("bootstrap -y").text


def test_a_reset_that_keeps_the_key_says_how_to_remove_it(team, monkeypatch):
    team.anna.run("bootstrap -y")
    refuse_other_logins(monkeypatch, "authentication")
    assert "run `reset` again with -k" in team.anna.run("reset --yes-really shop").text


def test_the_masters_get_the_host_keys_that_this_machine_has_not_stored(team):
    block = "/etc/ssh/ssh_known_hosts nodes"
    log_in_with(team, LoginMethod.SHARED_CONNECTION)
    team.ci.run("bootstrap -y")
    installed = team.hosts.files("s1")[block]
    assert {line.split()[-1] for line in installed.splitlines() if "ssh-ed25519" in line} == {
        f"AAAA{name}" for name in ("s1", "a1")
    }

    # The agent is not asked, and keeps its line.
    team.ci.run("bootstrap -y --limit s1")
    assert team.hosts.files("s1")[block] == installed
    team.ci.run("plan")

    team.ci.run("reset --yes-really shop")
    assert block not in team.hosts.files("s1")

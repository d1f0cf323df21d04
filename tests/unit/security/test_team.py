"""A team and its CI share an inventory, and the cluster's record keeps them from undoing each other's work."""

import io
import re
import ssl
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from unittest.mock import Mock

import pytest

from mesosctl.apps.inspection.connection import ClusterConnection, MarathonSelection
from mesosctl.engine import catch_up
from mesosctl.errors import ExitCode
from mesosctl.facts.mesos import MesosFacts
from mesosctl.inspection.ssh_keys import KeyOccurrence, KeySearch, Section
from mesosctl.inventory import load
from mesosctl.model.vault import OPERATOR, fingerprint
from mesosctl.operations.access import revocation
from mesosctl.security import certificates, vault
from mesosctl.tasks.record.revision import PASSWORDS, RECORD, RESOURCE_NAMES
from mesosctl.transport.http.client import HttpClient, Login
from tests.helpers.toolkit.team import CONF, NODE_KEY, OPERATORS, SERVERS, Team, inventory

GROWN = inventory(("a1", "a2"))
STAGING = inventory(("a7",), ("s7",))


@pytest.fixture
def team(tmp_path, monkeypatch):
    return Team(tmp_path, monkeypatch)


def refused(team, machine, line):
    before = team.hosts.snapshot()
    text = machine.run(line, 4).text
    assert team.hosts.snapshot() == before
    return text


def certificate(team, host):
    return fingerprint(team.hosts.files(host)[f"{CONF}/certificate.pem"])


def revoked(team, host):
    return team.hosts.files(host).get(f"{CONF}/revoked-certificates", "").split()


def only_up(team, *servers):
    for name in SERVERS:
        team.hosts[name].is_up = name in servers


def serve_with(secrets, monkeypatch):
    """Stand in for a Marathon without apps that has these secrets. Returns the list that collects its requests."""
    sent = []

    def handshake(server):
        if server._tls.get_ca_certs(binary_form=True) != [ssl.PEM_cert_to_DER_cert(secrets.trusted)]:
            raise ssl.SSLCertVerificationError
        answer = io.BytesIO(b'HTTP/1.0 200 OK\r\n\r\n{"apps": []}')
        return Mock(sendall=sent.append, makefile=lambda mode: answer)

    monkeypatch.setattr(HttpClient, "_open_socket", handshake)
    return sent


def grow(team, machine):
    machine.check_out(GROWN)
    machine.run("bootstrap -y")


def test_a_clone_changes_nothing_installs_no_key_and_learns_the_password(team):
    before = team.hosts.snapshot()
    team.ci.run("bootstrap -y")
    assert team.hosts.snapshot() == before
    assert team.ci.state.password.read_text() == team.anna.state.password.read_text()
    assert "192.0.2.21" in team.ci.state.known_hosts.read_text().split()
    assert not team.ci.state.operator_key.exists()


def test_a_pinned_host_key_stays_in_the_inventory_alone(team):
    key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI" + "A" * 43
    host = f"{{address: 192.0.2.17, roles: [zookeeper, master, agent], host_keys: [{key}]}}"
    team.ben.check_out(f"name: shop\nhosts:\n  s7: {host}\n")
    team.ben.run("bootstrap -y")
    assert key in team.ben.state.record.read_text()
    assert not team.ben.state.known_hosts.exists()


def test_no_private_key_is_shared_and_agents_have_neither_record_nor_passwords(team):
    files = team.hosts.files("s1")
    assert "PRIVATE KEY" not in files[RECORD] + files[PASSWORDS]
    assert not {RECORD, PASSWORDS} & team.hosts.files("a1").keys()


def test_one_import_is_enough_for_every_new_host(team):
    export = team.anna.export()
    team.ben.check_out(GROWN)
    assert "a2: needs a new certificate" in refused(team, team.ben, "bootstrap -y")
    team.ben.import_(export)
    grow(team, team.ben)
    assert team.anna.state.operator_public.read_text() in team.hosts.files("a2")[OPERATORS]
    team.check_out(inventory(("a1", "a2", "a3")))
    issued_by_ben = certificate(team, "a2")
    team.anna.run("bootstrap -y")
    assert certificate(team, "a2") == issued_by_ben
    team.ben.run("plan")


def test_a_clone_revokes_a_dead_host_and_a_stale_machine_keeps_that(team):
    team.anna.check_out(GROWN)
    team.anna.run("bootstrap -y --limit a2")
    team.hosts["a2"].is_up = False
    team.ben.run("remove a2 --force --start-empty -y")
    team.anna.check_out(team.ben.inventory.read_text())
    team.anna.run("plan")
    assert revoked(team, "s1") == [certificate(team, "a2")]


def test_short_certificates_are_replaced_once_by_a_machine_with_the_key(team, monkeypatch):
    short_end = (datetime.now(UTC) + timedelta(days=800)).replace(microsecond=0)
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr(certificates, "read_expiry", lambda ca: short_end)
        team.anna.run("secure --rotate -y")
    assert "due for renewal" in team.ci.run("plan").text

    team.anna.run("bootstrap -y")

    stored = vault.read(team.anna.state)
    assert {certified.until for certified in stored.hosts.values()} == {
        certificates.read_expiry(stored.signer).timestamp()
    }
    assert "due for renewal" not in team.ci.run("plan").text
    team.anna.run("plan")


def test_an_expired_ca_still_signs():
    now = datetime.now(UTC)
    expired = certificates.create_ca("old", now - certificates.CA_LIFETIME - timedelta(days=30))
    assert certificates.issue_certificate(expired, ("a1",), now).until == now.timestamp()


def test_the_others_follow_a_rotation_without_an_import(team):
    team.ben.import_(team.anna.export())
    team.ben.run("secure --rotate --pause -y")
    assert "warning: another control machine has begun a rotation" in team.ci.run("plan").text
    assert "has begun a rotation" in refused(team, team.anna, "secure --rotate -y")
    team.ben.run("secure --rotate -y")
    team.anna.run("plan")
    assert team.anna.state.authorities.read_text() == team.ben.state.authorities.read_text()
    assert not vault.read(team.anna.state).signer


def test_the_export_of_a_clone_gives_new_hosts_a_new_authority(team):
    team.ci.run("plan")
    team.ben.import_(team.ci.export())
    team.ben.check_out(STAGING)
    team.ben.run("bootstrap -y")
    team.ben.run("plan")
    old, new = vault.read(team.anna.state), vault.read(team.ben.state)
    assert (new.zookeeper, new.trusted == old.trusted) == (old.zookeeper, False)


@pytest.mark.parametrize("line", ["bootstrap -y", "bootstrap -y --accept server-removed", "secure --rotate -y"])
def test_a_deleted_server_is_refused(team, line):
    team.anna.check_out(inventory(servers=("s2", "s3")))
    assert "mesosctl remove s1" in refused(team, team.anna, line)


def test_deleted_servers_can_be_removed(team):
    team.ben.check_out(inventory(servers=("s3",)))
    team.ben.run("remove s1 -y")
    team.ben.run("remove s2 -y")
    assert team.ben.inventory.read_text() == inventory(servers=("s3",))
    assert [member.name for member in team.hosts.record("s3").members] == ["s3", "a1"]
    assert not team.hosts.record("s1")


def test_a_swapped_server_can_be_replaced(team):
    team.anna.check_out(inventory(servers=("s2", "s3", "s4")))
    assert "mesosctl replace s1 s4=192.0.2.14" in refused(team, team.anna, "plan")
    team.anna.run("replace s1 s4=192.0.2.14 -y")
    team.anna.run("plan")


def test_a_deleted_entry_of_hosts_can_be_replaced(team):
    entries = (
        f"  {member.name}: {{address: {member.address}, roles: [{', '.join(member.roles)}]}}\n"
        for member in team.hosts.record("s1").members
        if member.name != "s1"
    )
    team.anna.check_out(f"name: shop\nhosts:\n{''.join(entries)}")
    assert "(s2: 2, s3: 3)" in refused(team, team.anna, "replace s1 s4=192.0.2.14 -y")
    team.anna.check_out(re.sub(r"s(\d): \{", r"\g<0>zookeeper_id: \1, ", team.anna.inventory.read_text()))
    team.anna.run("replace s1 s4=192.0.2.14 -y")
    assert "zookeeper_id: 4" in team.anna.inventory.read_text()


def test_a_deleted_agent_with_a_volume_needs_consent(team):
    grow(team, team.anna)
    team.hosts["a2"].facts = replace(team.hosts["a2"].facts, mesos=MesosFacts(volume_paths=("/volumes/db",)))
    team.anna.check_out(inventory())
    assert "/volumes/db" in refused(team, team.anna, "bootstrap -y")
    team.anna.run("bootstrap -y --accept agent-removed")


def test_an_old_checkout_neither_drops_a_host_nor_brings_one_back(team):
    team.ben.import_(team.anna.export())
    grow(team, team.anna)
    for line in ("bootstrap -y", "user add eve --level read"):
        assert "anna@office added a2" in refused(team, team.ben, line)
    team.anna.check_out(inventory())
    team.anna.run("bootstrap -y")
    team.ben.check_out(GROWN)
    assert "anna@office removed a2" in refused(team, team.ben, "bootstrap -y")
    team.ben.run("bootstrap -y --accept old-inventory")
    assert certificate(team, "a2") not in revoked(team, "s1")


def test_a_clone_that_reaches_no_master_is_told_so(team):
    for name in ("s1", "s2", "s3"):
        team.hosts[name].is_up = False
    assert "could not read them from a master (s1, s2, s3)" in team.ci.run("plan", 4).text
    team.hosts["s2"].is_up = True
    assert "cluster-secrets" not in team.ci.run("plan", None).text


def test_a_server_that_was_down_catches_up(team):
    grow(team, team.anna)
    only_up(team, "s2", "s3")
    team.anna.check_out(inventory())
    team.anna.run("bootstrap -y", 1)
    only_up(team, *SERVERS)
    team.ci.run("bootstrap -y")
    assert team.hosts.record("s1") == team.hosts.record("s2")
    assert revoked(team, "s1") == [certificate(team, "a2")]


def test_diverged_records_are_refused_until_the_operator_decides(team):
    team.ben.import_(team.anna.export())
    for machine, server, agent in ((team.anna, "s1", "a2"), (team.ben, "s2", "a3")):
        only_up(team, server)
        machine.check_out(inventory(("a1", agent)))
        machine.run("bootstrap -y", 1)
    only_up(team, *SERVERS)
    team.check_out(inventory(("a1", "a2", "a3")))
    assert "[record-diverged]" in refused(team, team.ci, "bootstrap -y")
    team.ci.run("bootstrap -y --accept record-diverged")
    team.anna.run("plan")
    team.ben.run("plan")


def test_a_cluster_without_a_record_gets_one_and_nothing_else(team):
    for host in team.hosts.values():
        host.resources = {key: item for key, item in host.resources.items() if key not in RESOURCE_NAMES.values()}
    team.anna.state.record.unlink()
    before = team.hosts.snapshot()
    team.anna.run("bootstrap -y")
    after = team.hosts.snapshot()
    assert {key for name in after for key in after[name] if after[name][key] != before[name].get(key)} == {
        *RESOURCE_NAMES.values()
    }


def secrets_on(team, host):
    files = team.hosts.files(host)
    return {files[f"{CONF}/ca.pem"], files[OPERATORS], files[NODE_KEY], vault.parse(files[PASSWORDS]).zookeeper}


@pytest.mark.parametrize(("has_record", "options"), [(True, "--accept copied-inventory"), (False, "")])
def test_a_copy_with_the_same_name_gets_secrets_of_its_own(team, has_record, options):
    anna, printed = team.anna, team.anna.state.password.read_text()
    if not has_record:
        anna.state.record.unlink()
    anna.check_out(STAGING)
    assert "shop+2" in anna.run(f"bootstrap -y {options}").text
    assert secrets_on(team, "s7").isdisjoint(secrets_on(team, "s1"))
    assert anna.state.password.read_text() == printed
    for text in (inventory(), STAGING, STAGING.removeprefix("name: shop\n")):
        team.check_out(text)
        anna.run("plan")
        team.ci.run("plan")


def test_a_copy_whose_server_is_down_gets_no_secrets(team):
    team.anna.check_out(STAGING)
    team.hosts["s7"].is_up = False
    assert "[copied-inventory]" in refused(team, team.anna, "bootstrap -y --accept copied-inventory")


def test_exports_of_namesakes_stay_apart(team):
    team.ben.import_(team.anna.export())
    team.anna.check_out(STAGING)
    team.anna.run("bootstrap -y")
    team.ben.inventory.unlink()
    team.ben.import_(team.anna.export())
    for text in (inventory(("a7", "a8"), ("s7",)), GROWN):
        team.ben.check_out(text)
        team.ben.run("bootstrap -y")


def test_a_cluster_keeps_its_folder_when_the_way_to_all_hosts_changes(team):
    team.anna.check_out(inventory() + "ssh: {jump: bastion}\n")
    team.anna.run("bootstrap -y")
    assert list(team.anna.state.folder.parent.iterdir()) == [team.anna.state.folder]


@pytest.mark.parametrize("has_planned", [False, True])
def test_new_hosts_get_the_secrets_that_were_imported_for_them(team, has_planned):
    anna, backup = team.anna, team.anna.export()
    anna.check_out(STAGING)
    if has_planned:
        assert "state import" in anna.run("plan", 2).text
    anna.import_(backup)
    anna.check_out(STAGING)
    if not has_planned:
        assert "[copied-inventory]" in refused(team, anna, "bootstrap -y")
    anna.run("bootstrap -y --accept copied-inventory")
    assert team.hosts.files("s7")[PASSWORDS] == team.hosts.files("s1")[PASSWORDS]


def test_clusters_that_share_secrets_are_reported_and_can_be_separated(team):
    anna = team.anna
    anna.import_(anna.export())
    anna.check_out(STAGING)
    anna.run("bootstrap -y --accept copied-inventory")
    anna.check_out(inventory())
    assert "the same certificate authority and passwords, and the same SSH keys" in anna.run("plan").text
    anna.run("secure --rotate -y")
    anna.run("keys rotate -y")
    assert secrets_on(team, "s7").isdisjoint(secrets_on(team, "s1"))
    anna.check_out(STAGING)
    assert "the same" not in anna.run("plan").text


def test_the_advice_for_secrets_that_no_master_shares_leads_out(team):
    for name in SERVERS:
        del team.hosts[name].resources[RESOURCE_NAMES[PASSWORDS]]
    assert "[cluster-secrets] run `mesosctl state export" in refused(team, team.ben, "bootstrap -y")
    team.ben.import_(team.anna.export())
    team.ben.run("bootstrap -y")
    team.anna.run("plan")


def test_a_file_without_its_name_finds_its_cluster(team):
    team.check_out(inventory().removeprefix("name: shop\n"))
    team.anna.run("plan")
    team.ci.run("plan")


def test_a_clone_revokes_an_operator_and_leaves_the_nodes_key(team):
    before = team.hosts.files("a1")
    team.ci.run(f"keys revoke --operator {team.anna.state.operator_public}")
    assert team.hosts.files("a1") == before | {OPERATORS: ""}


def test_a_personal_key_is_not_passed_off_as_revoked(team):
    text = team.anna.run(f"keys revoke --operator 'ssh-rsa {'A' * 540} ben@laptop'").text
    assert "none of the hosts that answered has this key" in text
    assert "keys outside mesosctl's block of authorized_keys stay" in text


def test_a_limited_revocation_keeps_the_key_files_for_the_other_hosts(team):
    key, before = team.anna.state.operator_public.read_text(), team.hosts.files("s1")

    text = team.anna.run("keys revoke -y --limit a1").text

    assert re.search("--limit left out s.*, where the revoked keys still work", text)
    assert key not in team.hosts.files("a1").get(OPERATORS, "")
    assert team.hosts.files("s1") == before
    assert team.anna.state.operator_key.exists()

    team.anna.run("keys revoke -y")
    assert key not in team.hosts.files("s1").get(OPERATORS, "")
    assert not team.anna.state.operator_key.exists()


def test_a_revocation_installs_no_key(team):
    team.ben.run("keys push")
    del team.hosts["a1"].resources["block operator in /root/.ssh/authorized_keys"]
    team.anna.run("keys revoke --operator 'ssh-rsa AAAAcleo'")
    assert OPERATORS not in team.hosts.files("a1")
    team.anna.run("keys rotate")
    assert team.hosts.files("a1")[OPERATORS] == team.anna.state.operator_public.read_text()


def test_a_revocation_fails_for_a_host_that_the_inventory_lacks(team):
    team.anna.check_out(GROWN)
    team.anna.run("bootstrap -y")
    team.anna.check_out(inventory())
    assert "a2: key-unchecked" in team.anna.run("keys revoke --operator 'ssh-rsa AAAAcleo'", 1).text


def test_a_revocation_fails_where_sshd_may_still_accept_the_key(team, monkeypatch):
    line = "no-pty ssh-rsa AAAAcleo"
    place = KeyOccurrence(host="s1", account="ops", file="/keys", section=Section.OUTSIDE, line=line, is_accepted=True)
    found = KeySearch(places=[place, replace(place, host="s2", is_accepted=False)], unsearched={"a1": ["eve"]})
    monkeypatch.setattr(revocation, "search_accounts", lambda run, revoked: found)

    text = team.anna.run(f"keys revoke --operator '{line}'", 1).text
    assert re.findall(r"(\w+): (key-\w+)", text) == [("s1", "key-accepted"), ("a1", "key-unchecked")]
    assert "in /keys, for ops" in text


def test_the_nodes_key_is_not_revoked_as_an_operators(team):
    done = team.ci.run(f"keys revoke --operator {team.anna.state.node_public}", ExitCode.USAGE)
    assert "mesosctl keys rotate" in done.text


def test_revoking_an_operator_names_the_users_that_another_machine_added(team):
    team.ben.run("user add benweb --level admin")
    team.ben.run("user add gone --level read")
    team.ben.run("user remove gone -y")
    text = team.anna.run(f"keys revoke --operator 'ssh-rsa {'A' * 540} ben@laptop'").text
    assert "can still log in, even after a rotation: benweb (admin). Remove" in " ".join(text.split())


def test_app_commands_follow_a_rotation(team, monkeypatch):
    team.ben.run("secure --rotate -y")
    current = vault.read(team.ben.state)
    sent = serve_with(current, monkeypatch)

    monkeypatch.setenv("MESOSCTL_STATE", str(team.anna.state.folder.parent))
    assert not ClusterConnection(MarathonSelection(inventory=str(team.anna.inventory))).marathon.apps()
    assert Login(OPERATOR, current.passwords[OPERATOR]).header.encode() in sent[0]


@pytest.mark.parametrize(
    "step", [(load, "load_inventory"), (catch_up, "gather_verified_facts")], ids=["reading", "asking"]
)
def test_a_clone_uses_the_secrets_that_a_parallel_command_has_just_stored(team, monkeypatch, step):
    """Without stored secrets, reading the inventory makes up new ones."""
    original = getattr(*step)

    def overtaken(*arguments, **keywords):
        monkeypatch.setattr(*step, original)
        result = original(*arguments, **keywords)
        team.ci.run("plan")
        return result

    monkeypatch.setattr(*step, overtaken)
    monkeypatch.setenv("MESOSCTL_STATE", str(team.ci.state.folder.parent))
    current = vault.read(team.anna.state)
    sent = serve_with(current, monkeypatch)

    assert not ClusterConnection(MarathonSelection(inventory=str(team.ci.inventory))).marathon.apps()
    assert Login(OPERATOR, current.passwords[OPERATOR]).header.encode() in sent[0]


def test_a_clone_recovers_from_a_lost_key_although_a_host_waits_for_its_certificate(team):
    team.check_out(GROWN)
    assert "mesosctl recover secrets" in refused(team, team.ci, "bootstrap -y")
    team.ci.run("recover secrets -y")
    team.anna.run("plan")


def test_a_colleague_gets_a_key_that_stays_revoked(team):
    team.ben.import_(team.anna.export())
    assert "mesosctl keys push" in team.ben.run("plan").text
    team.ben.run("keys push")
    annas, bens = (machine.state.operator_public.read_text() for machine in (team.anna, team.ben))
    assert team.hosts.files("a1")[OPERATORS] == annas + bens
    team.hosts["a1"].is_up = False
    team.anna.run(f"keys revoke --operator '{bens.strip()}'", 1)
    team.hosts["a1"].is_up = True
    team.ben.run("bootstrap -y")
    assert {team.hosts.files(name)[OPERATORS] for name in ("s1", "a1")} == {annas}

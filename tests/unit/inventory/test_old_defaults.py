"""A cluster with the defaults of an earlier release changes only when its operator has chosen."""

import json
import re
from dataclasses import replace

import pytest
import yaml

from mesosctl.facts.mesos import ServiceConfiguration
from mesosctl.inventory import applied
from mesosctl.inventory.defaults import DEFAULTS
from mesosctl.inventory.load import load_inventory
from mesosctl.inventory.old_inventories import describe_edits_for_rollback, with_old_values
from mesosctl.inventory.resolve import resolve_cluster
from mesosctl.model import DeclaredCluster, old_defaults
from mesosctl.model.applied_settings import AppliedSettings, AppliedValue
from mesosctl.model.old_defaults import NO_EDITION, OLD_DEFAULTS, OldDefault
from mesosctl.model.record import Record
from mesosctl.operations.backup import contents, sealed
from mesosctl.operations.backup.state_import import ImportState
from mesosctl.settings.values import Secret
from mesosctl.tasks.marathon import gpus
from mesosctl.tasks.safety_checks.old_defaults import find_refusals
from tests.helpers.recordings import recorded
from tests.helpers.toolkit.team import CONF, Team, inventory

LISTS = f"{inventory(servers=('s1',))}secure: false\n"
HOSTS = (
    "name: shop\nhosts:\n  s1: {address: 192.0.2.11, roles: [zookeeper, master, marathon]}\n"
    "  a1: {address: 192.0.2.21, roles: [agent]}\n"
)
OLD_CLUSTERS = pytest.mark.parametrize(
    ("text", "edition"),
    [(HOSTS, NO_EDITION), (LISTS, 1), (f"{LISTS}defaults: 1\n", 1), (f"{HOSTS}secure: false\ndefaults: 2\n", 2)],
    ids=["no edition", "edition 1 without the key", "edition 1", "edition 2"],
)


@pytest.fixture
def team(tmp_path, monkeypatch):
    team = Team(tmp_path, monkeypatch, is_set_up=False)
    team.ben.state.folder.mkdir(parents=True)
    team.ben.state.known_hosts.write_text(team.anna.state.known_hosts.read_text())
    return team


def set_up_as_earlier_release(team, text, edition):
    """Leave on the hosts what 0.12.0 did for this inventory."""
    values = ((old.key, old.value) for old in OLD_DEFAULTS if edition < (old.edition or 0) and "ingress" not in old.key)
    kept = old_defaults.nest_values(pair for pair in values if not edition or "flags" not in pair[0])
    team.anna.check_out(yaml.safe_dump({**yaml.safe_load(text), **kept, "defaults": 3}, sort_keys=False))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(DeclaredCluster, "edition_to_record", max(edition, 1))
        team.anna.run("bootstrap -y")
    team.check_out(text)


def resolve(machine):
    machine.enter()
    return resolve_cluster(load_inventory(machine.inventory), {})


def paste_lines(machine):
    """Follow the refusal."""
    (refusal,) = find_refusals(resolve(machine), {})
    _, lines, _ = refusal.fix.split("\n\n")
    text = re.sub(r"defaults: [12]\n", "", machine.inventory.read_text())
    machine.check_out(f"{text}{lines}\n")


def test_every_default_has_its_old_value():
    assert {old.key for old in OLD_DEFAULTS if old.edition} <= {default.key for default in DEFAULTS}
    assert {default.key for default in DEFAULTS} <= {old.key for old in OLD_DEFAULTS}


@pytest.mark.parametrize("text", [HOSTS, inventory(servers=("s1",))], ids=["hosts", "lists"])
def test_a_new_cluster_gets_all_defaults_and_no_line(team, text):
    team.check_out(text)
    team.anna.run("bootstrap -y")

    assert team.anna.inventory.read_text() == text
    assert f"{CONF}/ca.pem" in team.hosts.files("a1")
    assert team.hosts.record("s1").edition == 3
    team.ben.check_out(f"{text}defaults: 3\n")
    team.ben.run("plan")


@pytest.mark.parametrize("programs", [1, 4])
def test_an_interrupted_first_run_is_not_old(team, programs):
    team.check_out(f"{HOSTS}secure: false\n")
    team.hosts.interrupt_at = programs
    team.anna.run("bootstrap -y", 130)

    team.ben.run("bootstrap -y")
    assert team.hosts.record("s1").edition == 3


def test_reinstalled_hosts_are_not_old(team):
    set_up_as_earlier_release(team, LISTS, 1)
    team.hosts.clear()

    team.anna.run("bootstrap -y")
    assert team.hosts.record("s1").edition == 3
    assert "quick_agent_detection" in team.hosts.files("s1")[f"{CONF}/mesos-master-env.sh"]


@OLD_CLUSTERS
def test_an_old_cluster_is_refused_until_the_printed_lines_keep_its_settings(team, text, edition):
    set_up_as_earlier_release(team, text, edition)
    before = team.hosts.snapshot()

    for machine, line in [(team.ben, "bootstrap -y"), (team.anna, "upgrade -y"), (team.anna, "keys rotate -y")]:
        refusal = machine.run(line, 4).text
        assert "[old-defaults]" in refusal
        assert "private: null # tasks' ports are open" in refusal
    team.anna.run("bootstrap -y --accept old-defaults", 4)

    paste_lines(team.anna)
    team.anna.run("plan")
    assert team.hosts.snapshot() == before


@OLD_CLUSTERS
def test_commands_that_only_read_use_the_old_values(team, text, edition):
    set_up_as_earlier_release(team, text, edition)
    team.ben.run("plan", 4)

    cluster = resolve(team.ben)
    assert not cluster.secure
    assert cluster.hardening.task_user == ("mesos-task" if edition else None)
    assert cluster.mesos.quick_detection is (True if edition == 2 else None)
    assert cluster.task_ports.private is None


def test_without_the_lines_the_cluster_gets_the_new_defaults(team):
    set_up_as_earlier_release(team, f"{LISTS}defaults: 1\n", 1)
    team.anna.check_out(f"{LISTS}defaults: 3\n")

    assert "live-restore in /etc/docker/daemon.json" in team.anna.run("plan", 2).text


def test_the_lines_do_not_undo_what_a_colleague_has_turned_on(team):
    set_up_as_earlier_release(team, LISTS, 1)
    stored = AppliedSettings(scopes={"tasks": {"tasks.enforce_cpus": AppliedValue(True, False)}})
    facts = team.hosts["a1"].facts
    facts = replace(facts, record=replace(facts.record, settings=stored))

    (refusal,) = find_refusals(resolve(team.anna), {"a1": facts})
    assert "limit_swap: null" in refusal.fix
    assert "enforce_cpus" not in refusal.fix


def test_an_open_cluster_is_read_as_open_and_led_to_secure(team):
    set_up_as_earlier_release(team, HOSTS, NO_EDITION)
    team.check_out(f"{HOSTS}defaults: 3\n")
    assert not resolve(team.anna).secure

    refusal = team.anna.run("bootstrap -y", 4).text
    assert "secure: false #" in refusal
    assert "`mesosctl secure`" in refusal
    paste_lines(team.anna)
    team.anna.run("plan")


def test_an_outdated_checkout_does_not_secure_a_running_cluster_at_once(team):
    team.check_out(f"{HOSTS}secure: false\n")
    team.anna.run("bootstrap -y")
    master = team.hosts["s1"]
    master.facts = replace(master.facts, mesos=replace(master.facts.mesos, master=ServiceConfiguration(started=True)))

    team.ben.check_out(HOSTS)
    assert "update your checkout" in team.ben.run("bootstrap -y", 4).text


@pytest.mark.parametrize(
    "sections",
    ["", "marathon: {port: 81}\ntasks: {}\n", "marathon:\n    port: 81  # ours\n\n# Limits\ntasks:\n    log_files: 3"],
)
@pytest.mark.parametrize("newline", ["\n", "\r\n"])
def test_the_old_values_are_merged_into_any_layout(tmp_path, sections, newline):
    cluster = load(tmp_path, (HOSTS + sections).replace("\n", newline))

    text = with_old_values(cluster, NO_EDITION).decode()
    assert f"hardening:{newline}  admin_credentials: null  # every principal" in text
    assert text.count("\n") == text.count(newline)
    assert not load(tmp_path, text).origins.defaulted


def test_an_outdated_checkout_does_not_bring_old_defaults_back(team):
    team.check_out(LISTS)
    team.anna.run("bootstrap -y")

    team.ben.check_out(f"{LISTS}defaults: 1\n")
    assert "update your checkout" in team.ben.run("bootstrap -y", 4).text


@OLD_CLUSTERS
def test_an_imported_inventory_keeps_the_old_values_on_new_hosts(team, text, edition):
    set_up_as_earlier_release(team, text, edition)
    flags, export = team.hosts.files("a1")[f"{CONF}/mesos-agent-env.sh"], team.anna.export()
    team.hosts.clear()
    team.ben.inventory.unlink()

    team.ben.enter()
    operation = ImportState(export, team.ben.inventory, accepted=())
    assert operation.apply(operation.plan()).keeps_old_defaults
    assert not operation.plan().pending

    team.ben.run("bootstrap -y")
    assert team.hosts.files("a1")[f"{CONF}/mesos-agent-env.sh"] == flags


@pytest.mark.parametrize("path", sorted(recorded.FOLDER.glob("*/state.export")), ids=lambda path: path.parent.name)
def test_the_export_of_every_release_keeps_its_defaults(tmp_path, monkeypatch, path):
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "state"))
    export = contents.read(sealed.read(path), Secret("literal", recorded.PASSPHRASE), path)
    operation = ImportState(export, tmp_path / "inventory.yaml", accepted=())
    operation.apply(operation.plan())

    cluster = load_inventory(operation.inventory, require_secrets=False)
    had_edition = "defaults" in yaml.safe_load(export.inventory.content)
    assert cluster.defaults == 3
    assert cluster.secure
    assert cluster.hardening.task_user == ("mesos-task" if had_edition else None)


def load(tmp_path, text):
    (tmp_path / "inventory.yaml").write_text(text)
    return resolve_cluster(load_inventory(tmp_path / "inventory.yaml"))


def test_null_removes_only_a_default_flag_and_leaves_the_gpus_to_marathon(tmp_path):
    flags = "marathon: {flags: {mesos_role: null, enable_features: [], disable_ha: null}}\n"
    cluster = load(tmp_path, f"{LISTS}{flags}mesos: {{agent: {{resources: {{gpus: 1}}}}}}\n")

    assert gpus.complete_flags(cluster) == {
        "mesos_authentication_principal": "marathon",
        "disable_ha": "",
        "enable_features": "gpu_resources",
    }


OPEN_HOSTS = f"{HOSTS}secure: false\n"
TASK_LINE = "tasks: {pull_latest: null, volume_grace_period: null, reserve_server_memory: null}\n"


@pytest.mark.parametrize(
    ("text", "edition", "expected"),
    [
        (LISTS, 3, {}),
        (f"{OPEN_HOSTS}defaults: 3\n", 3, {}),
        (OPEN_HOSTS, 3, {"defaults": 3}),
        (f"{LISTS}defaults: 3\n{TASK_LINE}task_ports: {{private: null}}\n", 2, {"defaults": 2}),
        (
            f"{LISTS}defaults: 3\n{TASK_LINE}",
            2,
            {"defaults": 2, "task_ports": {"private": True}},
        ),
    ],
)
def test_a_rollback_lists_the_lines_that_the_previous_release_needs(tmp_path, text, edition, expected):
    cluster = replace(load(tmp_path, text), record=Record(id="1", name="shop", edition=edition))

    lines = list(describe_edits_for_rollback(cluster))
    assert (yaml.safe_load("\n".join(lines[1:])) or {}) == expected


def test_a_rollback_names_the_keys_that_the_previous_release_does_not_know(tmp_path):
    text = LISTS.replace("secure: false", "frameworks: {spark: {}}")

    (line,) = describe_edits_for_rollback(load(tmp_path, text))
    assert line.endswith("delete these keys: frameworks")


def test_a_rollback_returns_to_no_edition_if_marathon_has_no_principal(team):
    set_up_as_earlier_release(team, HOSTS, NO_EDITION)
    paste_lines(team.anna)

    (line,) = describe_edits_for_rollback(resolve(team.anna))
    assert line.endswith(
        "defaults, marathon.flags.mesos_role, marathon.flags.mesos_authentication_principal, "
        "marathon.flags.enable_features"
    )


@pytest.fixture
def replace_default(monkeypatch):
    """Return a function after which `tasks.process_limit` counts as a default that this release has introduced."""

    def replace_it(**fields):
        change = OldDefault("tasks.process_limit", None, "no limit", **fields)
        monkeypatch.setattr(old_defaults, "OLD_DEFAULTS", (*OLD_DEFAULTS, change))

    return replace_it


@pytest.mark.parametrize(
    ("line", "options"), [("tasks: {process_limit: null}\n", ""), ("", "--accept old-defaults")], ids=["kept", "taken"]
)
def test_a_later_change_is_refused_once(team, replace_default, line, options):
    team.check_out(LISTS)
    team.anna.run("bootstrap -y")
    replace_default()

    refusal = team.anna.run("bootstrap -y", 4).text
    assert "tasks: process_limit: null # no limit" in refusal
    assert "defaults: 3" not in refusal
    assert "--accept old-defaults" in refusal

    team.anna.check_out(LISTS + line)
    team.anna.run(f"bootstrap -y {options}")
    team.ben.check_out(LISTS + line)
    team.ben.run("bootstrap -y")


def test_a_line_that_was_deleted_for_a_rollback_is_asked_for_again(team, replace_default):
    team.check_out(LISTS)
    team.anna.run("bootstrap -y")
    replace_default()
    team.anna.check_out(LISTS + "tasks: {process_limit: null}\n")
    team.anna.run("bootstrap -y")

    team.anna.check_out(LISTS)
    assert "tasks: process_limit: null # no limit" in team.anna.run("bootstrap -y", 4).text
    team.anna.run("bootstrap -y --accept old-defaults")
    team.anna.run("plan")


@pytest.mark.parametrize(("audience", "changes"), [("everyone", []), ("users", [("everyone", "users")])])
def test_the_plan_of_an_upgrade_starts_from_the_former_default(team, monkeypatch, audience, changes):
    monkeypatch.setenv("PASSWORD", "a password")
    proxy = "proxy: {http: 'http://proxy:3128', username: anna, password: env:PASSWORD, %s}\n"
    # The first stage of an upgrade takes the defaults that the inventory does not mention.
    record = Record(id="c1", name="shop", revision=1, taken_defaults=("ingress.internal_networks",))

    def load(line):
        team.check_out(LISTS + proxy % line)
        cluster = replace(resolve(team.anna), record=record)
        return cluster, applied.list_settings(cluster, {"a1": ["proxy"]})

    _, without_the_key = load("")
    cluster, new = load(f"credentials_for: {audience}")
    assert applied.compare_settings(cluster, new, new) == []
    assert [(change.old, change.new) for change in applied.compare_settings(cluster, without_the_key, new)] == changes


def test_a_later_change_spares_new_clusters(team, replace_default):
    team.check_out(LISTS)
    replace_default()

    team.anna.run("bootstrap -y")
    team.anna.run("plan")


def test_a_later_change_spares_the_clusters_that_would_not_notice(team, replace_default):
    team.check_out(LISTS)
    team.anna.run("bootstrap -y")
    replace_default(concerns=lambda cluster: cluster.secure)

    team.anna.run("bootstrap -y")


@pytest.mark.parametrize("is_kept", [True, False], ids=["kept", "taken"])
def test_an_ingress_asks_once_who_may_reach_the_apps_without_labels(team, monkeypatch, is_kept):
    team.check_out(f"{LISTS}ingresses: [a1]\n")
    with monkeypatch.context() as before:
        before.setattr(old_defaults, "OLD_DEFAULTS", tuple(old for old in OLD_DEFAULTS if old.edition))
        team.anna.run("bootstrap -y")

    assert "internal_networks" in team.anna.run("bootstrap -y", 4).text
    if is_kept:
        paste_lines(team.anna)
    team.anna.run("bootstrap -y" if is_kept else "bootstrap -y --accept old-defaults")
    team.anna.run("plan")

    networks = json.loads(team.hosts.files("a1")["/etc/mesos-ingress/policy.json"])["unlabelled_networks"]
    assert {host.ip for host in resolve(team.anna).hosts} <= set(networks)
    assert ("10.0.0.0/8" in networks) is is_kept


def with_own_passwords(keys):
    credentials = "credentials: {operator: env:PASSWORD, marathon: env:PASSWORD, agent: env:PASSWORD}"
    return f"{LISTS}mesos: {{authentication: {{{credentials}, marathon: marathon, {keys}}}}}\n"


def test_own_passwords_protect_reading_and_lock_out_no_agent(team, monkeypatch):
    monkeypatch.setenv("PASSWORD", "a password")
    team.check_out(with_own_passwords("agents: null, operators: changes"))
    with monkeypatch.context() as before:
        before.setattr(old_defaults, "OLD_DEFAULTS", tuple(old for old in OLD_DEFAULTS if old.edition))
        team.anna.run("bootstrap -y")

    team.check_out(with_own_passwords(""))
    assert "any machine can register" in team.anna.run("bootstrap -y --accept old-defaults", 4).text
    team.check_out(with_own_passwords("agents: null"))
    assert "operators: changes" in team.anna.run("bootstrap -y", 4).text
    team.anna.run("bootstrap -y --accept old-defaults")

    flags = team.hosts.files("s1")[f"{CONF}/mesos-master-env.sh"]
    assert "authenticate_http_readonly" in flags
    assert "authenticate_agents" not in flags

"""What an entry of `frameworks` gives its principal, and that it gives nothing to anybody else."""

import json
from dataclasses import replace
from itertools import product

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.model.state import ClusterState
from mesosctl.operations.dependents.frameworks import describe_lockouts
from mesosctl.operations.recovery.recover_vault import SEEDS, rebuild_vault
from mesosctl.resources.types import Account
from mesosctl.security import vault
from mesosctl.shared.acls import OBJECT_KEYS, parse_acls
from mesosctl.shared.logins import parse_logins
from mesosctl.tasks.mesos import acls
from mesosctl.tasks.mesos.flags import master_flags
from tests.unit.security.declared_frameworks import FRAMEWORKS, list_resources, render_files

OWN_ACLS = "mesos: {authentication: {credentials: {}, acls: acls.json}}\n"
EVERYBODY_AS_ANYBODY = [{"principals": {"type": "ANY"}, "users": {"type": "ANY"}}]


def get_secret(cluster, name="spark"):
    return cluster.get_framework_secret(name).reveal()


@pytest.mark.parametrize(
    ("lines", "error"),
    [
        ("frameworks: {marathon: {role: x}}", "`marathon` is already Marathon's principal"),
        ("frameworks: {operator: }", "a principal of the cluster itself"),
        ("frameworks: {a: {role: marathon}}", "the role `marathon` belongs to Marathon"),
        ("frameworks: {a: , b: {role: a}}", "the role `a` belongs to `a`"),
        ("frameworks: {a: {role: '*'}}", "`role`"),
        ("frameworks: {a: {role: marathon/a}}", "`role`"),
        ("frameworks: {a: {limit: {memory: 5}}}", "`memory` cannot be limited"),
        ("frameworks: {a: {limit: {ports: 5}}}", "`ports` cannot be limited"),
        ("frameworks: {a: }\nsecure: false", "needs a secured cluster"),
        ("frameworks: {a: }\nmesos: {authentication: {credentials: {a: env:NIGHTLY_SECRET}}}", "`a` is already in"),
        ("frameworks: {a: }\nmesos: {authentication: {credentials: {}, frameworks: false}}", "leave out its password"),
        ("frameworks: {a: }\nmesos: {master: {flags: {acls: 'file:///x'}}}", "`acls` would override"),
    ],
)
def test_what_cannot_be_enforced_is_refused(validate, lines, error):
    (problem,) = validate(lines + "\n").errors
    assert error in problem.message


def test_a_misspelt_action_of_an_acl_file_is_refused(validate, tmp_path):
    (tmp_path / "acls.json").write_text(json.dumps({"run_task": EVERYBODY_AS_ANYBODY}))
    (problem,) = validate(OWN_ACLS).errors
    assert "'run_task' is not an ACL action; use one of run_tasks" in problem.message


def test_a_command_that_only_looks_needs_no_secret_of_a_framework(validate, monkeypatch):
    monkeypatch.delenv("NIGHTLY_SECRET")
    lines = FRAMEWORKS + "mesos: {authentication: {credentials: {older: env:NIGHTLY_SECRET}}}\n"
    assert len(validate(lines).errors) == 2
    assert not validate(lines, copies_secrets=False).errors


@pytest.mark.parametrize("more", ["", "hardening: {admin_credentials: null}\n"])
def test_a_framework_is_never_an_admin(validate, more):
    cluster = validate(FRAMEWORKS + more).cluster
    files = render_files(cluster)
    operator, *others = json.loads(files["credentials"].content)["credentials"]
    assert operator["principal"] == "operator"
    assert {"principal": "spark", "secret": get_secret(cluster)} in others
    assert {"principal": "nightly", "secret": "password of nightly"} in others
    assert parse_logins(files["master-logins.json"].content)["spark"].kind == "framework"
    assert get_secret(cluster) in [secret.value for secret in cluster.list_secrets()]


def test_declaring_a_framework_restarts_only_the_masters(validate):
    before, after = (render_files(validate(lines).cluster) for lines in ("", FRAMEWORKS))
    changed = [file for name, file in after.items() if file != before.get(name)]
    assert {service for file in changed for service in file.notify} == {"mesos-master"}
    assert render_files(validate("").cluster, 1) == render_files(validate().cluster, 1)


@pytest.mark.parametrize("distribution", ["bundled", "clusterd"])
@pytest.mark.parametrize("own", [None, {}, {"permissive": False}, {"run_tasks": EVERYBODY_AS_ANYBODY}])
def test_the_rules_bind_the_framework_and_nobody_else(validate, tmp_path, distribution, own):
    (tmp_path / "acls.json").write_text(json.dumps(own))
    lines = f"distribution: {distribution}\n{'' if own is None else OWN_ACLS}"
    before = parse_acls(acls.render_acls(validate(lines).cluster) or "{}")
    cluster = validate(lines + FRAMEWORKS).cluster
    of_masters, of_agents = parse_acls(acls.render_master_acls(cluster)), parse_acls(acls.render_acls(cluster) or "{}")

    objects = (None, "*", "root", "etl", "batch", "batch/x", "spark", "marathon", "nightly")
    others = (None, "marathon", "operator", "agent", "alice")
    for rules, question in product((of_masters, of_agents), product(OBJECT_KEYS, others, objects)):
        assert (rules.decide(*question), rules.permissive) == (before.decide(*question), before.permissive)

    def list_allowed(action):
        return [value for value in objects if of_masters.allows(action, "nightly", value)]

    for action in ("register_frameworks", "reserve_resources", "create_volumes", "resize_volumes"):
        assert list_allowed(action) == ["batch"]
    for action in ("unreserve_resources", "destroy_volumes", "teardown_frameworks"):
        assert list_allowed(action) == ["nightly"]
    for action in ("update_quotas", "update_weights", "access_sandboxes", "register_agents"):
        assert list_allowed(action) == []
    assert list_allowed("run_tasks") == ["etl"]
    assert of_agents.allows("run_tasks", "nightly", "etl")
    assert not of_agents.decide("run_tasks", "nightly", "root")


@pytest.mark.parametrize(
    ("lines", "timeout", "confined"),
    [
        (FRAMEWORKS, None, "nightly,spark"),
        ("distribution: clusterd\n", None, None),
        ("distribution: clusterd\n" + FRAMEWORKS, "30secs", None),
        ("distribution: clusterd\nmesos: {master: {flags: {offer_timeout: 1mins}}}\n" + FRAMEWORKS, "1mins", None),
    ],
)
def test_the_flags_of_the_masters(validate, lines, timeout, confined):
    cluster = validate(lines).cluster
    flags = master_flags(cluster, cluster.hosts[0])
    assert (flags.get("offer_timeout"), flags.get("confined_frameworks")) == (timeout, confined)


def test_only_its_own_account_is_created_and_a_former_one_is_deleted_by_a_reset(validate):
    facts = make_typical_facts("debian")
    facts = replace(facts, mesos=replace(facts.mesos, framework_accounts=("mesos-fw-gone",)))
    resources = list_resources(validate().cluster, 1, facts)
    assert [item.name for item in resources if isinstance(item, Account)] == ["mesos-task", "mesos-fw-spark"]
    assert {"account mesos-fw-gone", "account mesos-fw-spark"} <= {item.id for item in resources}


def test_a_rotation_keeps_the_secrets_also_of_a_framework_that_is_declared_meanwhile(validate):
    cluster = validate().cluster
    vault.advance_rotation(cluster)
    lines = FRAMEWORKS + "  late:\n"
    secrets = {"spark": get_secret(cluster), "late": get_secret(validate(lines).cluster, "late")}

    for _ in range(5):
        vault.advance_rotation(validate(lines).cluster)
        rotated = validate(lines).cluster
        assert {name: get_secret(rotated, name) for name in secrets} == secrets
    assert rotated.vault.passwords["operator"] != cluster.vault.passwords["operator"]
    assert len(set(secrets.values())) == 2


def test_a_colleague_a_restore_and_a_recovery_have_the_same_secret(validate):
    for _ in range(3):
        vault.advance_rotation(validate().cluster)
    cluster = validate(FRAMEWORKS + "  late:\n").cluster
    files = {name: file.content for name, file in render_files(cluster).items()}
    copies = (
        vault.parse(vault.format_for_masters(cluster.vault).encode()),
        vault.parse(ClusterState(cluster.state_dir).secrets.read_bytes()),
        vault.replace_ca(cluster.vault, cluster),
        rebuild_vault(cluster, {cluster.hosts[0].name: {"zk-logins": "", SEEDS: "", **files}}),
    )
    for copy, name in product(copies, ("spark", "late")):
        assert copy.get_framework_password(name) == get_secret(cluster, name)


@pytest.mark.parametrize(
    ("framework", "present", "lockout"),
    [
        ({"principal": "nightly", "role": "batch"}, "password of nightly", ""),
        ({"principal": "nightly", "roles": ["batch"]}, "another", "f uses the secret of `nightly`, which changes"),
        ({"principal": "nightly", "role": "*"}, "password of nightly", "f uses the role *, but may use only batch"),
        ({"principal": "nightly", "role": "*", "connected": False}, "password of nightly", ""),
        ({"principal": "gone", "connected": False}, "any", "f uses the principal `gone`, which is removed"),
        ({"principal": "gone"}, None, ""),
        ({"principal": "marathon"}, "before a rotation", ""),
        ({}, None, ""),
    ],
)
def test_a_lockout_is_described(validate, framework, present, lockout):
    secrets = {framework["principal"]: present} if present else {}
    assert "".join(describe_lockouts(validate().cluster, secrets, [{"name": "f", **framework}])) == lockout

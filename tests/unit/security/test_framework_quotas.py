"""The shell programs that compare and set limits and weights, against recorded answers of a master."""

import json
import subprocess

import pytest

from mesosctl.tasks.mesos import quotas
from tests.unit.security.declared_frameworks import FRAMEWORKS

FAKES = """
roles_file=roles
standing() { echo "$STANDING"; }
answer() { printf 'HTTP/1.1 %s\\nContent-Type: application/json\\n\\n' "$STATUS"; cat "$1"; }
get_quotas() { answer quotas; }
get_weights() { answer weights; }
post_call() { echo "$CALL" >>calls; answer /dev/null; }
record() { :; }
forget() { :; }
command() { :; }
"""
SPARK = {"role": "spark", "limits": {"mem": {"value": 16384.0}, "cpus": {"value": 8.0}}}
OTHER = {"guarantees": {}, "limits": {"cpus": {"value": 1.0}}, "role": "spark2"}
WEIGHTS = [{"weight": 2.0, "role": "spark2"}, {"role": "batch", "weight": 0.5}]


@pytest.fixture
def run(validate, tmp_path):
    """Returns a function that calls a shell function, and returns its success, output, calls and stored roles."""

    def run(function, configs, *, stored="spark batch", lines=FRAMEWORKS, standing="leader", status="200 OK"):
        cluster = validate(lines).cluster
        infos = [{"role": "spark", "guarantee": []}]
        (tmp_path / "quotas").write_text(json.dumps({"infos": infos, "configs": configs}))
        (tmp_path / "weights").write_text(json.dumps(WEIGHTS))
        (tmp_path / "roles").write_text("".join(f"{role}\n" for role in stored.split()))
        (tmp_path / "calls").write_text("")

        script = f"{quotas.build_script(cluster, cluster.hosts[0])}\nSTANDING='{standing}' STATUS='{status}'{FAKES}"
        done = subprocess.run(
            ["sh", "-c", script + function], cwd=tmp_path, capture_output=True, text=True, check=False
        )
        calls = map(json.loads, (tmp_path / "calls").read_text().splitlines())
        updates = [config for call in calls for config in call.get("update_quota", {}).get("quota_configs", ())]
        roles = (tmp_path / "roles").read_text().split() if (tmp_path / "roles").exists() else None
        return done.returncode == 0, done.stdout.strip(), updates, roles

    return run


@pytest.mark.parametrize("configs", [[SPARK], [OTHER, SPARK], [dict(reversed(SPARK.items())), OTHER]])
def test_equal_settings_and_those_of_other_roles_are_no_drift(run, configs):
    assert run("check_roles", configs) == (True, "", [], ["spark", "batch"])


@pytest.mark.parametrize(
    ("configs", "present"),
    [
        ([OTHER], "none"),
        ([{"role": "spark", "limits": {"cpus": {"value": 80}, "gpus": {}}}], "cpus=80 gpus=0"),
        ([{**SPARK, "guarantees": {"cpus": {"value": 0.25}}}], "cpus=8 mem=16384 and guarantee cpus=0.25"),
    ],
)
def test_drift_is_shown_and_repaired(run, configs, present):
    note = f"note: role spark: limit {present}, weight 1 -> limit cpus=8 mem=16384, weight 1"
    assert run("check_roles", configs)[:3] == (False, note, [])
    assert run("apply_roles", configs) == (True, "", [SPARK], ["spark", "batch"])


def test_the_last_frameworks_lose_their_settings_and_the_list(run):
    lifted = [{"role": "spark", "limits": {}}, {"role": "batch", "limits": {}}]
    assert run("apply_roles", [SPARK, OTHER], lines="") == (True, "", lifted, None)


def test_a_removal_is_remembered_until_a_leader_has_made_it(run):
    assert run("check_roles", [SPARK], lines="", standing="") == (True, "", [], ["spark", "batch"])
    succeeded, output, _, roles = run("apply_roles", [SPARK], lines="", status="403 Forbidden")
    assert (succeeded, roles) == (False, ["spark", "batch"])
    assert "403 Forbidden" in output


def test_a_follower_only_updates_its_list(run):
    assert not run("check_roles", [], stored="spark batch gone", standing="follower")[0]
    assert run("apply_roles", [], stored="spark batch gone", standing="follower") == (True, "", [], ["spark", "batch"])


def test_before_the_restart_new_limits_are_set_but_none_is_lifted(run):
    assert run("add_new_roles", [OTHER], stored="spark2") == (True, "", [SPARK], ["spark2", "spark", "batch"])

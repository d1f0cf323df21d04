"""What `app apply` says about data in the trash, for an app that it is about to create."""

from dataclasses import replace

import pytest

from mesosctl.apps.operations.plans import ChangeKind, SpecChange
from mesosctl.apps.operations.trashed_data import TrashedData
from tests.unit.operations.sample_volumes import trashed

HOSTNAMES = {"a1": "a1.example", "a2": "a2.example", "a3": "a3.example"}
OLD, RESTORED = trashed("old"), trashed("good", claim="db#data#")


def trash(*entries, hostnames=HOSTNAMES, can_place=True, **fields):
    change = SpecChange(id="/db", kind=ChangeKind.CREATE, after={"id": "/db", **fields})
    return TrashedData([change], entries, hostnames, can_place=can_place)


def warnings(data):
    return list(data.describe_unrestored(lambda words, group: f"mesosctl {group} {words}"))


@pytest.mark.parametrize("constraints", [None, [["hostname", "UNIQUE"]], [["rack", "IS", "a1.example"]]])
def test_an_app_gets_its_volume_where_restored_data_wait(constraints):
    data = trash(OLD, RESTORED, constraints=constraints)
    assert data.choose_agents() == {"/db": ["a1.example"]}
    assert list(data.find_mistakes()) == []


def test_so_does_one_that_an_interrupted_release_has_created():
    created = trash(RESTORED)
    assert replace(created, created=(), resumed=created.created).choose_agents() == {"/db": ["a1.example"]}


def test_constraints_that_exclude_the_restored_data_are_a_mistake():
    data = trash(OLD, RESTORED, constraints=[["hostname", "IS", "a2.example"]])
    (mistake,) = data.find_mistakes()
    assert "(good on a1)" in mistake.message
    assert "exclude a1.example" in mistake.fix
    assert data.choose_agents() == {}


@pytest.mark.parametrize(
    "data",
    [
        trash(OLD, RESTORED, constraints=[["hostname", "IS", "a1.example"]]),
        trash(OLD, RESTORED, hostnames={"a1": "a1"}),
        trash(
            RESTORED,
            scheduling={
                "placement": {"constraints": [{"fieldName": "@hostname", "operator": "LIKE", "value": "a1.*"}]}
            },
        ),
        trash(trashed(claim="db2#data#")),
    ],
    ids=["pinned", "only one agent", "a pinned pod", "restored for another app"],
)
def test_nothing_is_said_if_no_data_can_be_missed(data):
    assert list(data.find_mistakes()) == []
    assert warnings(data) == []
    assert data.choose_agents() == {}


def test_apache_marathon_needs_a_constraint_only_for_the_first_start():
    entries = RESTORED, replace(RESTORED, host="a3")
    (mistake,) = trash(*entries, can_place=False).find_mistakes()
    assert '["hostname", "LIKE", "a1.example|a3.example"], and remove it' in mistake.fix
    constrained = trash(*entries, can_place=False, constraints=[["hostname", "LIKE", "a1.example|a3.example"]])
    assert not list(constrained.find_mistakes())


def test_data_that_nobody_has_restored_get_a_warning():
    assert not list(trash(OLD).find_mistakes())
    (warning,) = warnings(trash(OLD))
    assert warning.endswith("mesosctl volume restore old")


def test_several_entries_are_told_apart_by_age_newest_first():
    newer, older = warnings(trash(replace(OLD, since=1.0), replace(trashed("new"), since=2.0)))
    assert newer.endswith("restore new")
    assert older.endswith("restore old")
    assert " ago)" in newer

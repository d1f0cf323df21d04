"""What `app apply` says about data in the trash, for an app that it is about to create."""

from dataclasses import replace

import pytest

from mesosctl.operations.apps.plans import ChangeKind, SpecChange
from mesosctl.operations.apps.trashed_data import TrashedData
from tests.unit.operations.sample_volumes import trashed

HOSTNAMES = {"a1": "a1.example", "a2": "a2.example", "a3": "a3.example"}
OLD, RESTORED = trashed("old"), trashed("good", claim="db#data#")


def trash(*entries, hostnames=HOSTNAMES, **fields):
    change = SpecChange(id="/db", kind=ChangeKind.CREATE, after={"id": "/db", **fields})
    return TrashedData([change], entries, hostnames)


def warnings(data):
    return list(data.warnings(lambda words, group: f"mesosctl {group} {words}"))


@pytest.mark.parametrize(
    "constraints", [None, [["hostname", "UNIQUE"]], [["hostname", "IS", "a2.example"]], [["rack", "IS", "a1.example"]]]
)
def test_an_app_that_may_miss_its_restored_data_is_a_mistake(constraints):
    (mistake,) = trash(OLD, RESTORED, constraints=constraints).mistakes()
    assert "(good on a1)" in mistake.message
    assert '["hostname", "IS", "a1.example"]' in mistake.fix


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
    assert list(data.mistakes()) == []
    assert warnings(data) == []


def test_the_suggested_constraint_covers_all_hosts_with_restored_data():
    entries = RESTORED, replace(RESTORED, host="a3")
    (mistake,) = trash(*entries).mistakes()
    assert '["hostname", "LIKE", "a1.example|a3.example"]' in mistake.fix
    assert not list(trash(*entries, constraints=[["hostname", "LIKE", "a1.example|a3.example"]]).mistakes())


def test_data_that_nobody_has_restored_get_a_warning():
    assert not list(trash(OLD).mistakes())
    (warning,) = warnings(trash(OLD))
    assert warning.endswith("mesosctl volume restore old")


def test_several_entries_are_told_apart_by_age_newest_first():
    newer, older = warnings(trash(replace(OLD, since=1.0), replace(trashed("new"), since=2.0)))
    assert newer.endswith("restore new")
    assert older.endswith("restore old")
    assert " ago)" in newer

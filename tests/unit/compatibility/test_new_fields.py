"""`rollback` names the apps, pods and jobs that use a field which the last release does not have."""

from __future__ import annotations

from pathlib import Path

import pytest

from mesosctl.operations.dependents.listing import Listing
from mesosctl.operations.upgrade import features
from mesosctl.operations.upgrade.new_fields import find_affected_apps, find_unfinished_changes
from mesosctl.shared.marathon_model.answers.residents import Resident
from tests.unit.compatibility.stored_names import outline

RELEASED = Path(__file__).parents[2] / "data/formats/released_fields.txt"
DEFINITIONS = ("marathon:app:", "marathon:pod:", "marathon:job:")

USERS: dict[str, Listing] = {}
"""For each field that is new, something that uses it."""


def test_every_new_field_has_a_user_here() -> None:
    fields = {line.split()[0] for line in outline() if line.startswith(DEFINITIONS)}
    new = fields - set(RELEASED.read_text().split())
    assert new == USERS.keys(), "add a new field to mesosctl/operations/upgrade/new_fields.py, and to USERS"


def test_a_rollback_names_who_uses_a_new_field() -> None:
    assert [
        field
        for field, user in USERS.items()
        if not find_affected_apps(user, missing_features=features.list_names(), keeps_names=True)
    ] == []


@pytest.mark.parametrize(
    "user",
    [
        Listing(apps=[{"id": "/a", "healthChecks": [{"host": "a"}]}]),
        Listing(apps=[{"id": "/a", "readinessChecks": [{"host": "a"}]}]),
        Listing(pods=[{"spec": {"id": "/a", "containers": [{"healthCheck": {"http": {"host": "a"}}}]}}]),
    ],
)
def test_a_rollback_to_0_4_names_who_gives_a_check_a_host(user: Listing) -> None:
    assert [group.ids for group in find_affected_apps(user, missing_features={"hostnames"}, keeps_names=True)] == [
        ["/a"]
    ]


def test_a_rollback_to_0_7_names_the_jobs_with_a_time_limit() -> None:
    user = Listing(jobs=[{"id": "dump", "run": {"timeoutSeconds": 60}}])
    assert find_affected_apps(user, missing_features={"job_timeouts"}, keeps_names=True)


def test_a_rollback_names_who_is_still_growing() -> None:
    residents = [Resident(id=app, app=app, incarnation=1, stopped=False, resizing=app == "/a") for app in ("/a", "/b")]
    assert [group.ids for group in find_unfinished_changes(residents, missing_features={"resizing"})] == [["/a"]]
    assert not list(find_unfinished_changes(residents, missing_features={"moves"}))

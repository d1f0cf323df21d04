"""The order in which `app apply` undoes changes whose deployments have finished."""

from types import SimpleNamespace

import pytest

from mesosctl.apps.operations import release_requests
from mesosctl.apps.operations.plans import ChangeKind, SpecChange
from mesosctl.apps.operations.release_plan import ReleasePlan
from mesosctl.apps.operations.release_requests import ReleaseRequests
from mesosctl.clients import specs
from mesosctl.clients.errors import NotFound
from mesosctl.clients.marathon import Deployment
from mesosctl.errors import MesosctlError


def make_change(id, *, is_new=False):
    before, after = ({"id": id, "cmd": cmd} for cmd in ("old", "new"))
    if is_new:
        return SpecChange(id=id, kind=ChangeKind.CREATE, after=after)
    return SpecChange(id=id, kind=ChangeKind.UPDATE, before=before, after=after)


@pytest.mark.parametrize(
    ("failed", "needs_name", "expected"),
    [
        ("/job", "", "restore /job, restore /web, await /web, restore /api, await /api /job, destroy /new"),
        ("/api", "", "restore /api, restore /web, restore /job, await /api /web /job, destroy /new"),
        ("/new", "", "destroy /new, restore /web, restore /job, await /web, restore /api"),
        ("/job", "/web", "restore /job, destroy /new, restore /web, await /web, restore /api"),
    ],
)
def test_dependents_return_first_and_new_apps_go_last(monkeypatch, failed, needs_name, expected):
    log = []

    def cancel(id):
        raise NotFound("it has finished")

    def update(marathon, present, definition, **options):
        if present["id"] == needs_name and "destroy /new" not in log:
            raise MesosctlError("its host name belongs to /new")
        log.append(f"restore {present['id']}")

    monkeypatch.setattr(release_requests, "fetch_app_states", lambda *_: {})
    monkeypatch.setattr(release_requests, "add_kept_volumes", lambda marathon, definition, present: definition)
    monkeypatch.setattr(specs, "fetch_definition", lambda marathon, id: {"id": id, "cmd": "new", "version": "1"})
    monkeypatch.setattr(specs, "update", update)
    monkeypatch.setattr(specs, "destroy", lambda marathon, spec, force: log.append(f"destroy {spec['id']}"))
    changes = (make_change("/new", is_new=True), *map(make_change, ("/api", "/web", "/job")))
    plan = ReleasePlan(changes=changes, dependencies=[("/web", "/api")])
    requests = ReleaseRequests(SimpleNamespace(cancel=cancel), plan, force=False, creates_only=False)
    requests.sent.append((Deployment("id", "1"), changes))

    for _ in range(2):
        requests.roll_back(failed, lambda awaited: log.append(f"await {' '.join(one.id for one in awaited)}"))
    assert ", ".join(log) == expected

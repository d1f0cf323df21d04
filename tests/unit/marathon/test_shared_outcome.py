"""The apps of one request succeed together, or are all rolled back."""

import pytest

from mesosctl.shared.marathon_model import put, update_app
from mesosctl.shared.marathon_model.answers.release import StartupCheck
from tests.unit.marathon.release_site import REFUSED, Site

APPS = ("/api", "/web", "/worker")


def release_all(check, broken=None):
    """Return a site that is releasing v2 of all apps, except that `broken` gets a version that does not listen."""
    site = Site(answers={"bad": REFUSED}, age=0)
    for id in ("api", "worker"):
        site.put({"id": id, "cmd": "v1", "cpus": 1, "mem": 32, "portDefinitions": [{"port": 0}]})
    site.run(10)

    marathon, root = site.marathon, site.marathon.root
    for id in APPS:
        root = put(root, update_app(marathon.apps[id], {"cmd": "bad" if id == broken else "v2"}, partial=True))
    return site, marathon.commit_update(marathon.plan_update(marathon.root, root, startup_check=check), force=False)


def list_outcomes(site):
    """Return the state of each app's release, and the commands of its tasks."""
    states = {id: site.marathon.diagnose(site.marathon.apps[id]).release.state for id in APPS}
    return {id: (states[id], *(instance.app.cmd for instance in site.running(id))) for id in APPS}


@pytest.mark.parametrize("broken", APPS)
def test_one_failing_app_rolls_back_those_that_work_too(broken):
    site, _ = release_all(StartupCheck(rolls_back=True, timeout_seconds=10, stable_seconds=1), broken)
    site.run(35)
    assert list_outcomes(site) == dict.fromkeys(APPS, ("rolled-back", "v1"))


def test_a_cancellation_during_the_trial_rolls_back_all_apps():
    site, release = release_all(StartupCheck(rolls_back=True, stable_seconds=60))
    site.run(15)
    site.marathon.cancel(release.id)
    site.run(20)
    assert list_outcomes(site) == dict.fromkeys(APPS, ("rolled-back", "v1"))


def test_without_a_rollback_the_apps_that_work_keep_their_new_version():
    site, _ = release_all(StartupCheck(timeout_seconds=10, stable_seconds=1), "/web")
    site.run(35)
    outcomes = list_outcomes(site)
    assert [outcomes[id][1:] for id in ("/api", "/worker")] == [("v2",), ("v2",)]
    assert outcomes["/web"][:2] == ("failed", "v1")


def test_no_app_succeeds_while_another_of_its_request_may_still_fail():
    site, _ = release_all(StartupCheck(rolls_back=True, stable_seconds=5))
    site.run(1)
    marathon = site.marathon
    scaled = put(marathon.root, update_app(marathon.apps["/worker"], {"instances": 100}, partial=True))
    site.resources = lambda: "cpus:0.1;mem:1"
    marathon.commit_update(marathon.plan_update(marathon.root, scaled), force=True)
    site.run(15)
    assert [outcome[0] for outcome in list_outcomes(site).values()] == ["deploying"] * 3

    scaled = put(marathon.root, update_app(marathon.apps["/worker"], {"instances": 1}, partial=True))
    marathon.commit_update(marathon.plan_update(marathon.root, scaled), force=True)
    site.run(10)
    assert list_outcomes(site) == dict.fromkeys(APPS, ("succeeded", "v2"))

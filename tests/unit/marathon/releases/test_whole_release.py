"""Marathon takes back all of a failed release by itself, whenever its leader changes."""

import pytest
from msgspec.structs import replace

from mesosctl.runtime.marathon.core.history import MAX_REMOVED_APPS
from mesosctl.shared.marathon_model import Group, find_group, parse_app, parse_pod, put, update_app, walk
from mesosctl.shared.marathon_model.answers.release import StartupCheck
from mesosctl.shared.marathon_model.group import put_all
from mesosctl.shared.marathon_model.own_labels import SUSPENDED
from tests.unit.marathon.logins import VOLUME, app, pod
from tests.unit.marathon.release_site import Site
from tests.unit.marathon.releases.folders import FolderRun, generate_change

POLICY = StartupCheck(rolls_back=True, patience_seconds=2, stable_seconds=1)
HUGE = app("/shop/huge", cpus=64)
DATABASE = app("/data/db", container={"type": "MESOS", "volumes": [VOLUME]})


def play_to_end(change):
    run = FolderRun(change).play(150)
    return {id: (spec.cmd, spec.instances) for id, spec in run.marathon.specs.items()}, run.list_versions()


@pytest.mark.parametrize(
    ("seeds", "seconds"),
    [([1], range(0, 20, 4)), pytest.param([0, 1, 4, 7], range(30), marks=pytest.mark.slow)],
)
def test_a_generated_release_ends_the_same_whenever_the_leader_changes(seeds, seconds):
    for seed in seeds:
        change = replace(generate_change(seed), elect_at=())
        expected = play_to_end(change)
        if "/z" in change.after:
            assert expected[1] == dict.fromkeys(change.before, "v0")
        for second in seconds:
            assert play_to_end(replace(change, elect_at=(second,))) == expected, (seed, second)


def release(site, *definitions, groups=(), policy=POLICY):
    """Release new apps and pods together with a new version of /web."""
    marathon = site.marathon
    root = marathon.root
    for id, dependencies in groups:
        root = put(root, replace(find_group(root, id) or Group(id), dependencies=dependencies))
    specs = [parse_pod(raw) if "containers" in raw else parse_app(raw) for raw in definitions]
    root = put_all(root, [*specs, update_app(marathon.apps["/web"], {"id": "web", "cmd": "v2"}, partial=True)])
    planned = marathon.plan_update(marathon.root, root, startup_check=policy)
    return marathon.commit_update(planned._replace(is_whole=True), force=False)


def list_groups(site):
    return {group.id: group.dependencies for group in walk(site.marathon.root)}


def set_dependencies(site, id, *dependencies):
    site.marathon.update_root(
        lambda root: put(root, replace(find_group(root, id) or Group(id), dependencies=dependencies))
    )


@pytest.mark.parametrize("elect_at", [None, 0, 1, 2, 3, 4, 5])
def test_nothing_of_a_failed_release_stays(elect_at):
    site = Site()
    set_dependencies(site, "/old")
    groups = [("/old", ("/web",)), ("/shop/empty", ())]
    id = release(site, HUGE, app("/shop/inner/new"), pod("/pod"), groups=groups).id
    for second in range(25):
        site = site.fail_over() if second == elect_at else site
        site.run(1)

    assert (list(site.marathon.specs), site.commands, site.marathon.deployments) == (["/web"], ["v1"], [])
    assert list_groups(site) == {"/": (), "/old": ()}
    outcome = site.fail_over().marathon.release_records.get("/pod").release
    assert (outcome.id, outcome.state, outcome.failed_app) == (id, "rolled-back", "/shop/huge")


def test_a_good_release_stays_whole():
    site = Site()
    release(site, app("/shop/new"), groups=[("/shop", ("/web",))])
    site.run(25)
    assert (site.commands, len(site.running("/shop/new"))) == (["v2"], 1)
    assert (list_groups(site)["/shop"], site.diagnosis.release.state) == (("/web",), "succeeded")


@pytest.mark.parametrize("is_cancelled", [False, True])
def test_a_new_app_with_a_volume_is_only_suspended(is_cancelled):
    site = Site()
    site.marathon.options = replace(site.marathon.options, role="marathon", principal="marathon")
    deployment = release(site, HUGE, DATABASE, policy=replace(POLICY, rolls_back=not is_cancelled))
    if is_cancelled:
        site.marathon.cancel(deployment.id)
    site.run(25)

    database = site.marathon.apps["/data/db"]
    assert (database.instances, database.labels) == (0, {SUSPENDED: "rollback"})
    assert (sorted(site.marathon.specs), site.commands) == (["/data/db", "/web"], ["v1"])


def test_a_rollback_leaves_what_someone_else_has_changed():
    site = Site()
    release(site, HUGE, app("/team/new"), groups=[("/other", ("/web",))])
    site.put({"id": "/team/new", "cmd": "theirs"}, force=True)
    set_dependencies(site, "/other", "/team")
    site.run(25)
    assert (sorted(site.marathon.specs), site.commands) == (["/team/new", "/web"], ["v1"])
    assert list_groups(site) == {"/": (), "/team": (), "/other": ("/team",)}


def test_one_deployment_removes_all_new_apps_and_the_failed_one_keeps_its_history():
    site = Site()
    release(site, HUGE, *(app(f"/shop/n{number}", instances=0) for number in range(MAX_REMOVED_APPS + 1)))
    site.run(25)
    assert list(site.marathon.specs) == ["/web"]
    assert site.marathon.release_records.get("/shop/huge").release.failed_app == "/shop/huge"
    histories = map(site.marathon.history.get_history, site.marathon.history.ids())
    assert len({event.deployment for history in histories for event in history.changes if event.kind == "removed"}) == 1

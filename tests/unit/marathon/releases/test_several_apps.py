"""URLs move between apps without a gap or a leak, and a rollback undoes a folder in reverse order."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from mesosctl.runtime.marathon.api.names import NameRoutes
from mesosctl.shared.marathon_model.answers.release import StartupCheck
from tests.helpers.cases import limit_cases
from tests.unit.marathon.releases.agents import Program
from tests.unit.marathon.releases.folders import POLICY, Change, FolderRun, Member, generate_change

SLOW, HANGS, CRASHES, CRASHES_LATE = Program.SLOW, Program.HANGS, Program.CRASHES, Program.CRASHES_LATE
SITE = {"/web": Member("a", program=SLOW)}
GUARD = Member("a", "/x", has_password=True)
LOCKED = " with password"

MOVES = {
    "a new app takes a path": (Change(SITE, {"/api": Member("a", "/x", SLOW)}), ["/web v0", "/api v1"]),
    "a new app without checks takes a path": (
        Change(SITE, {"/api": Member("a", "/x", SLOW)}, has_checks=False),
        ["/web v0", "/api v1"],
    ),
    "a new app crashes": (Change(SITE, {"/api": Member("a", "/x", HANGS)}), ["/web v0"]),
    "a new app has no instances": (Change(SITE, {"/api": Member("a", "/x", instances=0)}), ["/web v0", "503"]),
    "a new app protects a path": (
        Change(SITE, {"/api": replace(GUARD, program=SLOW)}),
        ["/web v0", f"/web v0{LOCKED}", f"/api v1{LOCKED}"],
    ),
    "a name moves to a slow app": (
        Change({"/old": Member("a"), "/new": Member("b")}, {"/old": Member("c"), "/new": Member("a", program=SLOW)}),
        ["/old v0", "/old v1", "/new v1"],
    ),
    "two apps swap names": (
        Change({"/old": Member("a"), "/new": Member("b")}, {"/old": Member("b", program=SLOW), "/new": Member("a")}),
        ["/old v0", "/new v1"],
    ),
    "a path moves between protected apps": (
        Change(
            {**SITE, "/old": GUARD, "/new": replace(GUARD, paths="/q")},
            {"/old": replace(GUARD, paths="/r"), "/new": replace(GUARD, program=SLOW)},
        ),
        [f"/old v0{LOCKED}", f"/old v1{LOCKED}", f"/new v1{LOCKED}"],
    ),
    "a public path falls to a protected app": (
        Change(
            {"/web": Member("a", has_password=True), "/old": Member("a", "/x")}, {"/old": Member("b", program=SLOW)}
        ),
        ["/old v0", f"/old v0{LOCKED}", f"/web v0{LOCKED}"],
    ),
    "a guard outlasts the app behind it": (
        Change(
            {**SITE, "/z": Member()},
            {"/web": Member("a"), "/admin": GUARD, "/z": Member(program=CRASHES, needs="/web")},
        ),
        ["/web v0", f"/web v0{LOCKED}", f"/web v0 /web v1{LOCKED}", f"/admin v1{LOCKED}", "/web v0"],
    ),
}
"""Each change, and the answers that `a/x` gets in turn."""

API_AND_SITE = {"/api": Member(), "/web": Member("a", program=SLOW, needs="/api"), "/z": Member()}
NEXT_API_AND_SITE = {"/api": Member(), "/web": Member("a", needs="/api")}
UNDONE = {
    "a dependent returns first": Change(
        API_AND_SITE, {**NEXT_API_AND_SITE, "/z": Member(program=CRASHES, needs="/web")}
    ),
    "a folder is cancelled": Change(
        API_AND_SITE, {**NEXT_API_AND_SITE, "/z": Member(program=HANGS, needs="/web")}, cancel_at=40
    ),
    "a new app goes last": Change(
        {**SITE, "/z": Member()}, {**NEXT_API_AND_SITE, "/z": Member(program=CRASHES, needs="/web")}
    ),
    "a cancelled guard keeps its route": Change(
        {**SITE, "/z": Member()}, {"/web": Member("a"), "/admin": GUARD, "/z": Member(program=HANGS)}, cancel_at=30
    ),
    "a failed guard keeps its route": Change(SITE, {"/web": Member("a"), "/admin": replace(GUARD, program=HANGS)}),
    "a new app has the name of a returning version": Change(
        {**SITE, "/z": Member()},
        {"/web": Member("b"), "/new": Member("a"), "/z": Member(program=CRASHES, needs="/web")},
    ),
}
ELECTIONS = [(), tuple(range(2, 70, 23)), tuple(range(12, 70, 19))]


@pytest.fixture(autouse=True)
def no_contained_errors(caplog):
    """Marathon only logs an exception that concerns a single app."""
    yield
    assert not [record for record in caplog.get_records("call") if record.levelname == "ERROR"]


@pytest.mark.parametrize("name", MOVES)
def test_a_url_moves(name):
    change, answers = MOVES[name]
    run = FolderRun(change).play()
    run.check_end()
    assert run.answers["a/x"] == answers


def test_an_app_awaits_a_url_for_as_long_as_its_predecessor_serves_it():
    run = FolderRun(MOVES["a name moves to a slow app"][0]).play(5)
    seen = set()
    for _ in range(100):
        run.marathon.note_ingress()
        awaiting = tuple(id for id, app in run.marathon.apps.items() if run.marathon.diagnose(app).awaits_urls)
        run.wait(1)
        seen.add((run.answers["a/x"][-1].split()[0], awaiting))
    assert seen == {("/old", ("/new",)), ("/new", ())}


def test_an_app_awaits_a_url_that_its_predecessor_would_serve_without_the_password():
    run = FolderRun(MOVES["a public path falls to a protected app"][0]).play(1)
    seen = set()
    for _ in range(100):
        awaits = run.marathon.diagnose(run.marathon.apps["/web"]).awaits_urls
        run.wait(1)
        seen.add((run.answers["a/x"][-1], awaits))
    assert seen == {(f"/old v0{LOCKED}", True), (f"/web v0{LOCKED}", False)}


def test_an_app_awaits_the_path_that_a_cancelled_app_guards_for_its_undone_version():
    after = {"/web": Member("a"), "/admin": GUARD, "/z": Member(program=CRASHES, needs="/web")}
    run = FolderRun(Change({"/web": Member("b", program=SLOW), "/z": Member()}, after))
    run.play(until=lambda: "/admin" not in run.marathon.apps)
    seen = set()
    for _ in range(100):
        awaits = run.marathon.diagnose(run.marathon.apps["/web"]).awaits_urls
        run.wait(1)
        seen.add((run.answers["a/"][-1], awaits))
    assert seen == {("/web v1", True), ("404", False)}


@pytest.mark.parametrize("elect_at", ELECTIONS[1:])
@pytest.mark.parametrize("name", MOVES)
def test_a_url_moves_under_new_leaders(name, elect_at):
    FolderRun(replace(MOVES[name][0], elect_at=elect_at)).play(250).check_end()


@pytest.mark.parametrize("elect_at", ELECTIONS)
@pytest.mark.parametrize("name", UNDONE)
def test_a_folder_is_undone(name, elect_at):
    run = FolderRun(replace(UNDONE[name], elect_at=elect_at)).play(250)
    run.check_end()
    assert set(run.list_versions().values()) == {"v0"}


def begin_guarded_rollback():
    """Return a run in which the slow /web is returning, while its newer version still serves the guarded path."""
    run = FolderRun(MOVES["a guard outlasts the app behind it"][0])
    run.play(until=lambda: run.marathon.apps["/web"].cmd.startswith("v0") and "/admin" not in run.marathon.apps)
    run.wait(2)
    assert [task.version[:2] for task in run.agents.list_tasks("/web") if task.listens] == ["v1"]
    run.is_strict = False  # once the rollback is replaced, only the guard's route stays
    return run


def test_a_failed_fix_during_a_rollback_does_not_return_to_the_undone_version():
    run = begin_guarded_rollback()
    run.send({"/web": Member("a", program=HANGS)}, 2, POLICY, force=True)
    run.wait(200)
    run.check_end()


def test_a_guard_stays_if_the_rollback_behind_it_is_stopped():
    run = begin_guarded_rollback()
    run.marathon.cancel(*run.marathon.list_deployment_ids("/web"), force=True)
    run.wait(100)
    assert "v1" in [task.version[:2] for task in run.agents.list_tasks("/web")]
    assert run.answers["a/x"][-1].endswith(LOCKED)

    run.send({"/web": Member("a")}, 0, POLICY)
    run.wait(60)
    assert run.answers["a/x"][-1] == "/web v0"


def test_a_dependent_is_awaited_only_for_its_start_up_time():
    run = FolderRun(UNDONE["a folder is cancelled"]).play(41)
    run.agents.starts_fail_until = run.agents.now + 55
    run.wait(50)
    assert [task.version[:2] for task in run.agents.list_tasks("/api")] == ["v1"]
    run.wait(20)
    assert [task.version[:2] for task in run.agents.list_tasks("/api")] == ["v0"]
    assert "v1" in [task.version[:2] for task in run.agents.list_tasks("/web") if task.listens]
    run.wait(150)
    run.check_end()


@pytest.mark.parametrize(
    ("is_crashing", "expected"), [(True, [{"/api", "/z"}, {"/web"}]), (False, [{"/z"}, {"/web"}, {"/api"}])]
)
def test_only_a_failed_dependency_returns_at_once(is_crashing, expected):
    after = {**NEXT_API_AND_SITE, "/z": Member(program=HANGS, needs="/web")}
    run = FolderRun(Change({**API_AND_SITE, "/z": Member(needs="/web")}, after)).play(27)
    if is_crashing:
        run.agents.starts_fail_until = run.agents.now + 60
        run.agents.list_tasks("/api")[0].exits_after = 0
    run.wait(20)
    rollback = run.marathon.cancel(*run.marathon.list_deployment_ids("/api"), startup_check=StartupCheck())
    assert [{action.app for action in step.actions} for step in rollback.steps] == expected


def test_a_cancelled_new_app_keeps_its_url_and_dns_name_until_it_stops():
    after = {"/api": Member("b"), "/web": Member("a", needs="/api"), "/z": Member(program=HANGS, needs="/web")}
    run = FolderRun(Change({**SITE, "/z": Member()}, after, cancel_at=40)).play(50)
    names = NameRoutes(SimpleNamespace(marathon=run.marathon))
    assert (run.answers["b/"][-1], len(names.compute_app_names()["/api"].tasks)) == ("/api v1", 1)
    run.wait(30)
    assert (run.answers["b/"][-1], "/api" in names.compute_app_names()) == ("404", False)


def test_a_successor_that_has_worked_and_fails_answers_503():
    run = FolderRun(Change(SITE, {"/api": Member("a", "/x", CRASHES_LATE)}, elect_at=(18,))).play(22)
    assert run.answers["a/x"][:3] == ["/web v0", "/api v1", "503"]
    assert "/web v0" not in run.answers["a/x"][1:]


def test_a_url_stays_with_its_successor_through_that_app_s_next_release():
    before = {"/old": Member("a"), "/new": Member("b")}
    run = FolderRun(Change(before, {"/old": Member("c", program=HANGS), "/new": Member("a")})).play(25)
    run.send({"/new": Member("a", "/ /q", SLOW)}, 2, StartupCheck(), force=True)
    run.wait(10)
    assert run.answers["a/"] == ["/old v0", "/new v1"]


def test_no_old_instance_stays_for_a_url():
    before = {"/old": Member("a"), "/new": Member("b")}
    run = FolderRun(Change(before, {"/old": Member("c"), "/new": Member("a", program=HANGS)})).play(30)
    assert [task.version for task in run.agents.list_tasks("/old")] == ["v1 WORKS"]
    assert run.answers["a/"] == ["/old v0", "/old v1"]


@pytest.mark.parametrize("cancel_at", [None, 25])
def test_a_new_app_makes_room_for_a_returning_version(cancel_at):
    after = {"/web": Member("a"), "/new": Member(needs="/web"), "/z": Member(program=HANGS, needs="/new", instances=1)}
    change = Change({"/web": Member("a"), "/z": Member()}, after, cancel_at=cancel_at, is_full=True)
    FolderRun(change).play(55).check_end()


@pytest.mark.parametrize("seeds", [range(limit_cases(10)), pytest.param(range(10, 600), marks=pytest.mark.slow)])
def test_generated_changes(seeds):
    for seed in seeds:
        print(seed, change := generate_change(seed))
        FolderRun(change).play(250).check_end()

"""The decisions of `app apply` and `app rollback`: the plan, when a release has failed, and where a rollback goes."""

import ast
import base64
import re
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

import mesosctl.cli
from mesosctl.apps.definitions.files import Definition
from mesosctl.apps.definitions.folders import list_files
from mesosctl.apps.inspection.access import AppAccess
from mesosctl.apps.inspection.connection import ClusterConnection, MarathonSelection
from mesosctl.apps.inspection.diff import diff_update, format_old_and_new, mask_secrets
from mesosctl.apps.inspection.history import VersionHistory, list_lifted_restrictions
from mesosctl.apps.inspection.judgement import FailureDetector, ReleaseFailed
from mesosctl.apps.inspection.kept_volumes import add_kept_volumes_to_file
from mesosctl.apps.inspection.logs import TaskLogs
from mesosctl.apps.inspection.lookup import find_app_or_pod
from mesosctl.apps.inspection.waiting import Snapshot
from mesosctl.apps.operations import tracking
from mesosctl.apps.operations.admission import list_data_risks
from mesosctl.apps.operations.apply import ApplyApps, ApplyPlan
from mesosctl.apps.operations.tracking import WaitOptions
from mesosctl.cli.questions import add_cluster_name
from mesosctl.clients import specs
from mesosctl.clients.errors import MarathonError, NotFound
from mesosctl.clients.log_reader import list_lines
from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.state import build_states
from mesosctl.errors import ExitCode, MesosctlError, RefusedError, UsageError
from mesosctl.shared.marathon_model import App, app_json, parse_app, same_config, update_app
from mesosctl.shared.marathon_model.answers.verdict import Consequences, GainedAndLost, Verdict
from mesosctl.shared.marathon_model.kept_label import sizes_before
from mesosctl.shared.marathon_model.volume_changes import defined_sizes, volume_violations, with_kept_volumes
from mesosctl.shared.marathon_model.volume_names import volume_paths
from mesosctl.support.text import printable
from mesosctl.transport.http.client import HttpClient
from tests.helpers.runtime.app_server import serving
from tests.unit.apps.answers import (
    BEGUN,
    LATER,
    Clock,
    answered,
    app,
    diagnosis,
    failed,
    queued,
    task,
    waiting,
)
from tests.unit.apps.stored_apps import Json, Stored

VOLUME = {"type": "MESOS", "volumes": [{"containerPath": "data", "mode": "RW", "persistent": {"size": 16}}]}


def shown(id: str = "/web", **fields: Any) -> Json:
    return app_json(parse_app({"id": id, "cmd": "serve", **fields}))


def connected(marathon: Any) -> ClusterConnection:
    connection = ClusterConnection(MarathonSelection(url=marathon.url))
    connection.marathon = marathon
    return connection


def planned(marathon: Any, *bodies: Json, **options: Any) -> ApplyPlan:
    """Raises the plan's refusal."""
    definitions = [Definition(f"{number}.yaml", body) for number, body in enumerate(bodies)]
    plan = ApplyApps(definitions=definitions, options=WaitOptions(), **options).plan(connected(marathon))
    if plan.refusal:
        raise plan.refusal
    return plan


class TestPlan:
    @pytest.mark.parametrize(
        ("fields", "kind", "instances"),
        [({"mem": 64}, "none", 5), ({"mem": 64, "instances": 2}, "scale", 2), ({}, "update", 5)],
    )
    def test_omitted_fields_get_defaults_except_instances(self, fields: Json, kind: str, instances: int) -> None:
        (change,) = planned(Stored(shown(instances=5, mem=64)), {"id": "/web", "cmd": "serve", **fields}).changes
        assert (change.kind, change.after["instances"]) == (kind, instances)

    @pytest.mark.parametrize(("stated", "instances"), [({}, 1), ({"instances": 3}, 3), ({"instances": 0}, 0)])
    def test_what_a_rollback_has_suspended_resumes_and_loses_its_mark(self, stated: Json, instances: int) -> None:
        suspended = specs.suspend_for_rollback(shown())
        (change,) = planned(Stored(suspended), {"id": "/web", "cmd": "serve", **stated}).released
        assert (change.after["instances"], specs.labels_of(change.after)) == (instances, {})

    def test_what_a_user_has_suspended_stays_so_with_a_warning(self) -> None:
        plan = planned(Stored(shown(instances=0)), {"id": "/web", "cmd": "serve"})
        assert not plan.pending
        assert ["mesosctl app scale /web 1" in warning for warning in plan.warnings] == [True]
        assert not planned(Stored(shown(instances=0)), {"id": "/web", "cmd": "serve", "instances": 0}).warnings

    def test_the_mark_of_an_app_that_was_resumed_by_hand_restarts_nothing(self) -> None:
        resumed = specs.suspend_for_rollback(shown()) | {"instances": 2}
        assert not planned(Stored(resumed), {"id": "/web", "cmd": "serve"}).pending

    def test_every_invalid_definition_is_named(self) -> None:
        with pytest.raises(MarathonError, match=r"(?s)0\.yaml: /a: .*cpus.*1\.yaml: /b: .*mem"):
            planned(Stored(), {"id": "/a", "cmd": "x", "cpus": -1}, {"id": "/b", "cmd": "x", "mem": -1})

    @pytest.mark.parametrize("body", [{"id": "/web", "containers": []}, {"id": "/shop"}, {"id": "/web/below"}])
    def test_an_id_keeps_its_kind(self, body: Json) -> None:
        with pytest.raises(RefusedError, match="cannot become"):
            planned(Stored(shown()), body)

    def test_an_id_is_defined_once(self) -> None:
        with pytest.raises(UsageError, match=r"twice, in 0\.yaml and 1\.yaml"):
            planned(Stored(), shown("/g/a"), {"id": "/g", "apps": [{"id": "a"}]})

    def test_pruning_stays_within_its_groups(self) -> None:
        marathon = Stored(*map(shown, ("/shop/web", "/shop/deep/old", "/shopping")))
        assert planned(marathon, shown("/shop/web")).select_changes("destroy") == []
        pruned = planned(marathon, shown("/shop/web"), prunes=True, pruned_groups=["/shop"]).select_changes("destroy")
        assert [change.id for change in pruned] == ["/shop/deep/old"]

    @pytest.mark.parametrize(("body", "groups"), [(shown(), []), ({"id": "/", "apps": []}, []), (shown(), ["shop"])])
    def test_pruning_needs_a_scope_that_the_files_concern(self, body: Json, groups: list[str]) -> None:
        with pytest.raises(UsageError):
            planned(Stored(), body, prunes=True, pruned_groups=groups)

    def test_a_folder_means_its_definitions_except_hidden_ones(self, tmp_path: Path) -> None:
        for name in ("b.yaml", "a/c.json", "README.md", ".github/ci.yml"):
            (tmp_path / name).parent.mkdir(exist_ok=True)
            (tmp_path / name).touch()
        assert list_files([str(tmp_path), "-"]) == [f"{tmp_path}/a/c.json", f"{tmp_path}/b.yaml", "-"]


def seconds_until_failure(*scenes: Json, queue: tuple[Json, ...] = (), check: Json | None = None) -> float | None:
    """Shows a judge a scene each second, the last one for 400 seconds."""
    clock = Clock()
    judge, start = FailureDetector({"/web": {"healthChecks": [check or {}]}}, 15, clock=clock), clock.now
    for scene in (*scenes, *[scenes[-1]] * 400):
        try:
            judge.check(Snapshot(build_states([answered(scene)], queued(queue)), begun=BEGUN))
        except ReleaseFailed:
            return clock.now - start
        clock.sleep(1)
    return None


class TestJudgement:
    def test_crashes_are_counted_for_a_marathon_without_diagnoses(self) -> None:
        scenes = [app(lastTaskFailure=failed(LATER) | {"taskId": name}) for name in "aabbc"]
        assert (seconds_until_failure(*scenes[:-1]), seconds_until_failure(*scenes)) == (None, 4)

    def test_a_release_that_is_already_stuck_gets_its_time_to_open_a_port_again(self) -> None:
        symptom = {"kind": "port", "reason": "it refuses connections", "seconds": 900, "startSeconds": 60}
        assert seconds_until_failure(app(task(), diagnosis=diagnosis(symptoms=[symptom]))) == 75

    def test_an_instance_may_wait_while_another_one_makes_room(self) -> None:
        queue = (waiting(("InsufficientMemory", 1, 1)),)
        assert seconds_until_failure(app(), queue=queue) == 15
        assert seconds_until_failure(*[app(task("TASK_KILLING"))] * 100, app(), queue=queue) == 115

    @pytest.mark.parametrize(
        ("check", "seconds"),
        [({}, 375), ({"intervalSeconds": 5}, 320), ({"intervalSeconds": 5, "gracePeriodSeconds": 200}, 220)],
    )
    def test_a_health_check_gets_the_time_that_its_file_asks_for(self, check: Json, seconds: float) -> None:
        assert seconds_until_failure(app(task(), healthChecks=[{}]), check=check) == seconds
        assert seconds_until_failure(app(task(alive=True), healthChecks=[{}]), check=check) is None

    @pytest.mark.parametrize(
        ("state", "reason", "is_known", "fails"),
        [
            ("not-served", "refused", False, True),
            ("not-served", "port-not-allowed", True, False),
            ("not-served", "tasks-unreachable", True, True),
            ("unknown", "no-report", False, False),
        ],
    )
    def test_an_unserved_url_fails_a_release_unless_its_label_was_accepted(
        self, state: str, reason: str, is_known: bool, fails: bool
    ) -> None:
        url = {"url": "https://web/", "portIndex": 0, "state": state, "reason": reason}
        symptom = {"kind": "not-served", "reason": "https://web/", "seconds": 60}
        scene = app(task(), diagnosis=diagnosis(urls=[url], symptoms=[symptom]))
        judgement = FailureDetector({}, 15, apps_with_unserved_urls=["/web"] if is_known else [])
        with pytest.raises(ReleaseFailed, match="/web is not served") if fails else nullcontext():
            judgement.check(Snapshot(build_states([answered(scene)])))


GPUS = {"setup": {"features": ["gpu_resources"]}}
APACHE = {"version": "1.11.24"}


class TestWithoutDryRun:
    """Apache Marathon gives no verdict, and ours gives none to a reader, so the checks are made here."""

    @pytest.mark.parametrize(
        ("fields", "said"),
        [
            ({"cpus": "much"}, 'the definition is not valid:\n  /cpus: is "much", but must be a number'),
            ({"instances": 1.5}, "/instances: is 1.5, but must be a whole number"),
            ({"env": {"A": "b", "PORT": [80]}}, "/env(PORT): is a list, but must be text"),
            ({"healthChecks": [{"protocol": "HTTP."}]}, '(0)/protocol: is "HTTP.", but must be one of COMMAND, HTTP, '),
            ({"resourceLimits": {"mem": "1G"}}, '/resourceLimits/mem: is "1G", but must be a number'),
            ({"fetch": [{}]}, "/fetch(0)/uri: is missing"),
            ({"secrets": {"a": {"source": "b"}}}, "/secrets: secrets are turned off"),
            ({"instances": -1}, "the definition is not valid:\n  /instances: must be at least 0"),
            ({"args": ["x"]}, "one of 'cmd' or 'args'"),
            ({"gpus": 1}, "gpu_resources"),
        ],
    )
    def test_what_ours_would_refuse_is_refused(self, fields: Json, said: str) -> None:
        with pytest.raises(MarathonError) as raised:
            planned(Stored(shown()), {"id": "/web", "cmd": "serve", **fields})
        assert said in str(raised.value)

    @pytest.mark.parametrize(("info", "fields"), [(GPUS, {"gpus": 1}), (APACHE, {"env": {"A": {"secret": "b"}}})])
    def test_their_own_rules_count(self, info: Json, fields: Json) -> None:
        assert planned(Stored(shown(), info=info), {"id": "/web", "cmd": "serve", **fields}).pending

    @pytest.mark.parametrize("info", [GPUS, APACHE])
    def test_a_misspelt_field_is_refused_unless_accepted(self, info: Json) -> None:
        group = {"id": "/g", "groups": [{"id": "b", "apps": [{"id": "a", "cmd": "x", "instancs": 2}]}]}
        with pytest.raises(RefusedError, match=r"(?s)0\.yaml: /g/b/a: .*instances.*--accept unknown-field") as raised:
            planned(Stored(info=info), group)
        assert raised.value.exit_code == ExitCode.USAGE
        assert planned(Stored(info=info), group, accepted=["unknown-field"]).pending


@pytest.mark.parametrize(
    ("name", "fix"),
    [
        ("web", "did you mean /git/web?"),
        ("jupiter", "did you mean /lab/jupyter?"),
        ("git", "/git is a group, which contains /git/web, /git/db"),
        ("other", "see: mesosctl app list -m http://marathon"),
    ],
)
def test_an_unknown_id_gets_a_suggestion(name: str, fix: str) -> None:
    with pytest.raises(NotFound) as raised:
        find_app_or_pod(connected(Stored(*map(shown, ("/git/web", "/git/db", "/lab/jupyter")))), name)
    assert raised.value.fix == fix


def history(*apps: Json, crashed: tuple[int, ...] = (), cancelled: tuple[int, ...] = ()) -> VersionHistory:
    events = dict.fromkeys(crashed, "crashed") | dict.fromkeys(cancelled, "cancelled")
    return VersionHistory(Stored(*apps, events=events), answered(apps[-1]))  # type: ignore[arg-type]


def database(sizes: dict[str, int], **fields: Any) -> Json:
    volumes = [{"containerPath": path, "persistent": {"size": size}} for path, size in sizes.items()]
    container = {"type": "DOCKER", "docker": {"image": "db:1"}, "volumes": volumes}
    return {"id": "/web", "cmd": "serve", "container": container, **fields}


def rolled_back(earlier: Json, broken: Json) -> Json:
    return app_json(with_kept_volumes(parse_app(earlier), parse_app(broken), defined_sizes(parse_app(broken))))


class TestFileFromBeforeAFailedRelease:
    PRESENT = rolled_back(shown(**database({"/a": 10})), shown(**database({"/a": 20, "/b": 5})))

    def change(self, sizes: dict[str, int], **fields: Any) -> tuple[ApplyPlan, App]:
        plan = planned(Stored(self.PRESENT, info={}), database(sizes, **fields))
        return plan, update_app(parse_app(self.PRESENT), plan.changes[0].after, partial=False)

    def test_it_changes_nothing_and_the_kept_volumes_are_named(self) -> None:
        plan, _ = self.change({"/a": 10})
        assert not plan.pending
        assert plan.warnings == (
            "/web keeps its volume /a at 20 MB, from a release that was rolled back",
            "/web keeps its new volume b, from a release that was rolled back",
        )

    @pytest.mark.parametrize(
        ("sizes", "paths", "still_kept"),
        [
            ({"/a": 10}, {"a": "/a", "b": "b"}, {"a": 10, "b": 0}),
            ({"/moved": 10}, {"a": "/moved", "b": "b"}, {"a": 10, "b": 0}),
            ({"/a": 10, "/c": 5}, {"a": "/a", "b": "b", "c": "/c"}, {"a": 10, "b": 0}),
            ({"/a": 10, "/b": 5}, {"a": "/a", "b": "/b"}, {"a": 10}),
            ({"/a": 20, "/b": 5}, {"a": "/a", "b": "/b"}, {}),
        ],
    )
    def test_later_releases_keep_what_their_file_lacks(self, sizes: Json, paths: Json, still_kept: Json) -> None:
        _, app = self.change(sizes, cmd="next")
        assert (volume_paths(app), sizes_before(app.labels)) == (paths, still_kept)
        assert (defined_sizes(app)["a"], defined_sizes(app)["b"]) == (20, 5)

    @pytest.mark.parametrize("size", [10, 15, 20])
    def test_scaling_restarts_nothing(self, size: int) -> None:
        _, app = self.change({"/a": size}, instances=2)
        assert same_config(app, parse_app(self.PRESENT))

    def test_less_than_before_the_release_is_still_refused(self) -> None:
        present = parse_app(self.PRESENT)
        smaller = parse_app(add_kept_volumes_to_file(database({"/a": 9}), self.PRESENT))
        (violation,) = volume_violations(present, smaller, defined_sizes(present))
        assert "cannot shrink" in violation.message


class TestRollback:
    A, B, C = (shown(cmd=name) for name in "ABC")

    def test_scalings_do_not_count_and_instances_stay(self) -> None:
        past = history(self.A, self.B, self.B | {"instances": 4}, self.B | {"instances": 7})
        assert past.choose_rollback_version() == "0"
        assert (past.make_rollback_definition("0")["cmd"], past.make_rollback_definition("0")["instances"]) == ("A", 7)

    def test_a_release_that_failed_and_was_undone_is_skipped(self) -> None:
        assert history(self.A, self.B, self.C, self.B).choose_rollback_version() == "2"
        assert history(self.A, self.B, self.C, self.B, crashed=(2,)).choose_rollback_version() == "0"
        with pytest.raises(MesosctlError, match="no previous version"):
            history(self.B, self.C, self.B, crashed=(1,)).choose_rollback_version()

    def test_a_version_that_was_applied_while_suspended_and_never_started_is_skipped(self) -> None:
        past = history(self.A, self.B, self.C | {"instances": 0}, self.C, self.B, crashed=(3,), cancelled=(3,))
        assert past.choose_rollback_version() == "0"

    @pytest.mark.parametrize(("instances", "version"), [(0, "0"), (3, "2")])
    def test_an_unfinished_release_is_skipped_after_it_was_suspended(self, instances: int, version: str) -> None:
        stored: Any = Stored(
            self.A, self.B, self.B | {"instances": instances}, self.C, events={1: "cancelled", 2: "scaled"}
        )
        assert VersionHistory(stored, answered(self.C)).choose_rollback_version() == version

    def test_a_kept_version_that_has_become_good_is_not_skipped(self) -> None:
        present = self.C | {"diagnosis": diagnosis(previousGood="1")}
        assert history(self.A, self.B, present, cancelled=(1,)).choose_rollback_version() == "1"

    def test_a_release_that_failed_after_its_deployment_is_skipped(self) -> None:
        stored: Any = Stored(self.A, self.B, self.C, self.B, events={2: "deployed", 3: "rolled-back"})
        assert VersionHistory(stored, answered(self.B)).choose_rollback_version() == "0"

    def test_a_second_rollback_is_recognized(self) -> None:
        assert history(self.A, self.B, self.C, self.C | {"instances": 4}, self.B).was_undone("3")
        assert history(self.A, self.B, self.C, self.B, self.A, cancelled=(2,)).was_undone("3")
        assert not history(self.A, self.B, self.C).was_undone("1")
        assert not history(self.A, self.B, self.A, self.B, cancelled=(1,)).was_undone("2")

    def test_a_rollback_that_removes_a_password_warns(self) -> None:
        public = self.A | {"labels": {"HAPROXY_0_VHOST": "a"}}
        locked = self.A | {"labels": {"HAPROXY_0_VHOST": "a", "HAPROXY_0_AUTH": f"shop:user:$1$salt${'x' * 22}"}}
        stored: Any = Stored(public, locked, events={})
        warning = "with the rollback, a becomes reachable without a password"
        assert list_lifted_restrictions(stored, public, "1", "0") == [warning]
        assert list_lifted_restrictions(stored, public, "0", "1") == []

    def test_a_release_that_never_finished_is_skipped(self) -> None:
        assert history(self.A, self.B, self.C, cancelled=(1,)).choose_rollback_version() == "0"
        with pytest.raises(MesosctlError, match="no previous version"):
            history(specs.suspend_for_rollback(self.A), self.A, self.B, cancelled=(1,)).choose_rollback_version()

    def test_a_first_release_is_skipped_only_if_a_rollback_has_suspended_it(self) -> None:
        suspended = specs.suspend_for_rollback(self.A)
        assert history(suspended, self.A, self.B).choose_rollback_version() == "1"
        with pytest.raises(MesosctlError, match="no previous version"):
            history(suspended, self.A, suspended, self.B).choose_rollback_version()

    @pytest.mark.parametrize("failure", [{"crashed": (2,)}, {"cancelled": (2,)}])
    @pytest.mark.parametrize("sizes", [{"/a": 2}, {"/a": 1, "/b": 1}])
    def test_volumes_that_a_failed_release_has_left_are_no_difference(self, sizes: Json, failure: Json) -> None:
        first, second = (shown(**database({"/a": 1}, cmd=cmd)) for cmd in "AB")
        broken = shown(**database(sizes, cmd="C"))
        assert history(first, second, broken, rolled_back(second, broken), **failure).choose_rollback_version() == "0"

    def test_a_release_that_only_grew_a_volume_and_works_is_not_passed_over(self) -> None:
        first, second = (shown(**database({"/a": 1}, cmd=cmd)) for cmd in "AB")
        grown, broken = (shown(**database({"/a": 2}, cmd=cmd)) for cmd in "BC")
        assert history(first, second, grown, crashed=(2,)).choose_rollback_version() == "1"
        assert history(first, second, grown, broken, grown, cancelled=(3,)).choose_rollback_version() == "1"

    def test_a_volume_is_never_released(self) -> None:
        with pytest.raises(RefusedError, match="release"):
            history(self.A, shown(container=VOLUME)).make_rollback_definition("0")


def test_a_log_that_marathon_may_not_read_comes_from_the_agent() -> None:
    source = {"taskId": "t", "instance": "t", "host": "a1", "agentId": "S1", "stagedAt": BEGUN, "ended": False}
    answers = {
        "/v2/logs/sources": {"sources": [source]},
        "/v2/apps/web": {"app": app()},
        "/state": {"frameworks": [{"executors": [{"id": "t", "directory": "/sandbox"}]}]},
        "/files/read": {"page": {"data": base64.b64encode(b"hi\n").decode(), "marks": [[3, 0, 0]]}},
    }

    def route(method: str, path: str, body: object) -> tuple[int, object]:
        answer = answers.get(path.partition("?")[0])
        return (200, answer) if answer else (403, {"message": "The master does not know this login"})

    with serving(route) as asked:
        agents: Any = SimpleNamespace(connect_to_agent=lambda instance: HttpClient(asked.url))
        logs = TaskLogs(MarathonClient([HttpClient(asked.url)]), lambda: agents)
        (listed,) = logs.list_sources("/web")
        assert list_lines(logs.open_file("/web", listed.task, "stdout").read()) == ["hi"]
        del answers["/state"]
        with pytest.raises(MarathonError, match="does not know this login"):
            logs.open_file("/web", listed.task, "stdout").seek(5)


def test_diffs_say_which_variable_changes_and_show_no_value() -> None:
    def with_secrets(value: str) -> Json:
        env = {"PGPASS": value, "SAME": "canary"}
        return shown(env=env, fetch=[{"uri": f"https://h/a?Signature={value}"}], labels={"TOKEN": value, "tier": "web"})

    lines = diff_update(with_secrets("old-canary"), with_secrets("new-canary"), replaces_definition=True)
    assert "canary" not in "".join(lines)
    assert [line for line in lines[2:] if line.startswith("+")] == [
        "+  PGPASS: '**** (changed)'",
        "+  uri: https://h/a?**** (changed)",
        "+  TOKEN: '**** (changed)'",
    ]


def test_pods_and_jobs_are_masked_too_but_not_references_to_secrets() -> None:
    def define(value: str) -> list[Json]:
        variables = {"A": value, "B": {"secret": "db"}}
        job = {"run": {"env": variables, "docker": {"image": "a", "parameters": [{"key": "env", "value": value}]}}}
        return [job, {"environment": variables, "containers": [{"environment": variables}], "labels": {"a": "b"}}]

    assert mask_secrets(define("canary")) == define("****")
    assert mask_secrets(define("canary"), define("old")) == define("**** (changed)")


@pytest.mark.parametrize(
    ("selector", "matches"),
    [("a", True), ("c", False), ("a==1,b!=1", True), ("a in (2, 3)", False), ("a notin (2), b", True), ("c!=1", False)],
)
def test_pods_are_selected_by_labels_as_apps_are(selector: str, matches: bool) -> None:
    assert specs.has_labels({"a": "1", "b": "2"}, selector) is matches


def test_long_values_are_shortened_around_their_difference() -> None:
    image = "registry.example.com/" + "team/" * 20 + "shop:"
    assert [text[-8:] for text in format_old_and_new(f"{image}41", f"{image}42")] == ['shop:41"', 'shop:42"']


def test_control_characters_are_shown_and_colours_dropped() -> None:
    assert printable("\x1b]0;T\x07\x1b[31mö\tb\x1b[0m\rc\x9b\r\n") == "\\x1b]0;T\\x07ö\tb\\x0dc\\x9b\n"


def test_app_commands_print_only_through_the_filter() -> None:
    """The exceptions are the lines of `app logs`, and the coloured list of volumes, which is filtered earlier."""
    cli = Path(mesosctl.cli.__file__).parent
    files = [*cli.glob("app/*.py"), *cli.glob("output/app*.py"), cli / "output/verdict.py", cli / "connection.py"]

    unfiltered = []
    for file in files:
        for node in ast.walk(ast.parse(file.read_text())):
            prints = isinstance(node, ast.Call) and re.search(r"\b(echo|print)$", ast.unparse(node.func))
            has_variable_text = prints and not all(isinstance(text, ast.Constant) for text in node.args)
            if has_variable_text and "escape=True" not in map(ast.unparse, node.keywords):
                unfiltered.append(file.name)
    assert sorted(unfiltered) == ["apps.py"]


def test_a_question_names_its_cluster_once() -> None:
    assert add_cluster_name("prod", "Destroy /prod/web?") == "Cluster prod: Destroy /prod/web?"
    assert add_cluster_name("prod", "Upgrade prod?") == "Upgrade prod?"


def test_an_app_that_is_not_sent_is_promised_no_restart() -> None:
    marathon = Stored(shown(portDefinitions=[{"port": 80}]))
    moved = Consequences("/web", "app", "replace", restarts=1, ports=GainedAndLost(gained=("10000",)))
    marathon.verdict = lambda _: Verdict(consequences=(moved,))
    plan = planned(marathon, {"id": "/web", "cmd": "serve", "portDefinitions": [{"port": 0}]})
    assert not plan.pending
    assert plan.verdict.consequences == (Consequences("/web", "app", "none"),)


def test_the_result_repeats_a_warning_about_data(monkeypatch: pytest.MonkeyPatch) -> None:
    mount = {"volumes": [{"hostPath": "/srv/data", "containerPath": "data", "mode": "RW"}]}
    verdict = planned(Stored(), {"id": "/web", "cmd": "serve", "container": mount}).verdict
    monkeypatch.setattr(tracking, "fetch_app_access", lambda *_: AppAccess())
    connection = SimpleNamespace(marathon=None, cluster=None, resolve_task_address=str)
    tracker = tracking.DeploymentTracker(connection, print, tracking.WaitOptions(), risks=list_data_risks(verdict))
    tracker.last = tracking.Snapshot(
        {"/web": SimpleNamespace(id="/web", addresses=(), crash_loop=None, desired_instances=1, diagnosis=None)}
    )
    tracker.report(["/web"], tracking.Reached.DEPLOYED)
    assert [warning.code for warning in tracker.conclude()[0].access.warnings] == ["unpinned-host-path"]

"""The one list of what differs on Apache Mesos, in the verdict and in the manual."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from mesosctl.runtime.marathon.options import Options
from mesosctl.shared.marathon_model import Setup, ValidationError, parse_app
from mesosctl.shared.marathon_model.admission import admit
from mesosctl.shared.marathon_model.answers.task_output import without_chatter
from mesosctl.shared.marathon_model.answers.verdict import Change
from mesosctl.shared.marathon_model.apache_mesos import DIFFERENCES, Effect
from mesosctl.shared.marathon_model.consequences import ClusterServices
from mesosctl.shared.marathon_model.mistakes.notice import Notice
from mesosctl.shared.marathon_model.preview import preview_change
from tests.helpers.recordings.expected_files import assert_same
from tests.helpers.runtime.marathon_core import World
from tests.unit.marathon.diagnoses import crash, launch

PAGE = Path(__file__).parents[3] / "docs/distributions.md"
DOCKER = {"type": "DOCKER", "docker": {"image": "db"}}
VOLUME = {"containerPath": "data", "mode": "RW", "persistent": {"size": 8}}
SECRET = {"secrets": {"key": {"source": "key"}}, "env": {"KEY": {"secret": "key"}}}
IN_A_MOVE = {
    Effect.REFUSED: "`lost-features`; suspended",
    Effect.FAILS: "`lost-features`; suspended",
    Effect.LOSS: "`lost-features`",
    Effect.MORE_RIGHTS: "`gained-rights`",
    Effect.RISK: "warning",
}


def verdict(definition, stored=()):
    change = Change(pods=(definition,)) if "containers" in definition else Change(apps=(definition,))
    return preview_change(change, stored, Setup(apache_mesos=True, secrets=True), ClusterServices(apache_mesos=True))


def codes(findings):
    return [finding.code for finding in findings]


def in_apply(difference):
    if difference.effect is Effect.REFUSED:
        return "refused"
    if difference.code is None:
        return ""
    is_mistake = Notice(difference.code, "", "").is_mistake
    return f"refused as `{difference.code}`" if is_mistake else f"warning `{difference.code}`"


def test_the_manual_has_every_difference():
    rows = ((row.concerns, row.what, row.fix, in_apply(row), IN_A_MOVE[row.effect]) for row in DIFFERENCES)
    table = "".join(f"| {' | '.join(row)} |\n" for row in rows)

    page = re.sub(r"(\| concerns \|.*\n.*\n)(\|.*\n)*", lambda match: match[1] + table, PAGE.read_text())
    assert_same(page, PAGE)


@pytest.mark.parametrize(
    ("cmd", "is_abrupt"),
    [
        ("program", True),
        ("cd /tmp && program", True),
        ("exec >log 2>&1; program", True),
        ("exec 3<file; program", True),
        ("docker exec other program", True),
        ("exec program", False),
        ("cd /tmp && exec program", False),
        ("prepare\nexec program >log", False),
        ("if ready; then exec program; fi", False),
        ("trap 'kill $!; wait' TERM; program & wait", False),
    ],
)
def test_a_program_below_a_shell_gets_a_warning(cmd, is_abrupt):
    container = {"name": "a", "resources": {"cpus": 1, "mem": 32}, "exec": {"command": {"shell": cmd}}}

    for fields in ({"cmd": cmd}, {"cmd": cmd, "container": DOCKER}, {"containers": [container]}):
        changes_to_validate = verdict({"id": "/a", **fields})
        assert codes(changes_to_validate.warnings) == ["abrupt-stop"] * is_abrupt
        assert (changes_to_validate.mistakes, changes_to_validate.consequences[0].without_effect) == ((), ())


def test_a_volume_that_root_will_own_gets_a_warning_with_the_remedy():
    app = {"id": "/db", "container": DOCKER | {"volumes": [VOLUME]}}
    (warning,) = verdict(app).warnings
    assert (warning.code, "Docker's parameter `user`" in warning.fix) == ("volume-owner", True)

    docker = {"image": "db", "parameters": [{"key": "user", "value": "1001"}]}
    assert not verdict({"id": "/db", "user": "shop", "container": app["container"] | {"docker": docker}}).warnings


def test_a_numeric_user_is_refused_only_where_a_change_introduces_it():
    plain = {"id": "/a", "cmd": "exec program"}
    numeric = plain | {"user": "1001"}

    assert codes(verdict(numeric).mistakes) == codes(verdict(numeric, [plain]).mistakes) == ["unknown-reference"]

    kept = verdict(numeric | {"mem": 64}, [numeric])
    assert (codes(kept.mistakes), codes(kept.warnings)) == ([], ["unknown-reference"])


def test_a_user_that_docker_would_not_get_is_refused_unless_the_app_has_it_already():
    app = {"id": "/a", "user": "shop", "container": DOCKER}
    assert codes(verdict(app).mistakes) == ["dropped-field"]
    assert not verdict(app | {"mem": 64}, [app]).mistakes


def test_an_app_that_cannot_get_its_secret_may_be_suspended_but_not_scaled_up():
    suspended = {"id": "/db", "container": DOCKER, "instances": 0, **SECRET}
    corrected = {"id": "/db", "container": DOCKER}

    def change(before, after):
        return admit("app", after, lambda: parse_app(after), Setup(apache_mesos=True, secrets=True), parse_app(before))

    assert change(corrected, suspended).secrets
    with pytest.raises(ValidationError, match="would be empty"):
        change(suspended, suspended | {"instances": 1})


@pytest.mark.parametrize(("apache_mesos", "kind"), [(True, "lost"), (False, "crashed")])
def test_a_restart_of_docker_is_no_crash_in_the_history(apache_mesos, kind):
    world = World(Options(apache_mesos=apache_mesos))
    world.put({"id": "a", "cpus": 0.1, "container": DOCKER})

    crash(world, launch(world), "Container exited with status 125")

    assert [event.kind for event in world.marathon.history.get_history("/a").incidents] == [kind]


def test_logs_leave_out_only_the_routine_lines_of_apaches_executors():
    routine = [
        "I1228 02:11:57.123456    41 openssl.cpp:511] Will not verify server certificates!\n",
        "NOTE: Set LIBPROCESS_SSL_VERIFY_SERVER_CERT=1 to enable peer certificate verification\n",
        "I1228 02:11:57.123456    41 executor.cpp:740] Forked command at 52\n",
        "I20261230 18:59:41.271016  4436 executor.cpp:740] Forked command at 4440\n",  # Clusterd writes the year
    ]
    kept = [
        "I1228 02:11:57.123456    52 server.cpp:10] the task's own glog\n",
        "I20261230 18:59:41.271016  4440 server.cpp:10] the same with a year\n",
        "W1228 02:11:57.123456    41 health_checker.cpp:273] HTTP health check failed\n",
        "E1228 02:11:57.123456    41 executor.cpp:766] Failed to create checker\n",
        "unfinished",
    ]

    assert without_chatter("".join([*routine, kept[0], routine[-1], *kept[1:]])) == "".join(kept)

"""`mesosctl api`, and how it and `app exec` keep a login from other servers."""

import pytest

from mesosctl.apps.operations.api_call import build_api_call
from mesosctl.errors import ExitCode, UsageError
from tests.helpers.runtime.app_server import serving
from tests.unit.cli.command_line import run

LOGIN = {"MESOSCTL_USER": "ann", "MESOSCTL_PASSWORD": "secret"}


@pytest.mark.parametrize(
    ("path", "body", "server", "changes"),
    [
        ("v2/apps?embed=apps.tasks", None, "marathon", False),
        ("/v2/apps", b"{}", "marathon", True),
        ("/v1/jobs", None, "marathon", False),
        ("/metrics", None, "marathon", False),
        ("/metrics/snapshot", None, "master", False),
        ("/logging/toggle?level=1", None, "master", True),
        ("/api/v1", b'{"type": "GET_QUOTA"}', "master", False),
        ("/api/v1", b'{"type": "UPDATE_QUOTA"}', "master", True),
        ("/api/v1", b"\xff", "master", True),
    ],
)
def test_path_and_body_tell_the_server_and_whether_it_changes(
    path: str, body: bytes | None, server: str, changes: bool
) -> None:
    call = build_api_call(path, None, body, ())
    assert (call.server, call.may_change_cluster) == (server, changes)


def test_a_header_replaces_the_guessed_one() -> None:
    assert build_api_call("/teardown", None, b"frameworkId=1", ()).headers["Content-Type"].endswith("urlencoded")
    assert build_api_call("/x", None, b"a=1", ["content-type: text/plain"]).headers["Content-Type"] == "text/plain"


@pytest.mark.parametrize(
    ("path", "method", "header"),
    [("https://other/x", None, "A: b"), ("//other/x", None, "A: b"), ("/x", "G T", "A: b"), ("/x", None, "A: b\nC: d")],
)
def test_other_servers_and_broken_requests_are_refused(path: str, method: str | None, header: str) -> None:
    with pytest.raises(UsageError):
        build_api_call(path, method, None, [header])


def test_a_master_without_logins_gets_no_request_for_an_agent() -> None:
    with (
        serving(lambda *_: (200, {"flags": {}})) as master,
        serving(lambda *_: (200, {"masterUrl": master.url})) as marathon,
    ):
        done = run("api", "/page/agents/S0/state", "--marathon", marathon.url, **LOGIN)
    assert done.returncode == ExitCode.REFUSED, done.stderr
    assert [path for _, path, *_ in master.requests] == ["/flags"]

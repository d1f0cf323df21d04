"""A command refuses to change anything in a bundled Marathon that is older than `OLDEST_RELEASE`."""

from contextlib import nullcontext
from unittest.mock import MagicMock

import pytest

from mesosctl.apps.inspection.connection import ClusterConnection, LocalCluster, MarathonSelection
from mesosctl.apps.operations.base import MarathonPlan
from mesosctl.cli.perform import perform_on_marathon
from mesosctl.clients.marathon import MarathonClient
from mesosctl.errors import RefusedError
from mesosctl.transport.http.client import HttpAnswer

URL = "http://localhost:8080"


class Server:
    """A Marathon with this `buildref`, whose web UI and headers may tell its release."""

    url, has_login = URL, False

    def __init__(self, buildref: str = "mesosctl", *, in_page: str = "", in_header: str = "") -> None:
        self.paths: list[str] = []
        self._headers = {"x-mesosctl-release": in_header} if in_header else {}
        self._bodies = {"/v2/deployments": "[]", "/v2/info": f'{{"buildref": "{buildref}"}}'}
        if in_page:
            self._bodies["/ui/page/version.js"] = f'export const MESOSCTL_VERSION = "{in_page}";\n'

    def request(self, method: str, path: str, body: object, *, query: object) -> HttpAnswer:
        self.paths.append(path)
        status = 200 if path in self._bodies else 404
        return HttpAnswer(status, self._headers, self._bodies.get(path, "{}").encode())


def perform(server: Server, *, pending: bool = True, dev: LocalCluster | None = None) -> MagicMock:
    """Perform an operation whose plan makes one request, and return the operation."""
    connection = ClusterConnection(MarathonSelection(url=URL), find_dev=lambda: dev)
    connection.marathon = MarathonClient([server])

    def plan(connection: ClusterConnection) -> MarathonPlan:
        connection.marathon.deployments()
        return MarathonPlan(pending=pending)

    operation = MagicMock(plan=plan)
    perform_on_marathon(operation, MagicMock(), connection, dry_run=False, quiet=True)
    return operation


@pytest.mark.parametrize(
    ("server", "refusal"),
    [
        pytest.param(Server(), "an earlier release", id="0.6 and earlier"),
        pytest.param(Server(in_page="0.9.0"), "release 0.9.0", id="0.9"),
        pytest.param(Server(in_page="0.11.0"), "release 0.11.0", id="0.11"),
        pytest.param(Server(in_page="0.12.0"), None, id="0.12"),
        pytest.param(Server("9a9e1ba"), None, id="Apache Marathon"),
    ],
)
def test_only_an_old_bundled_marathon_is_refused(server: Server, refusal: str | None) -> None:
    with pytest.raises(RefusedError, match=refusal) if refusal else nullcontext() as raised:
        assert perform(server).apply.called
    assert not refusal or "mesosctl upgrade" in raised.value.fix


def test_a_current_marathon_needs_no_further_request() -> None:
    server = Server(in_header="0.13.0")
    assert perform(server).apply.called
    assert server.paths == ["/v2/deployments"]


def test_a_command_that_changes_nothing_may_go_on() -> None:
    assert perform(Server(in_page="0.11.0"), pending=False).apply.called


def test_an_old_dev_cluster_only_needs_a_restart() -> None:
    with pytest.raises(RefusedError) as raised:
        perform(Server(in_page="0.11.0"), dev=LocalCluster(url=URL, has_docker=False))
    assert "mesosctl dev stop" in raised.value.fix

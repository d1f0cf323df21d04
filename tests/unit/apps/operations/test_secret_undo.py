"""Which secrets a failed release takes back."""

import msgspec
import pytest

from mesosctl.apps.operations.secret_undo import SecretFate, SecretUndo
from mesosctl.clients.marathon import MarathonClient
from mesosctl.shared.marathon_model.answers.secrets import PreviousValue, SecretList, SecretStatus
from mesosctl.transport.http.client import HttpClient
from tests.helpers.runtime.app_server import serving


def changed(
    name: str, *, on_previous: str, up_to_date: tuple[str, ...] = (), on_older: tuple[str, ...] = ()
) -> SecretStatus:
    previous = PreviousValue(changed_at="earlier", running=(on_previous,))
    return SecretStatus(
        name=name, changed_at="later", previous=previous, outdated=(on_previous, *on_older), up_to_date=up_to_date
    )


def test_only_a_secret_that_the_release_alone_rolls_out_is_restored() -> None:
    secrets = (
        changed("own", on_previous="/web"),
        changed("shared", on_previous="/web", up_to_date=("/api",)),
        changed("set-again", on_previous="/web"),
        changed("set-twice", on_previous="/api", on_older=("/web",)),
        changed("unrelated", on_previous="/blog"),
        SecretStatus(name="unchanged", changed_at="earlier", up_to_date=("/web",)),
    )
    written = []

    def answer(method: str, path: str, *_: object) -> tuple[int, object]:
        if method == "GET":
            return 200, msgspec.to_builtins(SecretList(secrets))
        written.append(path.partition("?")[0].removeprefix("/v2/secrets/"))
        return (200, msgspec.to_builtins(secrets[0])) if written[-1] == "own" else (409, {"message": "changed"})

    with serving(answer) as server:
        marathon = MarathonClient([HttpClient(server.url)])
        rollbacks = SecretUndo.plan(marathon, ["/web"]).apply(marathon)
    assert {rollback.name: rollback.fate for rollback in rollbacks} == {
        "own": SecretFate.RESTORED,
        "shared": SecretFate.SHARED,
        "set-again": SecretFate.SUPERSEDED,
        "set-twice": SecretFate.KEPT,
    }
    assert rollbacks[-1].text.endswith("run: mesosctl secret set set-twice")
    assert written == ["own", "set-again"]


@pytest.mark.parametrize("status", [403, 404, 422], ids=["may not list", "Apache's", "turned off"])
def test_a_release_needs_no_secrets(status: int) -> None:
    with serving(lambda *_: (status, {"message": "no"})) as server:
        assert SecretUndo.plan(MarathonClient([HttpClient(server.url)]), ["/web"]).secrets == ()

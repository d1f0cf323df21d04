"""No secret reaches Ansible's output, and the search that proves it finds them in every encoding."""

import base64
import json
import re
from pathlib import Path
from urllib.parse import quote

import pytest

import mesosctl.ansible
from mesosctl.inventory.load import read_bytes
from mesosctl.security import vault
from tests.cluster.playbooks import run
from tests.helpers import leaks
from tests.helpers.tiers import needs

SECRET = 'pa55/w"rd & é'
SOURCES = {path.name: path.read_text() for path in Path(mesosctl.ansible.__file__).parent.glob("*.py")}

ECHO = """
from ansible.plugins.action import ActionBase
from mesosctl.ansible.connection import BorrowedConnection
from mesosctl.ansible.failures import as_task_failure

class ActionModule(ActionBase):
    def run(self, tmp=None, task_vars=None):
        lines = []
        with as_task_failure():
            BorrowedConnection(self).execute("cat secret; cat secret >&2", lines.append)
            self._templar.template(task_vars[self._task.args["evaluate"]])
        return {"msg": f"received {len(lines[0])} characters"}
"""


@pytest.mark.needs(needs.ANSIBLE, needs.ROOT)
def test_neither_an_answer_nor_a_broken_variable_is_logged(tmp_path: Path) -> None:
    (tmp_path / "action_plugins").mkdir()
    (tmp_path / "action_plugins/echo.py").write_text(ECHO)
    (tmp_path / "secret").write_text(SECRET)
    variables = {"good": SECRET, "undefined": {"password": SECRET, "http": "{{ typo }}"}, "broken": SECRET + "{{"}
    (tmp_path / "variables.yml").write_text(json.dumps(variables))
    tasks = [{"echo": {"evaluate": name}, "ignore_errors": True} for name in variables]
    play = {"hosts": "localhost", "gather_facts": False, "vars_files": ["variables.yml"], "tasks": tasks}
    (tmp_path / "play.yml").write_text(json.dumps([play]))
    environment = {"HOME": str(tmp_path), "ANSIBLE_DEBUG": "1", "ANSIBLE_LOG_PATH": "log"}

    screen = run(["ansible-playbook", "-vvvvvv", "play.yml"], tmp_path, environment)

    assert f"received {len(SECRET)} characters" in screen
    assert "ESTABLISH LOCAL CONNECTION" in screen
    assert "cannot be evaluated: 'typo' is undefined" in screen
    assert "cannot be evaluated: a template or a lookup fails" in screen
    leaks.assert_no_secret(screen + (tmp_path / "log").read_text(), tmp_path, SECRET)


def test_only_one_module_uses_ansibles_connection() -> None:
    calls = re.compile(r"_low_level_execute_command|exec_command|_execute_module|_transfer_data")
    assert [name for name, text in SOURCES.items() if calls.search(text)] == ["internals.py"]

    wrappers = re.compile(r"\.run_command|\.run_module")
    assert [name for name, text in SOURCES.items() if wrappers.search(text)] == ["connection.py"]


def test_every_action_hides_the_values_in_its_failures() -> None:
    actions = {name: text for name, text in SOURCES.items() if "class ActionModule(" in text}
    assert actions
    assert [name for name, text in actions.items() if "with as_task_failure()" not in text] == []


@pytest.mark.parametrize(
    "log",
    [
        SECRET,
        json.dumps({"stdout": json.dumps(SECRET)}),
        str((0, SECRET.encode())),
        SECRET.encode().hex(),
        *(base64.b64encode(f"{user}:{SECRET}@proxy".encode()).decode() for user in ("a", "ab", "abc")),
        base64.encodebytes(f"{'#' * 40}http://me:{quote(SECRET, safe='')}@proxy".encode()).decode(),
    ],
)
def test_the_search_finds_an_encoded_secret(log: str) -> None:
    assert leaks.leaks(f"before {log} after", {"password": SECRET})
    assert not leaks.leaks(f"before {log} after", {"password": "another password"})


def test_the_search_knows_a_clusters_secrets_from_its_certificates(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path))
    cluster = read_bytes(b"{name: c, masters: [192.0.2.1], agents: [192.0.2.2], secure: true}", tmp_path / "i").cluster
    assert cluster
    assert cluster.vault
    vault.store_vault(cluster)
    secrets = leaks.secrets_of(cluster.state_dir)

    for certified in cluster.vault.hosts.values():
        assert leaks.leaks(certified.identity.key.replace("\n", "|"), secrets)
        assert not leaks.leaks(certified.identity.certificate, secrets)
    for password in (*cluster.vault.passwords.values(), cluster.vault.zookeeper):
        assert leaks.leaks(password, secrets)

"""Deploys a test app through Marathon, and deletes it again.

Like the listing of the apps, the requests are made on one of Marathon's hosts, with the password that is stored there.
"""

import json
import re
import time
from dataclasses import dataclass
from enum import Enum, auto
from typing import Any, NamedTuple

from mesosctl.clients.probe_app import PROBE_APP, PROBE_LABEL, is_probe_app
from mesosctl.engine.probe import ask_without_failing
from mesosctl.inspection.probes.probe_tasks import NEEDS
from mesosctl.model import Host, Role
from mesosctl.operations.dependents.listing import Json
from mesosctl.operations.regressions.observer import Observer
from mesosctl.resources.program import read_compact_script
from mesosctl.shared.marathon_model.answers import verdict
from mesosctl.tasks.common import agent_hostname
from mesosctl.tasks.common.local_http import pack_output, unpack_response
from mesosctl.tasks.marathon.service import build_get_command

PLACEMENT_SECONDS = 20.0
START_SECONDS = 60.0
POLL_SECONDS = 0.1
_PATH = f"/v2/apps{PROBE_APP}"
_NO_PORT_STATUS = 78


class Outcome(Enum):
    STARTED = auto()
    FAILED = auto()
    UNPLACED = auto()
    NO_ROOM = auto()
    NO_ANSWER = auto()


class AppResult(NamedTuple):
    outcome: Outcome
    reason: str = ""


_NO_ANSWER = AppResult(Outcome.NO_ANSWER, "Marathon does not answer")


@dataclass
class ProbeApp:
    observer: Observer
    may_be_left: bool = False
    """Whether the last attempt to delete the app has failed."""

    def try_start(self, agent: Host | None) -> AppResult:
        """Run the app on this agent, or on any, until it listens on its port or fails."""
        definition = self._build_definition(agent)
        try:
            status, answer = self._request("POST", "/v2/apps", json.dumps(definition))
            # The app exists already if the request was repeated after a lost connection.
            if status in (201, 409):
                return self._await_start()
            if status not in (400, 403, 413, 422):
                return _NO_ANSWER

            errors = [str(error) for detail in answer.get("details", ()) for error in detail.get("errors", ())]
            reason = f"Marathon refuses it: {'; '.join(errors) or answer.get('message', status)}"
            has_no_room = status == 413 or self._exceeds_limit(definition)
            return AppResult(Outcome.NO_ROOM if has_no_room else Outcome.FAILED, reason)
        finally:
            self.delete()

    def delete(self) -> None:
        """Delete the app if it exists and is ours, and wait until its task is gone."""
        status, answer = self._request("GET", _PATH)
        if status == 200 and is_probe_app(answer["app"]):
            status, _ = self._request("DELETE", f"{_PATH}?force=true")
            deadline = time.monotonic() + PLACEMENT_SECONDS
            while status == 200 and time.monotonic() < deadline and self._is_being_deployed():
                time.sleep(POLL_SECONDS)
        self.may_be_left = status not in (200, 404)
        if self.may_be_left:
            self.observer.note(f"the test app {PROBE_APP} may be left; the next `mesosctl bootstrap` deletes it")

    def _exceeds_limit(self, definition: Json) -> bool:
        """Return whether Marathon's dry run refuses the app for a limit, which the plan has announced."""
        status, answer = self._request("POST", verdict.PATH, json.dumps({"apps": [definition]}))
        return status == 200 and any(item["code"] == verdict.Code.OVER_LIMIT for item in answer.get("refusals", ()))

    def _is_being_deployed(self) -> bool:
        status, deployments = self._request("GET", "/v2/deployments")
        return status == 200 and any(PROBE_APP in deployment["affectedApps"] for deployment in deployments)

    def _build_definition(self, agent: Host | None) -> Json:
        # Without the variable, the script would listen on a port of the kernel's choice.
        head = f'[ -n "$PORT0" ] || exit {_NO_PORT_STATUS}\nexport ANY=0.0.0.0\n'
        names = {*agent.aliases, agent_hostname(self.observer.cluster, agent)} if agent else set()
        return {
            "id": PROBE_APP,
            "cmd": head + read_compact_script("inspection/probes/probe_task.sh"),
            **NEEDS,
            "portDefinitions": [{"port": 0}],
            "labels": {PROBE_LABEL: "true", "HAPROXY_0_ENABLED": "false"},
            "constraints": [["hostname", "LIKE", "|".join(map(re.escape, sorted(names)))]] if names else [],
            "healthChecks": [{"protocol": "MESOS_TCP", "portIndex": 0, "delaySeconds": 0, "intervalSeconds": 1}],
        }

    def _await_start(self) -> AppResult:
        began, allowed_seconds, result = time.monotonic(), START_SECONDS, _NO_ANSWER
        while time.monotonic() - began < allowed_seconds:
            time.sleep(POLL_SECONDS)
            status, answer = self._request("GET", f"{_PATH}?embed=app.tasks&embed=app.counts&embed=app.lastTaskFailure")
            if status != 200:
                return _NO_ANSWER

            app = answer["app"]
            if not is_probe_app(app):
                return AppResult(Outcome.NO_ROOM, f"another app has the id {PROBE_APP}")
            if app.get("tasksHealthy"):
                return AppResult(Outcome.STARTED)
            # Marathon may remember the failure of an earlier app with this id.
            if (failure := app.get("lastTaskFailure")) and failure["version"] == app["version"]:
                lacks_port = failure["message"].endswith(f"status {_NO_PORT_STATUS}")
                return AppResult(Outcome.FAILED, "it gets no variable PORT0" if lacks_port else failure["message"])

            if app.get("tasks"):
                allowed_seconds, result = START_SECONDS, AppResult(Outcome.FAILED, "it does not become healthy")
            else:
                allowed_seconds, result = PLACEMENT_SECONDS, AppResult(Outcome.UNPLACED, "Marathon places it nowhere")
        return result

    def _request(self, method: str, path: str, body: str = "") -> tuple[int, Any]:
        """Return the status and the JSON from the first Marathon that answers. The status is 0 if none does."""
        observer = self.observer

        def build_script(host: Host) -> str:
            command = build_get_command(observer.choose_settings(host), host, path, method=method, body=body)
            return f'tell response "$({pack_output(command)})"\n'

        for host in (host for host in observer.list_reachable_hosts() if host.has(Role.MARATHON)):
            answers, failures = ask_without_failing(observer.run, [host], build_script)
            if failures:
                observer.note_unanswered(f"the test app was not checked on {host.name}: {failures[host.name].message}")
            status, document = unpack_response(answers[host.name].first("response") if answers else "")
            if status:
                return status, document
        return 0, None

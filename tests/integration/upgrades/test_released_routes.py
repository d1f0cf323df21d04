"""Every HTTP route that was released still answers, on real servers."""

import http.client
import re
from pathlib import Path

from tests.integration.marathon import alone, site
from tests.surface import released


def allowed(port: int, path: str) -> set[str] | None:
    """The methods that a path takes, as the refusal of another method lists them; None if it takes any."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
    try:
        connection.request("PROPFIND", path)
        answer = connection.getresponse()
        answer.read()
    finally:
        connection.close()
    assert answer.status != 404, path
    return {method.strip() for method in answer.headers["Allow"].split(",")} if answer.status == 405 else None


def test_released_routes_answer(tmp_path: Path) -> None:
    with site(tmp_path) as programs, alone(tmp_path, programs, "--disable_ha") as marathon:
        ports = {"master": programs.master_port, "agent": programs.agent_port, "marathon": marathon.port}
        # The parameters of the pages' own routes take only certain values.
        routes = [line.split()[1:] for line in released.lines("route") if not re.search(r"/page/.*\{", line)]
        assert {program for program, _, _ in routes} == ports.keys()
        for program, method, route in routes:
            path = re.sub(r"\{\w+\}", "x", route)
            methods = allowed(ports[program], path)
            assert methods is None or method in methods, f"{program}: {method} {route}"

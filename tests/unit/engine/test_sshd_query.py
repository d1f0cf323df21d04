"""sshd's settings are read in the same way before and since OpenSSH 10.4, which prints keywords in mixed case."""

import os
import re
import subprocess
from pathlib import Path

import pytest

import mesosctl
from mesosctl.facts.root_login import SSHD_SETTINGS_COMMAND, parse_sshd_settings


@pytest.mark.parametrize(
    "printed",
    [
        "port 22\npermitrootlogin no\nauthorizedkeysfile /etc/Keys/%U .ssh/keys",
        "Port 22\nPermitRootLogin no\nAuthorizedKeysFile /etc/Keys/%U .ssh/keys",
    ],
)
def test_keywords_have_any_case_and_values_keep_theirs(printed: str, tmp_path: Path) -> None:
    (tmp_path / "sshd").write_text(f"#!/bin/sh\necho '{printed}'\n")
    (tmp_path / "sshd").chmod(0o755)
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "master": "10.0.0.1"}

    output = subprocess.check_output(["sh", "-c", SSHD_SETTINGS_COMMAND], env=environment, text=True)

    login = parse_sshd_settings(output.splitlines())
    assert login.find_obstacle("10.0.0.1", has_forced_command=False) == "PermitRootLogin no"
    assert login.settings["authorizedkeysfile"] == ("/etc/Keys/%U", ".ssh/keys")
    assert "port" not in login.settings


def test_only_one_place_asks_sshd() -> None:
    sources = (path for path in Path(mesosctl.__path__[0]).rglob("*") if path.suffix in (".py", ".sh"))
    assert [path.name for path in sources if re.search(r'sshd"? -T(?!`)', path.read_text())] == ["sshd_query.py"]

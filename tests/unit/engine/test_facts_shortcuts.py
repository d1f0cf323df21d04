"""The facts' cheap ways around `dpkg-query`, `docker info` and `sshd -T` give the answers that these would give."""

import subprocess
from importlib.resources import files
from pathlib import Path

import pytest

DOCKER = files("mesosctl.facts").joinpath("docker.sh").read_text().partition("# docker_package PATH")[0]
SSH = files("mesosctl.facts").joinpath("ssh.sh").read_text().partition("# sshd decides")[0]
INCLUDE = "Include /etc/ssh/sshd_config.d/*.conf\n"


def package(name: str, version: str, status: str = "install ok installed") -> str:
    return f"Package: {name}\nStatus: {status}\nVersion: {version}\nDescription: x\n Version: 0\n\n"


@pytest.mark.parametrize(
    ("status", "journal", "expected"),
    [
        (package("docker-ce-cli", "1"), "", "|"),
        (package("bash", "5") + package("docker-ce", "5:27.1", "hold ok installed"), "", "docker-ce 5:27.1|"),
        (package("docker-cli", "26") + package("docker.io", "26"), "", "docker.io 26|+"),
        (package("docker.io", "20", "deinstall ok config-files"), "", "|"),
        (package("docker.io", "20"), package("docker.io", "26"), "docker.io 26|"),
        (package("docker.io", "20"), package("docker.io", "20", "install ok half-installed"), "|"),
    ],
)
def test_installed_engines_are_read_from_the_database_and_journal_of_dpkg(
    status: str, journal: str, expected: str, tmp_path: Path
) -> None:
    (tmp_path / "status").write_text(status)
    (tmp_path / "updates").mkdir()
    if journal:
        (tmp_path / "updates" / "0000").write_text(journal)
    script = DOCKER.replace("/var/lib/dpkg", str(tmp_path))
    assert sh(f'nl="\n"\n{script}docker_installed; printf %s "$_engines|$_cli"') == expected


@pytest.mark.parametrize(
    ("config", "drop_in", "is_asked"),
    [
        (f"{INCLUDE}#AuthorizedKeysFile .ssh/other\n", "PermitRootLogin yes\n", False),
        (INCLUDE, "Match User ops\n\tauthorizedkeysfile=/etc/keys/%u\n", True),
        (INCLUDE, "Include /etc/crypto-policies/back-ends/opensshserver.config\n", True),
        ("Include other.conf\n", "", True),
        ("AuthorizedKeysFile none\n", "", True),
    ],
)
def test_sshd_is_asked_if_its_configuration_may_move_the_keys(
    config: str, drop_in: str, is_asked: bool, tmp_path: Path
) -> None:
    (tmp_path / "sshd_config.d").mkdir()
    (tmp_path / "sshd_config").write_text(config)
    (tmp_path / "sshd_config.d" / "own.conf").write_text(drop_in)
    script = SSH.replace("/etc/ssh", str(tmp_path)).replace(f"Include {tmp_path}", "Include /etc/ssh")
    assert bool(sh(f'locate() {{ _path=/usr/sbin/sshd; }}\n{script}printf %s "$_sshd"')) is is_asked


def sh(script: str) -> str:
    return subprocess.run(["dash", "-c", script], capture_output=True, text=True, check=True).stdout


INFO = '{"ContainersRunning":3,"ServerVersion":"27.1","Swarm":{"LocalNodeState":"inactive"},"LiveRestoreEnabled":true}'


@pytest.mark.parametrize(
    ("info", "setup", "expected"),
    [
        (INFO, "", "true inactive 27.1 3"),
        (INFO.replace("inactive", ""), "", "client"),
        (INFO[:60], "", "client"),
        ("", "", "client"),
        (INFO, "deep=1", "client"),
        (INFO, "DOCKER_HOST=unix:///other", "client"),
        (INFO, "mkdir -p ~/.docker/contexts", "client"),
    ],
)
def test_the_client_of_docker_is_asked_unless_its_socket_gives_the_usual_answer(
    info: str, setup: str, expected: str, tmp_path: Path
) -> None:
    functions = files("mesosctl.facts").joinpath("docker.sh").read_text().partition("# docker_engine:")[0]
    script = f"""
        {functions.replace("-S /var/run/docker.sock", "-d /")}
        locate() {{ :; }}
        curl() {{ echo '{info}'; }}
        HOME={tmp_path} DOCKER_HOST= DOCKER_CONTEXT= DOCKER_CONFIG= _client=docker
        {setup}
        docker_ask_socket || _said=client
        printf %s "$_said"
    """
    assert sh(script) == expected

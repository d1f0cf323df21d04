"""OpenSSH client configurations: each is read as the real `ssh -G` reads it."""

import os
import pwd
import re
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict
from pathlib import Path
from unittest import mock

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from mesosctl.errors import MesosctlError
from mesosctl.transport.configuration import ssh_config
from mesosctl.transport.configuration.ssh_config import NO_AGENT, Settings, SshConfiguration
from tests.helpers.cases import limit_cases
from tests.helpers.tiers import needs

SSH = shutil.which("ssh")

READ_HERE = {
    "comments after values": "Host n1\n HostName 192.0.2.11  # was 192.0.2.9\n Port 22 # ops\n User ops #x\n",
    "a hash inside a word": "Host n1\n User a#b\n",
    "port by name": "Port ssh\n",
    "equals signs": "Host=n1\n User=a\n Port = 2201\n IdentityFile=/x\nUser b\n",
    "quotes": 'Host "n1"\n User "ops"\n IdentityFile "/a b/c"\n IdentityFile \'/d e\'\n',
    "first value counts": "Host n*\n User a\nHost n1\n User b\n Port 23\nPort 24\n",
    "excluded host": "Host n* !n1\n User a\nHost !n2 *\n Port 2022\n",
    "patterns": "Host n?\n User a\nHost n[1]\n Port 23\nHost *.example n\n Port 24\n",
    "identity files add up": "IdentityFile ~/a\nHost n1\n IdentityFile ~/b\n IdentityFile ~/a\n",
    "no identity file": "IdentityFile none\nUser a\n",
    "tokens": "Host n1\n HostName %h.example\n User u\n Port 99\n IdentityFile /k/%h_%n_%r_%p_%u%%\n"
    " ProxyJump %r@gate\n",
    "environment": "IdentityFile ${MCTL_TEST}/k\nIdentityFile ${MCTL_NONE}/k\nUser a\n",
    "proxy command": "Host n1\n ProxyCommand nc -X 5 %h %p   # by way of it\n",
    "proxy command before proxy jump": "Host n1\n ProxyCommand nc %h %p\nHost *\n ProxyJump gate\n",
    "proxy jump before proxy command": "Host n1\n ProxyJump me@gate:2222,b2\nHost *\n ProxyCommand nc %h %p\n",
    "no proxy command": "Host n1\n ProxyCommand none\nHost *\n ProxyCommand nc %h %p\n ProxyJump gate\n",
    "certificate and agent": "CertificateFile ~/c-cert.pub\nIdentityAgent /run/agent\nCertificateFile /d\n",
    "no agent": "IdentityAgent none\nIdentityAgent /run/agent\n",
    "agent of the environment": "IdentityAgent SSH_AUTH_SOCK\n",
    "agent of a variable": "IdentityAgent $MCTL_TEST\n",
    "match": "Match host n1\n User a\nMatch host=n2\n User b\nMatch originalhost n* user a\n Port 23\n"
    "Match all\n Port 24\n",
    "match a host by its real name": "Host n1\n HostName Real\nMatch host real,other\n User a\n"
    "Match originalhost real\n Port 9\n",
    "negated match": "Match !host n2\n User a\nMatch !user a\n Port 23\nMatch host *,!n1\n Port 24\n",
    "a match is decided where it stands": "Match host n1\n HostName real\n User a\n"
    "Match user a\n Port 23\n Include INC\n",
    "match a local user": f"Match localuser {pwd.getpwuid(os.getuid()).pw_name}\n User a\n"
    "Match localuser nobody-else\n Port 9\n",
    "canonicalisation switched off": "CanonicalizeHostname no\nUser a\n",
    "settings that do not matter here": "Host *\n ServerAliveInterval 30\n SendEnv LANG LC_*\n ForwardAgent yes\n",
    "include applies where its block does": "Host n2\n Include INC\nHost n1\n Port 23\n",
    "include in a block that applies": "Host n1\n Include INC\n User late\nUser later\n",
    "include outside of blocks": "Include INC\nUser later\n",
}
LEFT_TO_SSH = {
    "canonicalisation": "Host n1\n User a\nHost *\n CanonicalizeHostname yes\n",
    "match final": "Match final all\n Port 23\nMatch final host n1\n User a\n",
    "match canonical": "Match canonical\n Port 23\nMatch !canonical\n User a\n",
    "match exec": "Match exec true\n Port 23\nMatch host n1 exec false\n User a\n",
    "identity files": 'IdentityFile ~/a\nIdentityFile %d/k_%h\nIdentityFile ${MCTL_TEST}/x\nIdentityFile "/a b/c"\n'
    "Match final host n1\n IdentityFile ~root/z\n",
    "match final of a real name": "Host n1\n HostName real\nHost real\n User a\nMatch final host real\n Port 23\n",
}


@pytest.fixture(autouse=True)
def surroundings(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MCTL_TEST", "/from/the/environment")
    monkeypatch.delenv("MCTL_NONE", raising=False)
    (tmp_path / "included").write_text("User inner\nHost n1\n IdentityFile /inner\nHost n2\n Port 99\n")


def written(tmp_path: Path, text: str) -> Path:
    file = tmp_path / "config"
    file.write_text(text.replace("INC", str(tmp_path / "included")))
    return file


def said_by_ssh(file: Path, name: str) -> Settings:
    """The answer of the real program, taken down by other means than the product's."""
    assert SSH is not None
    done = subprocess.run([SSH, "-F", file, "-T", "-G", name], capture_output=True, text=True, check=True)
    pairs = [line.split(" ", 1) for line in done.stdout.splitlines() if " " in line]
    one = dict(reversed(pairs))
    me = pwd.getpwuid(os.getuid())

    def every(keyword: str) -> tuple[Path, ...]:
        values = [value for key, value in pairs if key == keyword]
        if keyword == "identityfile" and "~/.ssh/id_rsa" in values:  # its own list, where none is configured
            return ()
        return tuple(Path(replaced(value)).expanduser() for value in values if value != "none" and "NONE" not in value)

    def replaced(text: str) -> str:
        text = text.replace("${MCTL_TEST}", "/from/the/environment")
        tokens = {"h": one["hostname"], "n": name, "r": one["user"], "p": one["port"], "%": "%"}
        tokens |= {"u": me.pw_name, "d": me.pw_dir}
        return re.sub("%(.)", lambda found: tokens[found[1]], text)

    agent = one.get("identityagent")
    paths = {"none": NO_AGENT, "SSH_AUTH_SOCK": None, "$MCTL_TEST": Path("/from/the/environment"), None: None}
    jump, command = one.get("proxyjump"), one.get("proxycommand")
    return Settings(
        hostname=one["hostname"],
        user=one["user"],
        port=int(one["port"]),
        identity_files=every("identityfile"),
        certificate_files=every("certificatefile"),
        identity_agent=paths[agent] if agent in paths else Path(str(agent)),
        proxy_jump=replaced(jump) if jump and jump != "none" else None,
        proxy_command=replaced(command) if command and command != "none" else None,
    )


def complete(settings: Settings) -> dict[str, object]:
    """Settings with OpenSSH's own defaults in place of what a configuration leaves open."""
    me = pwd.getpwuid(os.getuid()).pw_name
    return asdict(settings) | {"user": settings.user or me, "port": settings.port or 22}


@pytest.mark.needs("ssh")
@pytest.mark.parametrize("text", READ_HERE.values(), ids=READ_HERE)
def test_read_as_ssh_does(tmp_path: Path, text: str, monkeypatch: pytest.MonkeyPatch) -> None:
    expected = complete(said_by_ssh(written(tmp_path, text), "n1"))
    assert complete(SshConfiguration(tmp_path / "config").find_settings("n1")) == expected
    monkeypatch.setattr(ssh_config.shutil, "which", lambda name: None)
    assert complete(SshConfiguration(tmp_path / "config").find_settings("n1")) == expected


LINES = [
    *(f"Host {names}" for names in ("n1", "n2", "*", "n? !n1", "!n2 *", "N1", '"n1"', "real", "*.example")),
    *(
        f"Match {text}"
        for text in ("all", "host n1", "!host real", "host=real", "host *,!n1", "originalhost n1 user a")
    ),
    *(f"Match {text}" for text in ("user a,b", "!user a", "localuser root", 'host "n1" !user root')),
    *(f" HostName {name}" for name in ("real", "%h.example", "Real # c")),
    *(f" User {name}" for name in ("a", '"b"', "a#b", "b # c")),
    *(f" Port {port}" for port in ("22", "ssh", "2201 # ops")),
    *(f" IdentityFile {path}" for path in ("~/a", "/k/%h_%r_%p", "none", '"/a b"', "${MCTL_TEST}/k")),
    *(" ProxyCommand nc %h %p", " ProxyCommand none", " ProxyJump gate", " proxyjump=%r@gate:22,b2"),
    *(" CertificateFile /d/%h", " IdentityAgent none", "\tIdentityAgent = $MCTL_TEST", " ForwardAgent yes"),
    *(" Include INC", "# User x", ""),
]


@pytest.mark.needs("ssh", needs.ROOT)  # our default login is root, that of ssh is the user
@given(st.lists(st.sampled_from(LINES), min_size=1, max_size=9))
@settings(suppress_health_check=[HealthCheck.function_scoped_fixture], max_examples=limit_cases(50))
def test_any_lines_are_read_as_ssh_does(tmp_path: Path, lines: list[str]) -> None:
    file = written(tmp_path, "\n".join(lines) + "\n")
    expected = complete(said_by_ssh(file, "n1"))
    assert complete(SshConfiguration(file).find_settings("n1")) == expected
    with mock.patch.object(shutil, "which", return_value=None):
        assert complete(SshConfiguration(file).find_settings("n1")) == expected


def test_no_proxy_jump_is_not_no_proxy_command(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The parser follows OpenSSH 10. Older releases differ from each other."""
    monkeypatch.setattr(shutil, "which", lambda name: None)
    file = written(tmp_path, "Host n1\n ProxyJump none\nHost *\n ProxyCommand nc %h %p\n")
    assert SshConfiguration(file).find_settings("n1").proxy_command == "nc n1 22"


@pytest.mark.needs("ssh")
@pytest.mark.parametrize("text", LEFT_TO_SSH.values(), ids=LEFT_TO_SSH)
def test_left_to_ssh(tmp_path: Path, text: str) -> None:
    file = written(tmp_path, text)
    configuration = SshConfiguration(file)
    assert complete(configuration.find_settings("n1")) == complete(said_by_ssh(file, "n1"))


def test_ssh_is_asked_once_for_a_host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "ssh").write_text(
        f'#!/bin/sh\necho "$*" >>{tmp_path}/calls\necho hostname real\necho user root\necho port 22\n'
    )
    (tmp_path / "ssh").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    configuration = SshConfiguration(written(tmp_path, "CanonicalizeHostname yes\n"))
    with ThreadPoolExecutor(8) as pool:
        found = list(pool.map(configuration.find_settings, ["n1", "n2", "n1", "n1", "n2", "n1"]))
    assert {settings.hostname for settings in found} == {"real"}
    assert len((tmp_path / "calls").read_text().splitlines()) == 2
    configuration.find_settings("n1", user="ops", port=2022)
    assert "-l ops -p 2022 -- n1" in (tmp_path / "calls").read_text()


@pytest.mark.parametrize("directive", ["CanonicalizeHostname yes", "Match exec 'touch RAN'", "Match tagged x"])
def test_without_ssh_the_line_is_named(tmp_path: Path, directive: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shutil, "which", lambda name: None)
    file = written(tmp_path, f"User a\nHost x\n{directive.replace('RAN', str(tmp_path / 'ran'))}\n User b\n")
    with pytest.raises(MesosctlError, match="not installed") as caught:
        SshConfiguration(file).find_settings("n1")
    assert caught.value.where == f"{file} line 3"
    assert not (tmp_path / "ran").exists(), "only ssh itself runs the commands of `Match exec`"


@pytest.mark.parametrize(
    ("text", "line"),
    [
        ("Port 22 33\n", 1),
        ("User a\nPort no-such-service\n", 2),
        ("Port 70000\n", 1),
        ('Host "n1\n', 1),
        ("Host n1\n User\n", 2),
        ("Match host\n", 1),
        ("\n\nInclude INC\n", 1),
    ],
)
def test_a_bad_line_is_named(tmp_path: Path, text: str, line: int) -> None:
    (tmp_path / "included").write_text("Port x\n")
    file = written(tmp_path, text)
    bad = tmp_path / "included" if "INC" in text else file
    with pytest.raises(MesosctlError, match="OpenSSH client configuration") as caught:
        SshConfiguration(file)
    assert f"{bad} line {line}: " in caught.value.what


@pytest.mark.needs("ssh")
def test_errors_of_ssh_are_shown(tmp_path: Path) -> None:
    file = written(tmp_path, "User a\nMatch no-such-condition x\n Port 23\n")
    with pytest.raises(MesosctlError, match="line 2") as caught:
        SshConfiguration(file).find_settings("n1")
    assert caught.value.where == str(file)


@pytest.mark.needs("ssh")
def test_an_include_that_ssh_would_not_find(tmp_path: Path) -> None:
    """Beside the configuration is not where OpenSSH looks; it is read all the same, as long as ssh is not asked."""
    assert SshConfiguration(written(tmp_path, "Include included\n")).find_settings("n1").user == "inner"
    with pytest.raises(MesosctlError, match="relative Include"):
        SshConfiguration(written(tmp_path, "Include included\nMatch final all\n Port 23\n")).find_settings("n1")


def test_a_proxy_command_that_passes_a_socket_needs_ssh(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shutil, "which", lambda name: None)
    file = written(tmp_path, "ProxyCommand x %h\nProxyUseFdpass yes\n")
    with pytest.raises(MesosctlError, match="ProxyUseFdpass"):
        SshConfiguration(file).find_settings("n1")

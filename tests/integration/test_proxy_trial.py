"""The hosts' programs that try a proxy and look for overriding files, against real proxies and tools."""

from __future__ import annotations

import base64
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from mesosctl.engine.scripts import TELL
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.proxy import ProxyOverride, ProxyTrial, TrialResult
from mesosctl.inspection.proxy import proxy_overrides, proxy_trial
from mesosctl.model import Cluster, Host, Proxy, ProxyTools, ProxyUrl, Role, Secret
from tests import proxies
from tests.ports import free_port
from tests.proxies import PASSWORD, USER, Squid


@pytest.fixture(scope="module")
def squid() -> Iterator[Squid]:
    with proxies.squid() as running:
        yield running


def answer_to(program: str, *wrapper: str, path: str = os.environ["PATH"]) -> PrintedValues:
    text = f"n=-\n{TELL}{program}"
    done = subprocess.run(
        [*wrapper, "/bin/sh"], input=text.encode(), env={"PATH": path}, capture_output=True, check=False
    )
    assert done.stderr == b""
    answer = PrintedValues("-")
    for line in done.stdout.decode().splitlines():
        answer.add_line(line)
    return answer


def behind(url: ProxyUrl, password: str = PASSWORD, **others: Any) -> Proxy:
    return Proxy(**{"http": url, "https": url, "username": USER, "password": Secret("env:P", password), **others})


def trial(proxy: Proxy, *wrapper: str, **options: str) -> ProxyTrial:
    [only] = proxy_trial.parse_trials(proxy, answer_to(proxy_trial.build_program(proxy), *wrapper, **options))
    return only


@pytest.mark.parametrize("unset", ["http", "https", "ftp"])
def test_squid_accepts_only_the_right_password(squid: Squid, unset: str) -> None:
    assert trial(behind(squid.url, **{unset: None})).result is TrialResult.ACCEPTED
    wrong = trial(behind(squid.url, "wrong", **{unset: None}))
    assert (wrong.result, wrong.message) == (TrialResult.REFUSED, f"the proxy refused the login of anna ({squid.url})")


def test_a_missing_login_is_refused(squid: Squid) -> None:
    assert trial(Proxy(http=squid.url)).message == f"the proxy requires a login ({squid.url})"


def test_a_forbidden_address_is_no_refused_login(tmp_path: Path) -> None:
    with proxies.tinyproxy(tmp_path, f"BasicAuth {USER} right") as url:
        assert trial(behind(url, "right")).result is TrialResult.FORBIDDEN
        assert trial(behind(url, "wrong")).result is TrialResult.REFUSED


def test_a_closed_port() -> None:
    closed = trial(behind(ProxyUrl("http", "127.0.0.1", free_port())))
    assert closed.result is TrialResult.UNREACHABLE
    assert closed.message.endswith(": Connection refused")


def test_a_proxy_with_an_unknown_certificate_does_not_get_the_password(squid: Squid) -> None:
    unknown = trial(behind(squid.tls_url))
    assert unknown.result is TrialResult.UNREACHABLE
    assert "certificate" in unknown.message
    assert trial(behind(squid.tls_url, ca=squid.ca.read_text())).result is TrialResult.ACCEPTED


def test_the_trial_needs_only_bash_and_passes_the_password_to_no_program(squid: Squid, tmp_path: Path) -> None:
    for name in ("timeout", "sed", "cat", "tr", "head"):
        (tmp_path / name).symlink_to(str(shutil.which(name)))
    assert trial(behind(squid.url), path=str(tmp_path)).result is TrialResult.UNTRIED
    (tmp_path / "bash").symlink_to("/bin/bash")
    strace = [str(shutil.which("strace")), "-f", "-v", "-s9999", "-etrace=execve", f"-o{tmp_path}/started"]
    assert trial(behind(squid.url), *strace, path=str(tmp_path)).result is TrialResult.ACCEPTED
    started = (tmp_path / "started").read_text()
    assert "/dev/tcp" in started
    assert "p@ss" not in started
    assert base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode() not in started


@pytest.mark.parametrize(
    ("said", "result"),
    [("407 Negotiate NTLM", "login-unsupported"), ("407 NTLM basic", "login-refused"), ("302", "forbidden")],
)
def test_answers_of_other_proxies(said: str, result: str) -> None:
    answer = PrintedValues("-")
    answer.add_line(f"- trial 0 {said}")
    assert [each.result for each in proxy_trial.parse_trials(behind(ProxyUrl("http", "proxy", 1)), answer)] == [result]


OLD = "http://joe:s3@c/ret@old:3000/"
OURS = "http://anna:p%40ss@new:3128"
DROP_INS = "/etc/systemd/system/docker.service.d"
MAVEN = (
    "<settings><proxies><proxy><id>%s</id><host>old</host><port>3000</port></proxy><proxy><id>%s</id></proxy></proxies>"
)


def overrides(root: Path, path: str, content: str, **tools: bool) -> list[ProxyOverride]:
    file = root / path[1:]
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(f"{content}\n")
    proxy = behind(ProxyUrl("http", "new", 3128), "p@ss", tools=ProxyTools(**tools))
    host = Host(name="h1", address="127.0.0.1", roles=frozenset({Role.AGENT}))
    cluster = Cluster(name="c", path=Path("inventory.yaml"), state_dir=Path("state"), hosts=(host,), proxy=proxy)
    return proxy_overrides.parse_overrides(proxy, answer_to(proxy_overrides.build_program(cluster, host, str(root))))


@pytest.mark.parametrize(
    ("switch", "path", "content", "instead"),
    [
        ("packages", "/etc/apt/apt.conf", f'Acquire::http::Proxy "{OLD}";', "old:3000"),
        ("packages", "/etc/apt/apt.conf.d/proxy.conf", 'Acquire { https { Proxy "DIRECT"; }; };', "no proxy"),
        ("git", "/root/.gitconfig", f"[http]\nproxy = {OLD}", "old:3000"),
        ("git", "/root/.config/git/config", "[http]\nproxy = http://anna:s3@new:3128", "another login"),
        ("git", "/etc/gitconfig", "# END mesosctl proxy\n[http]\nproxy =", "no proxy"),
        ("wget", "/root/.wgetrc", f"# END mesosctl proxy\nhttp_proxy = {OLD}", "old:3000"),
        ("docker", "/etc/docker/daemon.json", f'{{"proxies": {{"https-proxy": "{OLD}"}}}}', "old:3000"),
        ("docker", f"{DROP_INS}/https-proxy.conf", f'[Service]\nEnvironment="HTTPS_PROXY={OLD}"', "old:3000"),
        ("profile", "/etc/profile.d/zz.sh", f"export http_proxy='{OLD}'", "old:3000"),
        ("profile", "/root/.bashrc", f"HTTPS_PROXY={OLD}; export HTTPS_PROXY", "old:3000"),
        ("maven", "/root/.m2/settings.xml", MAVEN % ("old", "mesosctl-http") + "</settings>", "old:3000"),
    ],
)
def test_a_file_that_wins_is_named(tmp_path: Path, switch: str, path: str, content: str, instead: str) -> None:
    [override] = overrides(tmp_path, path, content)
    assert override.path == path
    assert override.message.endswith(f": it sets {instead}")
    assert overrides(tmp_path, path, content, **{switch: False}) == []


@pytest.mark.parametrize(
    ("path", "content"),
    [
        ("/etc/apt/apt.conf", f'Acquire::http::Proxy "{OURS}";\n// Acquire::https::Proxy "{OLD}";'),
        ("/etc/apt/apt.conf", f'Acquire::http::Proxy::mirror "DIRECT";\nAcquire::ftp::Proxy "{OLD}";'),
        ("/etc/apt/apt.conf.d/01proxy", f'Acquire::http::Proxy "{OLD}";'),
        ("/etc/apt/apt.conf.d/99proxy.bak", f'Acquire::http::Proxy "{OLD}";'),
        ("/etc/gitconfig", f"[http]\nproxy = {OLD}\n# END mesosctl proxy"),
        ("/etc/docker/daemon.json", '{"userland-proxy": false}'),
        ("/etc/docker/daemon.json", '{"proxies": '),
        (f"{DROP_INS}/10-proxy.conf", f"Environment=HTTP_PROXY={OLD}"),
        ("/root/.bashrc", f"# http_proxy={OLD}\nexport HTTP_PROXY=$http_proxy\nalias old='http_proxy={OLD} curl'"),
        ("/root/.m2/settings.xml", MAVEN % ("mesosctl-http", "old") + "</settings>"),
    ],
)
def test_a_file_that_loses_or_agrees_is_not_named(tmp_path: Path, path: str, content: str) -> None:
    assert overrides(tmp_path, path, content) == []

"""The hosts' programs that try a proxy, against real proxies and tools."""

import base64
import os
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from mesosctl.engine.scripts import TELL
from mesosctl.facts import make_typical_facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.proxy import ProxyFacts, ProxyTrial, TrialResult
from mesosctl.inspection.proxy import proxy_answers, proxy_causes, proxy_losses, proxy_trial
from mesosctl.inspection.proxy.proxy_trial import Destinations
from mesosctl.model import Proxy, ProxyUrl, Secret
from tests.helpers.ports import free_port
from tests.helpers.sites import company_proxy, proxies
from tests.helpers.sites.company_proxy import CompanySquid
from tests.helpers.sites.proxies import OUTSIDE, PASSWORD, USER, Squid
from tests.helpers.waiting import eventually


@pytest.fixture(scope="module")
def squid() -> Iterator[Squid]:
    with proxies.squid() as running:
        yield running


def answer_to(program: str, *wrapper: str, path: str = os.environ["PATH"], **environment: str) -> PrintedValues:
    text = f"n=-\n{TELL}{program}"
    done = subprocess.run(
        [*wrapper, "/bin/sh"], input=text.encode(), env={"PATH": path, **environment}, capture_output=True, check=False
    )
    assert done.stderr == b""
    answer = PrintedValues("-")
    for line in done.stdout.decode().splitlines():
        answer.add_line(line)
    return answer


def behind(url: ProxyUrl, password: str = PASSWORD, **others: Any) -> Proxy:
    return Proxy(**{"http": url, "https": url, "username": USER, "password": Secret("env:P", password), **others})


def trial(proxy: Proxy, *wrapper: str, **options: str) -> ProxyTrial:
    program = proxy_trial.build_program(proxy, Destinations())
    [only] = proxy_answers.parse_trials(proxy, answer_to(program, *wrapper, **options))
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
    assert [each.result for each in proxy_answers.parse_trials(behind(ProxyUrl("http", "proxy", 1)), answer)] == [
        result
    ]


SIGNED_INDEX = "-----BEGIN PGP SIGNED MESSAGE-----\nHash: SHA256\n\n" + "Origin: Test\n" * 20_000
BASIC_PROGRAMS = (
    *("timeout", "sed", "cat", "tr", "head", "tail", "grep", "awk", "bash", "sh", "mktemp", "mkdir", "cp", "rm"),
    *("apt-get", "apt-config", "dpkg"),
)


@pytest.fixture(scope="module")
def company() -> Iterator[CompanySquid]:
    with company_proxy.run_squids() as running:
        yield running


@pytest.fixture(scope="module")
def mirror(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    folder = tmp_path_factory.mktemp("mirror")
    (folder / "dists/stable").mkdir(parents=True)
    (folder / "dists/stable/InRelease").write_text(SIGNED_INDEX)
    (folder / "dists/garbled").mkdir()
    (folder / "dists/garbled/InRelease").write_bytes(bytes(range(256)))
    others = {
        "dists/old/Release": "Origin: Test\n",
        "dists/parked/InRelease": "<html>For sale</html>",
        "flat/Packages": "",
    }
    for path, content in others.items():
        (folder / path).parent.mkdir()
        (folder / path).write_text(content)
    with company_proxy.serve_mirror(folder) as url:
        yield url


class AptHost:
    """This machine, with package sources of the test's own and without curl or wget unless one is chosen."""

    def __init__(self, folder: Path, mirror: str, client: str = "") -> None:
        self.folder = folder
        self.index = f"{mirror}dists/stable/"
        (folder / "bin").mkdir()
        for name in filter(None, (*BASIC_PROGRAMS, client)):
            (folder / "bin" / name).symlink_to(str(shutil.which(name)))
        for name in ("apt.conf.d", "sources.list.d", "tmp"):
            (folder / name).mkdir()
        (folder / "apt.conf").write_text(f'Dir::Etc "{folder}";\n')
        self.set_source(f"{mirror} stable main")

    def set_source(self, *sources: str) -> None:
        (self.folder / "sources.list").write_text("".join(f"deb {source}\n" for source in sources))

    def run(self, program: str, *wrapper: str, **environment: str) -> PrintedValues:
        folder = self.folder
        environment |= {"APT_CONFIG": f"{folder}/apt.conf", "TMPDIR": f"{folder}/tmp", "HOME": str(folder)}
        return answer_to(program, *wrapper, path=f"{folder}/bin", **environment)

    def try_proxy(self, proxy: Proxy, *wrapper: str, **destinations: Any) -> ProxyTrial:
        program = proxy_trial.build_program(proxy, Destinations(package_sources=True, **destinations))
        # The host's present settings must have no effect on the test.
        present = {"http_proxy": "http://127.0.0.1:9", "no_proxy": OUTSIDE, "NO_PROXY": "*"}
        [only] = proxy_answers.parse_trials(proxy, self.run(program, *wrapper, **present))
        return only

    def list_working_routes(self, proxy: Proxy, source: str, no_proxy: str = "") -> list[str]:
        """Return the present routes to a source that work, and differ from its route with the new settings."""
        answer = self.run(proxy_losses.build_program(proxy, no_proxy, [source]))
        return [download.route for download in proxy_answers.parse_sources(answer) if download.has_arrived]


@pytest.fixture
def host(tmp_path: Path, mirror: str) -> AptHost:
    return AptHost(tmp_path, mirror)


@pytest.fixture
def local_mirror(mirror: str) -> str:
    """The same mirror at an address that works without a proxy, and that Squid forbids."""
    return mirror.replace(OUTSIDE, "127.0.0.1")


def without_login(url: ProxyUrl) -> Proxy:
    return Proxy(http=url, https=url)


def test_a_working_proxy_delivers_the_package_index(host: AptHost, company: CompanySquid) -> None:
    for proxy in (without_login(company.urls["open"]), behind(company.urls["basic"])):
        result = host.try_proxy(proxy)
        assert (result.result, result.fix) == (TrialResult.ACCEPTED, "")
        assert result.message.endswith(f", and delivers {host.index}")


def test_a_wrong_password_is_sent_once(host: AptHost, company: CompanySquid, mirror: str) -> None:
    host.set_source(f"{mirror} stable main", f"{mirror} old main")
    assert host.try_proxy(behind(company.urls["basic"], "wrong", username="once")).result is TrialResult.REFUSED
    eventually(lambda: " once " in company.log.read_text())
    assert company.log.read_text().count(" once ") == 1


@pytest.mark.parametrize("method", ["NTLM", "Negotiate"])
def test_a_login_method_that_the_tools_lack_is_a_failure(host: AptHost, company: CompanySquid, method: str) -> None:
    url = company.urls[method.lower()]
    for proxy in (without_login(url), behind(url)):
        result = host.try_proxy(proxy)
        assert (result.result, result.result.is_failure) == (TrialResult.UNSUPPORTED, True)
        assert f"offers only {method} (" in result.message
        assert ("Cntlm" in result.fix) is (method == "NTLM")


def test_cntlm_is_accepted(host: AptHost, company: CompanySquid) -> None:
    with company_proxy.run_cntlm(host.folder, company.urls["ntlm"]) as relay:
        result = host.try_proxy(without_login(relay))
    assert (result.result, result.fix) == (TrialResult.ACCEPTED, "")
    assert result.message.endswith(f"delivers {host.index}")


@pytest.mark.parametrize("client", ["curl", "wget"])
def test_a_docker_mirror_is_contacted(tmp_path: Path, mirror: str, company: CompanySquid, client: str) -> None:
    host = AptHost(tmp_path, mirror, client)
    host.set_source()
    assert host.try_proxy(without_login(company.urls["filter"]), registry=mirror).result is TrialResult.BLOCKED
    assert host.try_proxy(behind(company.urls["basic"], "wrong"), registry=mirror).result is TrialResult.REFUSED
    assert host.try_proxy(behind(company.urls["basic"]), registry=mirror).message.endswith("/v2/: status 404")


def test_the_faults_of_cntlm_point_to_its_own_settings(host: AptHost, company: CompanySquid) -> None:
    parents = {
        TrialResult.REFUSED: company.urls["basic"],
        TrialResult.UNREACHABLE: ProxyUrl("http", "127.0.0.1", free_port()),
    }
    for expected, parent in parents.items():
        with company_proxy.run_cntlm(host.folder, parent) as relay:
            result = host.try_proxy(without_login(relay))
        assert result.result is expected
        assert "cntlm.conf" in result.fix


def test_a_block_page_is_reported_as_one(host: AptHost, company: CompanySquid) -> None:
    result = host.try_proxy(without_login(company.urls["filter"]))
    assert result.result is TrialResult.BLOCKED
    assert f"block page ({company.urls['filter']}): {host.index} is an HTML page" in result.message


def test_a_block_page_for_the_test_name_alone_is_no_failure(company: CompanySquid) -> None:
    result = trial(Proxy(http=company.urls["filter"]))
    assert result.result is TrialResult.FORBIDDEN
    assert "with a block page" in result.message


def test_a_proxy_that_allows_only_some_destinations_is_no_failure(host: AptHost, company: CompanySquid) -> None:
    selective = host.try_proxy(without_login(company.urls["selective"]))
    assert selective.result is TrialResult.FORBIDDEN
    assert "for other requests the proxy requires a login" in selective.message
    assert host.try_proxy(behind(company.urls["selective"], "wrong")).result is TrialResult.REFUSED


def test_a_proxy_that_refuses_all_its_sources_fails(
    host: AptHost, company: CompanySquid, mirror: str, local_mirror: str
) -> None:
    web_server = ProxyUrl("http", "127.0.0.1", int(mirror.rstrip("/").rpartition(":")[2]))
    for direct_sources in ([], [f"{local_mirror} stable main"]):
        host.set_source(f"{mirror} stable main", *direct_sources)
        for status, url in {403: company.urls["closed"], 404: web_server}.items():
            result = host.try_proxy(Proxy(http=url), no_proxy="127.0.0.1")
            assert result.result is TrialResult.UNDELIVERED
            assert result.message.endswith(f"{host.index}: status {status}")
    assert "a web server, not a proxy" in trial(without_login(web_server)).message


def test_sources_without_inrelease_work(host: AptHost, company: CompanySquid, mirror: str) -> None:
    dvd = "cdrom:[Debian GNU/Linux 12.5.0 _Bookworm_ - Official amd64 DVD]/ bookworm main"
    host.set_source(dvd, f"{mirror} old main", f"[trusted=yes] {mirror}flat ./")
    result = host.try_proxy(without_login(company.urls["open"]))
    assert result.message.endswith(f"delivers {mirror}dists/old/ and 1 other source")


def test_older_settings_do_not_affect_the_test(host: AptHost, company: CompanySquid) -> None:
    (host.folder / "apt.conf.d/90mesosctl-proxy").write_text(f'Acquire::http::Proxy::{OUTSIDE} "DIRECT";')
    (host.folder / "apt.conf.d/99old").write_text(f'Acquire::HTTP::proxy "{company.urls["closed"]}";')
    assert host.try_proxy(without_login(company.urls["open"])).message.endswith(f"delivers {host.index}")


def test_the_present_route_is_tried_if_it_differs(
    host: AptHost, company: CompanySquid, mirror: str, local_mirror: str
) -> None:
    old, new = company.urls["open"], without_login(company.urls["closed"])
    host.set_source(f"{local_mirror} stable main", f"{mirror} stable main")
    assert host.list_working_routes(new, f"{local_mirror}dists/stable/") == ["direct"]

    (host.folder / "apt.conf.d/99old").write_text(f'Acquire::http::Proxy "{old}";')
    assert host.list_working_routes(new, host.index) == [str(old)]
    assert host.list_working_routes(without_login(old), host.index) == []
    assert host.list_working_routes(without_login(old), host.index, no_proxy=".test") == [str(old)]

    (host.folder / ".profile").write_text("export no_proxy=127.0.0.1\n")
    assert host.list_working_routes(new, f"{local_mirror}dists/stable/") == ["bypass"]


def test_a_failing_destination_is_not_blamed_on_the_proxy(host: AptHost, company: CompanySquid, mirror: str) -> None:
    reasons = {
        f"http://{OUTSIDE}:{free_port()}/ stable main": "status 503",
        f"{mirror} missing main": "status 404",
        f"{mirror} garbled main": "the content is not what the server should send",
        f"{mirror} parked main": "an HTML page arrives instead",
    }
    for source, reason in reasons.items():
        host.set_source(source, f"{mirror} stable main")
        result = host.try_proxy(behind(company.urls["basic"]))
        assert result.result is TrialResult.ACCEPTED
        assert "it was not shown that it delivers" in result.message
        assert result.message.endswith(reason)


def test_an_https_source_is_downloaded_through_a_tunnel(host: AptHost, squid: Squid, tmp_path: Path) -> None:
    (tmp_path / "InRelease").write_text(SIGNED_INDEX)
    with proxies.site(tmp_path) as site:
        host.set_source(f"{site.url} ./")
        untrusted = host.try_proxy(behind(squid.url))
        trusted = host.try_proxy(behind(squid.url, ca=squid.ca.read_text()))
    assert untrusted.result is TrialResult.UNDELIVERED
    assert "proxy.ca" in untrusted.fix
    assert trusted.message.endswith(f"and delivers {site.url}./")


def test_a_mirror_that_bypasses_the_proxy_needs_none(host: AptHost, company: CompanySquid, local_mirror: str) -> None:
    proxy = without_login(company.urls["filter"])
    host.set_source(f"{local_mirror} stable main")
    assert "no download was tested" in host.try_proxy(proxy, no_proxy="127.0.0.1").message
    assert "no download was tested" in host.try_proxy(proxy, no_proxy="127.0.0.0/9").message
    (host.folder / "apt.conf.d/50own").write_text('Acquire::http::Proxy::127.0.0.1 "DIRECT";\n')
    assert "no download was tested" in host.try_proxy(proxy).message

    host.set_source(f"{local_mirror} stable main", f"http://{OUTSIDE}:{free_port()}/ dead main")
    assert host.try_proxy(without_login(company.urls["open"])).result is TrialResult.ACCEPTED


def test_an_exception_with_another_proxy_is_a_warning(host: AptHost, company: CompanySquid) -> None:
    file, dead = host.folder / "apt.conf.d/50own", f"127.0.0.1:{free_port()}"
    setting = f'Acquire::http::Proxy::{OUTSIDE} "http://joe:secret@{dead}";'
    file.write_text(f"\n{setting}\n// {setting}\n")
    trial = host.try_proxy(without_login(company.urls["open"]))
    assert trial.message.startswith(f"{file}:2 sends {host.index} to another proxy ({dead}), where it fails")
    assert (trial.result.is_failure, "remove that setting" in trial.fix) == (False, True)

    facts = replace(make_typical_facts("debian"), proxy=ProxyFacts(trials=(trial,)))
    assert [warning.text for warning in proxy_causes.find_warnings({"h1": facts})] == [trial.message]


def test_apt_trusts_the_ca_of_a_proxy_that_speaks_tls(host: AptHost, squid: Squid) -> None:
    assert "and delivers" in host.try_proxy(behind(squid.tls_url, https=None, ca=squid.ca.read_text())).message


def test_the_list_of_mirrors_of_a_cloud_image_is_followed(host: AptHost, company: CompanySquid, mirror: str) -> None:
    (host.folder / "mirrors.list").write_text(f"# the nearest\n{mirror}\n")
    host.set_source(f"mirror+file:{host.folder}/mirrors.list stable main")
    assert host.try_proxy(without_login(company.urls["open"])).message.endswith(f"delivers {host.index}")

    (host.folder / "mirrors.list").write_text(f"{mirror}\tpriority:1\nhttp://{OUTSIDE}:{free_port()}/\tpriority:2\n")
    host.set_source(f"mirror+file:{host.folder}/mirrors.list old main")
    assert host.try_proxy(without_login(company.urls["open"])).message.endswith(f"delivers {mirror}dists/old/")


def test_the_routes_of_dnfs_repositories_are_found(tmp_path: Path) -> None:
    (tmp_path / "dnf.conf").write_text("[main]\nproxy = http://old:1\n")
    (tmp_path / "a.repo").write_text(
        "[off]\nbaseurl=http://off.example/\nenabled = 0\n[own]\nbaseurl=http://own.example/\nproxy=_none_\n"
        "[cdn]\nbaseurl = https://cdn.example/\nsslclientcert = /a.pem\n[dvd]\nbaseurl=file:///media\n"
        "[inside]\nbaseurl=\n  http://one.corp:81/$releasever/\n"
        "[list]\nmirrorlist=https://twocorp/list?repo=BaseOS-$releasever\n#baseurl=http://a.corp/\n"
    )
    script = proxy_trial.build_source_functions(Proxy(), "").replace("/etc/yum.repos.d", str(tmp_path))
    script += f"export no_proxy=corp; manager=dnf settings_file={tmp_path}/dnf.conf sources=$(list_dnf_sources)\n"
    lines = subprocess.check_output(["sh", "-c", f"{script}list_routes"], text=True).splitlines()
    routes = {words[0]: words[3] for words in map(str.split, lines)}
    assert routes == {"own": "bypass", "cdn": "http://old:1/", "inside": "bypass", "list": "http://old:1/"}
    assert subprocess.check_output(["sh", "-c", f"{script}locate_exception own"], text=True) == f"{tmp_path}/a.repo:6\n"


def test_https_for_a_plain_port_gets_the_line_to_write(host: AptHost, company: CompanySquid) -> None:
    (host.folder / "bin/openssl").symlink_to(str(shutil.which("openssl")))
    url = company.urls["basic"]
    mistaken = behind(replace(url, scheme="https"), http=None)
    result = host.try_proxy(mistaken)
    assert result.result is TrialResult.WRONG_SCHEME
    assert f"write `https: {url}`" in result.fix


def test_the_download_leaves_nothing_and_has_no_password_in_arguments(
    host: AptHost, company: CompanySquid, mirror: str
) -> None:
    host.set_source(f"{mirror.replace('//', '//joe:p%40ss@')} stable main")
    log = host.folder / "calls"
    strace = [str(shutil.which("strace")), "-f", "-z", "-s9999", "-etrace=%file", f"-o{log}"]
    assert f"and delivers {host.index}" in host.try_proxy(behind(company.urls["basic"]), *strace).message

    calls = log.read_text()
    assert '"download-file", ' in calls
    assert "p@ss" not in calls
    assert "p%40ss" not in calls
    assert list((host.folder / "tmp").iterdir()) == []

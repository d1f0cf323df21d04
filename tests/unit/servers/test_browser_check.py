"""What web pages may ask of the HTTP servers: their own pages everything, those of other sites nothing."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Collection
from pathlib import Path

import pytest
from aiohttp.test_utils import make_mocked_request

from mesosctl.runtime.http import browsers
from mesosctl.runtime.http.browsers import BrowserCheck, BrowserHosts, WebOrigin, parse_web_origin
from mesosctl.runtime.protocol.errors import Refusal

HOSTS = "m1:5050\nm1:8080  # Marathon\n\n10.0.0.11:5050\nm2:8080\na1:5051\nmarathon.example.com\n[fd00::1]:5050\n"
CHROME = {"Accept-Language": "en-US,en;q=0.9", "User-Agent": "Mozilla/5.0"}
EVIL = "http://evil.example"


@pytest.fixture
def hosts(tmp_path: Path) -> Path:
    path = tmp_path / "browser-hosts"
    path.write_text(HOSTS)
    return path


def refused(
    hosts: Path | None, method: str, path: str, headers: dict[str, str], origins: Collection[str] = ()
) -> str | None:
    """The text of the answer; None if the request is accepted."""

    async def ask() -> str | None:
        request = make_mocked_request(method, path, headers={"Host": "m1:8080", **headers})
        check = BrowserCheck(("own.corp",), str(hosts) if hosts else None, origins)
        try:
            await check.check(request)
        except Refusal as refusal:
            return f"{refusal.status} {refusal.text}"
        return None

    return asyncio.run(ask())


@pytest.mark.parametrize(
    "headers",
    [
        {"User-Agent": "curl/7.88.1", "Content-Type": "application/x-www-form-urlencoded"},
        {"User-Agent": "Mozilla/5.0 (Windows NT; Windows NT 10.0; en-US) WindowsPowerShell/5.1"},
        {"User-Agent": "node", "Accept-Language": "*", "Sec-Fetch-Mode": "cors"},
        {"Referer": "http://elsewhere/"},
        {},
    ],
)
def test_accepts_every_program_under_every_name(hosts: Path, headers: dict[str, str]) -> None:
    for method, path in (("POST", "/v2/apps"), ("GET", "/logging/toggle?level=1&duration=1mins"), ("GET", "/state")):
        assert refused(hosts, method, path, {"Host": "alias.of.yours:5050", **headers}) is None


@pytest.mark.parametrize(
    "headers",
    [
        {"Origin": "http://m1:8080"},
        {"Origin": "http://m2:8080"},
        {"Origin": "http://[fd00::1]:5050"},
        {"Origin": "https://marathon.example.com"},
        {"Origin": "http://M1:8080", "Host": "M1:8080"},
        {"Origin": "https://own.corp", "Host": "own.corp:443"},
        {"Origin": "http://127.0.0.1:9", "Host": "127.0.0.1:9"},
        {"Origin": "http://localhost:9", "Host": "localhost:9"},
        {"Origin": "https://a.proxy", "Sec-Fetch-Site": "same-origin"},
        {"Origin": "https://a.proxy", "X-Forwarded-Host": "a.proxy, 10.0.0.12:8080"},
    ],
)
def test_accepts_the_pages_of_the_cluster(hosts: Path, headers: dict[str, str]) -> None:
    assert refused(hosts, "POST", "/v2/apps", CHROME | headers) is None


@pytest.mark.parametrize(
    "headers",
    [
        {"Origin": EVIL},
        {"Origin": "null"},
        {"Origin": "null", "Sec-Fetch-Site": "same-origin"},
        {"Origin": "http://a1:31000"},
        {"Origin": "http://m1"},
        {"Origin": "http://m1:8080.evil.example"},
        {"Origin": "http://localhost:3000"},
        {"Origin": "http://10.6.6.6:8080"},
        {"Referer": f"{EVIL}/page"},
        {"Sec-Fetch-Site": "cross-site"},
        {"Sec-Fetch-Site": "same-site"},
    ],
)
def test_refuses_changes_by_other_pages(hosts: Path, headers: dict[str, str]) -> None:
    for method in ("POST", "PUT", "DELETE", "PATCH"):
        text = refused(hosts, method, "/v2/apps", CHROME | headers)
        assert text
        assert text.startswith("403 ")
        assert ("browser_hosts" in text) == (headers.get("Origin", "null") != "null" or "Referer" in headers)
    assert refused(hosts, "GET", "/v2/apps", CHROME | headers) is None


@pytest.mark.parametrize("path", ["/master/logging/toggle?level=1&duration=1mins", "/state?jsonp=steal"])
def test_refuses_reads_that_do_harm(hosts: Path, path: str) -> None:
    for method in ("GET", "OPTIONS"):
        for headers in ({}, {"Referer": f"{EVIL}/page"}, {"Origin": EVIL}, {"Sec-Fetch-Site": "cross-site"}):
            assert refused(hosts, method, path, CHROME | headers)
        for headers in ({"Referer": "http://m1:8080/ui/"}, {"Sec-Fetch-Site": "none"}, {"Origin": "http://m2:8080"}):
            assert refused(hosts, method, path, CHROME | headers) is None


@pytest.mark.parametrize("headers", [{}, {"Origin": "http://rebound.example:5050"}, {"Accept-Language": "*"}])
def test_refuses_browsers_under_a_foreign_name(hosts: Path, headers: dict[str, str]) -> None:
    for method in ("GET", "POST"):
        text = refused(hosts, method, "/state", {**CHROME, "Host": "rebound.example:5050", **headers})
        assert text
        assert "'rebound.example'" in text
        assert "browser_hosts in the inventory" in text


@pytest.mark.parametrize("path", ["/ping", "/health", "/master/health", "/slave(1)/health"])
def test_accepts_health_checks_under_every_name(hosts: Path, path: str) -> None:
    assert refused(hosts, "GET", path, {**CHROME, "Host": "balancer.example.com"}) is None
    assert refused(hosts, "GET", "/v2/apps//ping", {**CHROME, "Host": "balancer.example.com"})


@pytest.mark.parametrize(
    "host",
    [
        "m1:1",
        "a1",
        "own.corp:5050",
        "localhost:5050",
        "127.0.0.1",
        "[::1]:5050",
        "marathon.example.com:8080",
        "upstream",
    ],
)
def test_accepts_browsers_under_the_names_of_the_cluster(hosts: Path, host: str) -> None:
    assert refused(hosts, "GET", "/state", {**CHROME, "Host": host}) is None


def test_origins_that_marathon_allows(hosts: Path) -> None:
    allowed = CHROME | {"Origin": "http://dashboard"}
    assert refused(hosts, "POST", "/v2/apps", allowed, ["http://dashboard"]) is None
    assert refused(hosts, "POST", "/v2/apps", {**allowed, "Host": "alias"}, ["http://dashboard"]) is None
    assert refused(hosts, "POST", "/v2/apps", allowed, ["http://other"])
    assert refused(hosts, "POST", "/v2/apps", allowed, ["*"]) is None
    assert refused(hosts, "GET", "/v2/apps", {**allowed, "Host": "rebound.example"}, ["*"])


def test_accepts_the_name_that_dns_has_for_the_address(hosts: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def name(address: str) -> str:
        return "m1.corp.example.com"

    monkeypatch.setattr(browsers, "_reverse_lookup", name)
    assert refused(hosts, "GET", "/", {**CHROME, "Host": "m1.corp.example.com:5050"}) is None
    assert refused(hosts, "GET", "/", {**CHROME, "Host": "m1.evil.example:5050"})


def test_says_what_to_add_to_the_inventory(hosts: Path) -> None:
    text = refused(hosts, "POST", "/v2/apps", {"Origin": "https://tools.example.com:8443"})
    assert text
    assert "add 'tools.example.com:8443' to browser_hosts in the inventory" in text
    with hosts.open("a") as file:
        file.write("tools.example.com:8443\nnull\n")
    assert refused(hosts, "POST", "/v2/apps", {"Origin": "https://tools.example.com:8443"}) is None
    assert refused(hosts, "POST", "/v2/apps", {"Origin": "null"})


def test_equivalent_urls_have_the_same_origin() -> None:
    assert parse_web_origin("http://[fd00::1]/x") == parse_web_origin("[FD00::1]") == WebOrigin("fd00::1", "")
    assert parse_web_origin("https://m1.corp.:443") == parse_web_origin("m1.corp") == WebOrigin("m1.corp", "")
    assert parse_web_origin("http://m1:5050/#/x://y") != parse_web_origin("http://y")


def test_the_file_is_read_again(hosts: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture) -> None:
    monkeypatch.setattr(browsers, "_REREAD_SECONDS", 0.0)
    read = BrowserHosts(str(hosts))
    assert WebOrigin("m1", "8080") in read.get_origins()
    hosts.write_text("new:5050\n")
    os.utime(hosts, (1, 1))
    assert read.get_origins() == {WebOrigin("new", "5050")}
    hosts.unlink()
    assert read.get_origins() == read.get_origins() == {WebOrigin("new", "5050")}
    assert len(caplog.records) == 1
    hosts.write_text("newer")
    assert read.get_origins() == {WebOrigin("newer", "")}

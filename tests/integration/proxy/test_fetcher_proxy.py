"""The fetcher behind a real Squid that demands a login, at a plain port and at one that speaks TLS."""

from collections.abc import Iterator
from pathlib import Path
from urllib.parse import quote

import pytest

from mesosctl.runtime.fetcher.plan import FetchError, Item, Plan
from mesosctl.runtime.fetcher.program import fetch
from tests.helpers.sites import company_proxy, proxies

CONTENT = bytes(range(256)) * 4096


@pytest.fixture(scope="module")
def squid() -> Iterator[proxies.Squid]:
    with proxies.squid() as running:
        yield running


@pytest.mark.parametrize("proxy_speaks_tls", [False, True])
def test_downloads(
    squid: proxies.Squid, proxy_speaks_tls: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    files, sandbox = tmp_path / "files", tmp_path / "sandbox"
    (files / "folder").mkdir(parents=True)
    (files / "folder/index.html").write_bytes(CONTENT)
    sandbox.mkdir()

    def download(uri: str, password: str = proxies.PASSWORD) -> bytes:
        proxy = str(squid.tls_url if proxy_speaks_tls else squid.url)
        for name in ("http_proxy", "https_proxy"):
            monkeypatch.setenv(name, proxy.replace("//", f"//{proxies.USER}:{quote(password, '')}@"))
        fetch(Plan(str(sandbox), (Item(uri, output_file="file"),), None, 30))
        return (sandbox / "file").read_bytes()

    with proxies.site(files) as secure, company_proxy.serve_mirror(files) as plain:
        # Squid signs for the site at its plain port, and passes the site's own certificate on at the other.
        trusted = tmp_path / "trusted.pem"
        trusted.write_text(squid.ca.read_text() + (files / f"{proxies.OUTSIDE}.pem").read_text())
        monkeypatch.setenv("no_proxy", "")
        with pytest.raises(FetchError, match="certificate verify failed"):
            download(f"{secure.url}folder")

        monkeypatch.setenv("SSL_CERT_FILE", str(trusted))
        for url in (secure.url, plain):
            assert download(f"{url}folder") == CONTENT  # after a redirect to `folder/`
            with pytest.raises(FetchError, match=r"HTTP status 404 .*\(through the proxy"):
                download(f"{url}missing")
            with pytest.raises(FetchError, match="407"):
                download(f"{url}folder", password="wrong")

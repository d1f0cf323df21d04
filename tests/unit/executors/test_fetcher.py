"""What the fetcher makes of URIs: files, archives, and archives that would leave the sandbox."""

from __future__ import annotations

import base64
import gzip
import os
import random
import shutil
import ssl
import tarfile
import threading
import time
import zipfile
from collections.abc import Callable, Iterator
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from mesosctl.runtime.fetcher.archives import is_archive
from mesosctl.runtime.fetcher.plan import FetchError, Item, Plan, basename
from mesosctl.runtime.fetcher.program import fetch
from tests.helpers.cases import limit_cases
from tests.helpers.sites.proxies import certificate
from tests.unit.executors.archives import tar


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path == "/missing":
            self.send_error(404)
            return
        if self.path.startswith("/to/"):
            self.send_response(302)
            self.send_header("Location", f"http://{self.path.removeprefix('/to/')}")
            self.end_headers()
            return
        login = base64.b64decode(self.headers.get("Authorization", "").removeprefix("Basic ")).decode()
        body = f"got {self.path} {login}".strip().encode()
        if self.path.startswith("/blocked/"):
            body = b"\n<!DOCTYPE HTML PUBLIC>\n<html><body>Access denied</body></html>"
        self.send_response(200)
        self.send_header("Content-Length", str(len(body) + (self.path in ("/short", "/stalls"))))
        self.end_headers()
        self.wfile.write(body)
        if self.path == "/stalls":
            self.wfile.flush()
            self.server.released.wait(30)  # type: ignore[attr-defined]

    def log_message(self, format: str, *args: object) -> None:
        pass


@pytest.fixture
def server() -> Iterator[str]:
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.released = threading.Event()  # type: ignore[attr-defined]
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.released.set()  # type: ignore[attr-defined]
        server.shutdown()


def link(name: str, target: str, kind: bytes = tarfile.SYMTYPE) -> tarfile.TarInfo:
    entry = tarfile.TarInfo(name)
    entry.type, entry.linkname = kind, target
    return entry


@pytest.fixture
def sandbox(tmp_path: Path) -> Path:
    path = tmp_path / "sandbox"
    path.mkdir()
    return path


def run(sandbox: Path, *items: Item) -> None:
    fetch(Plan(str(sandbox), items, None, 0.5))


def unpack(sandbox: Path, *archives: Path) -> None:
    """As from the cache, so that the archives themselves are not in the sandbox."""
    run(sandbox, *(Item(archive.name, extract=True, cached=str(archive)) for archive in archives))


def zipped(path: Path, *members: tuple[str, int, str]) -> Path:
    with zipfile.ZipFile(path, "w") as archive:
        for name, mode, content in members:
            entry = zipfile.ZipInfo(name, (2020, 1, 2, 3, 4, 6))
            entry.external_attr = mode << 16
            archive.writestr(entry, content)
    return path


def folder(name: str, mode: int) -> tarfile.TarInfo:
    entry = tarfile.TarInfo(name)
    entry.type, entry.mode, entry.mtime = tarfile.DIRTYPE, mode, 1000
    return entry


def test_files_of_a_web_server_and_of_the_host(server: str, sandbox: Path, tmp_path: Path) -> None:
    tmp_path.joinpath("a b").write_text("local")
    tmp_path.joinpath("tool").write_text("#!/bin/sh")
    run(
        sandbox,
        Item(f"{server}/dir/file"),
        Item(f"{server}/x", output_file="deep/er/name"),
        Item(f"file://{tmp_path}/a%20b"),
        Item(str(tmp_path / "tool"), executable=True, extract=True),
    )
    assert sandbox.joinpath("file").read_text() == "got /dir/file"
    assert sandbox.joinpath("deep/er/name").read_text() == "got /x"
    assert sandbox.joinpath("a%20b").read_text() == "local"
    assert os.access(sandbox / "tool", os.X_OK)


def test_an_authority_with_the_flaws_of_commercial_proxies_is_trusted(
    sandbox: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its basic constraints are not marked critical, which Python refuses from 3.13 on."""
    extensions = ("basicConstraints=CA:TRUE", "keyUsage=keyCertSign", "subjectKeyIdentifier=hash")
    ca = certificate(
        tmp_path, "ca", "-config", os.devnull, *(word for text in extensions for word in ("-addext", text))
    )
    signed = ("-CA", "ca.pem", "-CAkey", "ca.key", "-addext", "subjectAltName=IP:127.0.0.1")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate(tmp_path, "files", *signed), tmp_path / "files.key")

    def as_in_python_3_13(create: Callable[[], ssl.SSLContext] = ssl.create_default_context) -> ssl.SSLContext:
        context = create()
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        return context

    monkeypatch.setattr(ssl, "create_default_context", as_in_python_3_13)
    monkeypatch.setattr(ssl, "_create_default_https_context", as_in_python_3_13)
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as web:
        web.socket = tls.wrap_socket(web.socket, server_side=True)
        threading.Thread(target=web.serve_forever, args=(0.05,), daemon=True).start()
        item = Item(f"https://127.0.0.1:{web.server_port}/a")
        try:
            with pytest.raises(FetchError, match="certificate verify failed"):
                run(sandbox, item)
            monkeypatch.setenv("SSL_CERT_FILE", str(ca))
            run(sandbox, item)
        finally:
            web.shutdown()
    assert sandbox.joinpath("a").read_text() == "got /a"


def test_http_goes_through_the_proxy(server: str, sandbox: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("http_proxy", server)
    monkeypatch.setenv("no_proxy", "")
    run(sandbox, Item("http://files.corp/a"))
    assert sandbox.joinpath("a").read_text() == "got http://files.corp/a"


@pytest.mark.parametrize(
    ("uri", "problem"),
    [
        ("{server}/missing", "HTTP status 404"),
        ("{server}/short", "ended after 10 of 11 bytes"),
        ("{server}/", "has no file name"),
        ("http://127.0.0.1:1/x", "refused"),
        ("hdfs://a/b", "scheme 'hdfs'"),
        ("file:///no/such/file", "No such file"),
        ("file://elsewhere/etc/passwd", "another host"),
        ("relative/path", "framework home was not specified"),
    ],
)
def test_what_cannot_be_fetched(server: str, sandbox: Path, uri: str, problem: str) -> None:
    with pytest.raises(FetchError, match=problem):
        run(sandbox, Item(uri.format(server=server)))
    assert list(sandbox.iterdir()) == []


def test_a_download_that_stands_still_is_given_up(server: str, sandbox: Path) -> None:
    with pytest.raises(FetchError, match=r"stalled|ended after"):
        run(sandbox, Item(f"{server}/stalls"))


def test_relative_paths_and_output_files(sandbox: Path, tmp_path: Path) -> None:
    tmp_path.joinpath("home").mkdir()
    tmp_path.joinpath("home/x").write_text("x")
    fetch(Plan(str(sandbox), (Item("x"),), None, 1.0, str(tmp_path / "home")))
    assert sandbox.joinpath("x").read_text() == "x"
    for name in ("../x", "/etc/x", "a/../../x"):
        with pytest.raises(FetchError, match="leads out"):
            run(sandbox, Item(str(tmp_path / "home/x"), output_file=name))


@pytest.mark.parametrize(
    ("name", "mode"), [("a.tar", "w"), ("a.tgz", "w:gz"), ("a.tar.bz2", "w:bz2"), ("a.txz", "w:xz")]
)
def test_tar_archives(sandbox: Path, tmp_path: Path, name: str, mode: str) -> None:
    archive = tar(tmp_path / name, mode, ("d/tool", b"tool"), link("d/alias", "tool"), link("d/up", "../d/tool"))
    run(sandbox, Item(str(archive), extract=True))
    found = sandbox / "d/tool"
    assert found.read_text() == sandbox.joinpath("d/alias").read_text() == sandbox.joinpath("d/up").read_text()
    assert (found.stat().st_mode & 0o7777, found.stat().st_uid) == (0o755, os.getuid())
    assert sandbox.joinpath(name).exists()


def test_zip_and_gz(sandbox: Path, tmp_path: Path) -> None:
    with zipfile.ZipFile(tmp_path / "a.zip", "w") as archive:
        entry = zipfile.ZipInfo("d/tool")
        entry.external_attr = 0o755 << 16
        archive.writestr(entry, "tool")
    tmp_path.joinpath("b.gz").write_bytes(gzip.compress(b"unpacked"))
    run(sandbox, Item(str(tmp_path / "a.zip"), extract=True), Item(str(tmp_path / "b.gz"), extract=True))
    assert os.access(sandbox / "d/tool", os.X_OK)
    assert sandbox.joinpath("b").read_text() == "unpacked"


def test_an_archive_is_left_alone_where_that_is_wished(sandbox: Path, tmp_path: Path) -> None:
    archive = tar(tmp_path / "a.tgz", "w:gz", ("inside", b""))
    run(sandbox, Item(str(archive), extract=False))
    assert [path.name for path in sandbox.iterdir()] == ["a.tgz"]


def test_a_cached_archive_is_not_copied(sandbox: Path, tmp_path: Path) -> None:
    archive = tar(tmp_path / "c00001-a.tgz", "w:gz", ("inside", b"x"))
    run(sandbox, Item("http://host/a.tgz", extract=True, cached=str(archive)))
    assert [path.name for path in sandbox.iterdir()] == ["inside"]


@pytest.mark.parametrize(
    "make",
    [
        lambda path: tar(path, "w", ("../evil", b"x")),
        lambda path: tar(path, "w", ("/tmp/mesosctl-evil", b"x")),
        lambda path: tar(path, "w", link("out", str(path.parent)), ("out/evil", b"x")),
        lambda path: tar(path, "w", link("out", ".."), ("out/evil", b"x")),
        lambda path: tar(path, "w", link("d/out", "../.."), ("d/out/evil", b"x")),
        lambda path: tar(path, "w", link("out", ".."), link("hard", "out/secret", tarfile.LNKTYPE)),
        lambda path: tar(path, "w", link("loop", "loop"), ("loop/evil", b"x")),
        lambda path: tar(path, "w", link("hard", "../secret", tarfile.LNKTYPE)),
        lambda path: tar(path, "w", link("pipe", "", tarfile.FIFOTYPE)),
    ],
)
def test_archives_that_leave_the_sandbox(sandbox: Path, tmp_path: Path, make: Callable[[Path], Path]) -> None:
    tmp_path.joinpath("secret").write_text("secret")
    with pytest.raises(FetchError, match=r"leads out of the sandbox|not a file, directory or link"):
        unpack(sandbox, make(tmp_path / "a.tar"))
    assert all(path.is_symlink() or path.is_dir() for path in sandbox.iterdir())
    assert not tmp_path.joinpath("evil").exists()


def test_links_of_the_sandbox_are_not_followed_out(sandbox: Path, tmp_path: Path) -> None:
    tmp_path.joinpath("elsewhere").mkdir()
    sandbox.joinpath("d").symlink_to(tmp_path / "elsewhere")
    with pytest.raises(FetchError, match="leads out"):
        unpack(sandbox, tar(tmp_path / "a.tar", "w", ("d/x", b"x")))
    with pytest.raises(FetchError, match="would replace a volume"):
        unpack(sandbox, tar(tmp_path / "a.tar", "w", folder("d", 0o755)))
    with pytest.raises(FetchError, match="leads out"):
        unpack(sandbox, zipped(tmp_path / "a.zip", ("out", 0o120777, "../elsewhere"), ("out/x", 0o644, "x")))
    assert list(tmp_path.joinpath("elsewhere").iterdir()) == []


@pytest.mark.parametrize("name", ["a.tar", "a.tgz", "a.zip", "a.gz"])
def test_broken_archives(sandbox: Path, tmp_path: Path, name: str) -> None:
    tmp_path.joinpath(name).write_bytes(b"this is no archive")
    with pytest.raises(FetchError, match="Failed to extract"):
        unpack(sandbox, tmp_path / name)


@pytest.mark.parametrize("name", ["app.tgz", "app.zip"])
@pytest.mark.parametrize("extract", [True, False], ids=["into the sandbox", "into the cache"])
def test_a_block_page_in_place_of_an_archive(server: str, sandbox: Path, name: str, extract: bool) -> None:
    uri = f"{server}/blocked/{name}"
    with pytest.raises(FetchError, match=f"Failed to fetch '{uri}': this is an HTML page instead of an archive"):
        run(sandbox, Item(uri.replace("//", "//joe:secret@"), extract=extract))
    assert list(sandbox.iterdir()) == []


def test_a_page_can_be_fetched_under_another_name(server: str, sandbox: Path) -> None:
    run(sandbox, Item(f"{server}/blocked/index.html", extract=True))
    assert "Access denied" in (sandbox / "index.html").read_text()


def test_a_uri_gives_the_file_name_and_whether_it_is_an_archive() -> None:
    assert basename("http://host/a/b.tgz") == "b.tgz"
    assert basename("/a/b") == "b"
    for wrong in ("http://host", "/a/", "/a/..", ""):
        with pytest.raises(FetchError):
            basename(wrong)
    assert [is_archive(name) for name in ("a.tar.gz", "a.zip", "a.gz", "a.txt", "tar")] == [
        True,
        True,
        True,
        False,
        False,
    ]


@pytest.mark.parametrize(
    ("written", "sent"), [("me:pw", "me:pw"), ("me:p%40w", "me:p@w"), ("me:p@w", "me:p@w"), ("me:p/w#", "me:p/w#")]
)
def test_a_login_is_sent_but_never_shown(
    server: str, sandbox: Path, capsys: pytest.CaptureFixture[str], written: str, sent: str
) -> None:
    address = server.replace("//", f"//{written}@")
    run(sandbox, Item(f"{address}/a"))
    assert sandbox.joinpath("a").read_text() == f"got /a {sent}"
    for failing in ("/missing", "/", ""):
        with pytest.raises(FetchError) as error:
            run(sandbox, Item(address + failing))
        assert f"'{server}{failing}'" in str(error.value)
    assert "me:" not in capsys.readouterr().err


def test_a_login_follows_a_redirect_to_the_same_server_only(server: str, sandbox: Path) -> None:
    own = server.removeprefix("http://")
    other = own.replace("127.0.0.1", "localhost")
    run(sandbox, Item(f"http://me:pw@{own}/to/{own}/same"), Item(f"http://me:pw@{own}/to/{other}/other"))
    assert sandbox.joinpath("same").read_text() == "got /same me:pw"
    assert sandbox.joinpath("other").read_text() == "got /other"


def test_letters_beyond_ascii_and_spaces_are_escaped(server: str, sandbox: Path) -> None:
    run(sandbox, Item(f"{server}/a%2Fb/grö ße"))
    assert sandbox.joinpath("grö ße").read_text() == "got /a%2Fb/gr%C3%B6%20%C3%9Fe"


def test_a_virtualenv_keeps_its_links_and_read_only_directories(sandbox: Path, tmp_path: Path) -> None:
    sandbox.chmod(0o750)
    members = (folder(".", 0o777), folder("lib", 0o555), ("lib/a", b"a"), link("lib64", "lib"))
    first = tar(tmp_path / "a.tar", "w", *members, link("bin/python", "/usr/bin/python3"))
    second = tar(tmp_path / "b.tar", "w", ("lib64/b", b"b"), link("lib/c", "lib/a", tarfile.LNKTYPE))
    unpack(sandbox, first, second)
    assert os.readlink(sandbox / "bin/python") == "/usr/bin/python3"
    assert [path.read_text() for path in sorted(sandbox.joinpath("lib").iterdir())] == ["a", "b", "a"]
    library = sandbox.joinpath("lib").stat()
    assert (library.st_mode & 0o777, library.st_mtime, sandbox.stat().st_mode & 0o777) == (0o555, 1000, 0o750)


def test_a_later_archive_replaces_files_and_links(sandbox: Path, tmp_path: Path) -> None:
    archives = [
        zipped(tmp_path / f"{name}.zip", ("conf", 0o100444, name), ("current", 0o120777, name)) for name in ("v1", "v2")
    ]
    unpack(sandbox, *archives)
    assert (sandbox.joinpath("conf").read_text(), os.readlink(sandbox / "current")) == ("v2", "v2")
    assert time.localtime(sandbox.joinpath("conf").stat().st_mtime)[:6] == (2020, 1, 2, 3, 4, 6)


@pytest.mark.parametrize("encoding", ["cp437", "utf-8"])
def test_names_in_a_zip_without_the_mark_of_utf8(sandbox: Path, tmp_path: Path, encoding: str) -> None:
    name = "größe".encode(encoding)
    archive = zipped(tmp_path / "a.zip", ("Q" * len(name), 0o644, ""))
    archive.write_bytes(archive.read_bytes().replace(b"Q" * len(name), name))
    unpack(sandbox, archive)
    assert os.listdir(sandbox) == ["größe"]


def test_an_output_file_may_lead_into_a_volume_but_not_through_a_fetched_link(sandbox: Path, tmp_path: Path) -> None:
    volume = tmp_path / "volume"
    volume.mkdir()
    sandbox.joinpath("data").symlink_to(volume)
    archive = tar(tmp_path / "a.tar", "w", link("out", str(volume)))
    with pytest.raises(FetchError, match="'out/b' leads out"):
        run(
            sandbox, Item(str(archive), extract=True, output_file="data/a.tar"), Item(str(archive), output_file="out/b")
        )
    assert os.listdir(volume) == ["a.tar"]


def test_an_archive_cannot_redirect_the_output_of_the_task(sandbox: Path, tmp_path: Path) -> None:
    with pytest.raises(FetchError, match="would replace the task's output"):
        unpack(sandbox, tar(tmp_path / "a.tar", "w", link("./stdout", "elsewhere")))


def test_generated_archives_change_nothing_outside_the_sandbox(tmp_path: Path) -> None:
    world = tmp_path / "1/2/3/4"  # deeper than any chain of `..` below reaches
    outside = world / "outside"
    outside.mkdir(parents=True)
    outside.joinpath("a").write_text("kept")
    sandbox, dice = world / "sandbox", random.Random(1)
    targets = ("..", "../outside", "../outside/a", str(outside), str(outside / "a"), ".", "a", "b", "a/..", "b/a")

    def member() -> tarfile.TarInfo | tuple[str, bytes]:
        name = "/".join(dice.choices(("a", "b", "outside"), k=dice.choice((1, 1, 2, 3))))
        hard = link(name, dice.choice((*targets, "a/a")), tarfile.LNKTYPE)
        soft = link(name, dice.choice(targets))
        return dice.choice(((name, b"x"), (name, b"x"), folder(name, 0o700), soft, soft, soft, hard))

    def snapshot() -> list[object]:
        entries = [(path, path.lstat()) for path in (outside, *outside.iterdir())]
        return [world.stat().st_mode, *((path, each.st_ctime_ns, each.st_nlink) for path, each in entries)]

    before, unpacked = snapshot(), 0
    for _ in range(limit_cases(400)):
        sandbox.mkdir()
        archives = [tar(tmp_path / f"{n}.tar", "w", *(member() for _ in range(dice.randint(1, 3)))) for n in range(2)]
        items = [Item(archive.name, extract=True, cached=str(archive)) for archive in archives]
        with suppress(FetchError, OSError):
            run(sandbox, *items, Item(str(archives[0]), output_file=dice.choice(("a", "a/a", "b/b"))))
            unpacked += 1
        shutil.rmtree(sandbox)
        assert (snapshot(), os.listdir(world)) == (before, ["outside"])
    assert unpacked > limit_cases(10)


@pytest.mark.parametrize(
    ("no_proxy", "ending"), [("", r"\(through the proxy 127.0.0.1:1\)$"), ("127.0.0.1", "refused$")]
)
def test_a_failure_names_the_proxy(sandbox: Path, monkeypatch: pytest.MonkeyPatch, no_proxy: str, ending: str) -> None:
    monkeypatch.setenv("http_proxy", "http://anna:secret@127.0.0.1:1/")
    monkeypatch.setenv("no_proxy", no_proxy)
    with pytest.raises(FetchError, match=ending):
        run(sandbox, Item("http://127.0.0.1:2/file"))

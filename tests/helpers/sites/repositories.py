"""Small signed repositories of packages without content, and a web server for them."""

from __future__ import annotations

import functools
import hashlib
import shutil
import subprocess
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.helpers.ports import free_port

run = functools.partial(subprocess.run, check=True, capture_output=True, text=True)
needs_dnf = pytest.mark.skipif(
    not all(map(shutil.which, ("dnf", "rpmbuild", "createrepo_c"))), reason="apt-get install createrepo-c dnf rpm"
)


@contextmanager
def served(folder: Path, address: str = "127.0.0.1") -> Iterator[str]:
    """The URL of a web server for a folder. At the default address, only this machine reaches it."""

    class Handler(SimpleHTTPRequestHandler):
        def log_message(self, format: str, *args: object) -> None: ...

    handler = functools.partial(Handler, directory=str(folder))
    with ThreadingHTTPServer((address, free_port(address)), handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.1,), daemon=True).start()
        try:
            yield f"http://{address}:{server.server_port}"
        finally:
            server.shutdown()


def rpm_repository(folder: Path, packages: Mapping[str, str], *, signed: bool = True) -> None:
    """Make a repository, signed by a new key. `packages` maps `NAME-VERSION` to more lines of its spec."""
    with _new_key(folder, "rsa2048") as home:
        for package, lines in packages.items():
            name, _, version = package.rpartition("-")
            spec = Path(home, "spec")
            head = f"Name: {name}\nVersion: {version}\nRelease: 1\nSummary: test\nLicense: none\nBuildArch: noarch\n"
            spec.write_text(f"{head}{lines}\n%description\n%files\n")
            run(["rpmbuild", "-bb", f"-D_topdir {home}", f"-D_dbpath {home}", f"-D_rpmdir {folder}", spec])
        if signed:
            options = ["-D__gpg /usr/bin/gpg", "-D_gpg_name test", f"-D_gpg_path {home}"]
            run(["rpmsign", *options, "--addsign", *folder.rglob("*.rpm")])
    run(["createrepo_c", folder])


def deb(folder: Path, name: str, version: str, depends: str = "") -> None:
    """Add a package to a repository of apt."""
    folder.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory() as work:
        control = Path(work, name, "DEBIAN/control")
        control.parent.mkdir(parents=True)
        text = f"Package: {name}\nVersion: {version}\nArchitecture: all\nMaintainer: test <test@example.org>\n"
        control.write_text(f"{text}{f'Depends: {depends}' if depends else 'Section: misc'}\nDescription: test\n")
        run(["dpkg-deb", "--build", Path(work, name), folder])


def sign_debs(folder: Path, suite: str = ".", name: str = "Packages") -> None:
    """Write the index of a repository of apt to `suite/name`, and sign it with a new key."""
    entries = []
    for path in sorted(folder.glob("*.deb")):
        control = run(["dpkg-deb", "-f", path]).stdout.rstrip()  # CPack ends it with an empty line
        digest = hashlib.sha256(path.read_bytes()).hexdigest()
        entries.append(f"{control}\nFilename: ./{path.name}\nSize: {path.stat().st_size}\nSHA256: {digest}\n")
    index = "\n".join(entries).encode()
    (folder / suite / name).parent.mkdir(parents=True, exist_ok=True)
    (folder / suite / name).write_bytes(index)
    release = (
        f"Date: Mon, 04 May 2026 10:00:00 UTC\nSHA256:\n {hashlib.sha256(index).hexdigest()} {len(index)} {name}\n"
    )
    with _new_key(folder, "ed25519") as home:
        run(["gpg", "--homedir", home, "--clearsign", "--output", folder / suite / "InRelease"], input=release)


@contextmanager
def _new_key(folder: Path, algorithm: str) -> Iterator[str]:
    """A home for gpg with the key `test`. The public key is exported to `key.gpg` and `key.asc` in a folder."""
    folder.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory(ignore_cleanup_errors=True) as home:
        gpg = ["gpg", "--homedir", home, "--batch", "--passphrase", ""]
        try:
            run([*gpg, "--quick-generate-key", "test", algorithm, "sign"])
            run([*gpg, "--output", folder / "key.gpg", "--export"])
            run([*gpg, "--armor", "--output", folder / "key.asc", "--export"])
            yield home
        finally:
            run(["gpgconf", "--homedir", home, "--kill", "all"])

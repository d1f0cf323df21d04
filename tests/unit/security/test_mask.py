"""Secrets that the inventory does not name: what a file held before a password was changed, and private keys."""

import difflib
import functools
import json
import textwrap
from collections.abc import Callable
from pathlib import Path
from unittest.mock import Mock

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes

from mesosctl.engine import audit
from mesosctl.model import Cluster, Proxy, ProxyUrl, Secret
from mesosctl.model.report import Report
from mesosctl.settings.mask import HIDDEN, Mask
from mesosctl.support.substrings import Substrings


@pytest.fixture
def mask(tmp_path: Path) -> Mask:
    proxy = Proxy(http=ProxyUrl("http", "proxy", 8080), username="joe", password=Secret("env:P", "fresh"))
    return Mask(Cluster(name="c", hosts=(), path=tmp_path / "i.yaml", state_dir=tmp_path, proxy=proxy))


def test_secrets_are_indexed_once_at_the_first_use(mask: Mask, monkeypatch: pytest.MonkeyPatch) -> None:
    index = Mock(wraps=Substrings)
    monkeypatch.setattr("mesosctl.settings.mask.Substrings", index)

    assert [mask("a fresh"), mask("b fresh")] == [f"a {HIDDEN}", f"b {HIDDEN}"]
    assert len(index.call_args_list) == 1


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("-export http_proxy=http://joe:stale%40@p:8080/", f"-export http_proxy=http://joe:{HIDDEN}@p:8080/"),
        ('-Environment="HTTP_PROXY=http://other:st%%40@p/"', f'-Environment="HTTP_PROXY=http://other:{HIDDEN}@p/"'),
        ("-proxy_password = stale", f"-proxy_password = {HIDDEN}"),
        ("-      <password>st ale</password>", f"-      <password>{HIDDEN}</password>"),
        ("-joe:st@le with blanks", f"-joe:{HIDDEN}"),
        ("-proxy_password = st ale", f"-proxy_password = {HIDDEN}"),
        ("ssl.keyStore.password=stale", f"ssl.keyStore.password={HIDDEN}"),
        ("-http_proxy = http://other:st@/ale@p:8080/", f"-http_proxy = http://other:{HIDDEN}@p:8080/"),
        ("zk://u:stale@h1:2181,h2:2181/mesos", f"zk://u:{HIDDEN}@h1:2181,h2:2181/mesos"),
        ("-export PASSWORD='st ale'", f"-export PASSWORD={HIDDEN}"),
        ("-export PASSWORD='st'\\''ale'", f"-export PASSWORD={HIDDEN}"),
        ("-  --mesos_authentication_secret 'st ale' \\", f"-  --mesos_authentication_secret {HIDDEN} \\"),
        ("--http_credentials joe:stale --x", f"--http_credentials {HIDDEN} --x"),
        ('{"principal": "a", "secret": "st ale"}', f'{{"principal": "a", "secret": {HIDDEN}'),
        ('"{\\"secret\\": \\"stale\\"}"', f'"{{\\"secret\\": {HIDDEN}'),
        ('{"auths": {"r": {"auth": "c3RhbGU="}}}', f'{{"auths": {{"r": {{"auth": "{HIDDEN}"}}}}}}'),
        ("<password><![CDATA[st<ale]]></password>", f"<password>{HIDDEN}</password>"),
        ("> Authorization: Basic c3RhbGU=", f"> Authorization: Basic {HIDDEN}"),
    ],
)
def test_a_stale_password_in_a_diff_is_hidden(mask: Mask, text: str, shown: str) -> None:
    assert mask(text) == shown


@pytest.mark.parametrize(
    "text",
    ["http://proxy:8080/", "http_proxy=http://10.0.0.1:3128/", "ssh://h1:22", "fine: joe", "a http://h:80/x, joe@b"],
)
def test_addresses_without_credentials_stay(mask: Mask, text: str) -> None:
    assert mask(text) == text


def test_shell_code_that_builds_a_header_stays(mask: Mask) -> None:
    code = 'Proxy-Authorization: Basic $(printf %s "$login" | base64)'
    assert mask(code) == code


@functools.cache
def pem(kind: str, number: int = 0) -> str:
    """A real key in one of the formats that programs read; the number tells several apart."""
    formats = serialization.PrivateFormat
    make: dict[str, Callable[[], PrivateKeyTypes]] = {
        "PKCS8": lambda: rsa.generate_private_key(65537, 1024),
        "RSA": lambda: rsa.generate_private_key(65537, 1024),
        "OPENSSH": ed25519.Ed25519PrivateKey.generate,
        "ED25519": ed25519.Ed25519PrivateKey.generate,
    }
    key = make.get(kind, lambda: ec.generate_private_key(ec.SECP384R1()))()
    style = {"RSA": formats.TraditionalOpenSSL, "EC": formats.TraditionalOpenSSL, "OPENSSH": formats.OpenSSH}
    locked = serialization.BestAvailableEncryption(b"x") if kind == "ENCRYPTED" else serialization.NoEncryption()
    return key.private_bytes(serialization.Encoding.PEM, style.get(kind, formats.PKCS8), locked).decode()


PGP = """\
-----BEGIN PGP PRIVATE KEY BLOCK-----
Version: GnuPG v2

lFgEZXhhbXBsZWtleWV4YW1wbGVrZXlleGFtcGxla2V5ZXhhbXBsZWtleWV4YW1w
bGVrZXlleGFtcGxla2V5ZXhhbXBsZQ==
=AbCd
-----END PGP PRIVATE KEY BLOCK-----
"""
KINDS = ["PKCS8", "RSA", "EC", "OPENSSH", "ED25519", "ENCRYPTED"]


def secrets_of(key: str) -> list[str]:
    return [line[:24] for line in key.splitlines() if len(line) > 23 and " " not in line]


def leaks(key: str, shown: str) -> list[str]:
    return [part for part in secrets_of(key) if part in shown]


@pytest.mark.parametrize("kind", [*KINDS, "PGP"])
def test_no_line_of_a_private_key_is_shown(mask: Mask, kind: str) -> None:
    key = PGP if kind == "PGP" else pem(kind)
    lines = key.splitlines()
    assert secrets_of(key)
    halves = ["\n".join(lines[:-1]), "\n".join(lines[1:]), "\n".join(lines[: len(lines) // 2])]
    texts = [key, json.dumps({"key": key}), json.dumps(json.dumps(key)), key.replace("\n", "\r\n"), *halves]
    texts += [textwrap.indent(text, sign) for text in (key, *halves) for sign in ("+", "-", " ", "    ")]
    texts += [json.dumps(key)[: len(key) // 2], json.dumps(key)[len(key) // 2 :]]
    for text in texts:
        shown = mask(f"before\n{text}\nafter")
        assert not leaks(key, shown), text
        assert shown.startswith("before\n")
        assert shown.endswith("\nafter")


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("context", [0, 1, 3])
def test_no_line_of_a_private_key_is_shown_in_a_diff(mask: Mask, kind: str, context: int) -> None:
    old, new = pem(kind), pem(kind, 1)
    other = old.splitlines()
    other[len(other) // 2] = "".join(reversed(other[len(other) // 2]))  # one line in the middle
    for after in (new.splitlines(), other, [], ["# only", *old.splitlines()[3:]]):
        diff = difflib.unified_diff(["x", *old.splitlines(), "y"], ["x", *after, "z"], "a", "a", "", "", context, "")
        shown = mask("\n".join(diff))
        assert not leaks(old + new, shown), shown
        assert "+z" in shown


def test_a_private_key_that_comes_line_by_line(mask: Mask) -> None:
    """As `exec` and `logs` show what hosts print."""
    key = pem("OPENSSH")
    shown = [mask(line) for line in f"before\n{key}after\n{key}{'A' * 70}".splitlines()]
    assert not leaks(key, "\n".join(shown))
    assert shown[0] == "before"
    assert "after" in shown
    assert shown[-1] == "A" * 70, "the key has ended"


@pytest.mark.parametrize("sign", ["", "+", "-"])
def test_a_plus_in_a_key_is_not_taken_for_the_sign_of_a_diff(mask: Mask, sign: str) -> None:
    key = f"-----BEGIN PRIVATE KEY-----\n{'A' * 64}\n+{'B' * 63}\n-----END PRIVATE KEY-----"
    shown = f"-----BEGIN PRIVATE KEY-----\n{HIDDEN}\n-----END PRIVATE KEY-----"
    assert mask(textwrap.indent(key, sign)) == textwrap.indent(shown, sign)


@pytest.mark.parametrize("sign", ["", "+", "-"])
@pytest.mark.parametrize("length", [4, 6, 20, 22, 24])
def test_the_short_last_line_of_a_key_is_hidden_without_padding(mask: Mask, sign: str, length: int) -> None:
    key = f"-----BEGIN PRIVATE KEY-----\n{'A' * 64}\n{'Z' * length}\n-----END PRIVATE KEY-----"
    text = textwrap.indent(key, sign)
    assert "Z" not in mask(text)
    assert "Z" not in "".join(mask(line) for line in text.splitlines())


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("prefix", ["key.pem:", "/etc/ssl/key.pem-", "     2\t", "Dec 31 06:50:01 h1 app[12]: "])
def test_a_key_is_hidden_if_each_line_has_a_prefix(mask: Mask, kind: str, prefix: str) -> None:
    lines = [f"{prefix}{line}" for line in [*pem(kind).splitlines(), "done"]]
    for shown in (mask("\n".join(lines)).splitlines(), [mask(line) for line in lines]):
        _begin, *body, _end, after = shown
        assert set(body) == {f"{prefix}{HIDDEN}"}
        assert after == f"{prefix}done"


def test_the_headers_of_a_prefixed_key_do_not_end_it(mask: Mask) -> None:
    lines = ["-----BEGIN RSA PRIVATE KEY-----", "Proc-Type: 4,ENCRYPTED", "DEK-Info: AES-128-CBC,00FF", "", "Z" * 64]
    assert "Z" not in mask("\n".join(f"key.pem:{line}" for line in lines))


def test_words_after_a_begin_line_without_a_body_are_shown(mask: Mask) -> None:
    lines = ["-----BEGIN PRIVATE KEY-----", "root", "/etc/hosts"]
    assert [mask(line) for line in lines] == lines


def test_lines_after_the_begin_of_a_key_that_never_ends_are_shown_again(mask: Mask) -> None:
    lines = ["k.pem:-----BEGIN PRIVATE KEY-----", "one", "two", "three", "A" * 64]
    assert [mask(line) for line in lines] == lines


def test_certificates_and_public_keys_stay(mask: Mask) -> None:
    body = "\n".join(["MIIB" + "a" * 59 + "Z"] * 3)
    for kind in ("CERTIFICATE", "PUBLIC KEY", "PGP PUBLIC KEY BLOCK"):
        text = "@@ -0,0 +1,5 @@\n" + textwrap.indent(f"-----BEGIN {kind}-----\n{body}\n-----END {kind}-----", "+")
        assert mask(text) == text


@pytest.mark.parametrize("text", ["-" * 50_000, "--secret" * 5_000, "http://a:b" * 5_000, "\\" * 50_000])
@pytest.mark.timeout(20)
def test_long_lines_do_not_hang_the_patterns(mask: Mask, text: str) -> None:
    assert mask(text).startswith(text[:7])


def test_the_audit_log_has_no_password_of_a_command(
    mask: Mask, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    command = ["mesosctl", "exec", "--", "dump", "--password", "st ale", "http://a:stale@b/", pem("OPENSSH"), "x"]
    monkeypatch.setattr("sys.argv", command)
    cluster = Cluster(name="c", hosts=(), path=tmp_path / "i.yaml", state_dir=tmp_path)
    audit.record_begin(cluster, Report(run_id="r", cluster="c", action="exec"), mask)
    (record,) = audit.read_runs(cluster)
    key = f"-----BEGIN OPENSSH PRIVATE KEY-----\n{HIDDEN}\n-----END OPENSSH PRIVATE KEY-----\n"
    assert record["command"] == [*command[:5], HIDDEN, f"http://a:{HIDDEN}@b/", key, "x"]

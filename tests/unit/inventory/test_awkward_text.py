"""Awkward text in an inventory stays text or is refused, and reporting it takes work in proportion to its size."""

import base64
import hmac
import json
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl.ansible.inventory import AnsibleInventory
from mesosctl.errors import RefusedError
from mesosctl.inventory.load import Loaded, read, read_bytes
from mesosctl.inventory.masked_line import MaskedLine
from mesosctl.inventory.proxy_credentials import ProxyCredentials
from mesosctl.model import Secret
from mesosctl.transport.configuration.endpoint import Endpoints
from mesosctl.transport.trust.host_keys import TrustedKeys
from tests.helpers.calls import calls
from tests.unit.cli.command_line import run

HEAD = "name: t\nmasters: [10.0.0.1]\nagents: [10.0.0.2]\n"
PROXY = "proxy: {http: 'http://p:1/', username: al, password: 'env:PROXY', tools: {maven: %s}}\n"


def load(text: str) -> Loaded:
    return read_bytes(text.encode(), Path("i.yaml"), is_strict=True)


def make_typo_in_each_host(count: int) -> str:
    hosts = {f"h{number}": {"role": ["agent"]} for number in range(count)}
    return json.dumps({"name": "t", "hosts": hosts}, separators=(",", ":"))


def make_unknown_hosts(count: int) -> str:
    entries = "".join(f"  n{number}: {{zone: a}}\n" for number in range(count))
    return f"name: t\nmasters: [m]\nagents: ['n[1:{count}].corp']\nhost_settings:\n{entries}"


@pytest.mark.parametrize("make_text", [make_typo_in_each_host, make_unknown_hosts])
def test_reporting_many_errors_takes_work_in_proportion(make_text) -> None:
    assert len(load(make_text(20)).errors) >= 20
    assert calls(lambda: load(make_text(200))) < 12 * calls(lambda: load(make_text(20)))


def test_a_line_is_masked_once_and_quoted_in_part(monkeypatch: pytest.MonkeyPatch) -> None:
    mask = Mock(wraps=MaskedLine)
    monkeypatch.setattr("mesosctl.inventory.source.MaskedLine", mask)
    errors = load(make_typo_in_each_host(50)).errors
    assert len(mask.call_args_list) == 1
    typos = [error for error in errors if "`role`" in error.message]
    assert len(typos) == 50
    assert all(len(error.source) <= 160 and error.source[error.caret :].startswith('"role"') for error in typos)


@pytest.mark.parametrize(
    "line",
    ["password: %s", "{password: '%s', a: b}", '{"password":"%s"}', "a: http://al:%s@p:1/", "a: https://p/?t=%s"],
)
def test_a_long_secret_is_masked_completely(line: str) -> None:
    masked = MaskedLine(line % ("Zq:@" * 100_000)).text
    assert "Zq" not in masked
    assert "***" in masked


def test_the_caret_follows_its_character_past_several_masks() -> None:
    line = "{token: long-secret, a: http://al:x@p, pwd: y, b: HERE}"
    masked = MaskedLine(line)
    assert masked.text[masked.locate(line.index("HERE")) :] == "HERE}"
    assert masked.text[masked.locate(line.index("secret")) :].startswith("***, a")


def test_escape_codes_in_the_name_of_the_file_are_not_printed(tmp_path: Path) -> None:
    path = tmp_path / "a\x1b]0;title\x07.yaml"
    for text in (HEAD, HEAD + "selinx: disabled\n"):
        path.write_text(text)
        for command in (("validate",), ("validate", "--effective"), ("hosts", "list", "-i")):
            done = run(*command, str(path))
            assert "\x1b" not in done.stdout + done.stderr, command


@pytest.mark.parametrize(
    ("password", "maven", "refusal"),
    [
        ("a${env.HOME}", "true", "Maven takes `${…}` in `proxy.password` for a variable"),
        ("a\tb", "false", "`proxy.password` has a tab or another control character"),
        ("a${env.HOME}", "false", ""),
        ("a$b{c}${}", "true", ""),
        ("}${a", "true", ""),
    ],
)
def test_a_proxy_password_that_would_be_changed_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, password: str, maven: str, refusal: str
) -> None:
    monkeypatch.setenv("PROXY", password)
    path = tmp_path / "i.yaml"
    path.write_text(HEAD + PROXY % maven)
    messages = [error.message[: len(refusal)] for error in read(path, is_strict=True).errors]
    assert messages == ([refusal] if refusal else [])

    # Commands that apply nothing still work, and `render` names the key.
    assert len(read(path).cluster.origins.refusals) == len(messages)
    if refusal:
        assert refusal in run("render", str(tmp_path / "out"), "--dry-run", "-i", str(path)).stderr


def test_a_typed_proxy_password_is_checked_too() -> None:
    cluster = load(HEAD + "proxy: {http: 'http://p:1/'}").cluster
    assert ProxyCredentials("al", Secret("env:A", "a$b")).apply_to(cluster).proxy.password.reveal() == "a$b"
    with pytest.raises(RefusedError, match="maven: false"):
        ProxyCredentials("al", Secret("env:A", "${user.name}")).apply_to(cluster)


def test_ansible_gets_no_template_from_the_inventory_except_lookups_of_secrets(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LOGIN", "x")
    cluster = load(HEAD + "ssh: {user: 'u{{7*7}}', key: '/k{% x %}', password: 'env:LOGIN'}").cluster
    variables = AnsibleInventory(cluster).build_host_variables(cluster.hosts[0])
    assert variables["ansible_user"] == {"__ansible_unsafe": "u{{7*7}}"}
    assert variables["ansible_ssh_private_key_file"] == {"__ansible_unsafe": "/k{% x %}"}
    assert variables["ansible_host"] == "10.0.0.1"
    assert variables["ansible_password"].startswith("{{ lookup(")


def make_key(number: int) -> str:
    return "ssh-ed25519 " + base64.b64encode(b"\0\0\0\x0bssh-ed25519\0\0\0\x20" + number.to_bytes(32)).decode()


def hash_name(name: str, salt: int) -> str:
    parts = salt.to_bytes(20), hmac.digest(salt.to_bytes(20), name.encode(), "sha1")
    return "|1|" + "|".join(base64.b64encode(part).decode() for part in parts)


@pytest.mark.parametrize(("has_own_keys", "most_hashes"), [(True, 50), (False, 50 + 50 * 51 // 2)])
def test_hashed_names_are_searched_only_as_far_as_needed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, has_own_keys: bool, most_hashes: int
) -> None:
    cluster = load("name: t\nmasters: [10.0.0.1]\nagents: [10.0.0.2-50]\n").cluster
    keys = {host.address: make_key(number) for number, host in enumerate(cluster.hosts)}
    hashed = [f"{hash_name(name, salt)} {key}\n" for salt, (name, key) in enumerate(keys.items())]
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / ".ssh").mkdir(exist_ok=True)
    (tmp_path / ".ssh/known_hosts").write_text(
        "".join(hashed) + f"@revoked {hash_name('10.0.0.50', 99)} {make_key(99)}"
    )
    (tmp_path / "own").write_text("".join(f"{name} {key}\n" for name, key in keys.items() if has_own_keys))
    monkeypatch.setattr("mesosctl.transport.trust.host_keys.SYSTEM_KNOWN_HOSTS", tmp_path / "none")
    monkeypatch.setattr(hmac, "digest", Mock(wraps=hmac.digest))

    trusted, endpoints = TrustedKeys(tmp_path / "own"), Endpoints(cluster)
    for host in cluster.hosts * 2:
        stored = trusted.look_up(endpoints.resolve(host))
        assert [key.text for key in stored.keys] == [keys[host.address]]
        assert [key.text for key in stored.revoked] == ([make_key(99)] if host.address == "10.0.0.50" else [])
    assert len(hmac.digest.call_args_list) <= most_hashes

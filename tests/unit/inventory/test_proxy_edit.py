"""Adding credentials to an inventory's proxy, and removing the proxy."""

import pytest

from mesosctl.inventory import proxy_edit
from mesosctl.inventory.load import read_bytes


@pytest.mark.parametrize("user", ["anna", "CORP\\anna", "anna@corp.example", "null", "007", "a: #b"])
@pytest.mark.parametrize(
    "proxy",
    [
        "proxy: p:1  # ours",
        "proxy: 'http://bob:old-secret@p:1'  # ours\nno_proxy: git\n",
        "proxy: {http: 'http://bob:old-secret@p:1'}  # ours\n",
        "proxy:  # ours\n  HTTP_PROXY: p:1\n  username: bob\n  password: old-secret\n",
    ],
)
def test_new_credentials_replace_the_old_ones_in_every_form(tmp_path, proxy, user):
    path = tmp_path / "inventory.yaml"
    text = proxy_edit.with_credentials(path, f"masters: m\n{proxy}".encode(), user, "env:X")

    edited = read_bytes(text, path, require_secrets=False).cluster.proxy
    assert (str(edited.http), edited.username, edited.password.reference) == ("http://p:1/", user, "env:X")
    assert b"# ours" in text
    assert b"old-secret" not in text


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("proxy: p:1\nno_proxy: git\n", "no_proxy: git\n"),
        ("proxy:\n  http_proxy: p:1\n  ca: ca.pem\n# the end\n", "# the end\n"),
        ("proxy:\n  http: p:1\n  tools: {git: false}\n  username: bob\n", "proxy:\n  tools: {git: false}\n"),
        ("proxy: {http: 'p:1', no_proxy: git, https: 'p:1'}\n", "proxy: {no_proxy: git}\n"),
    ],
)
def test_removing_the_proxy_keeps_what_describes_the_site(tmp_path, before, after):
    path = tmp_path / "inventory.yaml"
    path.write_text(f"masters: m\n{before}")

    text = proxy_edit.without_proxy(path)

    assert text.decode() == f"masters: m\n{after}"
    assert read_bytes(text, path).problems == ()


@pytest.mark.parametrize(
    "proxy",
    [
        "proxy: p:1",
        "proxy: p:1\nno_proxy:",
        "proxy: p:1\nno_proxy: git, .a.test",
        "proxy: p:1\nno_proxy:\n  - git",
        "proxy: {http: 'p:1', no_proxy: [git]}",
        "proxy: {http: 'p:1', no_proxy: []}",
        "proxy:\n  http: p:1\n  no_proxy:\n    domains: [a.test]",
    ],
)
def test_exceptions_are_added_to_every_form_of_no_proxy(tmp_path, proxy):
    path = tmp_path / "inventory.yaml"
    path.write_text(f"masters: [m]\nzookeepers: [m]\nagents: [m]\n{proxy}\n")
    before = read_bytes(path.read_bytes(), path).cluster.proxy.no_proxy

    after = read_bytes(proxy_edit.with_exceptions(path, ["wiki", ".b.test", "10.0.0.0/8"]), path).cluster.proxy.no_proxy

    assert after.hosts == (*before.hosts, "wiki")
    assert after.domains == (*before.domains, "b.test")
    assert after.cidrs == ("10.0.0.0/8",)

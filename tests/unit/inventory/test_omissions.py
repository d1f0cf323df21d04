"""`validate` warns of a proxy for http alone, and its advice ends the warning."""

import pytest

from mesosctl.inventory.load import read


@pytest.mark.parametrize(
    ("proxy", "lines"),
    [
        ("{http: 'proxy.example:3128'}", [5]),
        ("{http: 'proxy.example:3128', https: 'proxy.example:3128'}", []),
        ("{http: 'proxy.example:3128', https: null}", []),
        ("{https: 'proxy.example:3128'}", []),
    ],
)
def test_a_proxy_for_http_alone_is_noticed(tmp_path, proxy, lines):
    path = tmp_path / "inventory.yaml"
    path.write_text(f"name: shop\nsecure: false\nmasters: [192.0.2.1]\nagents: [192.0.2.2]\nproxy: {proxy}\n")

    loaded = read(path, is_strict=True)

    assert not loaded.errors
    assert [warning.line for warning in loaded.warnings if "https addresses" in warning.message] == lines

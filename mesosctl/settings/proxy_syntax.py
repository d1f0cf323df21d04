"""The short ways to write the section `proxy`, which are those of the variables http_proxy and no_proxy.

People copy these values from their shell, so the inventory accepts them, and this module turns them into the keys of
`mesosctl.model.proxy`.
"""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Any

from mesosctl.settings import formats as form
from mesosctl.settings import nodes
from mesosctl.settings.reader import KeyPath, SettingsReader
from mesosctl.settings.references import read_literal_secret
from mesosctl.settings.values import Secret

LOCAL_HOSTS = ("localhost", "127.0.0.1")
"""The names under which a host reaches itself. They never go through the proxy."""

_SEPARATE_LOGIN = "proxy: {http: URL, https: URL, username: NAME, password: env:NAME}, without a login in the URLs"


def expand_single_address(node: nodes.Node) -> nodes.Mapping | None:
    """Return the mapping that `proxy: URL` stands for, or None if the node is not a single value."""
    if not isinstance(node, nodes.Scalar):
        return None
    return _create_mapping(node.mark, {"http": node, "https": node})


def expand_no_proxy(node: nodes.Node) -> nodes.Mapping:
    """Return the mapping with `hosts`, `domains` and `cidrs` that a value of the variable no_proxy stands for."""
    lists = {key: nodes.Sequence(node.mark) for key in ("hosts", "domains", "cidrs")}
    lists["hosts"].items += [nodes.Scalar(node.mark, node.mark, name, plain=False) for name in LOCAL_HOSTS]

    for item in node.items if isinstance(node, nodes.Sequence) else [node]:
        if not isinstance(item, nodes.Scalar):
            lists["hosts"].items.append(item)  # Reading `hosts` reports it.
            continue
        for word in nodes.words(item, separators=",;|"):
            key, text = _classify_exception(word.text)
            if text not in LOCAL_HOSTS:
                lists[key].items.append(replace(word, text=text))
    return _create_mapping(node.mark, {**lists})


def _classify_exception(text: str) -> tuple[str, str]:
    """Return the key to which one word of no_proxy belongs, and its value there."""
    if wildcard := re.fullmatch(r"((?:[0-9]+\.){1,3})\*(?:\.\*)*", text):
        octets = wildcard[1].split(".")[:-1]
        return "cidrs", f"{'.'.join([*octets, '0', '0', '0'][:4])}/{8 * len(octets)}"
    if "/" in text:
        return "cidrs", text

    # To most tools, a name also covers the names below it.
    is_domain = "." in text and re.search("[A-Za-z]", text) and ":" not in text
    return "domains" if is_domain else "hosts", text


def _create_mapping(mark: nodes.Mark, values: dict[str, nodes.Node]) -> nodes.Mapping:
    """Return a mapping node whose keys are not in the text. Each gets the place of its value."""
    mapping = nodes.Mapping(mark)
    for word, value in values.items():
        mapping.entries[word] = (nodes.Scalar(value.mark, value.mark, word, plain=True), value)
    return mapping


def finish_proxy(values: dict[str, Any], path: KeyPath, reader: SettingsReader) -> None:
    """Move credentials from the addresses to `username` and `password`, and keep only the certificates of `ca`."""
    addresses = {name: values[name] for name in ("http", "https", "ftp") if name in values}
    for name, address in addresses.items():
        values[name] = address.url
        if address.username is None:
            continue
        place = (*path, name)
        if _is_new(values, "username", address.username, place, reader):
            values["username"] = address.username
        if address.password is not None and _is_new(values, "password", address.password, place, reader):
            values["password"] = read_literal_secret(address.password, address.mark, place, reader, _SEPARATE_LOGIN)

    if "password" in values and "username" not in values:
        reader.complain((*path, "password"), "a proxy password without a username", involved=((*path, "username"),))
    if "ca" in values:
        values["ca"] = form.extract_certificates(values["ca"])


def _is_new(values: dict[str, Any], key: str, value: str, place: KeyPath, reader: SettingsReader) -> bool:
    """Whether the user name or password in an address is the first one. A second, different one is reported."""
    known = values.get(key)
    if isinstance(known, Secret):
        known = known.value
    if known is not None and known != value:
        reader.complain(place, f"a second, different proxy {key}", expected="one for all proxies")
    return known is None

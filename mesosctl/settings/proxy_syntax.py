"""Expands the short forms of the section `proxy` in the inventory.

People copy the values of http_proxy and no_proxy from their shell, so the inventory accepts both values unchanged. The
value of http_proxy is a single URL, which may contain credentials. The value of no_proxy is one text that mixes hosts,
domains and networks. This module converts both into the separate keys that `mesosctl.model.proxy` declares.
"""

import re
from contextlib import suppress
from dataclasses import replace
from typing import Any
lazy import ipaddress

from mesosctl.settings import formats as form
from mesosctl.settings import nodes
from mesosctl.settings.kinds import Text, Wrong
from mesosctl.settings.reader import KeyPath, SettingsReader
from mesosctl.settings.references import read_literal_secret
from mesosctl.settings.values import Secret
from mesosctl.support.text import bracket_ipv6
lazy from mesosctl.support.addresses import is_address

LOCAL_HOSTS = ("localhost", "127.0.0.1")
"""The default of `no_proxy.hosts`."""

_SEPARATE_CREDENTIALS_ADVICE = (
    "proxy: {http: URL, https: URL, username: NAME, password: env:NAME}, without a login in the URLs"
)
"""What the warning about a password in a URL recommends instead."""


def expand_single_address(node: nodes.Node) -> nodes.Mapping | None:
    """Return the mapping that `proxy: URL` stands for, or None if the node is not a single value."""
    if not isinstance(node, nodes.Scalar):
        return None
    return _create_mapping(node.mark, {"http": node, "https": node})


def expand_no_proxy(node: nodes.Node) -> nodes.Mapping:
    """Return the mapping with `hosts`, `domains` and `cidrs` that a value of the variable no_proxy stands for."""
    lists = {key: nodes.Sequence(node.mark) for key in ("hosts", "domains", "cidrs")}
    lists["hosts"].items += [nodes.Scalar(node.mark, node.mark, name, plain=False) for name in LOCAL_HOSTS]

    seen = {("hosts", name) for name in LOCAL_HOSTS}
    items = node.items if isinstance(node, nodes.Sequence) else [node]
    for item in items:
        if not isinstance(item, nodes.Scalar):
            # A nested list or mapping is invalid. Pass it on, so that the error is reported when `hosts` is read.
            lists["hosts"].items.append(item)
            continue
        for word in nodes.split_words(item, separators=",;|"):
            key, text = parse_no_proxy_entry(word.text) or ("hosts", word.text)
            # A shell's list often has a domain twice, with and without the leading dot. That deserves no warning.
            if (key, text) not in seen:
                seen.add((key, text))
                lists[key].items.append(replace(word, text=text))
    return _create_mapping(node.mark, {**lists})


def parse_no_proxy_entry(text: str) -> tuple[str, str] | None:
    """Return the key (`hosts`, `domains` or `cidrs`) for one entry of a shell's no_proxy, and its value for that key.

    Return None if the entry is not a name, domain, address or network.
    """
    if url := re.fullmatch(r"https?://([^/]+)/?", text):
        text = url[1]
    elif text == "<local>":  # from Windows
        text = "localhost"

    # Most tools let a name in no_proxy match its subdomains too, so a name with a dot counts as a domain.
    candidates = {"cidrs": _parse_network, "domains": _parse_domain, "hosts": _parse_host}
    if "." not in split_port(text)[0].removesuffix("."):
        del candidates["domains"]

    for key, parse in candidates.items():
        with suppress(Wrong):
            return key, parse(text)
    return None


def split_port(entry: str) -> tuple[str, int | None]:
    """Split `NAME`, `NAME:PORT` or `[ADDRESS]:PORT` into the name or address, and the port."""
    if match := re.fullmatch(r"(?:\[(.+)\]|([^:]+)):([0-9]{1,5})", entry):
        return match[1] or match[2], int(match[3])
    return entry, None


def _parse_host(text: str) -> str:
    """Parse a name or an address, which may have a port."""
    name, port = split_port(text)
    try:
        name = form.parse_server(name)
    except Wrong:
        if text == "*":
            raise Wrong("`*` would turn the proxy off; to do that, run `mesosctl proxy unset`") from None
        raise Wrong(f"`{text}` is not a host name or IP address") from None

    if port is None:
        return name
    if not 1 <= port <= 65535:
        raise Wrong(f"the port of `{text}` is out of range")
    return f"{bracket_ipv6(name)}:{port}"


def _parse_domain(text: str) -> str:
    """Parse a domain, which may have a port. Return it without a leading `.` or `*.`."""
    with suppress(Wrong):
        domain = _parse_host(text.removeprefix("*").removeprefix("."))
        if not is_address(split_port(domain)[0]):
            return domain
    raise Wrong(f"`{text}` is not a domain")


def _parse_network(text: str) -> str:
    """Parse a network. `10.1.0.5/16`, `10.1/16`, `10.1.*` and `10.1.` all become 10.1.0.0/16."""
    network = text
    if short := re.fullmatch(r"([0-9]+(?:\.[0-9]+){0,2})(?:\.|(?:\.\*)+|/([0-9]+))", text):
        octets = short[1].split(".")
        network = ".".join(octets + ["0"] * (4 - len(octets))) + f"/{short[2] or 8 * len(octets)}"

    with suppress(ValueError):
        if "/" in network:
            return str(ipaddress.ip_network(network, strict=False))
    raise Wrong(f"`{text}` is not a network")


def _parse_listed_network(text: str) -> str:
    """Parse an item of `cidrs`, where a single address is a network too."""
    return form.parse_network(text) if is_address(text) else _parse_network(text)


NO_PROXY_HOST = Text(
    "a name or an address, or in the short form also .corp.example.com or 10.0.0.0/8", parse=_parse_host
)
NO_PROXY_DOMAIN = Text("a domain such as corp.example.com", parse=_parse_domain)
NO_PROXY_NETWORK = Text("a network such as 10.0.0.0/8", parse=_parse_listed_network)


def _create_mapping(mark: nodes.Mark, values: dict[str, nodes.Node]) -> nodes.Mapping:
    """Return a mapping node whose keys do not appear in the file. Each key gets the position of its value."""
    mapping = nodes.Mapping(mark)
    for word, value in values.items():
        mapping.entries[word] = (nodes.Scalar(value.mark, value.mark, word, plain=True), value)
    return mapping


def finish_proxy(values: dict[str, Any], path: KeyPath, reader: SettingsReader) -> None:
    """Normalise the values that were read from the section `proxy`, in place.

    The values of `http`, `https` and `ftp` are parsed addresses, which may include credentials. Each address is
    replaced by a URL without credentials, and the credentials are moved to `username` and `password`. The PEM text in
    `ca` is reduced to its certificates.

    `path` is the section's place in the inventory, and `reader` collects the errors and warnings.
    """
    if "users" in values:  # root's shell and tools are tested, so root needs its own files
        values["users"] = tuple(dict.fromkeys(("root", *values["users"])))

    addresses = {name: values[name] for name in ("http", "https", "ftp") if name in values}
    for name, address in addresses.items():
        values[name] = address.url
        if address.username is None:
            continue

        key_path = (*path, name)
        if _check_is_unset(values, "username", address.username, key_path, reader):
            values["username"] = address.username
        if address.password is not None and _check_is_unset(values, "password", address.password, key_path, reader):
            values["password"] = read_literal_secret(
                address.password, address.mark, key_path, reader, _SEPARATE_CREDENTIALS_ADVICE
            )

    if "password" in values and "username" not in values:
        # The username may be missing from `values` only because it was invalid, and has been reported already.
        # `involved` prevents a second error in that case: nothing is reported if one of its paths is invalid.
        reader.report_at_path(
            (*path, "password"), "a proxy password without a username", involved=((*path, "username"),)
        )
    if "ca" in values:
        values["ca"] = form.extract_certificates(values["ca"])


def _check_is_unset(values: dict[str, Any], key: str, value: str, key_path: KeyPath, reader: SettingsReader) -> bool:
    """Return whether `key` ("username" or "password") is still missing from `values`.

    All proxies must use the same credentials. So if `values[key]` exists and differs from `value`, also report an error
    at `key_path`.
    """
    existing = values.get(key)
    if isinstance(existing, Secret):
        existing = existing.value
    if existing is not None and existing != value:
        reader.report_at_path(key_path, f"a second, different proxy {key}", expected="one for all proxies")
    return existing is None

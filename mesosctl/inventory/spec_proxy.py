"""The keys of `proxy`; see `mesosctl.inventory.spec`."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Any

from mesosctl import model
from mesosctl.settings import formats as form
from mesosctl.settings import nodes
from mesosctl.settings.kinds import BOOLEAN, ListOf, Text
from mesosctl.settings.reader import KeyPath, SettingsReader
from mesosctl.settings.references import PROXY_PASSWORD, literal
from mesosctl.settings.section import Abbreviated, Key, Section

_SEPARATE_LOGIN = "proxy: {http: URL, https: URL, username: NAME, password: env:NAME}, without a login in the URLs"


def _entry(word: str, value: nodes.Node) -> tuple[nodes.Scalar, nodes.Node]:
    return nodes.Scalar(value.mark, value.mark, word, plain=True), value


def _sorted_exceptions(node: nodes.Node) -> nodes.Mapping:
    """The keys that the value of the variable no_proxy stands for. This machine itself is always reached directly."""
    items = node.items if isinstance(node, nodes.Sequence) else [node]
    lists = {key: nodes.Sequence(node.mark) for key in ("hosts", "domains", "cidrs")}
    own = model.NoProxy().hosts
    lists["hosts"].items += [nodes.Scalar(node.mark, node.mark, name, plain=False) for name in own]
    for item in items:
        if not isinstance(item, nodes.Scalar):
            lists["hosts"].items.append(item)
            continue
        for word in nodes.words(item, separators=",;|"):
            key, text = _exception(word.text)
            if text not in own:
                lists[key].items.append(replace(word, text=text))
    return nodes.Mapping(node.mark, {key: _entry(key, value) for key, value in lists.items()})


def _exception(text: str) -> tuple[str, str]:
    """The key for one word of the variable, and its value there. To most tools, a name also covers those below it."""
    if wildcard := re.fullmatch(r"((?:[0-9]+\.){1,3})\*(?:\.\*)*", text):
        octets = wildcard[1].split(".")[:-1]
        return "cidrs", f"{'.'.join([*octets, '0', '0', '0'][:4])}/{8 * len(octets)}"
    if "/" in text:
        return "cidrs", text
    is_domain = "." in text and re.search("[A-Za-z]", text) and ":" not in text
    return "domains" if is_domain else "hosts", text


def _for_all_schemes(node: nodes.Node) -> nodes.Mapping | None:
    if not isinstance(node, nodes.Scalar):
        return None
    return nodes.Mapping(node.mark, {scheme: _entry(scheme, node) for scheme in ("http", "https")})


NO_PROXY = Abbreviated(
    model.NoProxy,
    "What is reached directly, translated into what each tool can express.",
    Key("hosts", ListOf(form.ADDRESS, example="localhost, 127.0.0.1"), "Exact names and addresses."),
    Key(
        "domains",
        ListOf(form.DOMAIN, example="corp.example.com"),
        "Domains with all names below them.",
        example="[corp.example.com]",
        common=True,
    ),
    Key("cidrs", ListOf(form.NETWORK, example="10.0.0.0/8"), "Networks.", example="[10.0.0.0/8]", common=True),
    Key("nodes", BOOLEAN, "Add the name and address of every host of the cluster."),
    expand=_sorted_exceptions,
    short_types=("string", "array"),
    note="the value of the variable, such as localhost,.corp.example.com,10.0.0.0/8",
)

PROXY_TOOLS = Section(
    model.ProxyTools,
    "Tools whose proxy is set. Switching one off restores its previous settings.",
    Key("profile", BOOLEAN, "The environment of login shells, the fetcher and command tasks: /etc/profile.d/proxy.sh."),
    Key("wget", BOOLEAN, "wgetrc, of the system and of `users`."),
    Key("docker", BOOLEAN, "The Docker engine."),
    Key("maven", BOOLEAN, "Maven's settings.xml."),
    Key("git", BOOLEAN, "git's http.proxy and core.gitProxy."),
    Key("packages", BOOLEAN, "apt, dnf or yum."),
    Key("sudo", BOOLEAN, "Keep the proxy's variables through sudo."),
    Key("containers", BOOLEAN, "The environment of Docker tasks; an app's own `env` wins. Needs the bundled runtime."),
)


def _proxy(values: dict[str, Any], path: KeyPath, reader: SettingsReader) -> model.Proxy:
    """Moves credentials from the addresses to their own keys."""
    addresses = {name: values[name] for name in ("http", "https", "ftp") if name in values}
    values |= {name: address.url for name, address in addresses.items()}
    for name, address in addresses.items():
        if address.username is None:
            continue
        place = (*path, name)
        if _is_new(values, "username", address.username, place, reader):
            values["username"] = address.username
        if address.password is not None and _is_new(values, "password", address.password, place, reader):
            values["password"] = literal(address.password, address.mark, place, reader, _SEPARATE_LOGIN)
    if "password" in values and "username" not in values:
        reader.complain((*path, "password"), "a proxy password without a username", involved=((*path, "username"),))
    if "ca" in values:
        values["ca"] = form.authorities(values["ca"])
    return model.Proxy(**values)


def _is_new(values: dict[str, Any], key: str, value: str, place: KeyPath, reader: SettingsReader) -> bool:
    """Whether a part of the login in an address is not known yet. Complains if it differs from the known one."""
    known = values.get(key)
    if isinstance(known, model.Secret):
        known = known.value
    if known is not None and known != value:
        reader.complain(place, f"a second, different proxy {key}", expected="one for all proxies")
    return known is None


def _address(scheme: str, *, common: bool) -> Key:
    """The key may also be spelled like the variable."""
    variable = f"{scheme}_proxy"
    return Key(
        scheme,
        form.PROXY_ADDRESS,
        f"Proxy for {scheme}.",
        example="http://proxy.example.com:8080/",
        synonyms=(variable, variable.upper()),
        common=common,
    )


PROXY = Abbreviated(
    model.Proxy,
    "The HTTP proxy.",
    _address("http", common=True),
    _address("https", common=True),
    _address("ftp", common=False),
    Key("username", Text("a user name"), "User name at the proxy.", example="alice", common=True),
    Key("password", PROXY_PASSWORD, "Password at the proxy.", example="env:PROXY_PASSWORD", common=True),
    Key(
        "ca", form.AUTHORITIES, "Authority of a proxy that intercepts TLS; the hosts trust it.", example="proxy-ca.pem"
    ),
    Key("no_proxy", NO_PROXY, NO_PROXY.doc, synonyms=("NO_PROXY",), common=True),
    Key("tools", PROXY_TOOLS, PROXY_TOOLS.doc),
    Key(
        "users", ListOf(form.USER, example="root"), "Users whose own files (~/.wgetrc, ~/.m2/settings.xml) are written."
    ),
    expand=_for_all_schemes,
    short_types=("string",),
    note="one address for http and https",
    finish=_proxy,
)

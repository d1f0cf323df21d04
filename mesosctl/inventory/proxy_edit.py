"""Edits the section `proxy` of an inventory, and keeps the file's comments and layout.

Each function returns the new content, or raises RefusedError if the file cannot be edited safely.
"""

import re
from collections.abc import Sequence
from pathlib import Path

from mesosctl.errors import RefusedError
from mesosctl.inventory.document import Document, UnsafeEdit, Values
from mesosctl.inventory.edit import refusing_unsafe_edits
from mesosctl.inventory.inherited import Inherited
from mesosctl.inventory.yaml_text import format_flow
from mesosctl.model import ProxyUrl
from mesosctl.model.proxy import PROXY
from mesosctl.settings.proxy_syntax import LOCAL_HOSTS, parse_no_proxy_entry
from mesosctl.settings.reader import KeyPath
from mesosctl.support import user_files

_SECTION = ("proxy",)
_SCHEMES = ("http", "https", "ftp")


def with_proxy(path: Path, url: ProxyUrl) -> bytes:
    """Return the inventory with this URL as the proxy for every scheme. Credentials and other settings are kept."""
    with refusing_unsafe_edits(path, f"write {url} below `proxy`, then run: mesosctl proxy set"):
        document = Document(user_files.read_bytes(path, user_files.SETTINGS))
        document = _with_shared_addresses(path, document)
        if not document.node(_SECTION):
            return document.with_key(_SECTION, str(url), _format_value(str(url)), line=document.end_line).data

        url_keys = _find_keys(document, *_SCHEMES)
        if not url_keys and _is_mapping(document):
            for scheme in ("https", "http"):
                document = _set_key(document, scheme, str(url))
            return document.data

        for key in url_keys or [_SECTION]:
            address = str(url).replace("://", f"://{_extract_credentials(str(document.value(key)))}", 1)
            document = document.with_value(key, address, written=_format_value(address))
        return document.data


def with_credentials(path: Path, data: bytes, username: str, password_reference: str) -> bytes:
    """Return the inventory with this user name and reference to a password, and without credentials in its URLs."""
    by_hand = f"write `username: {username}` and `password: {password_reference}` below `proxy`"
    with refusing_unsafe_edits(path, by_hand):
        document = _with_shared_addresses(path, Document(data), only_with_credentials=True)
        if not _is_mapping(document):
            if _find_keys(Inherited(path, document), *PROXY.keys.keys() - {"http", "https", "username", "password"}):
                raise UnsafeEdit  # a mapping would bring back the shared keys that the single address replaces
            url = _remove_credentials(document.value(_SECTION))
            section = {"http": url, "https": url, "username": username, "password": password_reference}
            return document.with_block(_SECTION, section, _format_value).data

        for key in _find_keys(document, *_SCHEMES):
            url = _remove_credentials(document.value(key))
            if url != document.value(key):
                document = document.with_value(key, url, written=_format_value(url))
        return _set_key(_set_key(document, "password", password_reference), "username", username).data


def _with_shared_addresses(path: Path, document: Document, *, only_with_credentials: bool = False) -> Document:
    """Return the document with its own line for each address of the proxy that it inherits, without credentials.

    With `only_with_credentials`, the addresses that have none stay in the shared file.
    """
    inherited = Inherited(path, document)
    if inherited.value(_SECTION) and not document.node(_SECTION):
        document = document.with_key(_SECTION, {}, "{}", line=document.end_line)

    merged = inherited.merge(document)
    for key in _find_keys(merged, *_SCHEMES):
        node, address = merged.node(key), merged.value(key)
        if not (node and node.mark.file):
            continue
        if _extract_credentials(address) and not only_with_credentials:
            raise RefusedError(
                "the proxy's address in the shared file has credentials, which a new address would lose",
                where=f"{node.mark.file}:{node.mark.line}",
                fix="move them into `username` and `password` there, or change the address there",
            )
        if _extract_credentials(address) or not only_with_credentials:
            document = document.with_line(key, format_flow(_remove_credentials(address)))
    return document


def with_exceptions(path: Path, entries: Sequence[str]) -> bytes:
    """Return the inventory with further entries in `no_proxy`, in whichever form the file has that key."""
    with refusing_unsafe_edits(path, f"add {', '.join(entries)} to `no_proxy`"):
        document = Document(user_files.read_bytes(path, user_files.SETTINGS))
        nested_keys = [(*_SECTION, spelling) for spelling in ("no_proxy", *PROXY.keys["no_proxy"].synonyms)]
        inherited = Inherited(path, document)
        merged = inherited.merge(document)
        key = next(filter(merged.node, nested_keys), ("no_proxy",))
        if not isinstance(merged.value(key), dict):
            return _append_items(inherited.copy_into(document, key), key, entries).data

        for name, entry in filter(None, map(parse_no_proxy_entry, entries)):
            # A list of hosts replaces the default one.
            defaults = LOCAL_HOSTS if name == "hosts" and not inherited.merge(document).node((*key, name)) else ()
            document = _append_items(inherited.copy_into(document, (*key, name)), (*key, name), [*defaults, entry])
        return document.data


def _append_items(document: Document, key: KeyPath, added: Sequence[str]) -> Document:
    value = document.value(key)
    if isinstance(value, str):
        joined = ",".join(filter(None, [value.strip(), *added]))
        return document.with_value(key, joined, written=_format_value(joined))
    if items := document.items(key):
        return document.with_items({key: lambda item: [item, *added] if item == items[-1] else [item]})

    if document.node(key):
        document = document.without_key(key)
    if not document.node(key[:-1]):
        return document.with_line(key, format_flow(tuple(added)))
    line = document.end_line if len(key) == 1 else 0
    return document.with_key(key, list(added), format_flow(tuple(added)), line=line)


def without_proxy(path: Path) -> bytes:
    """Return the inventory without the proxy's addresses, credentials and CA.

    `no_proxy`, `tools` and `users` are kept. They describe the site, so they will also apply to its next proxy.
    """
    with refusing_unsafe_edits(path, "delete `proxy` from it"):
        document = Document(user_files.read_bytes(path, user_files.SETTINGS))
        inherited = Inherited(path, document)
        if not _find_keys(inherited.merge(document), "no_proxy", "tools", "users"):
            document = document.without_key(_SECTION) if document.node(_SECTION) else document
            return (document.with_line(_SECTION, "null") if inherited.node(_SECTION) else document).data

        names = (*_SCHEMES, "username", "password", "ca")
        for key in _find_keys(document, *names):
            document = document.without_key(key)
        for key in _find_keys(inherited.merge(document), *names):
            document = document.with_line(key, "null")
        return document.data


def _is_mapping(document: Document) -> bool:
    return isinstance(document.value(_SECTION), dict)


def _find_keys(document: Values, *names: str) -> list[KeyPath]:
    """Return the paths of those keys of the section that have a value, in whichever spelling the file uses."""
    paths = ((*_SECTION, spelling) for name in names for spelling in (name, *PROXY.keys[name].synonyms))
    return [path for path in paths if document.value(path)]


def _set_key(document: Document, name: str, value: str) -> Document:
    paths = [(*_SECTION, spelling) for spelling in (name, *PROXY.keys[name].synonyms)]
    path = next(filter(document.node, paths), paths[0])
    if document.value(path) == value:
        return document
    if document.node(path):
        return document.with_value(path, value, written=_format_value(value))
    return document.with_key(path, value, _format_value(value))


def _extract_credentials(address: str) -> str:
    """Return the `user:password@` of an address, or "" if it has none."""
    credentials, at_sign, _ = address.split("://", 1)[-1].rpartition("@")
    return credentials + at_sign


def _remove_credentials(address: str) -> str:
    return address.replace(_extract_credentials(address), "", 1)


def _format_value(text: str) -> str:
    """Return a text as YAML. Unlike `format_flow`, leave ordinary URLs and references without quotes."""
    return text if re.fullmatch(r"[\w.-]+:[\w.:/@%-]*[\w/]", text) else format_flow(text)

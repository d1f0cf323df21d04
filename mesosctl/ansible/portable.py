"""Rewrites the document of Ansible's variables so that it can be kept as a file: without secrets, in any folder."""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterable, Mapping
from pathlib import Path
from typing import Any

from mesosctl.ansible.logins import Login
from mesosctl.model import Proxy
from mesosctl.model.proxy import PROXY
from mesosctl.settings.reader import KeyPath
from mesosctl.settings.references import resolve

Document = dict[str, Any]
PASSWORDS = {"password": "password", "sudo_password": "become_pass"}
"""Ansible's options by the keys of `ssh`."""


def refer_to_secrets(document: Document, paths: Iterable[KeyPath], proxy: Proxy) -> None:
    """Replace the secrets at these paths with references to variables of the environment."""
    for path in paths:
        is_in_address = path[0] == "proxy" and path[-1] != "password"
        if is_in_address:
            document["proxy"] = _with_separate_login(document["proxy"], proxy)
            continue

        *outer, last = (step for key in path for step in _steps(key))
        container: Any = document
        for step in outer:
            container = container[step]
        container[last] = _reference(path)


def add_logins(document: Document, logins: Mapping[str, Login]) -> None:
    """Give each host the key file of Ansible's login, and references for its passwords. Equal passwords share one."""
    shared = document.get("ssh") or {}
    for name, login in logins.items():
        ssh = document["hosts"][name]["ssh"]
        for key, file in login.files().items():
            ssh.setdefault(key, file)

    for key, option in PASSWORDS.items():
        hosts_by_password: dict[str, list[str]] = {}
        for name, login in logins.items():
            ssh = shared | document["hosts"][name]["ssh"]
            is_missing = key not in ssh and (key == "password" or ssh["sudo"])
            if is_missing and (password := login.option(option)):
                hosts_by_password.setdefault(password, []).append(name)

        for names in hosts_by_password.values():
            path = ("ssh", key) if len(hosts_by_password) == 1 else ("hosts", names[0], "ssh", key)
            for name in names:
                document["hosts"][name]["ssh"][key] = _reference(path)


def moved(value: Any, files: Collection[Path], source: Path, target: Path) -> Any:
    """A document of the folder `source`, with the relative paths of its `files` starting at `target`."""
    if isinstance(value, dict):
        return {key: moved(item, files, source, target) for key, item in value.items()}
    if isinstance(value, list):
        return [moved(item, files, source, target) for item in value]
    if not isinstance(value, str):
        return value

    path = value.removeprefix("file:")
    is_relative = resolve(path, source) != resolve(path, target)
    # With `{host}`, a path stands for a file of each host.
    pattern = re.escape(str(resolve(path, source))).replace(re.escape("{host}"), ".+")
    if is_relative and any(re.fullmatch(pattern, str(file)) for file in files):
        return value.removesuffix(path) + os.path.relpath(resolve(path, source), target)
    return value


def variables_in(text: str) -> list[str]:
    """The variables of the environment that were chosen for the secrets of an exported inventory."""
    return sorted(set(re.findall(r"\benv:(MESOSCTL_\w+)", text)))


def _with_separate_login(declared: str | Document, proxy: Proxy) -> Document:
    """The section `proxy` without a login in its addresses."""
    section = dict.fromkeys(("http", "https"), declared) if isinstance(declared, str) else dict(declared)
    for scheme in ("http", "https", "ftp"):
        for word in section.keys() & {scheme, *PROXY.keys[scheme].synonyms}:
            section[word] = section[word] and re.sub(r"^(\w+://)?.*@", r"\1", section[word])
    return section | {"username": proxy.username, "password": _reference(("proxy", "password"))}


def _steps(key: str) -> list[str | int]:
    """`webhooks[0]` is two steps of a path."""
    item = re.fullmatch(r"(.+)\[(\d+)\]", key)
    return [item[1], int(item[2])] if item else [key]


def _reference(path: KeyPath) -> str:
    return f"env:MESOSCTL_{re.sub('[^A-Z0-9]', '_', '_'.join(path).upper().removesuffix(']'))}"

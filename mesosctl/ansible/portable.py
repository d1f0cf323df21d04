"""Prepares an inventory that was built from Ansible's variables for being saved as a file.

The functions work on the *document*, which is that inventory as nested dicts. Two things must change before the
document can be saved. Each secret in plain text is replaced with a reference to an environment variable, such as
`env:MESOSCTL_PROXY_PASSWORD`. Relative paths start at the folder of Ansible's inventory, and are adjusted to start at
the new file's folder.

The caller is `variables.export_inventory`.
"""

import os
import re
from collections.abc import Collection, Iterable, Mapping
from pathlib import Path
from typing import Any

from mesosctl.ansible.logins import Login
from mesosctl.model import Proxy
from mesosctl.model.proxy import PROXY
from mesosctl.settings.reader import KeyPath
from mesosctl.settings.references import resolve_path

Document = dict[str, Any]
PASSWORDS = {"password": "password", "sudo_password": "become_pass"}
"""For each password key in a host's `ssh` section, the name of Ansible's corresponding option."""


def replace_secrets_with_references(document: Document, paths: Iterable[KeyPath], proxy: Proxy) -> None:
    """Replace the secrets in the document with references to environment variables, in place.

    Each item of `paths` is the sequence of keys that leads to one secret, such as `("proxy", "password")`. `proxy` has
    the document's parsed proxy settings.
    """
    for path in paths:
        # In the `proxy` section, a secret is either the key `password`, or a URL like `http://user:password@proxy`.
        is_proxy_url = path[0] == "proxy" and path[-1] != "password"
        if is_proxy_url:
            document["proxy"] = _with_separate_login(document["proxy"], proxy)
            continue

        *outer, last = (step for key in path for step in _split_into_steps(key))
        container: Any = document
        for step in outer:
            container = container[step]
        container[last] = _make_env_reference(path)


def add_logins(document: Document, logins: Mapping[str, Login]) -> None:
    """Add Ansible's key files and passwords to each host's `ssh` section, unless the section already has such settings.

    `logins` tells how Ansible logs in to each host, by host name. A password becomes a reference to an environment
    variable. Hosts with the same password share one variable.
    """
    cluster_ssh = document.get("ssh") or {}
    for name, login in logins.items():
        ssh = document["hosts"][name]["ssh"]
        for key, file in login.get_file_settings().items():
            ssh.setdefault(key, file)

    for key, option in PASSWORDS.items():
        hosts_by_password: dict[str, list[str]] = {}
        for name, login in logins.items():
            ssh = cluster_ssh | document["hosts"][name]["ssh"]
            # A sudo password is needed only on a host that uses sudo.
            is_missing = key not in ssh and (key == "password" or ssh["sudo"])
            if is_missing and (password := login.option(option)):
                hosts_by_password.setdefault(password, []).append(name)

        for names in hosts_by_password.values():
            # If all hosts have the same password, the variable has a name like MESOSCTL_SSH_PASSWORD. Otherwise the
            # name includes the first host that uses the password, as in MESOSCTL_HOSTS_WEB1_SSH_PASSWORD.
            path = ("ssh", key) if len(hosts_by_password) == 1 else ("hosts", names[0], "ssh", key)
            for name in names:
                document["hosts"][name]["ssh"][key] = _make_env_reference(path)


def rebase_paths(value: Any, files: Collection[Path], source: Path, target: Path) -> Any:
    """Return a copy of `value` whose relative paths start at the folder `target`, instead of the folder `source`.

    `value` is a document or any part of a document. `files` are the files that the inventory is known to use. A string
    counts as a path only if it refers to one of these files.
    """
    if isinstance(value, dict):
        return {key: rebase_paths(item, files, source, target) for key, item in value.items()}
    if isinstance(value, list):
        return [rebase_paths(item, files, source, target) for item in value]
    if not isinstance(value, str):
        return value

    path = value.removeprefix("file:")
    # An absolute path resolves to the same file from both folders, and needs no change.
    is_relative = resolve_path(path, source) != resolve_path(path, target)
    # A path may contain the placeholder `{host}`, as in `certs/{host}.pem`. Let the placeholder match any host name.
    pattern = re.escape(str(resolve_path(path, source))).replace(re.escape("{host}"), ".+")
    if is_relative and any(re.fullmatch(pattern, str(file)) for file in files):
        return value.removesuffix(path) + os.path.relpath(resolve_path(path, source), target)
    return value


def list_secret_variables(text: str) -> list[str]:
    """Return the names of the environment variables that the text of an exported inventory refers to."""
    return sorted(set(re.findall(r"\benv:(MESOSCTL_\w+)", text)))


def _with_separate_login(declared: str | Document, proxy: Proxy) -> Document:
    """Return the `proxy` section with the credentials moved out of its URLs, into `username` and `password`.

    `declared` is the original section. It may be a single URL, which stands for both `http` and `https`.
    """
    section = dict.fromkeys(("http", "https"), declared) if isinstance(declared, str) else dict(declared)
    for scheme in ("http", "https", "ftp"):
        # A URL's key may be spelled as the scheme itself, or as a synonym that the inventory format accepts.
        for key in section.keys() & {scheme, *PROXY.keys[scheme].synonyms}:
            # Remove `user:password@` from the URL. An empty value stays empty.
            section[key] = section[key] and re.sub(r"^(\w+://)?.*@", r"\1", section[key])
    return section | {"username": proxy.username, "password": _make_env_reference(("proxy", "password"))}


def _split_into_steps(key: str) -> list[str | int]:
    """Split a key into the steps of a path: `webhooks[0]` becomes `["webhooks", 0]`."""
    item = re.fullmatch(r"(.+)\[(\d+)\]", key)
    return [item[1], int(item[2])] if item else [key]


def _make_env_reference(path: KeyPath) -> str:
    """Return a reference to the environment variable that is named after a key's path.

    For example, `("proxy", "password")` gives `env:MESOSCTL_PROXY_PASSWORD`.
    """
    return f"env:MESOSCTL_{re.sub('[^A-Z0-9]', '_', '_'.join(path).upper().removesuffix(']'))}"

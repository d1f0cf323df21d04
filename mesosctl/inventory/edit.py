"""The edits that commands make to an inventory file, such as removing a host, while keeping its comments and layout.

The functions `with_…` and `without_…` return the new content, and `write` saves it. They raise RefusedError, with
instructions for editing by hand, if the file cannot be edited safely or would no longer be a valid cluster.

An inventory gives its hosts either in lists by role, such as `masters: [10.0.0.11]`, or in the mapping `hosts`. It may
also have `host_settings`, whose entries are for one host or for a named "set" of hosts. The edits keep the form that
the file has.
"""

from __future__ import annotations

import os
import re
import stat
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.inventory import host_settings
from mesosctl.inventory.document import Document, ItemChange, UnsafeEdit
from mesosctl.inventory.lists import name_of
from mesosctl.inventory.load import read_bytes
from mesosctl.inventory.spec_lists import LISTS, ON_THE_MASTERS, find_list_key, find_list_keys
from mesosctl.inventory.yaml_text import flow
from mesosctl.model import DeclaredCluster, Host, ProxyUrl, Role
from mesosctl.model.proxy import PROXY
from mesosctl.model.record import Member
from mesosctl.settings import host_entry, host_range
from mesosctl.settings.host_entry import HostEntry
from mesosctl.settings.problem import InvalidInventory
from mesosctl.settings.reader import KeyPath
from mesosctl.support.atomic_files import replacing
from mesosctl.support.text import decoded, utf16

_NAME_KEYS = ("name", "cluster")
_SCHEMES = ("http", "https", "ftp")
_KEY_FILE = ("key", "passphrase", "config")
"""The keys of `ssh` that say which key file and SSH configuration to use."""
_OF_ACCOUNT = ("user", "password", "sudo", "sudo_password")


def without_host(path: Path, name: str, data: bytes | None = None) -> bytes:
    """Return the inventory without a host, which is removed from all lists, sets and settings.

    Pass `data` to continue from content that has not been written to the file yet.
    """
    data = read(path) if data is None else data
    cluster = _cluster(path, data)
    host, document = cluster.host(name), Document(data)

    where = f"from its lists and from {host_settings.KEY}" if document.value((host_settings.KEY,)) else "from its lists"
    if not cluster.origins.has_lists:
        lines = document.line_numbers(("hosts", name))
        where = f"in lines {lines[0]} to {lines[-1]}"

    with _or_by_hand(path, f"delete the host {name} {where}, then bootstrap"):
        mentions = (*_lists(document), *_sets(document))
        document = document.with_items(dict.fromkeys(mentions, _replacing(host, lambda entry: [])))
        for entry_path in _own_entries(document, host):
            document = document.without_key(entry_path)
        if not cluster.origins.has_lists:
            document = document.without_key(("hosts", name))
        document = _keeping_names(document, cluster, leaving=name)
    return _checked(cluster, document.data)


def with_successor(
    path: Path,
    old: str,
    new: str,
    address: str,
    *,
    keep: bool,
    zookeeper_id: int,
    data: bytes | None = None,
    user: str | None = None,
    port: int | None = None,
) -> bytes:
    """Return the inventory with a host named `new`, at `address`, that has the roles and settings of the host `old`.

    With `keep`, the new host is added after the old one. Otherwise it replaces it. It gets `zookeeper_id` if the old
    host has that key. In lists, `user` and `port` replace the old host's SSH user and port.
    """
    data = read(path) if data is None else data
    cluster = _cluster(path, data)
    host, document = cluster.host(old), Document(data)

    def in_list(item: str) -> str:
        entry = host_entry.parse(item)
        # A forwarded SSH port leads only to the old host, so the new one does not inherit it.
        inherited_port = None if host.ssh.address else entry.port
        login = entry._replace(user=user or entry.user, port=port or inherited_port)
        return host_entry.text(login._replace(address=address, name=None if new == name_of(address) else new))

    def in_set(item: str) -> str:
        """Return the new host's name if `item` is the old host's name, or else the new address."""
        return new if item == host.name else address

    def succeeded(successor: Callable[[str], str]) -> ItemChange:
        return _replacing(host, lambda entry: [entry, successor(entry)] if keep else [successor(entry)])

    by_hand = f"write the host {new} with the settings of {old}{'' if keep else ', and delete that'}, then bootstrap"
    with _or_by_hand(path, by_hand):
        changes = dict.fromkeys(_lists(document), succeeded(in_list)) | dict.fromkeys(
            _sets(document), succeeded(in_set)
        )
        document = document.with_items(changes)
        for entry_path in _own_entries(document, host):
            document = _with_copy_of_settings(document, entry_path, in_set(entry_path[-1]), keep=keep)
        if not cluster.origins.has_lists:
            document = _with_copy_of_host(document, old, HostEntry(address, new), zookeeper_id, keep=keep)
        document = _keeping_names(document, cluster, leaving="" if keep else old)
    return _checked(cluster, document.data)


def with_member(path: Path, data: bytes, member: Member, peer: Host | None = None) -> bytes:
    """Return the inventory with a deleted host put back, from what the cluster record says about it.

    The record, which the servers keep, has no SSH keys or passwords, and may have the account of a colleague. So the
    host gets the SSH user and credentials of `peer`, another host of the inventory.
    """
    cluster, document, settings = _cluster(path, data), Document(data), dict(member.settings)
    if peer and peer.ssh.user != member.user:
        settings["ssh"] = {**settings.get("ssh", {}), "user": peer.ssh.user}

    with _or_by_hand(path, f"put {member.name} back into it, and run this again"):
        if not cluster.origins.has_lists:
            # This address is the one from `host_settings`, which still has it.
            settings.pop("address", None)
            if ssh := _login_of(document, peer, cluster) | settings.get("ssh", {}):
                settings["ssh"] = ssh
            entry = {"address": member.address, "roles": list(member.roles), **settings}
            end = document.line_numbers(("hosts",)).stop
            return document.with_key(("hosts", member.name), entry, flow(entry), line=end).data

        # The inventory has lists. Add the host to the list of each of its roles.
        ssh = settings.pop("ssh", {})
        settings.pop("zookeeper_id", None)
        name = None if member.name == name_of(member.address) else member.name
        list_entry = HostEntry(member.address, port=int(ssh.get("port", 0)) or None)
        # The host is one of several behind the same address.
        if "address" in ssh:
            name, list_entry = member.name, host_entry.parse(ssh["address"])
        item = host_entry.text(list_entry._replace(name=name, user=ssh.get("user")))
        for role in map(Role, member.roles):
            key = find_list_key(document.node(()), role)
            # If a role that runs on the masters by default has no list, do not create one.
            if key or role not in ON_THE_MASTERS:
                document = document.with_last_item(key or LISTS[role], item)

        # Its remaining settings go into `host_settings`.
        if settings and document.value((host_settings.KEY,)):
            document = document.with_key((host_settings.KEY, member.name), settings, flow(settings))
        elif settings:
            # The key has been empty since the host was deleted.
            if document.node((host_settings.KEY,)):
                document = document.without_key((host_settings.KEY,))
            settings_by_host = {member.name: settings}
            written = f"\n  {flow(member.name)}: {flow(settings)}"
            document = document.with_key((host_settings.KEY,), settings_by_host, written, line=document.end_line)
    return document.data


def require_zookeeper_ids(cluster: DeclaredCluster, data: bytes, members: Sequence[Member]) -> None:
    """Raise RefusedError if the inventory numbers its ZooKeeper servers only by the order of `hosts`.

    Call this after a server was deleted from the file, which may have renumbered the others. `members` are the hosts in
    the cluster record, whose ids the message suggests.
    """
    servers = cluster.with_role(Role.ZOOKEEPER)
    with _or_by_hand(cluster.path, "put the deleted hosts back into it, and run this again"):
        document = Document(data)
        if cluster.origins.has_lists or all(document.value(("hosts", host.name, "zookeeper_id")) for host in servers):
            return

    recorded = {member.address: member.settings.get("zookeeper_id") for member in members}
    ids = ", ".join(f"{host.name}: {recorded.get(host.entry) or 'an unused one'}" for host in servers)
    raise RefusedError(
        "ZooKeeper's ids follow the order of the hosts, from which a server was deleted",
        fix=f"first set zookeeper_id explicitly for each host ({ids})",
    )


def with_lost_host(path: Path, data: bytes, address: str) -> bytes:
    """Return the inventory with an address added to `lost_hosts`."""
    with _or_by_hand(path, f"add {address} to lost_hosts"):
        return Document(data).with_last_item("lost_hosts", address).data


def with_automatic_quorum(path: Path, data: bytes) -> bytes:
    """Return the inventory with `mesos.quorum` set to `auto`, so that the quorum follows the number of masters."""
    with _or_by_hand(path, "set `mesos.quorum` to auto"):
        document = Document(data)
        if document.value(("mesos", "quorum")) in (None, "auto"):
            return data
        return document.with_value(("mesos", "quorum"), "auto").data


def with_secure(path: Path, value: bool | str) -> bytes:
    """Return the inventory with `secure` set to this value. A missing key is added below the cluster's name."""
    text = str(value).lower()
    with _or_by_hand(path, f"write `secure: {text}` below its name"):
        document = Document(read(path))
        if document.node(("secure",)):
            return document.with_value(("secure",), text).data
        lines_below_name = (document.line_numbers((key,)).start + 1 for key in _NAME_KEYS if document.node((key,)))
        return document.with_key(("secure",), text, text, line=next(lines_below_name, 0)).data


def name_in(data: bytes) -> str | None:
    """Return the name that an inventory gives its cluster, or None if it has none or cannot be parsed."""
    with suppress(UnsafeEdit):
        document = Document(data)
        return next(filter(None, (document.value((key,)) for key in _NAME_KEYS)), None)
    return None


def with_name(path: Path, data: bytes, name: str) -> bytes:
    """Return the inventory with this name for the cluster, unless it already has a name."""
    if name_in(data):
        return data
    with _or_by_hand(path, f"write `name: {name}` into it"):
        document = Document(data)
        for key in _NAME_KEYS:
            if document.node((key,)):
                return document.with_value((key,), name).data
        written = f"{name}  # chosen by mesosctl; delete this line in a copy for another cluster"
        return document.with_key(("name",), name, written).data


def with_edition(path: Path, data: bytes, number: int) -> bytes:
    """Return the inventory with `defaults` set to this edition, unless it is already set. The key goes below the
    name.
    """
    with _or_by_hand(path, f"write `defaults: {number}` into it"):
        document = Document(data)
        if document.value(("defaults",)):
            return data
        if document.node(("defaults",)):
            return document.with_value(("defaults",), str(number)).data
        lines_below_name = (document.line_numbers((key,)).start + 1 for key in _NAME_KEYS if document.node((key,)))
        written = f"{number}  # the edition of the defaults that this cluster has"
        return document.with_key(("defaults",), str(number), written, line=next(lines_below_name, 0)).data


def with_proxy(path: Path, url: ProxyUrl) -> bytes:
    """Return the inventory with the proxy for every scheme set to this URL. Credentials and all other settings are
    kept.
    """
    with _or_by_hand(path, f"write {url} below `proxy`, then run: mesosctl proxy set"):
        document = Document(read(path))
        if not document.node(("proxy",)):
            return document.with_key(("proxy",), str(url), _url(str(url)), line=document.end_line).data

        words = (word for key in _SCHEMES for word in (key, *PROXY.keys[key].synonyms))
        schemes: list[KeyPath] = [("proxy", word) for word in words if document.value(("proxy", word))]
        # `proxy` is a mapping that has no URL yet.
        if not schemes and isinstance(document.value(("proxy",)), dict):
            for scheme in ("https", "http"):
                document = document.with_key(("proxy", scheme), str(url), _url(str(url)))
            return document.data

        for key in schemes or [("proxy",)]:
            credentials = re.match(r".*@", str(document.value(key)).split("://", 1)[-1])
            address = str(url).replace("://", f"://{credentials[0] if credentials else ''}", 1)
            document = document.with_value(key, address, written=_url(address))
        return document.data


def write(path: Path, data: bytes) -> None:
    """Replace the content of an inventory file atomically, and keep its owner, mode and encoding.

    Raise MesosctlError if it cannot be written.
    """
    target = path.resolve()
    try:
        if encoding := utf16(target.read_bytes()):
            data = f"\ufeff{decoded(data)}".encode(encoding)
        before = target.stat()
        with replacing(target, mode=0o600) as file:
            file.write(data)
            os.fchmod(file.fileno(), stat.S_IMODE(before.st_mode))
            with suppress(PermissionError):
                os.fchown(file.fileno(), before.st_uid, before.st_gid)
    except OSError as error:
        raise MesosctlError(f"cannot be written: {error.strerror}", where=str(path)) from None


def read(path: Path) -> bytes:
    """Return the content of an inventory file for editing. A file in UTF-16 is converted to UTF-8."""
    data = path.read_bytes()
    return decoded(data).encode() if utf16(data) else data


@contextmanager
def _or_by_hand(path: Path, fix: str) -> Iterator[None]:
    """Turn an UnsafeEdit in the block into a RefusedError, whose `fix` tells the operator what to edit by hand."""
    try:
        yield
    except UnsafeEdit:
        raise RefusedError(f"{path} is laid out in a way that cannot be edited safely", fix=fix) from None


def _cluster(path: Path, data: bytes) -> DeclaredCluster:
    loaded = read_bytes(data, path, require_secrets=False)
    if loaded.cluster is None:
        raise InvalidInventory(path, loaded.problems)
    return loaded.cluster


def _url(address: str) -> str:
    """Return a URL as YAML, with quotes only if it needs them."""
    return address if re.fullmatch(r"[\w.:/@%-]+", address) else flow(address)


def _login_of(document: Document, peer: Host | None, cluster: DeclaredCluster) -> dict[str, Any]:
    """Return the key file, user and passwords from the `ssh` key of `peer`, but not its address, port or jump host.

    Without a peer, return only the settings for the key file, from the first host.
    """
    ssh = document.value(("hosts", (peer or cluster.hosts[0]).name, "ssh")) or {}
    keys = (*_KEY_FILE, *_OF_ACCOUNT) if peer else _KEY_FILE
    return {key: ssh[key] for key in keys if ssh.get(key) is not None}


def _lists(document: Document) -> list[KeyPath]:
    return [(key,) for key in find_list_keys(document.node(()))]


def _sets(document: Document) -> list[KeyPath]:
    """Return the path of `hosts` in each entry of `host_settings`. Only the entries that are sets have that key."""
    return [(host_settings.KEY, name, "hosts") for name in document.value((host_settings.KEY,)) or ()]


def _own_entries(document: Document, host: Host) -> list[KeyPath]:
    """Return the paths of the entries of `host_settings` that are named after the host, and are not sets."""
    entries = ((host_settings.KEY, word) for word in dict.fromkeys((host.name, host.entry)))
    return [entry for entry in entries if document.node(entry) and document.value((*entry, "hosts")) is None]


def _with_copy_of_settings(document: Document, entry: KeyPath, word: str, *, keep: bool) -> Document:
    """Copy an entry of `host_settings`, except for its `address`, to the key `word`. Without `keep`, remove the
    original.
    """
    settings = {key: value for key, value in document.value(entry).items() if key != "address"}

    if document.node((*entry, "address")) and not settings:
        return document if keep else document.without_key(entry)

    def without_address(text: str) -> str:
        text = "".join(_without_key(text.splitlines(keepends=True), "address"))
        pair = r"""address:\s*["']?[0-9a-fA-F.:]+["']?"""
        return re.sub(rf"(?<=[{{, ]){pair}\s*,\s*|,\s*{pair}(?=\s*}})", "", text, count=1)

    return document.with_sibling(entry, word, settings, without_address, keep=keep)


def _replacing(host: Host, replacement: ItemChange) -> ItemChange:
    """Return a change for lists that applies `replacement` to this host's entry. A range that contains the host is
    split.
    """

    def change(entry: str) -> Sequence[str]:
        return replacement(entry) if _means(entry, host) else [entry]

    return lambda item: host_range.changed(item, change)


def _means(item: str, host: Host) -> bool:
    """Return whether an entry of a list, or a member of a set, stands for this host."""
    entry = host_entry.parse(item)
    return entry.address.lower() in (host.entry.lower(), host.name.lower()) or entry.destination == host.ssh.address


def _keeping_names(document: Document, before: DeclaredCluster, *, leaving: str) -> Document:
    """Write explicit names into the lists for the hosts whose derived names the edit would change.

    A derived name depends on how many hosts are behind the same address. `before` is the cluster before the edit, and
    `leaving` is the name of the host that the edit removes, if any.
    """
    after = read_bytes(document.data, before.path, require_secrets=False).cluster
    if not (after and before.origins.has_lists):
        return document

    renamed = (host for host in before.hosts if host.name != leaving and not after.has_host(host.name))
    names = {host.ssh.address or HostEntry(host.entry, port=host.ssh.port).destination: host.name for host in renamed}

    def with_name(item: str) -> list[str]:
        entry = host_entry.parse(item)
        name = names.get(entry.destination)
        return [host_entry.text(entry._replace(name=name)) if name else item]

    return document.with_items(dict.fromkeys(_lists(document), lambda item: host_range.changed(item, with_name)))


def _with_copy_of_host(document: Document, old: str, new: HostEntry, zookeeper_id: int, *, keep: bool) -> Document:
    """Copy the entry `old` of `hosts` for a new host. Without `keep`, remove the original.

    The copy gets the new address and ZooKeeper id, and lacks the old machine's `host_keys`.
    """
    settings = {key: value for key, value in document.value(("hosts", old)).items() if key != "host_keys"}
    if "address" in settings or new.address != new.name:
        settings["address"] = new.address
    if settings.get("zookeeper_id"):
        settings["zookeeper_id"] = str(zookeeper_id)

    def rewrite(text: str) -> str:
        text = "".join(_without_key(text.splitlines(keepends=True), "host_keys"))
        text = re.sub(r"""(\baddress:\s*)("[^"]*"|'[^']*'|[^\s,}#]+)""", rf"\g<1>{new.address}", text, count=1)
        return re.sub(r"""(\bzookeeper_id:\s*)["']?\d+["']?""", rf"\g<1>{zookeeper_id}", text, count=1)

    return document.with_sibling(("hosts", old), new.name or new.address, settings, rewrite, keep=keep)


def _without_key(lines: list[str], key: str) -> Iterator[str]:
    """Yield the lines of a host's entry, except those of `key` and its value. This finds only a key that begins a
    line.
    """
    key_indent = None
    for line in lines:
        text = line.lstrip()
        indent = len(line) - len(text)
        if key_indent is not None:
            is_item_of_key = indent == key_indent and text.startswith("- ")
            if indent > key_indent or is_item_of_key:
                continue
        key_indent = indent if text.startswith(f"{key}:") else None
        if key_indent is None:
            yield line


def _checked(before: DeclaredCluster, data: bytes) -> bytes:
    """Return the edited content unchanged, or raise RefusedError if it is not a valid cluster or renumbers
    ZooKeeper.
    """
    loaded = read_bytes(data, before.path, require_secrets=False)
    if loaded.cluster is None:
        problems = "; ".join(problem.message for problem in loaded.errors)
        raise RefusedError(
            f"the remaining hosts would not form a cluster: {problems}", fix="give its roles to other hosts first"
        )

    old_ids = {host.name: host.zookeeper_id for host in before.hosts}
    renumbered = [
        f"{host.name}: {old_ids[host.name]}"
        for host in loaded.cluster.hosts
        if old_ids.get(host.name, host.zookeeper_id) != host.zookeeper_id
    ]
    if renumbered and not before.origins.has_lists:
        raise RefusedError(
            "ZooKeeper's ids follow the order of the hosts, and would change",
            fix=f"first set zookeeper_id explicitly for each host ({', '.join(renumbered)})",
        )
    return data

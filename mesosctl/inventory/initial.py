"""The inventory that `mesosctl init` writes: the hosts with sensible roles, settings for production, and the usual
other keys commented out."""

from __future__ import annotations

import os
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from mesosctl.errors import RefusedError, UsageError
from mesosctl.inventory.lists import name_of
from mesosctl.inventory.load import read_bytes
from mesosctl.inventory.spec import HARDENING, INVENTORY
from mesosctl.inventory.yaml_text import comment, flow
from mesosctl.model import Role
from mesosctl.settings import formats as form
from mesosctl.settings import host_entry
from mesosctl.settings.host_entry import HostEntry
from mesosctl.settings.kinds import ListOf, Text, Wrong
from mesosctl.settings.section import Section
from mesosctl.tasks.ingress.settings import SETTINGS as INGRESS

_SERVERS = (Role.ZOOKEEPER, Role.MASTER, Role.MARATHON)
_ENSEMBLE = 3
"""Hosts that each run ZooKeeper, a master and Marathon, if there are that many."""
_INGRESSES = 2
"""So that a client can fall back. They are the first hosts, which are servers: those keep the addresses that DNS points
at, reboot one at a time, and in a larger cluster run no task that could occupy a service port."""
_TASKS = """\
tasks:
  enforce_mem: true       # a task that exceeds its `mem` is killed
  log_size: 10MB          # logs are rotated at this size,
  log_files: 5            # and this many files are kept per log
  image_retention: 7days  # unused Docker images are removed, unless an app needs them
"""
_MARATHON = """\
marathon:
  # port: 8080
  secrets: true  # store passwords and files for apps, encrypted: mesosctl secret
  flags:
    # Persistent volumes need a role and a principal. Do not change them later.
    mesos_role: marathon
    mesos_authentication_principal: marathon
    enable_features: task_killing,maintenance_mode
"""
_HARDENED: dict[str, object] = {
    **dict.fromkeys(("no_new_privileges", "private_directories", "private_images"), True),
    "admin_credentials": (),
    "protect_zookeeper_root": True,
    "restrict_node_key": True,
    "task_user": "mesos-task",
    "group_users": True,
    "protect_monitoring": True,
}
"""The value of each key of `hardening` in a new cluster."""


class GivenHost(NamedTuple):
    """A host as it is given on the command line."""

    name: str
    address: str
    user: str
    port: int


def targets(arguments: Sequence[str], *, are_named_after_address: bool = False) -> tuple[GivenHost, ...]:
    """The hosts of `[NAME=][USER@]ADDRESS[:PORT]` each; hosts with an IP address and no name become node1, node2…

    Raises UsageError.
    """
    entries = [_entry(argument) for argument in arguments]
    taken = {entry.name for entry in entries if entry.name}
    hosts = []
    for entry in entries:
        is_numbered = entry.has_ip_address and not are_named_after_address
        name = entry.name or (free_name(taken) if is_numbered else name_of(entry.address))
        taken.add(name)
        hosts.append(GivenHost(name, entry.address, entry.user or "root", entry.port or 22))
    repeated = [name for name, count in Counter(host.name.lower() for host in hosts).items() if count > 1]
    if repeated:
        raise UsageError(f"the host {repeated[0]} is given twice")
    return tuple(hosts)


def _entry(argument: str) -> HostEntry:
    try:
        return host_entry.parse(argument)
    except Wrong as wrong:
        shown = re.sub(r":[^@]*@", ":***@", argument)
        if wrong.message:
            raise UsageError(f"`{shown}`: {wrong.message}") from None
        raise UsageError(f"`{shown}` is not a valid host", fix=f"use the form {host_entry.SYNTAX}") from None


def initial(
    cluster: str,
    hosts: Sequence[GivenHost],
    *,
    secure: bool = False,
    key_file: Path | None = None,
    domains: Sequence[str] = (),
) -> str:
    """The text of an inventory for these hosts. Raises UsageError."""
    user, port = usual_login(hosts)
    lines = [
        "# The inventory of a cluster for mesosctl. Check it with `mesosctl validate`; the commented-out lines show",
        "# other common keys; `mesosctl schema` lists them all.",
        "",
        f"name: {flow(_parsed(form.CLUSTER_NAME, cluster, cluster))}",
        *(["", *comment(INVENTORY.keys["secure"].doc, ""), "secure: true"] if secure else []),
        "",
        *comment(HARDENING.doc, ""),
        "hardening:",
        *(
            line
            for name, key in HARDENING.keys.items()
            for line in (*comment(key.doc, "  "), f"  {name}: {flow(_HARDENED[name])}")
        ),
        "",
        *comment(INVENTORY.keys["volume_retention"].doc, ""),
        "volume_retention: 7days",
        "",
        *comment(INVENTORY.keys["firewall"].doc, ""),
        "firewall: managed",
        "",
        *comment(INVENTORY.keys["tasks"].doc, ""),
        *_TASKS.splitlines(),
        "",
        *comment(INVENTORY.keys["names"].doc, ""),
        "names:",
        "  enabled: true",
        "",
        "# How to reach the hosts and become root on them.",
        "ssh:",
        f"  user: {flow(user)}",
        *([f"  port: {port}"] if port != 22 else []),
        *(["  sudo: true"] if user != "root" else []),
        *([f"  key: {flow(str(key_file))}"] if key_file else []),
        *_commented(_ssh_keys(user, has_key=bool(key_file)), "  "),
        "",
        "# Hosts with the role `ingress` serve apps at ports 80 and 443, and at their service ports (docs/ingress.md).",
        "# Never change a zookeeper_id, or reuse it for another host.",
        "hosts:",
    ]
    for index, host in enumerate(hosts):
        lines += _host(host, _roles(index, len(hosts)), index + 1, user, port)
    if secure:
        lines += ["", *_ingress(domains)]
    for key in INVENTORY.keys.values():
        if key.common and key.name != "ssh":
            lines += ["", *comment(key.doc, "")]
            if key.name == "marathon":
                lines += _MARATHON.splitlines()
            elif isinstance(key.kind, Section):
                lines += _commented({key.name: key.kind}, "")
            else:
                lines.append(f"# {key.name}: {flow(key.default)}")
    return "\n".join(lines) + "\n"


def _ingress(domains: Sequence[str]) -> list[str]:
    key = INGRESS.keys["domains"]
    assert isinstance(key.kind, ListOf)
    assert isinstance(key.kind.item, Text)
    names = tuple(dict.fromkeys(_parsed(key.kind.item, name.lower(), f"--domain {name}") for name in domains))
    section = ["ingress:", f"  domains: {flow(names) if names else key.example}"]
    return [*comment(key.doc, ""), *(section if names else (f"# {line}" for line in section))]


def _parsed(kind: Text, text: str, argument: str) -> str:
    try:
        value: str = kind.parse(text)
    except Wrong as wrong:
        raise UsageError(f"`{argument}`: {wrong.message or f'`{text}` is not {kind.expected}'}") from None
    return value


def free_name(taken: set[str]) -> str:
    """The first of node1, node2 … that is not taken."""
    number = 1
    while f"node{number}" in taken:
        number += 1
    return f"node{number}"


def _roles(index: int, count: int) -> tuple[Role, ...]:
    """Three servers, and agents. With fewer hosts, they share the roles."""
    is_server = index < (_ENSEMBLE if count >= _ENSEMBLE else 1)
    is_agent = not is_server or count <= _ENSEMBLE
    return _SERVERS * is_server + (Role.AGENT,) * is_agent + (Role.INGRESS,) * (index < _INGRESSES)


def _host(host: GivenHost, roles: tuple[Role, ...], number: int, user: str, port: int) -> Iterator[str]:
    yield f"  {flow(host.name)}:"
    if host.address != host.name:
        yield f"    address: {flow(host.address)}"
    yield f"    roles: {flow(roles)}"
    if Role.ZOOKEEPER in roles:
        yield f"    zookeeper_id: {number}"
    ssh = own_login(host, user, port)
    if ssh:
        yield f"    ssh: {flow(ssh)}"


def usual_login(hosts: Sequence[GivenHost]) -> tuple[str, int]:
    """The user and the port that most hosts have."""
    user, port = (
        Counter(values).most_common(1)[0][0] for values in zip(*((h.user, h.port) for h in hosts), strict=True)
    )
    return user, port


def own_login(host: GivenHost, user: str, port: int) -> dict[str, object]:
    """The `ssh` key for a host that differs from this usual user and port."""
    return {
        **({"user": host.user, "sudo": host.user != "root"} if host.user != user else {}),
        **({"port": host.port} if host.port != port else {}),
    }


def _ssh_keys(user: str, *, has_key: bool) -> dict[str, Section | str]:
    """The usual keys of `ssh` that are not written already."""
    ssh = INVENTORY.keys["ssh"].kind
    assert isinstance(ssh, Section)
    written = {"user", "sudo"} if user != "root" else {"user", "sudo", "sudo_password"}
    written |= {"key"} if has_key else set()
    return {
        key.name: key.example or flow(key.default)
        for key in ssh.keys.values()
        if key.common and key.name not in written
    }


def _commented(keys: dict[str, Section | str], indent: str) -> list[str]:
    """Keys as comment lines that become YAML when `# ` is removed."""
    return [f"{indent}# {line}" for name, kind in keys.items() for line in _usual(name, kind, "")]


def _usual(name: str, kind: Section | str, indent: str) -> Iterator[str]:
    if isinstance(kind, str):
        yield f"{indent}{name}: {kind}"
        return
    yield f"{indent}{name}:"
    for key in kind.keys.values():
        if key.common and isinstance(key.kind, Section):
            yield from _usual(key.name, key.kind, indent + "  ")
        elif key.common:
            yield from _usual(key.name, key.example or flow(key.default), indent + "  ")


def write_new(path: Path, text: str) -> None:
    """Write an inventory to a new file, whole or not at all.

    Raises RefusedError if the file exists, and UsageError if the hosts do not make a valid cluster or the file cannot
    be written.
    """
    errors = read_bytes(text.encode(), path, require_secrets=False).errors
    if errors:
        raise UsageError("the hosts do not form a cluster: " + "; ".join(problem.message for problem in errors))
    refuse_existing(path)
    temporary = path.with_name(f".{path.name}.{os.getpid()}")
    try:
        with temporary.open("x", encoding="utf-8") as file:
            file.write(text)
            file.flush()
            os.fsync(file.fileno())
        os.link(temporary, path)
    except FileExistsError:
        raise _exists(path) from None
    except (OSError, ValueError) as error:
        raise UsageError(f"{path} cannot be written: {error}") from None
    finally:
        with suppress(OSError):
            temporary.unlink()


def refuse_existing(path: Path) -> None:
    """Raises RefusedError if a file exists."""
    if path.exists():
        raise _exists(path)


def _exists(path: Path) -> RefusedError:
    return RefusedError(f"{path} already exists", fix="choose another file with --output, or remove it")

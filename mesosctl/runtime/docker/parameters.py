"""Translates a task's Docker parameters, which are options of `docker run`, into fields of the engine's create call.

mesosctl calls the engine's API directly, so it must do here what the `docker` client would do. Throughout, `body` is
the JSON body of the call that creates the container.

The task's executor controls the container's life. Options that would interfere with that (`restart`, `rm`, `detach`,
`name`) are refused. Unknown options are refused too, because ignoring them would run the task differently from what was
requested.
"""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Callable
from pathlib import Path
from typing import Any

from mesosctl.runtime.protocol.basics import Parameter

Json = dict[str, Any]
OptionParser = Callable[[str], Any]
"""Converts an option's text into the value that the engine expects. Raises ValueError."""

_REFUSED = {"cidfile", "d", "detach", "name", "restart", "rm", "sig-proxy"}
_ALIASES = {
    "e": "env",
    "l": "label",
    "v": "volume",
    "h": "hostname",
    "u": "user",
    "w": "workdir",
    "m": "memory",
    "c": "cpu-shares",
    "p": "publish",
    "t": "tty",
    "i": "interactive",
    "net": "network",
    "dns-opt": "dns-option",
}
_UNITS = {"": 1, "b": 1, "k": 2**10, "m": 2**20, "g": 2**30, "t": 2**40}
_LARGEST_FILE_BYTES = 2**20
_SIZE = re.compile(r"(-?\d+(?:\.\d+)?)([bkmgt]?)(?:i?b)?", re.IGNORECASE)


class ParameterError(ValueError):
    """A parameter cannot be passed to the engine. The message says why."""


def parse_size(text: str) -> int:
    """Parse "512m", "2g" and so on as the docker client does, into bytes."""
    match = _SIZE.fullmatch(text.strip())
    if not match:
        raise ValueError(f"'{text}' is not a size")
    return int(float(match[1]) * _UNITS[match[2].lower()])


def parse_boolean(text: str) -> bool:
    if text.lower() in ("", "1", "t", "true"):
        return True
    if text.lower() in ("0", "f", "false"):
        return False
    raise ValueError(f"'{text}' is neither true nor false")


def _parse_ulimit(text: str) -> Json:
    name, _, values = text.partition("=")
    soft, _, hard = values.partition(":")
    return {"Name": name, "Soft": int(soft), "Hard": int(hard or soft)}


def _parse_device(text: str) -> Json:
    """Parse `HOST[:CONTAINER][:PERMISSIONS]`."""
    # Pad the missing parts with empty strings.
    host, container, permissions = (*text.split(":"), "", "")[:3]
    # The second part is the permissions if it has only the letters r, w and m.
    if container and set(container) <= set("rwm"):
        container, permissions = "", container
    return {"PathOnHost": host, "PathInContainer": container or host, "CgroupPermissions": permissions or "rwm"}


def _parse_security_option(text: str) -> str:
    """Return the value of a `security-opt` as the engine expects it.

    In `seccomp=FILE`, the path is replaced by the file's JSON content. Other values are unchanged.
    """
    name, sign, value = text.partition("=")
    if name != "seccomp" or not sign or value in ("unconfined", "builtin"):
        return text
    try:
        return f"seccomp={json.dumps(json.loads(_read_host_file(value)), separators=(',', ':'))}"
    except json.JSONDecodeError:
        raise ValueError(f"the seccomp profile {value} is not valid JSON") from None


def _read_host_file(name: str) -> str:
    """Read a file on the agent's host, as the `docker` client would before calling the engine. Raises ValueError."""
    path = Path(name)
    try:
        if not path.is_file() or path.stat().st_size > _LARGEST_FILE_BYTES:
            raise ValueError(f"{name} must be a file on this host, of at most {_LARGEST_FILE_BYTES} bytes")
        return path.read_text(encoding="utf-8")
    except OSError as error:
        raise ValueError(f"{name} cannot be read: {error.strerror}") from None
    except UnicodeDecodeError:
        raise ValueError(f"{name} is not UTF-8 text") from None


_LIST_OPTIONS: dict[str, tuple[str, OptionParser]] = {
    "env": ("Env", str),
    "volume": ("HostConfig.Binds", str),
    "cap-add": ("HostConfig.CapAdd", str),
    "cap-drop": ("HostConfig.CapDrop", str),
    "ulimit": ("HostConfig.Ulimits", _parse_ulimit),
    "dns": ("HostConfig.Dns", str),
    "dns-search": ("HostConfig.DnsSearch", str),
    "dns-option": ("HostConfig.DnsOptions", str),
    "add-host": ("HostConfig.ExtraHosts", str),
    "device": ("HostConfig.Devices", _parse_device),
    "group-add": ("HostConfig.GroupAdd", str),
    "link": ("HostConfig.Links", str),
    "security-opt": ("HostConfig.SecurityOpt", _parse_security_option),
    "volumes-from": ("HostConfig.VolumesFrom", str),
}
"""The options that may be repeated. Each maps to the dotted path of a list in the body, and to a parser."""
_FILE_OPTIONS = {"env-file": "env", "label-file": "label"}
"""The options that name a file with one NAME=VALUE per line. Each maps to the option that a line stands for."""
_MAP_OPTIONS = {
    "label": "Labels",
    "log-opt": "HostConfig.LogConfig.Config",
    "storage-opt": "HostConfig.StorageOpt",
    "sysctl": "HostConfig.Sysctls",
}
"""The options whose value is NAME=VALUE. Each maps to the dotted path of the object that collects the pairs."""
_SINGLE_VALUE_OPTIONS: dict[str, tuple[str, OptionParser]] = {
    "hostname": ("Hostname", str),
    "domainname": ("Domainname", str),
    "user": ("User", str),
    "workdir": ("WorkingDir", str),
    "entrypoint": ("Entrypoint", shlex.split),
    "mac-address": ("MacAddress", str),
    "stop-signal": ("StopSignal", str),
    "stop-timeout": ("StopTimeout", int),
    "tty": ("Tty", parse_boolean),
    "interactive": ("OpenStdin", parse_boolean),
    "blkio-weight": ("HostConfig.BlkioWeight", int),
    "cgroup-parent": ("HostConfig.CgroupParent", str),
    "cpu-period": ("HostConfig.CpuPeriod", int),
    "cpu-quota": ("HostConfig.CpuQuota", int),
    "cpu-shares": ("HostConfig.CpuShares", int),
    "cpus": ("HostConfig.NanoCpus", lambda text: int(float(text) * 1e9)),
    "cpuset-cpus": ("HostConfig.CpusetCpus", str),
    "cpuset-mems": ("HostConfig.CpusetMems", str),
    "init": ("HostConfig.Init", parse_boolean),
    "ipc": ("HostConfig.IpcMode", str),
    "log-driver": ("HostConfig.LogConfig.Type", str),
    "memory": ("HostConfig.Memory", parse_size),
    "memory-reservation": ("HostConfig.MemoryReservation", parse_size),
    "memory-swap": ("HostConfig.MemorySwap", parse_size),
    "memory-swappiness": ("HostConfig.MemorySwappiness", int),
    "network": ("HostConfig.NetworkMode", str),
    "oom-kill-disable": ("HostConfig.OomKillDisable", parse_boolean),
    "oom-score-adj": ("HostConfig.OomScoreAdj", int),
    "pid": ("HostConfig.PidMode", str),
    "pids-limit": ("HostConfig.PidsLimit", int),
    "privileged": ("HostConfig.Privileged", parse_boolean),
    "read-only": ("HostConfig.ReadonlyRootfs", parse_boolean),
    "runtime": ("HostConfig.Runtime", str),
    "shm-size": ("HostConfig.ShmSize", parse_size),
    "userns": ("HostConfig.UsernsMode", str),
    "uts": ("HostConfig.UTSMode", str),
    "volume-driver": ("HostConfig.VolumeDriver", str),
}
"""The options with a single value. Each maps to the dotted path of a field in the body, and to a parser."""


def apply_parameters(body: Json, parameters: tuple[Parameter, ...]) -> None:
    """Change the body of a create call according to the parameters. Raises ParameterError."""
    for parameter in parameters:
        name = parameter.key.lstrip("-")
        try:
            _apply_option(body, _ALIASES.get(name, name), parameter.value)
        except ValueError as error:
            raise ParameterError(f"Docker parameter '{parameter.key}': {error}") from None


def _apply_option(body: Json, name: str, value: str) -> None:
    """Apply one option, given by its long name, to the body. Raises ValueError if it is invalid or not allowed."""
    if name in _REFUSED:
        raise ValueError("it is not allowed for a task's container")
    if name in _LIST_OPTIONS:
        path, parse = _LIST_OPTIONS[name]
        parent, key = _resolve_path(body, path)
        parent.setdefault(key, []).append(parse(value))
    elif name in _MAP_OPTIONS:
        parent, key = _resolve_path(body, _MAP_OPTIONS[name])
        entry_name, _, entry_value = value.partition("=")
        parent.setdefault(key, {})[entry_name] = entry_value
    elif name in _SINGLE_VALUE_OPTIONS:
        path, parse = _SINGLE_VALUE_OPTIONS[name]
        parent, key = _resolve_path(body, path)
        parent[key] = parse(value)
    elif name in _FILE_OPTIONS:
        for line in map(str.strip, _read_host_file(value).splitlines()):
            if line and not line.startswith("#"):
                _apply_option(body, _FILE_OPTIONS[name], line)
    elif name == "tmpfs":
        target, _, options = value.partition(":")
        host_config, key = _resolve_path(body, "HostConfig.Tmpfs")
        host_config.setdefault(key, {})[target] = options
    elif name == "expose":
        body.setdefault("ExposedPorts", {})[value if "/" in value else f"{value}/tcp"] = {}
    elif name == "publish":
        _apply_publish(body, value)
    elif name in ("network-alias", "net-alias", "ip", "ip6"):
        _apply_network_option(body, name, value)
    else:
        raise ValueError("this agent does not support it")


def _resolve_path(body: Json, path: str) -> tuple[Json, str]:
    """Return the object and the key that a dotted path refers to. Missing objects on the way are created."""
    *parents, key = path.split(".")
    for parent in parents:
        body = body.setdefault(parent, {})
    return body, key


def _apply_publish(body: Json, value: str) -> None:
    """Apply the option `publish`, whose value is `[[ip:][host port]:]container port[/protocol]`."""
    ports, _, protocol = value.partition("/")
    # Pad the missing parts, which are those on the left, with empty strings.
    address, host_port, container_port = ("", "", *ports.rsplit(":", 2))[-3:]
    if not container_port.isdecimal() or (host_port and not host_port.isdecimal()):
        raise ValueError(f"'{value}' is not a mapping of one port")
    publish_port(body, int(container_port), host_port, protocol or "tcp", address)


def publish_port(body: Json, container_port: int, host_port: str, protocol: str, address: str = "") -> None:
    """Add a mapping from `host_port` to `container_port` to the body. An empty `host_port` means any free port."""
    port = f"{container_port}/{protocol}"
    body.setdefault("ExposedPorts", {})[port] = {}
    bindings = body.setdefault("HostConfig", {}).setdefault("PortBindings", {})
    bindings.setdefault(port, []).append({"HostIp": address, "HostPort": host_port})


def _apply_network_option(body: Json, name: str, value: str) -> None:
    """Apply a network alias or a fixed IP address. These need a user-defined network."""
    networks = body.get("NetworkingConfig", {}).get("EndpointsConfig", {})
    if not networks:
        raise ValueError("it needs a user-defined network")
    for endpoint in networks.values():
        if name in ("ip", "ip6"):
            key = {"ip": "IPv4Address", "ip6": "IPv6Address"}[name]
            endpoint.setdefault("IPAMConfig", {})[key] = value
        else:
            endpoint.setdefault("Aliases", []).append(value)

"""The values that flags of mesos-master and mesos-agent accept, as far as they are known.

A program that refuses a value does not start, and that on all hosts, so typing errors must be found here. The
catalogues next to this module give the type of each flag whose value is not free text: `boolean`, `duration`,
`integer`, `number`, `size`, `rate`, `percentage`, or the allowed words with `|` between them. Syntax: stout's Duration,
Bytes and flags of Apache Mesos (3rdparty/stout, docs/configuration). Any value may be `file:///path`, which the program
reads.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from functools import cache
from pathlib import Path
from typing import Any

from mesosctl.settings import nodes
from mesosctl.settings.kinds import Boolean, Choice, Free, ScalarKind, Text, Wrong
from mesosctl.settings.reader import INVALID, KeyPath, SettingsReader

UNITS = ("ns", "us", "ms", "secs", "mins", "hrs", "days", "weeks")
_SHORT = {"s": "secs", "sec": "secs", "m": "mins", "min": "mins", "h": "hrs", "hr": "hrs", "d": "days", "": "secs"}
_DURATION = rf"[0-9]*\.?[0-9]+({'|'.join(UNITS)})"
_SECONDS = dict(zip(UNITS, (1e-9, 1e-6, 1e-3, 1, 60, 3600, 86400, 604800), strict=True))


def seconds_of(text: str) -> float | None:
    """The seconds of a duration such as `15mins`; None for any other text."""
    match = re.fullmatch(_DURATION, text)
    return float(text.removesuffix(match[1])) * _SECONDS[match[1]] if match else None


class _Duration(Text):
    def __init__(self) -> None:
        super().__init__(f"a duration such as 15secs, in {', '.join(UNITS)}", _DURATION)

    def parse(self, text: str) -> Any:
        match = re.fullmatch(r"([0-9.]+) *([a-z]*)", text.lower())
        if match and not re.fullmatch(self.pattern, text):
            unit = match[2] if match[2] in UNITS else _SHORT.get(match[2])
            raise Wrong(suggestion=f"{match[1]}{unit}" if unit else "")
        return super().parse(text)


class _Switch(ScalarKind):
    """True or false, as elsewhere in the inventory, but written as the programs expect it."""

    expected = Boolean.expected

    def parse(self, text: str) -> str:
        return text if text in ("1", "0") else str(Boolean().parse(text)).lower()


KINDS: Mapping[str, ScalarKind] = {
    "boolean": _Switch(),
    "duration": _Duration(),
    "integer": Text("a whole number", r"[+-]?[0-9]+"),
    "number": Text("a number", r"[+-]?[0-9]*\.?[0-9]+"),
    "size": Text("a size such as 32MB, in B, KB, MB, GB, TB", r"[0-9]+[KMGT]?B"),
    "rate": Text("a rate such as 1/10mins", rf"[0-9]+/{_DURATION}"),
    "percentage": Text("a percentage such as 95%", r"[0-9]+(\.[0-9]+)?%"),
}
DURATION = KINDS["duration"]
SIZE = KINDS["size"]

LIBPROCESS_SWITCHES = frozenset(
    "LIBPROCESS_" + name
    for name in (
        *("ENABLE_PROFILER", "MEMORY_PROFILING", "REQUIRE_PEER_ADDRESS_IP_MATCH", "SSL_ENABLED"),
        *("SSL_ENABLE_SSL_V3", "SSL_ENABLE_TLS_V1_0", "SSL_ENABLE_TLS_V1_1", "SSL_ENABLE_TLS_V1_2"),
        *("SSL_ENABLE_TLS_V1_3", "SSL_REQUIRE_CERT", "SSL_REQUIRE_CLIENT_CERT", "SSL_SUPPORT_DOWNGRADE"),
        *("SSL_VERIFY_CERT", "SSL_VERIFY_IPADD", "SSL_VERIFY_SERVER_CERT"),
    )
)

ISOLATORS = frozenset(
    (
        *("appc/runtime", "cgroups", "cgroups/all", "cgroups/blkio", "cgroups/cpu", "cgroups/cpuset"),
        *("cgroups/devices", "cgroups/hugetlb", "cgroups/mem", "cgroups/net_cls", "cgroups/net_prio"),
        *("cgroups/perf_event", "cgroups/pids", "disk/du", "disk/xfs", "docker/runtime", "docker/volume"),
        *("environment_secret", "filesystem/linux", "filesystem/posix", "filesystem/shared", "gpu/nvidia"),
        *("linux/capabilities", "linux/devices", "linux/nnp", "linux/seccomp", "namespaces/ipc", "namespaces/pid"),
        *("network/cni", "network/port_mapping", "network/ports", "posix", "posix/cpu", "posix/disk", "posix/mem"),
        *("posix/rlimits", "process", "volume/csi", "volume/host_path", "volume/image", "volume/sandbox_path"),
        *("volume/secret", "windows/cpu", "windows/mem"),
    )
)
"""Isolators that `isolation` can name without a module."""


CLUSTERD_FLAGS = {"cleanup_log_files": "integer", "http_cors_allowed_origins": ""}
"""The flags that Clusterd adds to both programs, with the kinds of their values."""


@cache
def catalogue(program: str) -> Mapping[str, str]:
    """The flags of `master` or `agent`, each with the kind of its value, "" for free text."""
    return {**_read_catalogue(f"mesos-{program}"), **CLUSTERD_FLAGS}


@cache
def marathon_flags() -> frozenset[str]:
    """The flags of the bundled Marathon, in their written form; switches also as `disable_NAME`."""
    kinds = _read_catalogue("marathon")
    return frozenset(kinds) | {f"disable_{name}" for name, kind in kinds.items() if kind == "boolean"}


def unsupported_flags(program: str, flags: Mapping[str, str]) -> Iterator[tuple[str, str, str]]:
    """Find what the bundled `master`, `agent` or `marathon` starts with but does not do. Yields the flag, the flag or
    value as a message names it, and the reason.

    `unsupported-flags.txt` is generated from the runtime's declarations. Its columns are the program, the flag, a value
    in the flag's list (or none for the whole flag), the default, and the reason.
    """
    if not flags:
        return
    for line in Path(__file__).with_name("unsupported-flags.txt").read_text(encoding="utf-8").splitlines():
        owner, flag, item, default, reason = line.split("\t")
        if owner != program or flag not in flags:
            continue
        value = flags[flag]
        if item and item in (part.strip() for part in value.split(",")):
            yield flag, f"`{item}` in `{flag}`", reason
        elif not item and value != default and (value, default) not in (("0", "false"), ("1", "true"), ("false", "")):
            yield flag, f"`{flag}`", reason


def _read_catalogue(program: str) -> Mapping[str, str]:
    lines = Path(__file__).with_name(f"{program}-flags.txt").read_text(encoding="ascii").splitlines()
    return {name: kind for name, _, kind in (line.partition(" ") for line in lines)}


class FlagValue(Free):
    """The value of a flag of `master` or `agent`; the path's last part is the flag."""

    def __init__(self, program: str) -> None:
        self.program = program

    def read(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        text = super().read(node, path, reader)
        kind = self._kind(path[-1])
        if kind is None or text is INVALID or text.startswith("file://"):
            return text
        return kind.read(node, path, reader)

    def _kind(self, flag: str) -> ScalarKind | None:
        if flag in LIBPROCESS_SWITCHES:
            return KINDS["boolean"]
        name = catalogue(self.program).get(flag, "")
        return Choice({word: word for word in name.split("|")}) if "|" in name else KINDS.get(name)

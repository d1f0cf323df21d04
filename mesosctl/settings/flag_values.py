"""Validates the values that an inventory gives to flags of mesos-master and mesos-agent.

A master or agent does not start if a flag has an invalid value. All hosts get the same flags, so one typing error could
stop them all. That is why the values are already checked when the inventory is read.

The *catalogues* are the files `*-flags.txt` next to this module. Each line has a flag's name and its type: `boolean`,
`duration`, `integer`, `number`, `size`, `rate`, `percentage`, or the allowed words with `|` between them. A flag that
takes free text has no type. The syntax of the values follows Apache Mesos (see 3rdparty/stout and docs/configuration in
its source). Any value may also be `file:///path`, which makes the program read the real value from that file.

mesosctl also has its own implementations of the master, the agent and Marathon. This module lists the flags of that
Marathon, and finds the flags that these three programs do not implement.
"""

import re
from collections.abc import Iterator, Mapping
from functools import cache
from pathlib import Path
from typing import Any

from mesosctl.settings import nodes
from mesosctl.settings.kinds import Boolean, Choice, Free, ScalarKind, Text, Wrong
from mesosctl.settings.reader import INVALID, KeyPath, SettingsReader
from mesosctl.shared.durations import MESOS_UNITS, parse_mesos_duration

_UNIT_SPELLINGS = {
    **{unit: unit for unit in MESOS_UNITS},
    **dict.fromkeys(("s", "sec", "second", "seconds"), "secs"),
    **dict.fromkeys(("m", "min", "minute", "minutes"), "mins"),
    **dict.fromkeys(("h", "hr", "hour", "hours"), "hrs"),
    **dict.fromkeys(("d", "day"), "days"),
    **dict.fromkeys(("w", "week"), "weeks"),
}
"""Mesos' unit for each common spelling."""
_COMMON_DURATION = rf"((?:[0-9]*\.)?[0-9]+) *({'|'.join(_UNIT_SPELLINGS)})"
_PERIODS = {"hourly": "1hrs", "daily": "24hrs", "weekly": "7days"}
_DURATION = rf"(?:[0-9]*\.)?[0-9]+({'|'.join(MESOS_UNITS)})"


def parse_duration_seconds(text: str) -> float | None:
    """Return the number of seconds in a duration such as `15mins`, or None for any other text."""
    return parse_mesos_duration(text) if re.fullmatch(_DURATION, text) else None


def _respell_duration(text: str) -> str:
    """Return a duration such as `24h` in Mesos' syntax, and any other text unchanged."""
    match = re.fullmatch(_COMMON_DURATION, text)
    return match[1] + _UNIT_SPELLINGS[match[2]] if match else text


class _MesosDuration(Text):
    """A duration in Mesos' syntax. For a near miss such as `15s`, the error suggests `15secs`."""

    def __init__(self, expected: str = "", pattern: str = _DURATION) -> None:
        super().__init__(expected or f"a duration such as 15secs, in {', '.join(MESOS_UNITS)}", pattern)

    def parse(self, text: str) -> Any:
        if re.fullmatch(self.pattern, text):
            return text
        guesses = (_respell_duration(text.lower()), _PERIODS.get(text.lower(), ""), f"{text}secs")
        raise Wrong(suggestion=next((guess for guess in guesses if re.fullmatch(self.pattern, guess)), ""))


class Duration(_MesosDuration):
    """A duration in one of the inventory's own keys, which reads `24h` or `24 hours` as `24hrs`."""

    def parse(self, text: str) -> Any:
        return super().parse(_respell_duration(text))

    def schema(self) -> dict[str, Any]:
        return {"type": "string", "pattern": f"^{_COMMON_DURATION}$"}


class _BooleanFlag(ScalarKind):
    """A boolean flag. It accepts the inventory's spellings, such as `yes`, and converts them to `true` or `false`."""

    expected = Boolean.expected

    def parse(self, text: str) -> str:
        return text if text in ("1", "0") else str(Boolean().parse(text)).lower()


KINDS: Mapping[str, ScalarKind] = {
    "boolean": _BooleanFlag(),
    "duration": _MesosDuration(),
    "integer": Text("a whole number", r"[+-]?[0-9]+"),
    "number": Text("a number", r"[+-]?(?:[0-9]*\.)?[0-9]+"),
    "size": Text("a size such as 32MB, in B, KB, MB, GB, TB", r"[0-9]+[KMGT]?B"),
    "rate": Text("a rate such as 1/10mins", rf"[0-9]+/{_DURATION}"),
    "percentage": Text("a percentage such as 95%", r"[0-9]+(\.[0-9]+)?%"),
}
"""The validator for each type name in the catalogues.

A validator is called a "kind", and raises `Wrong` for an invalid value. `Text(description, pattern)` is a validator
that accepts the texts that match a regular expression.
"""
DURATION = Duration()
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
"""The boolean environment variables of libprocess, which is Mesos' networking library."""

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
"""The built-in isolators, which the agent's flag `isolation` can list without loading a module."""


def uses_cgroup_isolator(agent_flags: Mapping[str, str], name: str) -> bool:
    """Whether an agent's flag `isolation` turns on the isolator `cgroups/NAME`, also as part of `cgroups/all`."""
    listed = {isolator.strip() for isolator in agent_flags.get("isolation", "").split(",")}
    # `cgroups` alone is the old name for the two isolators of CPU and memory.
    has_old_name = "cgroups" in listed and name in ("cpu", "mem")
    return has_old_name or f"cgroups/{name}" in listed or "cgroups/all" in listed


HEADROOM = "gc_disk_headroom"


def exceeds_whole_disk(headroom: str) -> bool:
    """Whether a value of the agent's flag `HEADROOM` is above 1, as a percentage would be."""
    return bool(re.fullmatch(r"\+?(?:[0-9]*\.)?[0-9]+", headroom)) and float(headroom) > 1


CLUSTERD_FLAGS = {"cleanup_log_files": "integer", "http_cors_allowed_origins": ""}
"""The flags that Clusterd, a fork of Apache Mesos, adds to master and agent, with their types ("" for free text)."""


@cache
def load_mesos_flags(program: str) -> Mapping[str, str]:
    """Return the type name of each flag of `master` or `agent`. The type name is "" if the flag takes free text."""
    return {**_read_catalogue(f"mesos-{program}"), **CLUSTERD_FLAGS}


@cache
def load_marathon_flags() -> frozenset[str]:
    """Return the flag names of mesosctl's own Marathon, including `disable_NAME` for each boolean flag."""
    type_names = _read_catalogue("marathon")
    return frozenset(type_names) | {
        f"disable_{name}" for name, type_name in type_names.items() if type_name == "boolean"
    }


def find_unsupported_flags(program: str, flags: Mapping[str, str]) -> Iterator[tuple[str, str, str]]:
    """Yield the flags in `flags` that mesosctl's own `master`, `agent` or `marathon` accepts but does not implement.

    Each result has three parts: the flag's name, the words that name the unsupported flag or value in a message, and
    the reason. A flag that is set to its default is not reported.

    The file `unsupported-flags.txt` is generated from the flag declarations of those programs. Its columns are the
    program, the flag, an item, the default, and the reason. If the item is empty, the whole flag is unsupported.
    Otherwise the flag takes a comma-separated list, and only that item is unsupported, such as `appc/runtime` in the
    flag `isolation`.
    """
    if not flags:
        return

    for line in Path(__file__).with_name("unsupported-flags.txt").read_text(encoding="utf-8").splitlines():
        listed_program, flag, item, default, reason = line.split("\t")
        if listed_program != program or flag not in flags:
            continue

        value = flags[flag]
        # (value, default) pairs that mean the same although they are spelled differently.
        equivalent_booleans = (("0", "false"), ("1", "true"), ("false", ""))
        is_default = value == default or (value, default) in equivalent_booleans
        if item and item in (part.strip() for part in value.split(",")):
            yield flag, f"`{item}` in `{flag}`", reason
        elif not item and not is_default:
            yield flag, f"`{flag}`", reason


def _read_catalogue(program: str) -> Mapping[str, str]:
    """Return the type name of each flag in the file `PROGRAM-flags.txt`."""
    lines = Path(__file__).with_name(f"{program}-flags.txt").read_text(encoding="ascii").splitlines()
    return {name: type_name for name, _, type_name in (line.partition(" ") for line in lines)}


class FlagValue(Free):
    """Reads the value of a flag of `master` or `agent`, and checks the value against the flag's type.

    The base class `Free` accepts any text on one line. For anything else, it reports an error and returns `INVALID`.
    `path` is the list of YAML keys that lead to the value, so its last part is the flag's name.
    """

    def __init__(self, program: str) -> None:
        self.program = program

    def read(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        text = super().read(node, path, reader)
        kind = self._find_kind(path[-1])
        if kind is None or text is INVALID or text.startswith("file://"):
            return text
        return kind.read(node, path, reader)

    def _find_kind(self, flag: str) -> ScalarKind | None:
        """Return the validator for a flag's value, or None if any text is valid."""
        if flag in LIBPROCESS_SWITCHES:
            return KINDS["boolean"]

        type_name = load_mesos_flags(self.program).get(flag, "")
        if "|" in type_name:
            return Choice({word: word for word in type_name.split("|")})
        return KINDS.get(type_name)

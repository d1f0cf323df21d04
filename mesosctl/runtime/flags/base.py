"""Flags of all programs: their declaration, their parsing, and the text of `--help`.

    port: int = flag(INTEGER, "5051", "Port to listen on.")

A program declares its flags in a class with a typed attribute for each. `STYLE` of that class defines the syntax on a
command line and in the environment.

`ACCEPTED` names flags of Apache Mesos or Marathon that have no effect in this runtime, so that an existing environment
still starts. Each is `harmless` to ignore or `unsupported`, with the reason. `/flags` shows them, and the log names
those that were given. `validate` and `check` warn of the unsupported ones (`settings/unsupported-flags.txt`).
"""

from __future__ import annotations

import textwrap
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, ClassVar, Protocol, TypeVar, cast

import msgspec
from msgspec.structs import replace

from mesosctl.runtime.flags.kinds import COUNT, DURATION, PATH, SWITCH, SWITCH_TEXT, TEXT, FlagKind
from mesosctl.runtime.url_credentials import HIDDEN

T = TypeVar("T")

_SECRET = frozenset({"docker_config", "executor_environment_variables"})
"""Flags whose values are never shown."""
ZK_LOGINS = (
    "File with further logins for ZooKeeper, user:password, one per line. Nodes that the program creates belong to "
    "all of its logins, so that the password can be replaced."
)


class Declaration(msgspec.Struct, frozen=True):
    """The declaration of a flag. `default` is written as on a command line, or None."""

    name: str
    kind: FlagKind[Any]
    default: str | None
    help: str
    required: bool = False


class IgnoredFlag(msgspec.Struct, frozen=True):
    """Why a flag, or one value in a flag's list, has no effect."""

    reason: str
    is_harmless: bool
    """False: whoever sets it expects something that does not happen."""
    default: str | None = None
    """The value that `/flags` shows. Giving this value changes nothing."""

    def warning(self, subject: str) -> str:
        return f"{subject} {'has no effect' if self.is_harmless else 'is not supported'}: {self.reason}"


def harmless(reason: str, *names: str, **defaults: str | None) -> dict[str, IgnoredFlag]:
    """Declare flags that can be ignored without a loss. Those in `names` have no default."""
    return {name: IgnoredFlag(reason, True, default) for name, default in (dict.fromkeys(names) | defaults).items()}


def unsupported(reason: str, *names: str, **defaults: str | None) -> dict[str, IgnoredFlag]:
    """Declare flags that ask for something that this runtime does not do. Those in `names` have no default."""
    return {name: IgnoredFlag(reason, False, default) for name, default in (dict.fromkeys(names) | defaults).items()}


class FlagError(Exception):
    """The program cannot start with this command line or environment."""


class Style(Protocol):
    """The syntax of flags on a command line and in an environment, and the messages about errors."""

    def given(
        self, declared: Mapping[str, Declaration], arguments: Sequence[str], environment: Mapping[str, str]
    ) -> tuple[dict[str, str], list[str]]:
        """Return the texts of the given flags, and warnings. `arguments` does not include the program's name. Raises
        FlagError.

        `declared` includes older names; the result has the declared names.
        """

    def read(self, declaration: Declaration, text: str) -> Any:
        """Parse a value. Raises FlagError."""

    def missing(self, name: str) -> str:
        """Return the message about a missing required flag."""

    def switch(self, name: str) -> str:
        """Return the ways to write a switch, for `--help`."""


def flag(kind: FlagKind[T], default: str, help: str) -> T:
    """Declare a flag that always has a value."""
    return cast(T, Declaration("", kind, default, help))


def optional(kind: FlagKind[T], help: str) -> T | None:
    """Declare a flag that is None unless given."""
    return cast("T | None", Declaration("", kind, None, help))


def required(kind: FlagKind[T], help: str) -> T:
    """Declare a flag without which the program does not start."""
    return cast(T, Declaration("", kind, None, help, required=True))


class Flags:
    """The flags of all programs, and the base class of theirs. (A dataclass of this size takes 10 ms to make.)"""

    ACCEPTED: ClassVar[Mapping[str, IgnoredFlag]] = {}
    """The flags without effect, by name."""
    ACCEPTED_VALUES: ClassVar[Mapping[str, Mapping[str, IgnoredFlag]]] = {}
    """The values without effect of flags that take a list with commas, by flag and value."""
    OLDER: ClassVar[Mapping[str, str]] = {}
    """The present names of flags, by their names in earlier releases."""
    ACCEPTED_SWITCHES: ClassVar[frozenset[str]] = frozenset()
    """Flags without effect that are written without a value."""
    STYLE: ClassVar[Style]

    log_dir: str | None = None
    logging_level: str
    quiet: bool = False

    browser_hosts: str | None = optional(
        PATH, "File with the hosts under which browsers reach the cluster, one per line; read again when it changes."
    )
    first_request_timeout: float | None = optional(
        DURATION,
        "Time for a connection's TLS handshake and a whole request, until it has logged in. By default 30secs.",
    )
    help: bool = flag(SWITCH, "false", "Prints this help message.")
    logins: str | None = optional(
        PATH, "JSON file with logins, their kinds and the hashes of their passwords; read again when it changes."
    )
    max_anonymous_connections: int | None = optional(
        COUNT, "Connections that have not logged in; beyond that the oldest are closed. By default 2048."
    )
    max_anonymous_connections_per_address: int | None = optional(COUNT, "The same for one address. By default 256.")
    owner_only: bool | None = optional(SWITCH, "Answer only processes of this host that run as this user or as root.")
    version: bool = flag(SWITCH, "false", "Prints the version and exits.")

    def __init__(self, accepted: Mapping[str, str], values: Mapping[str, Any], given: frozenset[str]) -> None:
        """`values`: those of all declared flags. `accepted`: those of flags without effect.

        `given`: the names of the flags that were set, even if to their defaults.
        """
        self.accepted = accepted
        self.given = given
        self.__dict__.update(values)

    @classmethod
    def declarations(cls) -> dict[str, Declaration]:
        """All flags with effect, by name."""
        return {
            name: replace(declaration, name=name)
            for base in reversed(cls.__mro__)
            for name, declaration in vars(base).items()
            if isinstance(declaration, Declaration)
        }

    @classmethod
    def accepted_declarations(cls) -> dict[str, Declaration]:
        """All flags without effect, by name."""
        return {
            name: Declaration(name, SWITCH_TEXT if name in cls.ACCEPTED_SWITCHES else TEXT, ignored.default, "")
            for name, ignored in cls.ACCEPTED.items()
        }

    def shown(self) -> dict[str, str]:
        """Return all flags that have a value, by name, written as in `/flags`."""
        values = dict(self.accepted)
        for name, declaration in self.declarations().items():
            value = getattr(self, name)
            if value is not None:
                values[name] = declaration.kind.write(value)
        return {name: HIDDEN if name in _SECRET else value for name, value in sorted(values.items())}


F = TypeVar("F", bound=Flags)


def load(flags: type[F], arguments: Sequence[str], environment: Mapping[str, str]) -> tuple[F, list[str]]:
    """Parse the flags. Returns them with warnings to log. `arguments` does not include the program's name. Raises
    FlagError."""
    style = flags.STYLE
    declared = flags.declarations() | flags.accepted_declarations()
    older = {name: declared[present] for name, present in flags.OLDER.items()}
    given, warnings = style.given(declared | older, arguments, environment)
    warnings += [
        ignored.warning(f"Flag '{name}'")
        for name, ignored in sorted(flags.ACCEPTED.items())
        if given.get(name, ignored.default) != ignored.default
    ]
    values: dict[str, Any] = {}
    accepted: dict[str, str] = {}
    for name, declaration in declared.items():
        text = given.get(name, declaration.default)
        if text is None and declaration.required:
            raise FlagError(style.missing(name))
        value = None if text is None else style.read(declaration, text)
        if name not in flags.ACCEPTED:
            values[name] = value
        elif value is not None:
            accepted[name] = value
    for name, ignored_values in flags.ACCEPTED_VALUES.items():
        listed = (part.strip() for part in (values[name] or "").split(","))
        warnings += [
            ignored_values[item].warning(f"'{item}' in flag '{name}'") for item in listed if item in ignored_values
        ]
    return flags(accepted, values, frozenset(given)), warnings


_COLUMN = 44


def usage(flags: type[Flags], program: str) -> str:
    """Return the list of all flags with their help and defaults, as wide as a terminal usually is."""
    lines = [f"Usage: {program} [options]", ""]
    for _, declaration in sorted(flags.declarations().items()):
        lines += _lines(declaration, flags.STYLE)
    if flags.ACCEPTED:
        names = ", ".join(sorted(flags.ACCEPTED))
        lines += ["", *textwrap.wrap(f"Accepted, without effect: {names}", 110)]
    return "\n".join(lines) + "\n"


def _lines(declaration: Declaration, style: Style) -> Iterator[str]:
    name = declaration.name
    name = f"  {style.switch(name)}" if declaration.kind.is_switch else f"  --{name}=VALUE"
    note = " (required)" if declaration.required else ""
    if declaration.default is not None:
        note = f" (default: {declaration.default})"
    first, *others = textwrap.wrap(declaration.help + note, 110 - _COLUMN)
    if len(name) < _COLUMN:
        yield f"{name:<{_COLUMN}}{first}"
    else:
        yield name
        yield " " * _COLUMN + first
    yield from (" " * _COLUMN + other for other in others)

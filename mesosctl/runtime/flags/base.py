"""Declares and parses the command-line flags of the runtime's servers, and renders their `--help`.

A program declares its flags in a subclass of `Flags`, with a typed attribute for each flag:

    port: int = flag(INTEGER, "5051", "Port to listen on.")

The subclass's `STYLE` defines how flags are written on the command line and in the environment. `load` parses the
flags, and returns an instance whose attributes hold the values.

Some flags of Apache Mesos and Marathon have no effect in this runtime. They are accepted but ignored, so that a program
still starts with an existing configuration. In the names `ACCEPTED` and `accepted`, the word always means "accepted but
ignored". Each such flag is declared as `declare_harmless` or `declare_unsupported`, with a reason. The `/flags`
endpoint shows these flags, and setting one causes a warning in the log. The unsupported flags are also written to the
generated file `settings/unsupported-flags.txt`, so that `mesosctl validate` and `mesosctl check` can warn about them.
"""

from __future__ import annotations

import textwrap
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, ClassVar, Protocol, TypeVar, cast

import msgspec
from msgspec.structs import replace

from mesosctl.runtime.flags.kinds import COUNT, DURATION, IGNORED_SWITCH, PATH, SWITCH, TEXT, FlagKind
from mesosctl.shared.url_credentials import HIDDEN

T = TypeVar("T")

_SECRET_FLAGS = frozenset({"docker_config", "executor_environment_variables"})
"""Flags whose values are never shown."""
ZK_LOGINS_HELP = (
    "File with further logins for ZooKeeper, user:password, one per line. Nodes that the program creates belong to "
    "all of its logins, so that the password can be replaced."
)
"""The help text of a flag that several programs declare."""


class Declaration(msgspec.Struct, frozen=True):
    """The name, type, default and help text of a flag. `default` is written as on a command line, or is None."""

    name: str
    kind: FlagKind[Any]
    default: str | None
    help: str
    required: bool = False


class IgnoredFlag(msgspec.Struct, frozen=True):
    """Explains why a flag, or one value in a flag's list, has no effect."""

    reason: str
    is_harmless: bool
    """Whether nothing is lost by ignoring the flag. False if the flag asks for something that will not happen."""
    default: str | None = None
    """The value that `/flags` shows by default. Setting the flag to this value causes no warning."""

    def format_warning(self, subject: str) -> str:
        return f"{subject} {'has no effect' if self.is_harmless else 'is not supported'}: {self.reason}"


def declare_harmless(reason: str, *names: str, **defaults: str | None) -> dict[str, IgnoredFlag]:
    """Declare flags that can be ignored without any loss for the user, and return them by name.

    `names` are flags without a default, and `defaults` maps the other flags to their defaults.
    """
    all_defaults = dict.fromkeys(names) | defaults
    return {name: IgnoredFlag(reason, is_harmless=True, default=default) for name, default in all_defaults.items()}


def declare_unsupported(reason: str, *names: str, **defaults: str | None) -> dict[str, IgnoredFlag]:
    """Declare ignored flags that ask for something that this runtime does not do, and return them by name.

    `names` are flags without a default, and `defaults` maps the other flags to their defaults.
    """
    all_defaults = dict.fromkeys(names) | defaults
    return {name: IgnoredFlag(reason, is_harmless=False, default=default) for name, default in all_defaults.items()}


class FlagError(Exception):
    """The program cannot start with this command line or environment."""


class Style(Protocol):
    """The syntax of flags on the command line and in the environment, and the wording of errors.

    Mesos has one style, and Marathon has another.
    """

    def collect_given_flags(
        self, declared: Mapping[str, Declaration], arguments: Sequence[str], environment: Mapping[str, str]
    ) -> tuple[dict[str, str], list[str]]:
        """Return the unparsed value of each flag that was set, by name, and a list of warnings.

        `arguments` does not include the program's name. `declared` also has entries for the former names of flags, but
        the result uses only the current names. Raises FlagError.
        """

    def read(self, declaration: Declaration, text: str) -> Any:
        """Parse the text of a flag into its value. Raises FlagError if the text is not valid."""

    def describe_missing_flag(self, name: str) -> str:
        """Return the message about a missing required flag."""

    def format_switch(self, name: str) -> str:
        """Return the ways in which a boolean flag can be written, for `--help`."""


def flag(kind: FlagKind[T], default: str, help: str) -> T:
    """Declare a flag that always has a value.

    At run time the result is a `Declaration` with an empty name. `Flags.declarations` later names the flag after the
    class attribute that holds it. The cast makes type checkers see the attribute as the parsed value.
    """
    return cast(T, Declaration("", kind, default, help))


def optional(kind: FlagKind[T], help: str) -> T | None:
    """Declare a flag that is None unless given."""
    return cast("T | None", Declaration("", kind, None, help))


def required_flag(kind: FlagKind[T], help: str) -> T:
    """Declare a flag without which the program does not start."""
    return cast(T, Declaration("", kind, None, help, required=True))


class Flags:
    """The base class of every program's flags. It also declares the flags that all programs share.

    On the class, an attribute holds the flag's `Declaration`. On an instance, the attribute holds the parsed value.
    This class is not a dataclass, because defining a dataclass with so many fields would add 10 ms to each start.
    """

    ACCEPTED: ClassVar[Mapping[str, IgnoredFlag]] = {}
    """The flags that are accepted but have no effect, by name."""
    ACCEPTED_VALUES: ClassVar[Mapping[str, Mapping[str, IgnoredFlag]]] = {}
    """The ignored items of flags whose value is a comma-separated list, by flag and then by item.

    An example is the item `gpu/nvidia` in the agent's `--isolation`.
    """
    FORMER_NAMES: ClassVar[Mapping[str, str]] = {}
    """Maps the former names of flags to their current names. The former names are still accepted."""
    ACCEPTED_SWITCHES: ClassVar[frozenset[str]] = frozenset()
    """The flags in `ACCEPTED` that are written without a value."""
    STYLE: ClassVar[Style]

    # The logging setup of every server reads these three attributes. Here they are ordinary attributes. A subclass can
    # redeclare them as flags.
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
        """Store the parsed flags.

        `values` has the values of the flags that have an effect. `accepted` has the texts of the flags that are
        accepted but ignored. `given` has the names of the flags that were set explicitly, even if they were set to
        their defaults.
        """
        self.accepted = accepted
        self.given = given
        self.__dict__.update(values)

    @classmethod
    def declarations(cls) -> dict[str, Declaration]:
        """Return the declarations of all flags that have an effect, including inherited ones, by name."""
        return {
            name: replace(declaration, name=name)
            for base in reversed(cls.__mro__)
            for name, declaration in vars(base).items()
            if isinstance(declaration, Declaration)
        }

    @classmethod
    def ignored_declarations(cls) -> dict[str, Declaration]:
        """Return a declaration for each flag that is accepted but has no effect, by name."""
        return {
            name: Declaration(name, IGNORED_SWITCH if name in cls.ACCEPTED_SWITCHES else TEXT, ignored.default, "")
            for name, ignored in cls.ACCEPTED.items()
        }

    def format_values(self) -> dict[str, str]:
        """Return all flags that have a value, by name, formatted for the `/flags` endpoint. Secrets are hidden."""
        values = dict(self.accepted)
        for name, declaration in self.declarations().items():
            value = getattr(self, name)
            if value is not None:
                values[name] = declaration.kind.write(value)
        return {name: HIDDEN if name in _SECRET_FLAGS else value for name, value in sorted(values.items())}


F = TypeVar("F", bound=Flags)


def load(flags_class: type[F], arguments: Sequence[str], environment: Mapping[str, str]) -> tuple[F, list[str]]:
    """Parse a program's command line and environment, and return an instance of `flags_class` and warnings to log.

    `arguments` does not include the program's name. The warnings mention ignored flags and values that were set. Raises
    FlagError if a value is not valid or a required flag is missing.
    """
    style = flags_class.STYLE
    declared = flags_class.declarations() | flags_class.ignored_declarations()
    by_former_name = {name: declared[current_name] for name, current_name in flags_class.FORMER_NAMES.items()}
    given, warnings = style.collect_given_flags(declared | by_former_name, arguments, environment)

    # Warn about the ignored flags that were set to something other than their defaults.
    warnings += [
        ignored.format_warning(f"Flag '{name}'")
        for name, ignored in sorted(flags_class.ACCEPTED.items())
        if given.get(name, ignored.default) != ignored.default
    ]

    # Parse the values, and keep the ignored flags apart from the others.
    values: dict[str, Any] = {}
    ignored_texts: dict[str, str] = {}
    for name, declaration in declared.items():
        text = given.get(name, declaration.default)
        if text is None and declaration.required:
            raise FlagError(style.describe_missing_flag(name))
        value = None if text is None else style.read(declaration, text)
        if name not in flags_class.ACCEPTED:
            values[name] = value
        elif value is not None:
            ignored_texts[name] = value

    # Warn about the ignored items in comma-separated lists.
    for name, ignored_values in flags_class.ACCEPTED_VALUES.items():
        listed = (part.strip() for part in (values[name] or "").split(","))
        warnings += [
            ignored_values[item].format_warning(f"'{item}' in flag '{name}'")
            for item in listed
            if item in ignored_values
        ]

    return flags_class(ignored_texts, values, frozenset(given)), warnings


_HELP_COLUMN = 44
"""The column in which the help texts begin."""
_LINE_WIDTH = 110


def format_usage(flags_class: type[Flags], program: str) -> str:
    """Return the text of `--help`, which lists all flags with their help texts and defaults."""
    lines = [f"Usage: {program} [options]", ""]
    for _, declaration in sorted(flags_class.declarations().items()):
        lines += _format_help_lines(declaration, flags_class.STYLE)
    if flags_class.ACCEPTED:
        names = ", ".join(sorted(flags_class.ACCEPTED))
        lines += ["", *textwrap.wrap(f"Accepted, without effect: {names}", _LINE_WIDTH)]
    return "\n".join(lines) + "\n"


def _format_help_lines(declaration: Declaration, style: Style) -> Iterator[str]:
    """Yield the lines of `--help` for one flag. A name that is too long for its column gets a line of its own."""
    name = declaration.name
    name = f"  {style.format_switch(name)}" if declaration.kind.is_switch else f"  --{name}=VALUE"

    note = " (required)" if declaration.required else ""
    if declaration.default is not None:
        note = f" (default: {declaration.default})"

    first_line, *other_lines = textwrap.wrap(declaration.help + note, _LINE_WIDTH - _HELP_COLUMN)
    if len(name) < _HELP_COLUMN:
        yield f"{name:<{_HELP_COLUMN}}{first_line}"
    else:
        yield name
        yield " " * _HELP_COLUMN + first_line
    yield from (" " * _HELP_COLUMN + line for line in other_lines)

"""The Jinja filters that quote values in templates. There is one filter for each file format, named after that format.

A filter returns the value as `Quoted`, the only kind of string that a template may print. It raises Unquotable if the
format cannot contain the value. No filter accepts line breaks or other control characters.

Sources: POSIX.1-2017 (Shell Command Language 2.2), systemd.syntax(7) and systemd.exec(5), XML 1.0,
java.util.Properties, apt.conf(5), git-config(1).
"""

import re
import shlex
from collections.abc import Callable
from urllib.parse import quote
lazy import json

from mesosctl.errors import MesosctlError


class Quoted(str):
    """A text that is already quoted."""

    __slots__ = ()


class Unquotable(MesosctlError):
    """The error that a value cannot be written in a file's format."""

    def __init__(self, value: str, why: str) -> None:
        # The value may be a secret, so the message only describes it.
        super().__init__(
            f"a value of {len(value)} characters cannot be written: {why}", fix="change it in the inventory"
        )


_CONTROL = re.compile(r"[\x00-\x1f\x7f]")
_PLAIN = re.compile(r"[A-Za-z0-9_.,:/@%+=*-]*")


def _refuse_control_characters(value: str) -> str:
    if _CONTROL.search(value):
        raise Unquotable(value, "it has a line break or another control character")
    return value


def plain(value: str) -> Quoted:
    """Accept a name, path or address that needs no quotes in any format."""
    if not _PLAIN.fullmatch(value):
        raise Unquotable(value, "only letters, digits and _.,:/@%+=*- are allowed here")
    return Quoted(value)


def line(value: str) -> Quoted:
    """Accept a value that extends unquoted to the end of the line, as in wgetrc, dnf.conf and known_hosts."""
    if value != value.strip():
        raise Unquotable(value, "leading or trailing whitespace would be lost")
    return Quoted(_refuse_control_characters(value))


def sh(value: str) -> Quoted:
    """Quote a value as one word of a POSIX shell."""
    return Quoted(shlex.quote(_refuse_control_characters(value)))


def systemd(value: str) -> Quoted:
    """Quote a value as one word of a systemd unit file. `%` is doubled, because it would begin a specifier."""
    return Quoted('"' + re.sub(r'(["\\])', r"\\\1", _refuse_control_characters(value)).replace("%", "%%") + '"')


def environment_file(value: str) -> Quoted:
    """Quote a value so that systemd's `EnvironmentFile=` and a shell read it in the same way."""
    return Quoted('"' + re.sub(r'(["\\$`])', r"\\\1", _refuse_control_characters(value)) + '"')


def xml(value: str) -> Quoted:
    """Escape a value for XML text or for an attribute."""
    escapes = {"&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;", "'": "&apos;"}
    return Quoted("".join(escapes.get(character, character) for character in _refuse_control_characters(value)))


def properties(value: str) -> Quoted:
    """Escape a value for a Java properties file, which is read as ISO 8859-1."""
    text = _refuse_control_characters(value).replace("\\", "\\\\")
    text = re.sub(r"^ ", r"\\ ", text)

    # Characters beyond ASCII are written as escapes of their UTF-16 code units.
    utf16 = text.encode("utf-16-be", "surrogatepass")
    units = (int.from_bytes(utf16[offset : offset + 2], "big") for offset in range(0, len(utf16), 2))
    return Quoted("".join(chr(unit) if unit < 0x7F else f"\\u{unit:04x}" for unit in units))


def apt(value: str) -> Quoted:
    """Quote a value for apt.conf. That format has no escapes, so a double quote is refused."""
    if '"' in value:
        raise Unquotable(value, "apt.conf cannot contain a double quote")
    return Quoted(f'"{_refuse_control_characters(value)}"')


def gitconfig(value: str) -> Quoted:
    """Quote a value for a git configuration file."""
    return Quoted('"' + re.sub(r'(["\\])', r"\\\1", _refuse_control_characters(value)) + '"')


def wget2(value: str) -> Quoted:
    """Quote a value for a wget2rc."""
    return Quoted('"' + re.sub(r'(["\\])', r"\\\1", _refuse_control_characters(value)) + '"')


def yaml(value: str) -> Quoted:
    """Quote a value for YAML. A JSON string is also a valid double-quoted YAML scalar."""
    return Quoted(json.dumps(_refuse_control_characters(value)))


def percent(value: str) -> Quoted:
    """Percent-encode the user name or password of a URL (RFC 3986). Only unreserved characters stay as they are."""
    return Quoted(quote(_refuse_control_characters(value), safe=""))


FILTERS: dict[str, Callable[[str], Quoted]] = {
    "plain": plain,
    "line": line,
    "sh": sh,
    "systemd": systemd,
    "environment_file": environment_file,
    "xml": xml,
    "properties": properties,
    "apt": apt,
    "gitconfig": gitconfig,
    "wget2": wget2,
    "yaml": yaml,
}

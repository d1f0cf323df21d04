"""Reads and checks the name and the value that a user gives to `mesosctl secret set`.

An editor or a shell may have added something to the value, such as a line ending or a byte-order mark. Users cannot
read a stored secret back to find such a mistake, so this module must notice it. No message quotes any part of the
value.
"""

import codecs
from collections.abc import Iterator
from typing import BinaryIO, NamedTuple

from mesosctl.errors import UsageError
from mesosctl.shared.marathon_model import secret_name, secret_name_problem
from mesosctl.support import user_files
from mesosctl.support.text import NotUtf8Error, decode_text, find_invisible_characters, normalize_invisible_characters

_LIMIT = user_files.SECRET._replace(fix="let the app fetch a larger file, encrypted with a key that is a secret")
_STORED_AS_IS = "It is stored as it is; --raw silences this warning"


class GivenValue(NamedTuple):
    """The bytes to store as a secret, and the warnings to show to the user."""

    data: bytes
    warnings: tuple[str, ...] = ()


def validate_secret_name(name: str) -> str:
    """Return a secret's name in its normal form. Raises UsageError if the name is invalid.

    The error does not repeat the name. The user might have typed NAME=VALUE, and the error would then reveal the value.
    """
    if invisible := next(find_invisible_characters([name], has_comments=False), None):
        raise UsageError(f"the name of the secret has {invisible.description}", fix="type the name again")
    if problem := secret_name_problem(name):
        raise UsageError(f"the name of a secret {problem}", fix="the value is read from standard input")
    return secret_name(name)


def read_value(source: BinaryIO, *, raw: bool) -> GivenValue:
    """Read a secret's value from a stream.

    A single line of text loses its byte-order mark and its line ending. Any other input is assumed to be a file whose
    exact content matters, and is kept byte for byte. With `raw`, every value is kept byte for byte.

    Raises UsageError if the value is too large. Without `raw`, it must also be UTF-8, and not empty.
    """
    data = user_files.read_stream(source, "standard input", _LIMIT)
    value = GivenValue(data) if raw else _normalize_value(data)

    # A value that keeps its byte-order mark or its line end may still be too large.
    _LIMIT.check(len(value.data), "standard input")
    if not value.data and not raw:
        raise UsageError("the value is empty; nothing was changed", fix="if that is intended, add --raw")
    return value


def _normalize_value(data: bytes) -> GivenValue:
    """Return a single line of text without a byte-order mark and a line ending, and anything else unchanged.

    If the data are text, the result has warnings about anything that the user probably did not intend.
    """
    try:
        text = decode_text(data)
    except NotUtf8Error as error:
        fix = "to store a binary file byte for byte, add --raw"
        raise UsageError(f"the value cannot be read: {error}", where="standard input", fix=fix) from None

    line = text.removesuffix("\n").removesuffix("\r")
    if _is_printable(line):
        return GivenValue(line.encode(), tuple(_warn_about_invisible_character(line)))

    lines = text.replace("\r\n", "\n").split("\n")
    if not all(map(_is_printable, lines)):  # binary data
        return GivenValue(data)
    return GivenValue(data, (*_warn_about_file_format(data, text), *_warn_about_invisible_character(text)))


def _is_printable(line: str) -> bool:
    """Check whether a line has only printable characters, tabs, and invisible characters such as a no-break space."""
    # `normalize_invisible_characters` removes the invisible characters, or replaces them with ordinary spaces.
    return normalize_invisible_characters(line).replace("\t", " ").isprintable()


def _warn_about_file_format(data: bytes, text: str) -> Iterator[str]:
    """Yield warnings about the byte-order mark and the line endings of a value that has several lines."""
    if data.startswith(codecs.BOM_UTF8):
        yield f"the value begins with a byte-order mark, which many programs reject. {_STORED_AS_IS}"

    if _is_printable(text.rstrip()):
        yield f"the value is one line followed by empty lines, which will be part of a variable. {_STORED_AS_IS}"
    elif "\r\n" in text:
        yield (
            f"the value has Windows line endings, which shell scripts and many other programs misread. {_STORED_AS_IS}"
        )


def _warn_about_invisible_character(text: str) -> Iterator[str]:
    """Yield a warning about the first invisible character in the text, if there is one."""
    if invisible := next(find_invisible_characters(text.split("\n"), has_comments=False), None):
        yield f"line {invisible.line} of the value has {invisible.description}. {_STORED_AS_IS}"

"""Reads text in the encodings that editors use, and formats text for users."""

from __future__ import annotations

import codecs
from pathlib import Path


def decoded(data: bytes, errors: str = "strict") -> str:
    """Decode a file: UTF-8, or UTF-16 with a byte-order mark, as Windows saves it. Raises UnicodeDecodeError."""
    return data.decode("utf-16" if utf16(data) else "utf-8-sig", errors)


def utf16(data: bytes) -> str:
    """The kind of UTF-16 that a file's byte-order mark announces, "" without such a mark."""
    return {codecs.BOM_UTF16_LE: "utf-16-le", codecs.BOM_UTF16_BE: "utf-16-be"}.get(data[:2], "")


def read_text(path: Path) -> str:
    """The text of a file that a user wrote, with the line ends of Unix. Raises OSError and UnicodeDecodeError."""
    return decoded(path.read_bytes()).replace("\r\n", "\n").replace("\r", "\n")


def plural(count: int, word: str) -> str:
    """`1 host`, `2 hosts`."""
    return f"{count} {word}{'' if count == 1 else 's'}"

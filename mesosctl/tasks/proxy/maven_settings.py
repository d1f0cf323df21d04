"""Merges our proxies into Maven's settings.xml.

Only the `<proxy>` elements with our ids are replaced; every other byte (foreign elements, comments, formatting)
stays. Format: https://maven.apache.org/ref/current/maven-settings/settings.html
"""

from __future__ import annotations

from dataclasses import dataclass, field
from xml.etree import ElementTree
from xml.parsers import expat

from mesosctl.errors import MesosctlError
from mesosctl.support.frozen import frozen

IDS = ("mesosctl-http", "mesosctl-https")
EMPTY = '<?xml version="1.0" encoding="UTF-8"?>\n<settings>\n</settings>\n'


class InvalidSettings(MesosctlError):
    """Nothing can be merged into a settings.xml that is not a well-formed `<settings>` document."""


@frozen()
class _Tag:
    """A start tag: its first byte and its end."""

    start: int
    end: int
    empty: bool


@dataclass(slots=True)
class _Found:
    root: _Tag | None = None
    proxies: _Tag | None = None
    ours: list[tuple[int, int]] = field(default_factory=list)
    """Our `<proxy>` elements with the white space before them."""


def merge(existing: str, proxies: str) -> str:
    """The settings with `proxies` (our `<proxy>` elements, each indented by four and without a last newline).

    `existing` is the present content, "" if there is no file. Raises InvalidSettings.
    """
    try:
        data = (existing if existing.strip() else EMPTY).encode()
    except UnicodeEncodeError:
        raise InvalidSettings("the file is not UTF-8") from None

    places = _find(data)
    text = f"\n{proxies}".encode()
    if places.proxies:
        edits = [(start, end, b"") for start, end in places.ours]
        edits.append(_inside(data, places.proxies, text, b"\n  </proxies>"))
    elif places.root:
        block = b"\n  <proxies>" + text + b"\n  </proxies>"
        edits = [_inside(data, places.root, block, b"\n</settings>")]
    else:
        raise InvalidSettings("the document element is not <settings>")

    # From the end, so that no edit shifts the offsets of another.
    for start, end, replacement in sorted(edits, reverse=True):
        data = data[:start] + replacement + data[end:]
    return data.decode()


def active_proxies(settings: str | bytes) -> dict[str, list[dict[str, str]]]:
    """The fields of the active proxies, by protocol. Maven uses the first. Raises ElementTree.ParseError."""
    proxies: dict[str, list[dict[str, str]]] = {}
    for element in ElementTree.fromstring(settings).iterfind("{*}proxies/{*}proxy"):
        fields = {child.tag.rpartition("}")[2]: (child.text or "").strip() for child in element}
        if fields.get("active", "true") == "true":
            proxies.setdefault(fields.get("protocol", "http"), []).append(fields)
    return proxies


def _inside(data: bytes, tag: _Tag, text: bytes, close: bytes) -> tuple[int, int, bytes]:
    """The edit that inserts a text right after a start tag, and turns `<empty/>` into a pair of tags."""
    if not tag.empty:
        return tag.end, tag.end, text
    opened = data[tag.start : tag.end - 2].rstrip() + b">"
    return tag.start, tag.end, opened + text + close


def _find(data: bytes) -> _Found:
    places = _Found()
    stack: list[str] = []
    starts: list[int] = []
    identity: list[str] = []
    # The text was decoded as UTF-8, whatever its XML declaration says.
    parser = expat.ParserCreate("utf-8")

    def begin(name: str, attributes: dict[str, str]) -> None:
        at = parser.CurrentByteIndex
        stack.append(name)
        starts.append(at)
        if stack == ["settings"]:
            places.root = _tag(data, at)
        elif stack == ["settings", "proxies"] and places.proxies is None:
            places.proxies = _tag(data, at)
        elif stack == ["settings", "proxies", "proxy"]:
            identity.clear()

    def text(characters: str) -> None:
        if stack == ["settings", "proxies", "proxy", "id"]:
            identity.append(characters)

    def end(name: str) -> None:
        start = starts.pop()
        if stack == ["settings", "proxies", "proxy"] and "".join(identity).strip() in IDS:
            close = data.index(b">", parser.CurrentByteIndex) + 1
            blank = len(data[:start]) - len(data[:start].rstrip())
            places.ours.append((start - blank, close))
        stack.pop()

    parser.StartElementHandler = begin
    parser.CharacterDataHandler = text
    parser.EndElementHandler = end
    try:
        parser.Parse(data, True)
    except expat.ExpatError as error:
        raise InvalidSettings(f"not well-formed XML: {error}") from None
    return places


def _tag(data: bytes, start: int) -> _Tag:
    """The start tag at an offset. The quotes of an attribute may contain `>`."""
    quote, at = 0, start
    while quote or data[at] != ord(">"):
        if quote:
            quote = 0 if data[at] == quote else quote
        elif data[at] in b"\"'":
            quote = data[at]
        at += 1
    return _Tag(start, at + 1, data[at - 1] == ord("/"))

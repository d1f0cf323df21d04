"""Merges mesosctl's `<proxy>` elements into a user's Maven settings.xml, and reads the proxies in such a file.

Only the `<proxy>` elements with mesosctl's ids are replaced, and other proxies are deactivated. The file is edited as
bytes, so all other elements, comments and formatting stay exactly as they are. Format:
https://maven.apache.org/ref/current/maven-settings/settings.html
"""

import codecs
import re
from collections.abc import Collection
from dataclasses import dataclass, field
from xml.etree import ElementTree
from xml.parsers import expat

from mesosctl.errors import MesosctlError
from mesosctl.support.frozen import frozen

OUR_PROXY_IDS = ("mesosctl-http", "mesosctl-https")
EMPTY_SETTINGS = '<?xml version="1.0" encoding="UTF-8"?>\n<settings>\n</settings>\n'
_DECLARED_ENCODING = re.compile(r"""\A(<\?xml[^>]*encoding\s*=\s*["'])([\w.-]+)""")
_DEACTIVATION = re.compile(r"(<active>false</active>)?<!-- disabled by mesosctl(?:, was (<active.*?))? -->", re.DOTALL)
"""Matches what `deactivate_others` writes. The first group is missing if somebody has activated the proxy again."""
_PROXY_PATH = ["settings", "proxies", "proxy"]
_ADDED_PROXIES = "\n  <proxies>\n  </proxies>"


class InvalidSettings(MesosctlError):
    """Raised for a settings.xml that is not a well-formed `<settings>` document."""


@frozen()
class _Tag:
    """The position of a start tag in the file.

    `start` is the offset of the tag's first byte, and `end` is the offset just after its last byte. `empty` is true for
    a self-closing tag such as `<proxies/>`.
    """

    start: int
    end: int
    empty: bool


@dataclass(slots=True)
class _Proxy:
    """A `<proxy>` element."""

    active_span: tuple[int, int]
    """The offsets of its `<active>` element, or of the place for one."""
    fields: dict[str, str] = field(default_factory=dict)


@dataclass(slots=True)
class _Positions:
    """Where `<settings>`, the first `<proxies>` and mesosctl's own `<proxy>` elements are in a file."""

    root: _Tag | None = None
    proxies: _Tag | None = None
    ours: list[tuple[int, int]] = field(default_factory=list)
    """The start and end offsets of mesosctl's `<proxy>` elements, including the white space before each."""
    others: list[_Proxy] = field(default_factory=list)


def merge(existing: str, proxies: str) -> str:
    """Return the settings.xml `existing` with `proxies` in place of mesosctl's earlier `<proxy>` elements.

    `existing` is "" if there is no file. `proxies` is the text of the new elements, indented by four spaces and without
    a final newline. Raise InvalidSettings if `existing` is not a well-formed `<settings>` document.

    A file that is not valid UTF-8 is converted to it, which means the same to Maven.
    """
    data = _encode(existing)
    positions = _locate_elements(data)
    text = f"\n{proxies}".encode()
    # Each edit is (start, end, replacement). If the file has `<proxies>`, delete our old elements and insert the new
    # elements there. Otherwise insert a whole `<proxies>` element.
    if positions.proxies:
        edits = [(start, end, b"") for start, end in positions.ours]
        edits.append(_insert_after_start_tag(data, positions.proxies, text, b"\n  </proxies>"))
    elif positions.root:
        block = b"\n  <proxies>" + text + b"\n  </proxies>"
        edits = [_insert_after_start_tag(data, positions.root, block, b"\n</settings>")]
    else:
        raise InvalidSettings("the document element is not <settings>")

    return _apply_edits(data, edits)


def deactivate_others(settings: str, protocols: Collection[str]) -> str:
    """Return the settings with the site's proxies for these protocols deactivated.

    It is not enough that mesosctl's proxy comes first: for a host in its `nonProxyHosts`, Maven uses the next proxy.
    """
    data = _reactivate(settings).encode()
    edits = []
    for proxy in _locate_elements(data).others:
        is_active = proxy.fields.get("active", "").strip().lower() != "false"
        if is_active and proxy.fields.get("protocol", "http").strip().lower() in protocols:
            start, end = proxy.active_span
            former = re.sub(rb"(?s)<!--.*?-->", b"", data[start:end])  # comments cannot be nested
            note = b", was " + former if former else b""
            edits.append((start, end, b"<active>false</active><!-- disabled by mesosctl" + note + b" -->"))
    return _apply_edits(data, edits)


def unmerge(existing: str) -> str:
    """Return a settings.xml without the changes of `merge` and `deactivate_others`. Raise InvalidSettings if broken."""
    data = _encode(existing)
    without_ours = _apply_edits(data, [(start, end, b"") for start, end in _locate_elements(data).ours])
    return _reactivate(without_ours.replace(_ADDED_PROXIES, "", 1))


def is_unedited(remainder: str, original: str) -> bool:
    """Return whether a result of `unmerge` is the original file, except for what a merge converts or expands."""
    try:
        return remainder == unmerge(merge(original, f"<proxy><id>{OUR_PROXY_IDS[0]}</id></proxy>"))
    except InvalidSettings:
        return False


def _reactivate(settings: str) -> str:
    return _DEACTIVATION.sub(lambda match: (match[2] or "") if match[1] else "", settings)


def _encode(existing: str) -> bytes:
    try:
        return (existing if existing.strip() else EMPTY_SETTINGS).encode()
    except UnicodeEncodeError:
        return _convert_to_utf8(existing.encode(errors="surrogateescape"))


def _apply_edits(data: bytes, edits: list[tuple[int, int, bytes]]) -> str:
    # Apply the edits from the end of the file, so that no edit shifts the offsets of another.
    for start, end, replacement in sorted(edits, reverse=True):
        data = data[:start] + replacement + data[end:]
    return data.decode()


def active_proxies(settings: str) -> dict[str, list[dict[str, str]]]:
    """Return the fields of each active proxy, grouped by protocol. Maven uses the first proxy of each protocol.

    Raise ElementTree.ParseError if the XML is malformed.
    """
    proxies: dict[str, list[dict[str, str]]] = {}
    for element in ElementTree.fromstring(settings).iterfind("{*}proxies/{*}proxy"):
        fields = {child.tag.rpartition("}")[2]: (child.text or "").strip() for child in element}
        if fields.get("active", "true") == "true":
            proxies.setdefault(fields.get("protocol", "http"), []).append(fields)
    return proxies


def _convert_to_utf8(data: bytes) -> bytes:
    """Return an XML document in UTF-8. Raise InvalidSettings if it is not in the encoding that it declares."""
    declared = _DECLARED_ENCODING.match(data.decode("latin-1"))
    encoding = declared[2] if declared else "UTF-8"
    if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        encoding = "UTF-16"

    try:
        return _DECLARED_ENCODING.sub(r"\1UTF-8", data.decode(encoding)).encode()
    except LookupError, UnicodeError:
        raise InvalidSettings(f"the file is not {encoding}") from None


def _insert_after_start_tag(data: bytes, tag: _Tag, text: bytes, end_tag: bytes) -> tuple[int, int, bytes]:
    """Return the edit (start, end, replacement) that inserts `text` right after a start tag.

    A self-closing tag such as `<proxies/>` is replaced with a start tag, `text` and `end_tag`.
    """
    if not tag.empty:
        return tag.end, tag.end, text
    opened = data[tag.start : tag.end - 2].rstrip() + b">"
    return tag.start, tag.end, opened + text + end_tag


def _locate_elements(data: bytes) -> _Positions:
    """Parse a settings.xml, and return the byte offsets that `merge` needs.

    Raise InvalidSettings if the file is malformed.
    """
    positions = _Positions()
    open_elements: list[str] = []
    start_offsets: list[int] = []
    proxies: list[_Proxy] = []
    # `merge` has encoded the text as UTF-8, so the parser must ignore any other encoding in the XML declaration.
    parser = expat.ParserCreate("utf-8")

    def on_start_tag(name: str, attributes: dict[str, str]) -> None:
        offset = parser.CurrentByteIndex
        open_elements.append(name)
        start_offsets.append(offset)
        if open_elements == ["settings"]:
            positions.root = _scan_start_tag(data, offset)
        elif open_elements == ["settings", "proxies"] and positions.proxies is None:
            positions.proxies = _scan_start_tag(data, offset)
        elif open_elements == _PROXY_PATH:
            tag = _scan_start_tag(data, offset)
            proxies.append(_Proxy(active_span=(tag.end, tag.end)))

    def on_text(characters: str) -> None:
        if open_elements[:-1] == _PROXY_PATH:
            fields, name = proxies[-1].fields, open_elements[-1]
            fields[name] = fields.get(name, "") + characters

    def find_end(start: int) -> int:
        tag = _scan_start_tag(data, start)
        return tag.end if tag.empty else data.index(b">", parser.CurrentByteIndex) + 1

    def on_end_tag(name: str) -> None:
        start = start_offsets.pop()
        if open_elements == [*_PROXY_PATH, "active"]:
            proxies[-1].active_span = (start, find_end(start))
        elif open_elements == _PROXY_PATH and proxies[-1].fields.get("id", "").strip() in OUR_PROXY_IDS:
            positions.ours.append((len(data[:start].rstrip()), find_end(start)))
        elif open_elements == _PROXY_PATH and proxies[-1].fields:
            positions.others.append(proxies[-1])
        open_elements.pop()

    parser.StartElementHandler = on_start_tag
    parser.CharacterDataHandler = on_text
    parser.EndElementHandler = on_end_tag
    try:
        parser.Parse(data, True)
    except expat.ExpatError as error:
        raise InvalidSettings(f"not well-formed XML: {error}") from None
    return positions


def _scan_start_tag(data: bytes, start: int) -> _Tag:
    """Return the start tag that begins at the offset `start`. A `>` inside a quoted attribute does not end it."""
    # The quote character that has opened the current attribute value, or 0 outside an attribute value.
    quote = 0
    offset = start
    while quote or data[offset] != ord(">"):
        if quote:
            quote = 0 if data[offset] == quote else quote
        elif data[offset] in b"\"'":
            quote = data[offset]
        offset += 1
    return _Tag(start=start, end=offset + 1, empty=data[offset - 1] == ord("/"))

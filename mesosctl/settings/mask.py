"""Hides the values of secrets in everything that leaves the engine: diffs, messages, the audit log."""

from __future__ import annotations

import base64
import functools
import html
import json
import re
import shlex
import threading
from typing import Protocol
from urllib.parse import quote

from mesosctl.settings.references import HasSecrets, masks
from mesosctl.support.substrings import Substrings

HIDDEN = "********"

VALUE = r"""(?:'[^'\n]*'|"(?:\\.|[^"\\\n])*"|\\.|['"][^\n]*|[^\s;'"\\])+"""
"""A value as configuration files, JSON and shells write it. Quotes that are not closed reach to the end of the line."""
NAMES = r"(?:password|passwd|passphrase|secret)"
PLACES = re.compile(
    # A password in an address may hold `@` and `/`; a port is none.
    r"(?P<url>[a-z+]://[^/\s:@'\"<>]*:(?!\d+(?:[/,\s'\"<>]|$)))[^\s'\"<>]{1,512}(?=@)"
    rf"|(?P<line>^[-+ ]?[ \t]*[\w.]*{NAMES}[ \t]*[=:][ \t]*)[^\s\"'][^\n]*"
    rf"|(?P<key>{NAMES}\\*[\"']?[ \t]*[=:][ \t]*){VALUE}"
    rf"|(?P<flag>(?<![\w-])--[\w-]{{0,64}}{NAMES}[ \t]+){VALUE}"
    r"|(?P<credentials>http_credentials[ \t=]+)(?!['\"]?(?:file:)?/)[^\s;]+"
    r"|(?P<element><(?:password|passphrase)>)(?:<!\[CDATA\[[^\]]*\]\]>|[^<])+"
    r"|(?P<docker>\"(?:auth|identitytoken)\\?\"[ \t]*:[ \t]*\\?\")[^\"\\]+"
    r"|(?P<header>\bAuthorization:[ \t]*\w+[ \t]+)[^\s'\"]+",
    re.IGNORECASE | re.MULTILINE,
)
"""Places of secrets that the inventory does not contain, such as a file's former content or an old password."""

MARKER = re.compile(r"-{4,5} ?(BEGIN|END) ([A-Z0-9 ]+?) ?-{4,5}")
"""The first and the last line of a PEM block, also of PGP and SSH2, and what it holds."""
PRIVATE = "PRIVATE KEY"
BODY = re.compile(
    r"[-+ \t>]*(?:[A-Za-z0-9+/]{24,}={0,2}|[A-Za-z0-9+/]*={1,2}|=[A-Za-z0-9+/]{4}"
    r"|(?:Proc-Type|DEK-Info|Version|Comment|Subject|Hash|Charset): .*)?\s*"
)
"""A line of a key's body."""
TAIL = re.compile(r"[-+ \t>]*[A-Za-z0-9+/=]*\s*")
"""The same right before the last line, where it may be short."""
LONE = re.compile(r"[-+ ](?![0-9a-fA-F]+$)[A-Za-z0-9+/]{40,}={0,2}")
"""A line of a diff that may come from the middle of a key; the next one may be its last and short."""
PATIENCE = 3
"""After this many lines of other text, an unfinished key counts as cut off."""


def hide_keys(text: str) -> str:
    """The text without the content of private keys.

    A block may be cut off at either end, have the signs of a diff before its lines, or be a single line with `\n` in
    it.
    """
    if PRIVATE not in text and "@@" not in text:
        return text
    keys = _Keys(diff=re.search(r"^@@ ", text, re.MULTILINE) is not None)
    shown: list[str] = []
    for line in text.split("\n"):
        hidden, unbegun = keys.line(line)
        if unbegun:
            _hide_above(shown)
        shown.append(hidden)
    return "\n".join(line for line, next_ in zip(shown, [*shown[1:], ""], strict=True) if not _repeats(line, next_))


def _hide_above(lines: list[str]) -> None:
    """Hide the lines at the end of a text that belong to a key which began before it."""
    passed: set[str] = set()
    for index in range(len(lines) - 1, -1, -1):
        sign = lines[index][:1]
        # The last line of a key is often short. A diff has two of them, one for each sign.
        last = not passed or (sign in ("-", "+") and sign not in passed)
        if not (TAIL if last else BODY).fullmatch(lines[index]):
            break
        passed.add(sign)
        lines[index] = _hidden(lines[index])


def _hidden(line: str) -> str:
    """A hidden line of a key. The sign of the diff stays."""
    if not line.strip("-+ \t\r"):
        return line
    sign = line[0] if line[0] in "-+ " else ""
    return f"{sign}{HIDDEN}"


def _repeats(line: str, following: str) -> bool:
    return line == following and line.endswith(HIDDEN) and len(line) <= len(HIDDEN) + 1


class _Keys:
    """Follows blocks of keys from line to line."""

    def __init__(self, *, diff: bool = False) -> None:
        self._diff = diff
        self._inside = ""
        """The kind of block that the next line is in, "" outside of blocks."""
        self._signed = diff
        """Whether the block's lines have the signs of a diff. If not, a `+` at the start of one is part of the key."""
        self._others = 0
        self._lone = False

    def line(self, line: str) -> tuple[str, bool]:
        """The line as it may be shown, and whether it ends a private key that has not begun."""
        markers = list(MARKER.finditer(line))
        if not markers:
            return self._between(line), False
        unbegun, shown, at = False, "", 0
        for marker in markers:
            # a key that is a single line of JSON has its body between the markers, or what is left of it
            shown += self._within(line[at : marker.start()], ends=marker[1] == "END" and PRIVATE in marker[2])
            shown += marker[0]
            at = marker.end()
            if marker[1] == "END" and not self._inside:
                unbegun = PRIVATE in marker[2] and not line[: marker.start()].strip("-+ \t>")
            self._inside = marker[2] if marker[1] == "BEGIN" else ""
        self._signed = self._diff or markers[0].start() > 0
        self._others, self._lone = 0, False
        return shown + self._within(line[at:], ends=False), unbegun

    def _within(self, part: str, *, ends: bool) -> str:
        if PRIVATE in self._inside and part.strip("-+ \t\r"):
            return HIDDEN
        return re.sub(r"(?:[A-Za-z0-9+/=]|\\[nr]){16,}$", HIDDEN, part) if ends else part

    def _between(self, line: str) -> str:
        if PRIVATE in self._inside:
            if BODY.fullmatch(line):
                self._others = 0
                return _hidden(line if self._signed else line.lstrip("+"))
            self._others += 1
            if self._others >= PATIENCE:
                self._inside = ""
        elif self._diff and not self._inside:
            self._lone = LONE.fullmatch(line) is not None or (self._lone and TAIL.fullmatch(line) is not None)
            return _hidden(line) if self._lone else line
        return line


class _HasUsername(Protocol):
    @property
    def username(self) -> str | None: ...


class MaskedCluster(HasSecrets, Protocol):
    """What `Mask` needs of a cluster: its secrets, and the user name that is written next to the proxy's password."""

    @property
    def proxy(self) -> _HasUsername: ...


class Mask:
    """Replaces each secret of a cluster, in every spelling that a rendered file may have, and the values in places
    where files usually have secrets: a diff also shows former content.

    Output that comes line by line, from one thread per host, is followed from call to call, because only the first line
    of a private key says what it is.
    """

    def __init__(self, cluster: MaskedCluster) -> None:
        spellings = {spelling for value in masks(cluster) if value for spelling in _spellings(cluster, value)}
        self._spellings = Substrings(spellings)
        # socat's file of credentials has nothing but `user:password`
        user = re.escape(cluster.proxy.username or "")
        self._login = re.compile(rf"(?m)^([-+ ]?{user}:).+$") if user else None
        self._thread = threading.local()
        # Some diffs grow with the number of hosts, and most hosts report the same texts.
        self._without_values = functools.lru_cache(maxsize=1024)(self._hide_values)
        self._without_keys = functools.lru_cache(maxsize=256)(hide_keys)
        self._turn = threading.Lock()

    def __call__(self, text: str) -> str:
        with self._turn:  # or each thread would work on the same long text before the first has its result
            return self._without_values(self._without_keys(text) if "\n" in text else self._line(text))

    def _hide_values(self, text: str) -> str:
        # A pattern of all spellings would take long to compile: each host adds keys and passwords.
        if present := self._spellings.found_in(text):  # the longest first: a spelling may contain a shorter one
            text = re.sub("|".join(map(re.escape, present)), HIDDEN, text)
        if self._login:
            text = self._login.sub(rf"\1{HIDDEN}", text)
        return PLACES.sub(lambda match: f"{match[match.lastgroup or 0]}{HIDDEN}", text)

    def _line(self, line: str) -> str:
        keys: _Keys | None = getattr(self._thread, "keys", None)
        if keys is None:
            if PRIVATE not in line:
                return line
            keys = self._thread.keys = _Keys()
        return keys.line(line)[0]


def _spellings(cluster: MaskedCluster, value: str) -> set[str]:
    percent = quote(value, safe="")
    xml = html.escape(value, quote=False)
    user = cluster.proxy.username or ""
    backslashed = re.sub(r'(["\\$`])', r"\\\1", value)
    spellings = {
        value,
        percent,
        percent.replace("%", "%%"),
        value.replace("%", "%%"),
        xml,
        xml.replace('"', "&quot;").replace("'", "&apos;"),
        xml.replace('"', "&#34;").replace("'", "&#39;"),
        json.dumps(value)[1:-1],
        json.dumps(value, ensure_ascii=False)[1:-1],
        shlex.quote(value),
        backslashed,
        backslashed.replace("%", "%%"),
        base64.b64encode(f"{user}:{value}".encode()).decode(),
    }
    return {text for text in spellings if text}

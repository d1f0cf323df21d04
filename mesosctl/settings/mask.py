"""Replaces secrets by asterisks in text that mesosctl prints or logs, such as diffs, messages and the audit log.

`Mask` is the entry point. It hides three things. The first is the cluster's known secrets, in every encoding that a
file may use. The second is anything that looks like a password by its context (`SECRET_IN_CONTEXT`). The third is the
bodies of private keys (`hide_keys`).

Much of the text is unified diffs. Each line of a diff begins with a *sign*: `+`, `-` or a space.
"""

import base64
import functools
import html
import json
import re
import shlex
import threading
from typing import Protocol
from urllib.parse import quote

from mesosctl.settings.references import HasSecrets, list_secret_texts
from mesosctl.support.substrings import Substrings

HIDDEN = "********"

VALUE = r"""(?:'[^'\n]*'|"(?:\\.|[^"\\\n])*"|\\.|['"][^\n]*|[^\s;'"\\])+"""
"""Matches a value in a configuration file, JSON or a shell. An unclosed quote extends to the end of the line."""
SECRET_WORDS = r"(?:password|passwd|passphrase|secret)"
SECRET_IN_CONTEXT = re.compile(
    # A password in a URL may contain `@` and `/`. A port number after the colon is not a password.
    r"(?P<url>[a-z+]://[^/\s:@'\"<>]*:(?!\d+(?:[/,\s'\"<>]|$)))[^\s'\"<>]{1,512}(?=@)"
    rf"|(?P<line>^[-+ ]?[ \t]*[\w.]*{SECRET_WORDS}[ \t]*[=:][ \t]*)[^\s\"'][^\n]*"
    rf"|(?P<key>{SECRET_WORDS}\\*[\"']?[ \t]*[=:][ \t]*){VALUE}"
    rf"|(?P<flag>(?<![\w-])--[\w-]{{0,64}}{SECRET_WORDS}[ \t]+){VALUE}"
    r"|(?P<credentials>http_credentials[ \t=]+)(?!['\"]?(?:file:)?/)[^\s;]+"
    r"|(?P<element><(?:password|passphrase)>)(?:<!\[CDATA\[[^\]]*\]\]>|[^<])+"
    r"|(?P<docker>\"(?:auth|identitytoken)\\?\"[ \t]*:[ \t]*\\?\")[^\"\\]+"
    r"|(?P<header>\bAuthorization:[ \t]*\w+[ \t]+)(?!\$\()[^\s'\"]+",
    re.IGNORECASE | re.MULTILINE,
)
"""Matches a secret by the text around it, such as `password=`.

This also finds secrets that the inventory does not know, such as an old password. In each alternative of the pattern,
the named group matches the text before the secret. That text stays visible.
"""

MARKER = re.compile(r"-{4,5} ?(BEGIN|END) ([A-Z0-9 ]+?) ?-{4,5}")
"""Matches the BEGIN or END line of a PEM, PGP or SSH2 block. Group 2 is the block's type, such as "PRIVATE KEY"."""
PRIVATE_KEY = "PRIVATE KEY"
KEY_BODY_LINE = re.compile(
    r"[-+ \t>]*(?:[A-Za-z0-9+/]{24,}={0,2}|[A-Za-z0-9+/]*={1,2}|=[A-Za-z0-9+/]{4}"
    r"|(?:Proc-Type|DEK-Info|Version|Comment|Subject|Hash|Charset): .*)?\s*"
)
"""Matches a line in the body of a key: base64, a header or an empty line."""
LAST_KEY_BODY_LINE = re.compile(r"[-+ \t>]*[A-Za-z0-9+/=]*\s*")
"""Matches the last line of a key's body, which may be shorter than `KEY_BODY_LINE` allows."""
SHORT_BASE64_LINE = re.compile(r"[-+ \t>]*(?:[A-Za-z0-9+/]{2}){2,11}\s*")
"""Matches a key's short last line that has no `=` at its end. It also matches any word with an even length."""
KEY_PART_IN_LINE = re.compile(r"[A-Za-z0-9+/]{40,}={0,2}|(?<=DEK-Info: )\S+")
"""Matches a full line of a key's body, or the value of an encrypted key's header, within a longer line."""
BASE64_AT_END = re.compile(r"(?<![A-Za-z0-9+/])[A-Za-z0-9+/]+={0,2}(?=\r?$)")
"""Matches a key's last line after a prefix, or the last word of any other line."""
UNMARKED_KEY_LINE = re.compile(r"[-+ ](?![0-9a-fA-F]+$)[A-Za-z0-9+/]{40,}={0,2}")
"""Matches a long base64 line in a diff. The line may belong to a key whose BEGIN and END lines are not shown."""
MAX_NON_KEY_LINES = 3
"""If a key has no END line, it counts as ended after this many consecutive lines that do not look like a key's body."""


def hide_keys(text: str) -> str:
    """Return the text with the bodies of private keys hidden.

    A key is also recognised if it is cut off at either end, if it is part of a diff, or if it is a single line with
    escaped newlines. Consecutive hidden lines are collapsed into one.
    """
    # A hunk of a diff (`@@`) may show the middle of a key without the words "PRIVATE KEY".
    if PRIVATE_KEY not in text and "@@" not in text:
        return text

    tracker = _KeyTracker(diff=re.search(r"^@@ ", text, re.MULTILINE) is not None)
    shown: list[str] = []
    for line in text.split("\n"):
        masked_line, lacks_begin = tracker.mask_line(line)
        if lacks_begin:
            _hide_trailing_key_lines(shown)
        shown.append(masked_line)

    next_lines = [*shown[1:], ""]
    return "\n".join(
        line for line, next_line in zip(shown, next_lines, strict=True) if not _is_repeated_hidden_line(line, next_line)
    )


def _hide_trailing_key_lines(lines: list[str]) -> None:
    """Hide the lines at the end of `lines` that look like the body of a key. The list is changed in place.

    This is called when a key's END line is found without a BEGIN line. The key's body is then already in `lines`.
    """
    seen_signs: set[str] = set()
    for index in range(len(lines) - 1, -1, -1):
        sign = lines[index][:1]
        # The last line of a key's body is often short. A diff has two last lines, one for the removed key and one for
        # the added key. So when walking backwards, the first `-` line and the first `+` line may both be short.
        may_be_short = not seen_signs or (sign in ("-", "+") and sign not in seen_signs)
        pattern = LAST_KEY_BODY_LINE if may_be_short else KEY_BODY_LINE
        if not pattern.fullmatch(lines[index]):
            break
        seen_signs.add(sign)
        lines[index] = _hide_line(lines[index])


def _hide_line(line: str) -> str:
    """Return asterisks in place of a line of a key, but keep a diff's sign. An empty line is returned unchanged."""
    if not line.strip("-+ \t\r"):
        return line
    sign = line[0] if line[0] in "-+ " else ""
    return f"{sign}{HIDDEN}"


def _is_repeated_hidden_line(line: str, following: str) -> bool:
    """Whether a line is only asterisks, apart from one character for a diff's sign, and the next line is the same."""
    return line == following and line.endswith(HIDDEN) and len(line) <= len(HIDDEN) + 1


class _KeyTracker:
    """Hides private keys one line at a time, and remembers whether the next line is inside a key.

    `diff` says that the text is a unified diff.
    """

    def __init__(self, *, diff: bool = False) -> None:
        self._diff = diff
        self._block_type = ""
        """The type of the PEM block that the next line is in, or "" outside of blocks."""
        self._has_diff_signs = diff
        """Whether the block's lines begin with a diff's sign. If not, a leading `+` is part of the key."""
        self._non_key_lines = 0
        """How many consecutive lines inside a key did not look like a key's body."""
        self._has_plain_body = False
        """Whether the current key has had a line that contains only a part of its body."""
        self._has_prefixed_body = False
        """Whether the current key has had a line with other text around a part of its body."""
        self._is_in_unmarked_key = False
        """Whether the previous line of a diff looked like part of a key, although no BEGIN line came before it."""

    def mask_line(self, line: str) -> tuple[str, bool]:
        """Return a pair: the line with any private key hidden, and a boolean that callers name `lacks_begin`.

        `lacks_begin` is true if this is a key's END line, but no BEGIN line was seen. In that case the key's body has
        passed unhidden in the earlier lines, so the caller should hide those lines if it still can.
        """
        markers = list(MARKER.finditer(line))
        if not markers:
            return self._mask_line_without_marker(line), False

        lacks_begin = False
        shown = ""
        position = 0
        for marker in markers:
            is_end, block_type = marker[1] == "END", marker[2]
            ends_key = is_end and PRIVATE_KEY in block_type

            # A key on a single line, as in JSON, has its body between the BEGIN and END markers. If the key is cut off,
            # one of the markers is missing.
            shown += self._mask_part(line[position : marker.start()], precedes_key_end=ends_key)
            shown += marker[0]
            position = marker.end()

            if is_end and not self._block_type:
                # This END marker has no BEGIN marker. If it stands alone on its line (apart from a diff's sign and
                # indentation), the key's body is in the earlier lines.
                lacks_begin = ends_key and not line[: marker.start()].strip("-+ \t>")
            self._block_type = "" if is_end else block_type

        # If any text precedes the first marker, assume that it is a diff's sign.
        self._has_diff_signs = self._diff or markers[0].start() > 0
        self._non_key_lines, self._is_in_unmarked_key = 0, False
        self._has_plain_body = self._has_prefixed_body = False
        return shown + self._mask_part(line[position:], precedes_key_end=False), lacks_begin

    def _mask_part(self, part: str, *, precedes_key_end: bool) -> str:
        """Mask a part of a line: the text before, between or after the BEGIN and END markers.

        `precedes_key_end` means that a private key's END marker follows the part. Base64 text at the end of the part is
        then hidden, even if no BEGIN marker was seen.
        """
        if PRIVATE_KEY in self._block_type and part.strip("-+ \t\r"):
            return HIDDEN
        return re.sub(r"(?:[A-Za-z0-9+/=]|\\[nr]){16,}$", HIDDEN, part) if precedes_key_end else part

    def _mask_line_without_marker(self, line: str) -> str:
        """Mask a line that has no BEGIN or END marker, if it seems to belong to a private key."""
        if PRIVATE_KEY in self._block_type:
            return self._mask_line_inside_key(line)
        if self._diff and not self._block_type:
            # A diff may show only the middle of a key. Treat a long base64 line as the start of such a key, and shorter
            # base64 lines as its continuation.
            if UNMARKED_KEY_LINE.fullmatch(line):
                self._is_in_unmarked_key = True
            elif self._is_in_unmarked_key:
                self._is_in_unmarked_key = LAST_KEY_BODY_LINE.fullmatch(line) is not None
            return _hide_line(line) if self._is_in_unmarked_key else line
        return line

    def _mask_line_inside_key(self, line: str) -> str:
        """Mask a line that follows a private key's BEGIN line."""
        hidden_line = _hide_line(line if self._has_diff_signs else line.lstrip("+"))
        if KEY_BODY_LINE.fullmatch(line):
            self._non_key_lines, self._has_plain_body = 0, True
            return hidden_line
        if KEY_PART_IN_LINE.search(line):
            # Programs such as grep, `cat -n` and journalctl put a prefix before each line.
            self._non_key_lines, self._has_prefixed_body = 0, True
            return KEY_PART_IN_LINE.sub(HIDDEN, line)

        self._non_key_lines += 1
        if self._non_key_lines >= MAX_NON_KEY_LINES:
            self._block_type = ""

        # A key's short last line looks like an ordinary word, so hide such a word too. It still counts as a non-key
        # line, because otherwise a key without an END line could hide a whole list of words.
        if self._has_prefixed_body:
            return BASE64_AT_END.sub(HIDDEN, line)
        return hidden_line if self._has_plain_body and SHORT_BASE64_LINE.fullmatch(line) else line


class _HasUsername(Protocol):
    @property
    def username(self) -> str | None: ...


class MaskedCluster(HasSecrets, Protocol):
    """What `Mask` needs to know about a cluster: its secrets, and the user name for its HTTP proxy."""

    @property
    def proxy(self) -> _HasUsername: ...


class Mask:
    """A callable that returns a text with the secrets of a cluster hidden.

    It hides each known secret, in every encoding that a generated file may use. It also hides any value that follows a
    word such as `password=`. That is needed because a diff also shows a file's former secrets, which are not known.

    A host's output arrives one line at a time, in that host's own thread. Only the BEGIN line shows that a private key
    follows. So each thread remembers between calls whether its output is inside a key.
    """

    def __init__(self, cluster: MaskedCluster) -> None:
        self._cluster = cluster
        self._spellings: Substrings | None = None

        # The proxy's credentials are also written to a file for socat, as a bare `user:password`. In that file, only
        # the user name shows that a password follows.
        user = re.escape(cluster.proxy.username or "")
        self._user_and_password = re.compile(rf"(?m)^([-+ ]?{user}:).+$") if user else None

        self._thread_state = threading.local()
        # Cache the results, because some diffs grow with the number of hosts, and most hosts report the same texts.
        self._hide_values_cached = functools.lru_cache(maxsize=1024)(self._hide_values)
        self._hide_keys_cached = functools.lru_cache(maxsize=256)(hide_keys)
        self._lock = threading.Lock()

    def __call__(self, text: str) -> str:
        # Without the lock, every thread would mask the same long text before the first result is cached.
        with self._lock:
            text = self._hide_keys_cached(text) if "\n" in text else self._hide_key_in_line(text)
            return self._hide_values_cached(text)

    def _hide_values(self, text: str) -> str:
        """Hide the known secrets in a text, and everything that its context shows to be a secret."""
        # Many masks are never called, such as that of a run that only gathers facts. They need no index.
        if self._spellings is None:
            self._spellings = _index_spellings(self._cluster)

        # Build the pattern only from the spellings that occur in the text. A pattern with all spellings would be slow
        # to compile, because each host adds keys and passwords. `find_in` returns the longest spellings first. That
        # order matters, because one spelling may contain a shorter spelling.
        if present := self._spellings.find_in(text):
            text = re.sub("|".join(map(re.escape, present)), HIDDEN, text)
        if self._user_and_password:
            text = self._user_and_password.sub(rf"\1{HIDDEN}", text)
        # Keep the text before the secret. It is in the only named group that has matched.
        return SECRET_IN_CONTEXT.sub(lambda match: f"{match[match.lastgroup or 0]}{HIDDEN}", text)

    def _hide_key_in_line(self, line: str) -> str:
        """Hide a single line if it belongs to a private key, judging by the earlier lines of the same thread."""
        tracker: _KeyTracker | None = getattr(self._thread_state, "keys", None)
        if tracker is None:
            if PRIVATE_KEY not in line:
                return line
            tracker = self._thread_state.keys = _KeyTracker()
        masked_line, _lacks_begin = tracker.mask_line(line)
        return masked_line


def _index_spellings(cluster: MaskedCluster) -> Substrings:
    """Return an index of all spellings of the cluster's secrets."""
    secrets = {value for value in list_secret_texts(cluster) if value}
    return Substrings({spelling for value in secrets for spelling in _list_spellings(cluster, value)})


def _list_spellings(cluster: MaskedCluster, value: str) -> set[str]:
    """Return the spellings that a secret may have in a file: plain, and escaped for URLs, XML, JSON or a shell.

    The result includes spellings with `%` doubled, as in systemd units. It also includes the base64 of
    `PROXY_USER:secret`, as HTTP Basic authentication sends it.
    """
    url_encoded = quote(value, safe="")
    xml = html.escape(value, quote=False)
    user = cluster.proxy.username or ""
    backslashed = re.sub(r'(["\\$`])', r"\\\1", value)

    spellings = {
        value,
        url_encoded,
        url_encoded.replace("%", "%%"),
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

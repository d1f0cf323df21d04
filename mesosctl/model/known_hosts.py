"""Reads SSH host keys from a file in OpenSSH's known_hosts format (see sshd(8), SSH_KNOWN_HOSTS FILE FORMAT).

A line is `[marker] names type key [comment]`. The marker is `@revoked` or `@cert-authority`. `names` is either a
comma-separated list of names and patterns (with `*`, `?` and `!`), or a hashed name `|1|salt|hash`. A host whose port
is not 22 is written `[name]:port`.
"""

import threading
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path
lazy import hmac
lazy from base64 import b64decode
lazy from fnmatch import fnmatchcase

from mesosctl.support import user_files
from mesosctl.support.frozen import frozen

SYSTEM_ROUTE_COMMENT = "trusted-with-system-ssh-config"
"""The comment of a key in the cluster's known_hosts whose host is reached as the system's ssh_config says."""


@frozen()
class HostKeyEntry:
    """The key in one line of known_hosts."""

    key: str
    """The key's type and its base64 text, separated by a space."""
    line: int
    revoked: bool
    comment: str = ""


class _EntryIndex:
    """Finds entries by a name of the form `name` or `[name]:port`. Once it is filled, all threads may share it."""

    def __init__(self) -> None:
        self._by_name: dict[str, list[HostKeyEntry]] = {}
        self._patterns: list[tuple[list[str], HostKeyEntry]] = []
        self._hashed: list[tuple[bytes, bytes, HostKeyEntry]] = []
        """The salt, the hash and the entry of each line whose name is not known yet."""
        self._hashed_names: set[str] = set()
        """The names that have been compared with `_hashed`."""
        self._lock = threading.Lock()

    def add(self, names_field: str, entry: HostKeyEntry) -> None:
        names = names_field.lower()
        if names.startswith("|1|"):
            with suppress(ValueError):
                salt, digest = (b64decode(part) for part in names_field.removeprefix("|1|").split("|"))
                self._hashed.append((salt, digest, entry))
        elif any(character in names for character in "*?!"):
            self._patterns.append((names.split(","), entry))
        else:
            for name in names.split(","):
                self._by_name.setdefault(name, []).append(entry)

    def find(self, name: str) -> list[HostKeyEntry]:
        self._reveal_hashed_entries(name)
        matching = [entry for patterns, entry in self._patterns if matches_patterns(name, patterns)]
        return [*self._by_name.get(name, ()), *matching]

    def _reveal_hashed_entries(self, name: str) -> None:
        """Move the hashed entries of a name to `_by_name`.

        Each line has its own salt, so the name must be hashed once for each line. A line stands for only one name.
        """
        with self._lock:
            if not self._hashed or name in self._hashed_names:
                return
            self._hashed_names.add(name)

            encoded, others = name.encode(), []
            for line in self._hashed:
                salt, digest, entry = line
                if hmac.digest(salt, encoded, "sha1") == digest:
                    self._by_name.setdefault(name, []).append(entry)
                else:
                    others.append(line)
            self._hashed = others


class KnownHosts:
    """The host keys of one known_hosts file. A missing file has no keys.

    An unreadable file raises OSError, and one that is too large LimitExceeded. With `text`, that text is parsed instead
    of the file, and `path` only says in messages where it came from.
    """

    def __init__(self, path: Path, *, text: str | None = None) -> None:
        self.path = path
        # The kinds of lines are apart, so that a search for one kind hashes no name for the lines of another.
        self._trusted = _EntryIndex()
        self._revocations = _EntryIndex()
        self._authorities = _EntryIndex()
        self._revoked: set[str] = set()

        if text is None:
            try:
                with path.open("rb") as file:
                    data = user_files.read_stream(file, str(path), user_files.KNOWN_HOSTS)
            except FileNotFoundError:
                return
            text = data.decode(errors="replace")
        for number, line in enumerate(text.splitlines(), 1):
            self._add_line(line.split(), number)

    def lookup(self, names: Iterable[str], port: int) -> tuple[str, ...]:
        """Return the distinct keys (`type base64`) of a host that is known by any of these names at this port.

        Keys that are marked `@revoked` are left out.
        """
        keys = {entry.key: None for name in names for entry in self.entries(name, port)}
        return tuple(key for key in keys if key not in self._revoked)

    def entries(self, name: str, port: int) -> list[HostKeyEntry]:
        """Return the entries with host keys for a name or address at a port, including revoked keys."""
        return self.trusted_entries(name, port) + self.revoked_entries(name, port)

    def trusted_entries(self, name: str, port: int) -> list[HostKeyEntry]:
        """Return the entries without a marker for a name or address at a port."""
        return self._trusted.find(format_known_hosts_name(name, port))

    def revoked_entries(self, name: str, port: int) -> list[HostKeyEntry]:
        """Return the entries that are marked `@revoked` for a name or address at a port."""
        return self._revocations.find(format_known_hosts_name(name, port))

    def authorities(self, name: str, port: int) -> list[HostKeyEntry]:
        """Return the entries of the CAs for a name or address.

        As in OpenSSH, an entry without a port applies to every port.
        """
        names = dict.fromkeys([format_known_hosts_name(name, port), name.lower()])
        return [entry for known in names for entry in self._authorities.find(known)]

    @property
    def revoked(self) -> frozenset[str]:
        """The keys that are marked `@revoked`, for any name."""
        return frozenset(self._revoked)

    def _add_line(self, fields: list[str], number: int) -> None:
        """Index the key in one line by the line's names. Comments and malformed lines are skipped.

        `fields` are the words of the line, and `number` is its line number.
        """
        revoked = fields[:1] == ["@revoked"]
        authority = fields[:1] == ["@cert-authority"]
        if revoked or authority:
            fields = fields[1:]
        if len(fields) < 3 or fields[0].startswith(("#", "@")):
            return

        names_field, key_type, key_text = fields[:3]
        entry = HostKeyEntry(f"{key_type} {key_text}", number, revoked, " ".join(fields[3:]))
        if revoked:
            self._revoked.add(entry.key)
            self._revocations.add(names_field, entry)
        elif authority:
            self._authorities.add(names_field, entry)
        else:
            self._trusted.add(names_field, entry)


def format_known_hosts_name(name: str, port: int) -> str:
    """Return a host's name as known_hosts writes it: plain for port 22, and `[name]:port` for other ports."""
    return name.lower() if port == 22 else f"[{name.lower()}]:{port}"


def list_names_in_line(line: str) -> list[str]:
    """Return the host names in a known_hosts line, or none for a comment or a line with a marker such as `@revoked`."""
    fields = line.split()
    return fields[0].split(",") if fields and not line.startswith(("#", "@")) else []


def merge_lines(preferred: Sequence[str], others: Sequence[str]) -> list[str]:
    """Return the `preferred` lines of a known_hosts file, followed by the `others` that are about other hosts."""
    known = {name for line in preferred for name in list_names_in_line(line)}
    added = (line for line in others if line not in preferred and known.isdisjoint(list_names_in_line(line)))
    return [*preferred, *added]


def matches_patterns(name: str, patterns: Sequence[str]) -> bool:
    """Return whether a name matches a list of OpenSSH's patterns, which use `*`, `?`, and `!` to exclude."""

    def match(pattern: str) -> bool:
        if "*" not in pattern and "?" not in pattern:
            return name == pattern
        # Escape `[`, which is an ordinary character in OpenSSH's patterns.
        return fnmatchcase(name, pattern.replace("[", "[[]"))

    if any(match(pattern[1:]) for pattern in patterns if pattern.startswith("!")):
        return False
    return any(match(pattern) for pattern in patterns if not pattern.startswith("!"))

"""Reads SSH host keys from a file in OpenSSH's known_hosts format (see sshd(8), SSH_KNOWN_HOSTS FILE FORMAT).

A line is `[marker] names type key [comment]`. The marker is `@revoked` or `@cert-authority`. `names` is either a
comma-separated list of names and patterns (with `*`, `?` and `!`), or a hashed name `|1|salt|hash`. A host whose port
is not 22 is written `[name]:port`.
"""

from collections.abc import Iterable, Sequence
from pathlib import Path
lazy import hmac
lazy from base64 import b64decode
lazy from fnmatch import fnmatchcase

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
    authority: bool = False
    """Whether this is the key of a CA that signs host certificates, and not a host's own key."""
    comment: str = ""


class KnownHosts:
    """The host keys of one known_hosts file. A missing file has no keys, and an unreadable file raises OSError.

    With `text`, that text is parsed instead of the file, and `path` only says in messages where it came from.
    """

    def __init__(self, path: Path, *, text: str | None = None) -> None:
        self.path = path
        self._plain: dict[str, list[HostKeyEntry]] = {}
        self._hashed: list[tuple[bytes, bytes, HostKeyEntry]] = []
        self._patterns: list[tuple[list[str], HostKeyEntry]] = []
        self._revoked: set[str] = set()
        try:
            text = path.read_text(encoding="utf-8", errors="replace") if text is None else text
        except FileNotFoundError:
            return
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
        return [entry for entry in self._find_entries(format_known_hosts_name(name, port)) if not entry.authority]

    def authorities(self, name: str, port: int) -> list[HostKeyEntry]:
        """Return the entries of the CAs for a name or address.

        As in OpenSSH, an entry without a port applies to every port.
        """
        names = dict.fromkeys([format_known_hosts_name(name, port), name.lower()])
        return [entry for known in names for entry in self._find_entries(known) if entry.authority]

    @property
    def revoked(self) -> frozenset[str]:
        """The keys that are marked `@revoked`, for any name."""
        return frozenset(self._revoked)

    def _find_entries(self, name: str) -> list[HostKeyEntry]:
        """Return all entries whose names, hash or patterns match `name`, which has the form `name` or `[name]:port`."""
        entries = list(self._plain.get(name, ()))
        entries += [entry for salt, digest, entry in self._hashed if _hash_name(salt, name) == digest]
        entries += [entry for patterns, entry in self._patterns if matches_patterns(name, patterns)]
        return entries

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
        entry = HostKeyEntry(f"{key_type} {key_text}", number, revoked, authority, " ".join(fields[3:]))
        if revoked:
            self._revoked.add(entry.key)

        names = names_field.lower()
        if names.startswith("|1|"):
            self._add_hashed_entry(names_field, entry)
        elif any(character in names for character in "*?!"):
            self._patterns.append((names.split(","), entry))
        else:
            for name in names.split(","):
                self._plain.setdefault(name, []).append(entry)

    def _add_hashed_entry(self, field: str, entry: HostKeyEntry) -> None:
        try:
            salt, digest = (b64decode(part) for part in field.removeprefix("|1|").split("|"))
        except ValueError:
            return
        self._hashed.append((salt, digest, entry))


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


def _hash_name(salt: bytes, name: str) -> bytes:
    return hmac.digest(salt, name.encode(), "sha1")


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

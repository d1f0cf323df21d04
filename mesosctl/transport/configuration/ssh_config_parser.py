"""Parses the files of an OpenSSH client configuration (see ssh_config(5)), and finds the lines for a server.

`ssh_config.py` uses the result in two ways. On a machine without `ssh`, the lines are all that mesosctl knows. With
`ssh`, they show whether it is worth starting `ssh -G` for a server, and which of the values that it prints are only its
own defaults.

The parser can evaluate `Host` blocks and simple `Match` blocks. Other lines need more than comparing names, such as
`CanonicalizeHostname`, `Match exec` and `Match final`. Only OpenSSH itself can evaluate those.
"""

import functools
import glob
import os
import pwd
import re
import socket
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from mesosctl.model.known_hosts import matches_patterns
from mesosctl.support import user_files
from mesosctl.support.frozen import frozen

MAX_INCLUDE_DEPTH = 16
"""The depth at which OpenSSH gives up on files that include each other."""

LIST_KEYWORDS = frozenset({"identityfile", "certificatefile"})
"""The settings that are lists. Each line that applies adds a value."""
KNOWN_HOSTS_KEYWORDS = ("userknownhostsfile", "globalknownhostsfile")
"""Settings that list several files on one line."""
COMMAND_KEYWORDS = ("proxycommand", "knownhostscommand")
"""Settings whose value is the whole rest of the line."""
SINGLE_KEYWORDS = frozenset(
    {
        *("hostname", "user", "port", "hostkeyalias", "proxyjump", "proxyusefdpass"),
        *("identityagent", "pkcs11provider", "controlpath"),
        *KNOWN_HOSTS_KEYWORDS,
        *COMMAND_KEYWORDS,
    }
)
"""The settings that mesosctl uses and that are not lists. The first line that applies sets the value."""
SUPPORTED_MATCH_CRITERIA = frozenset({"host", "originalhost", "user", "localuser"})
"""The criteria of `Match` that this module can evaluate, besides `all`."""

OWN_BLOCK_MARKERS = "# BEGIN mesosctl nodes", "# END mesosctl nodes"
"""The first and last line of the block that mesosctl adds to the SSH configuration on masters.

An operator who runs mesosctl on a master has that block in their configuration. Its IdentityFile is the key that the
masters use to log in to the other hosts. That line is ignored, because the operator did not choose the key.
"""


class Unreadable(Exception):
    """The configuration has an error, or uses something that mesosctl does not support."""


class BadLine(Unreadable):
    """An `Unreadable` whose message already includes the file and the line."""


@frozen()
class Condition:
    """One criterion of a `Host` or `Match` block. For a `Host` line, `criterion` is "name"."""

    criterion: str
    patterns: tuple[str, ...]
    negated: bool = False

    def applies_to(self, name: str, values: Mapping[str, list[str]]) -> bool:
        """Return whether the criterion matches the server `name`, given the settings found so far."""
        if self.criterion == "name":
            return matches_patterns(name, self.patterns)
        subject = {
            "host": expand_tokens(values.get("hostname", [name])[0], {"h": name}).lower(),
            "originalhost": name.lower(),
            "user": values.get("user", [get_local_user().pw_name])[0],
            "localuser": get_local_user().pw_name,
        }[self.criterion]
        return matches_patterns(subject, self.patterns) is not self.negated


@frozen()
class Line:
    """One setting in the configuration, with the conditions of the blocks that enclose it."""

    conditions: tuple[Condition, ...]
    keyword: str
    value: str


@frozen()
class OpenSshOnlyLine:
    """A line that only OpenSSH itself can evaluate."""

    where: str
    directive: str


@dataclass(slots=True)
class ParsedFile:
    """The lines of a configuration file and of the files that it includes.

    Creating an instance reads the files. It raises Unreadable if a file cannot be read or has an error.
    """

    file: Path
    include_folder: Path = field(default_factory=lambda: Path("~/.ssh").expanduser())
    """The folder in which a relative Include is looked up first."""
    lines: list[Line] = field(default_factory=list)
    first_line_for_openssh: OpenSshOnlyLine | None = None
    uses_keychain: bool = False
    """Whether any block has `UseKeychain yes`, which only Apple's `ssh` knows."""
    include_missed_by_openssh: str = ""
    """The file and line of the first Include that this module found but OpenSSH would not find, or "".

    For a relative path in a user's file, OpenSSH looks only in ~/.ssh. This module also looks in the folder of the
    including file.
    """

    def __post_init__(self) -> None:
        try:
            self._read_file(self.file, (), 0)
        except user_files.UnreadableFile as error:
            raise Unreadable(f"{error.where}: {error.reason}") from None

    def find_possible_lines(self, name: str) -> list[Line]:
        """Return the lines that may apply to the server `name`, whatever the `Match` blocks decide."""
        lines = [line for line in self.lines if _has_matching_host_lines(line, name)]
        # With these settings, OpenSSH may compare the `Host` lines with another name than the one that was typed.
        may_change_name = any(line.keyword in ("hostname", "canonicalizehostname") for line in lines)
        return self.lines if may_change_name and self.first_line_for_openssh else lines

    def evaluate(self, name: str, user: str | None) -> dict[str, list[str]]:
        """Return the values of each keyword for the server `name`. `user` overrides the file, as `ssh -l` does.

        The result is right only if `first_line_for_openssh` is None.
        """
        values: dict[str, list[str]] = {"user": [user]} if user else {}
        results_by_condition: dict[int, bool] = {}

        def holds(condition: Condition) -> bool:
            """Return whether a condition is true.

            A condition is evaluated only once, at the start of its block. So the block's own settings cannot change the
            result.
            """
            if id(condition) not in results_by_condition:
                results_by_condition[id(condition)] = condition.applies_to(name, values)
            return results_by_condition[id(condition)]

        for line in self.lines:
            # Except for lists, the first line that applies wins.
            if line.keyword in values and line.keyword not in LIST_KEYWORDS:
                continue
            if all(map(holds, line.conditions)):
                values.setdefault(line.keyword, []).append(line.value)
                is_jump = line.keyword == "proxyjump" and line.value.lower() != "none"
                if line.keyword == "proxycommand" or is_jump:
                    # Whichever of ProxyJump and ProxyCommand comes first disables the other.
                    values.setdefault("proxyjump", ["none"])
                    values.setdefault("proxycommand", ["none"])

        hostname = expand_tokens(values.get("hostname", [name])[0], {"h": name}).lower()
        return values | {"hostname": [hostname]}

    def _read_file(self, file: Path, outer: tuple[Condition, ...], depth: int) -> None:
        """Parse a file and the files that it includes, and append their settings to `lines`.

        `outer` has the conditions of the block that includes this file. The file's settings apply only if these
        conditions hold.
        """
        if depth > MAX_INCLUDE_DEPTH:
            raise Unreadable(f"{file} is included too deeply")

        conditions, in_own_block = outer, False
        for number, text in enumerate(user_files.read_text(file, user_files.SETTINGS).splitlines(), 1):
            if text in OWN_BLOCK_MARKERS:
                begin_marker, _end_marker = OWN_BLOCK_MARKERS
                in_own_block = text == begin_marker
            keyword, value = _split_keyword(text)
            if not keyword or (in_own_block and keyword == "identityfile"):
                continue

            where = f"{file} line {number}"
            try:
                words = [value] if keyword in COMMAND_KEYWORDS else split_words(value)
                if not words or not words[0]:
                    raise Unreadable(f"{keyword} has no value")
                if keyword == "host":
                    conditions = (*outer, Condition("name", tuple(words)))
                elif keyword == "match":
                    conditions = (*outer, *self._parse_match(" ".join(words), where))
                elif keyword == "include":
                    for name in self._find_included_files(words, file, where):
                        self._read_file(name, conditions, depth + 1)
                else:
                    self._add_setting(conditions, keyword, value, words, where)
            except BadLine:
                raise
            except Unreadable as error:
                raise BadLine(f"{where}: {error}") from None

    def _add_setting(
        self, conditions: tuple[Condition, ...], keyword: str, value: str, words: list[str], where: str
    ) -> None:
        """Keep a setting if mesosctl uses it. `words` is its `value`, split into words."""
        if keyword == "canonicalizehostname" and words[0].lower() not in ("no", "false"):
            self._defer_to_openssh(where, "CanonicalizeHostname")
            self.lines.append(Line(conditions, keyword, value))
        elif keyword == "usekeychain":
            self.uses_keychain |= words[0].lower() in ("yes", "true")
        elif keyword in KNOWN_HOSTS_KEYWORDS:
            self.lines.append(Line(conditions, keyword, value))
        elif keyword in SINGLE_KEYWORDS | LIST_KEYWORDS:
            if len(words) > 1:
                raise Unreadable(f"{keyword} has more than one value")
            self.lines.append(Line(conditions, keyword, _parse_port(words[0]) if keyword == "port" else words[0]))

    def _parse_match(self, text: str, where: str) -> Iterator[Condition]:
        """Yield the conditions of a `Match` line, stopping at the first criterion that only OpenSSH can evaluate."""
        words = [word for word in re.split(r"[\s=]+", text) if word]
        while words:
            criterion = words.pop(0).lower()
            name = criterion.removeprefix("!")
            if criterion == "all":
                continue
            if name not in SUPPORTED_MATCH_CRITERIA:
                self._defer_to_openssh(where, f"`Match {name}`")
                # The rest of the line is left to OpenSSH.
                return

            if not words:
                raise Unreadable(f"`Match {name}` has no value")
            patterns = words.pop(0).split(",")
            # `Match host` and `Match originalhost` ignore case, whereas a `Host` line does not.
            if name.endswith("host"):
                patterns = [pattern.lower() for pattern in patterns]
            yield Condition(name, tuple(patterns), negated=criterion.startswith("!"))

    def _find_included_files(self, patterns: list[str], file: Path, where: str) -> Iterator[Path]:
        """Yield the files of an Include. A relative path may also be in the folder of `file`."""
        openssh_folder = Path(get_local_user().pw_dir, ".ssh")
        for pattern in patterns:
            expanded = os.path.expanduser(expand_variables(pattern))
            for folder in (self.include_folder, file.parent):
                if names := sorted(glob.glob(os.path.join(folder, expanded))):
                    if not os.path.isabs(expanded) and folder != openssh_folder:
                        self.include_missed_by_openssh = self.include_missed_by_openssh or where
                    yield from map(Path, names)
                    break

    def _defer_to_openssh(self, where: str, directive: str) -> None:
        """Record that a line needs `ssh -G`. Only the first such line is recorded."""
        self.first_line_for_openssh = self.first_line_for_openssh or OpenSshOnlyLine(where, directive)


def _has_matching_host_lines(line: Line, name: str) -> bool:
    """Return whether all `Host` lines that enclose a line match `name`.

    `Match final` makes OpenSSH read the file a second time, with the name in lower case. So either spelling counts.
    """
    return all(
        matches_patterns(name, condition.patterns) or matches_patterns(name.lower(), condition.patterns)
        for condition in line.conditions
        if condition.criterion == "name"
    )


@functools.cache
def get_local_user() -> pwd.struct_passwd:
    """Return the account that runs mesosctl, or raise Unreadable.

    The result is cached, because the lookup may be slow.
    """
    try:
        return pwd.getpwuid(os.getuid())
    except KeyError:
        raise Unreadable(f"this machine has no user with the id {os.getuid()}") from None


def _split_keyword(line: str) -> tuple[str, str]:
    """Return a line's keyword, in lower case, and the rest of the line. One `=` may separate them."""
    match = re.match(r"""\s*([^\s="#]+)(?:\s*=\s*|\s+|(?=")|$)(.*)""", line)
    return (match[1].lower(), match[2].rstrip()) if match else ("", "")


def split_words(text: str) -> list[str]:
    """Return the arguments of a line, up to a comment. Spaces and `#` inside quotes are part of the argument."""
    words: list[str] = []
    rest = text.lstrip()
    while rest and not rest.startswith("#"):
        # A word is any run of escaped characters, double-quoted parts, single-quoted parts and plain characters.
        match = re.match(r"""(?:\\["'\\ ]|"(?:\\["\\]|[^"])*"|'(?:\\['\\]|[^'])*'|[^\s"'])+""", rest)
        if match is None:
            raise Unreadable("a quote is not closed")
        # Remove the quotes, and the backslashes of escapes.
        words.append(re.sub(r"""\\(["'\\ ])|["']""", lambda part: part[1] or "", match[0]))
        if rest[match.end() :].startswith(('"', "'")):
            raise Unreadable("a quote is not closed")
        rest = rest[match.end() :].lstrip()
    return words


def _parse_port(text: str) -> str:
    """Return the number of a port, as text. The port may be given as the name of a service."""
    try:
        number = int(text) if text.isdecimal() else socket.getservbyname(text, "tcp")
    except OSError:
        number = 0
    if not 0 < number < 65536:
        raise Unreadable(f"{text} is not a valid port")
    return str(number)


def expand_tokens(text: str, tokens: Mapping[str, str]) -> str:
    """Replace the tokens of ssh_config(5): `%h`, `%%` …"""

    def token(match: re.Match[str]) -> str:
        if match[1] == "%":
            return "%"
        if match[1] not in tokens:
            raise Unreadable(f"the token %{match[1]} is not supported in {text}")
        return tokens[match[1]]

    return re.sub(r"%(.?)", token, text)


def expand_variables(text: str) -> str:
    """Replace each `${NAME}` with that environment variable.

    If a variable is not set, return "", so that the setting is ignored.
    """
    names = re.findall(r"\$\{([^}]*)\}", text)
    if any(name not in os.environ for name in names):
        return ""
    return re.sub(r"\$\{([^}]*)\}", lambda match: os.environ[match[1]], text)

"""Reads the operator's OpenSSH client configuration, and returns its settings for a server (see ssh_config(5)).

`endpoint.py` uses these settings to complete the SSH settings of mesosctl's inventory.

This module itself evaluates a configuration that has only `Host` blocks and simple `Match` blocks. That is fast enough
for a run with many hosts. Some lines need more than comparing host and user names, such as `CanonicalizeHostname`,
`Match exec`, `Match final` and `Match localnetwork`. If there is such a line, the whole configuration is left to
OpenSSH: `ssh -G HOST` prints a host's settings, at the cost of one process per host.
"""

from __future__ import annotations

import functools
import glob
import os
import pwd
import re
import shutil
import socket
import threading
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from mesosctl.errors import MesosctlError
from mesosctl.model import Ssh
from mesosctl.model.known_hosts import matches_patterns
from mesosctl.support.frozen import frozen
from mesosctl.transport import TransportError

if TYPE_CHECKING:
    from concurrent.futures import Future

MAX_INCLUDE_DEPTH = 16
"""The depth at which OpenSSH gives up on files that include each other."""
OPENSSH_TIMEOUT_SECONDS = 60.0
"""The time limit of `ssh -G`, which may query DNS and run the commands of `Match exec`."""

LIST_KEYWORDS = frozenset({"identityfile", "certificatefile"})
"""The settings that are lists. Each line that applies adds a value."""
KNOWN_HOSTS_KEYWORDS = ("userknownhostsfile", "globalknownhostsfile")
"""Settings that list several files on one line."""
SINGLE_KEYWORDS = frozenset(
    {"hostname", "user", "port", "identityagent", "proxyjump", "proxycommand", "proxyusefdpass", "hostkeyalias"}
).union(KNOWN_HOSTS_KEYWORDS)
"""The settings that mesosctl uses and that are not lists. The first line that applies sets the value."""
SUPPORTED_MATCH_CRITERIA = frozenset({"host", "originalhost", "user", "localuser"})
"""The criteria of `Match` that this module can evaluate, besides `all`."""

OLD_BLOCK_MARKERS = "# BEGIN mesosctl nodes", "# END mesosctl nodes"
"""The first and last line of a block that mesosctl 0.5.0 and earlier added to the SSH configuration on masters.

If the operator runs mesosctl on a master, the operator's configuration may contain that block. The block's IdentityFile
is the key that the masters use to log in to the other hosts. That line is ignored, because the operator did not choose
the key.
"""

NO_AGENT = Path(os.devnull)
"""Stands for `IdentityAgent none`."""


@dataclass(slots=True)
class Settings:
    """The settings for one server, with tokens such as `%h` replaced. A field is None or empty if it is not set."""

    hostname: str
    user: str | None = None
    port: int | None = None
    identity_files: tuple[Path, ...] = ()
    certificate_files: tuple[Path, ...] = ()
    identity_agent: Path | None = None
    """The SSH agent's socket, or NO_AGENT. None means the socket in SSH_AUTH_SOCK."""
    proxy_jump: str | None = None
    proxy_command: str | None = None
    host_key_alias: str | None = None
    known_hosts_files: tuple[Path, ...] = ()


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
            "host": _expand_tokens(values.get("hostname", [name])[0], {"h": name}).lower(),
            "originalhost": name.lower(),
            "user": values.get("user", [_get_local_user().pw_name])[0],
            "localuser": _get_local_user().pw_name,
        }[self.criterion]
        return matches_patterns(subject, self.patterns) is not self.negated


@frozen()
class Line:
    """One setting in the configuration, with the conditions of the blocks that enclose it."""

    conditions: tuple[Condition, ...]
    keyword: str
    value: str


@dataclass(slots=True)
class OpenSshOnlyLine:
    """The first line that only OpenSSH itself can evaluate. Its fields are empty if there is no such line."""

    where: str = ""
    directive: str = ""


@dataclass(slots=True)
class SshConfiguration:
    """A configuration with its included files. It is read once, and shared by all threads."""

    file: Path
    lines: list[Line] = field(default_factory=list)
    beyond: OpenSshOnlyLine = field(default_factory=OpenSshOnlyLine)
    """The first line that is beyond what this module can evaluate.

    If there is such a line, `ssh -G` is used for all servers.
    """
    include_missed_by_openssh: str = ""
    """The file and line of the first Include that this module found but OpenSSH would not find, or "".

    For a relative path, OpenSSH looks only in ~/.ssh. This module also looks in the folder of the including file.
    """
    depends_on_user: bool = False
    """Whether some settings depend on the user who logs in (`Match user`)."""
    _lock: threading.Lock = field(default_factory=threading.Lock)
    _asked: dict[tuple[str, str | None, int | None], Future[Settings]] = field(default_factory=dict)
    """The results of `ssh -G`, by name, user and port."""

    def __post_init__(self) -> None:
        """Read the configuration, and raise MesosctlError if that fails."""
        try:
            self._read_file(self.file, (), 0)
        except (OSError, UnicodeDecodeError, Unreadable) as error:
            raise _make_unreadable_error(self.file, str(error)) from None

    def find_settings(self, name: str, *, user: str | None = None, port: int | None = None, host: str = "") -> Settings:
        """Return the settings for the server `name`, or raise MesosctlError.

        `user` and `port` override the configuration, as `ssh -l` and `ssh -p` do. `host` is the name to use in errors.
        """
        try:
            if not self.beyond.directive:
                return self._evaluate(name, user, port)
            return self._ask_openssh_once(name, user, port, host or name)
        except Unreadable as error:
            raise _make_unreadable_error(self.file, f"for {name}: {error}") from None

    def _ask_openssh_once(self, name: str, user: str | None, port: int | None, host: str) -> Settings:
        """Return the settings that `ssh -G` reports.

        The command runs only once for each server, however many threads ask.
        """
        # Imported here, because most configurations never need `concurrent.futures`. The same goes for `subprocess`
        # below.
        from concurrent.futures import Future

        key = (name, user, port)
        with self._lock:
            future = self._asked.get(key)
            is_first_caller = future is None
            if future is None:
                future = self._asked[key] = Future()

        if is_first_caller:
            try:
                future.set_result(self._ask_openssh(name, user, port, host))
            except BaseException as error:
                future.set_exception(error)
        return future.result()

    def _evaluate(self, name: str, user: str | None, port: int | None) -> Settings:
        """Return a server's settings by going through the parsed lines, without running OpenSSH."""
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

        hostname = _expand_tokens(values.get("hostname", [name])[0], {"h": name}).lower()
        return self._build_settings(values | {"hostname": [hostname]}, name, port)

    def _build_settings(self, configured: Mapping[str, list[str]], name: str, port: int | None) -> Settings:
        """Convert the raw values of each keyword in `configured` to `Settings`, expanding tokens, variables and `~`."""

        def get_value(keyword: str) -> str | None:
            value = configured.get(keyword, ["none"])[0]
            return None if value.lower() == "none" else value

        local_user = _get_local_user()
        hostname = configured["hostname"][0]
        user = configured["user"][0] if "user" in configured else None
        port_number = port or int(configured.get("port", ["0"])[0]) or None

        # The values for the tokens of ssh_config(5), such as `%h` and `%n`. `Ssh()` provides mesosctl's default port
        # and user. The `local_tokens` are allowed only in paths.
        tokens = {"h": hostname, "n": name, "p": str(port_number or Ssh().port), "r": user or Ssh().user}
        local_tokens = {
            "d": local_user.pw_dir,
            "u": local_user.pw_name,
            "i": str(local_user.pw_uid),
            "k": get_value("hostkeyalias") or name,
        }
        local_tokens |= {"L": socket.gethostname().partition(".")[0], "l": socket.gethostname()}

        def expand_paths(values: Iterable[str]) -> tuple[Path, ...]:
            texts = [_expand_variables(value) for value in values if value.lower() != "none"]
            return tuple(
                dict.fromkeys(Path(_expand_tokens(text, tokens | local_tokens)).expanduser() for text in texts if text)
            )

        known_hosts: list[Path] = []
        for value in (word for keyword in KNOWN_HOSTS_KEYWORDS for word in _split_words(get_value(keyword) or "")):
            # Skip a file with an unsupported token such as %C. The other sources of host keys still apply.
            with suppress(Unreadable):
                known_hosts += expand_paths([value])

        command, jump = get_value("proxycommand"), get_value("proxyjump")
        if command and get_value("proxyusefdpass") == "yes":
            raise Unreadable("ProxyUseFdpass is not supported: use a ProxyCommand that carries the connection itself")

        agent = _expand_agent_variable(configured.get("identityagent", ["SSH_AUTH_SOCK"])[0])
        return Settings(
            hostname=hostname,
            user=user,
            port=port_number,
            identity_files=expand_paths(configured.get("identityfile", ())),
            certificate_files=expand_paths(configured.get("certificatefile", ())),
            # If the agent is "none" or uses an unset variable, `expand_paths` returns no path. That means NO_AGENT.
            identity_agent=None if agent == "SSH_AUTH_SOCK" else next(iter(expand_paths([agent])), NO_AGENT),
            proxy_jump=jump and _expand_tokens(jump, tokens),
            proxy_command=command and _expand_tokens(command, tokens),
            host_key_alias=get_value("hostkeyalias"),
            known_hosts_files=tuple(known_hosts),
        )

    def _list_values(self, keyword: str) -> list[str]:
        """Return all values that the configuration has for a setting, for any server."""
        return [line.value for line in self.lines if line.keyword == keyword]

    def _ask_openssh(self, name: str, user: str | None, port: int | None, host: str) -> Settings:
        """Run `ssh -G`, and return the settings that it prints for a server."""
        import subprocess

        program = shutil.which("ssh")
        if program is None:
            raise MesosctlError(
                f"{self.beyond.directive} can only be evaluated by OpenSSH's own `ssh`, which is not installed here",
                where=self.beyond.where,
                fix="install the OpenSSH client on this machine, or set ssh.config in the inventory to a simpler "
                "configuration",
            )
        if self.include_missed_by_openssh:
            raise MesosctlError(
                "OpenSSH looks for a relative Include in ~/.ssh, but the file does not exist there",
                where=self.include_missed_by_openssh,
                fix=f"use its full path, because only OpenSSH can evaluate {self.beyond.directive} at "
                f"{self.beyond.where}",
            )

        command = [program, "-F", str(self.file.absolute()), "-T", "-G"]
        if user:
            command += ["-l", user]
        if port:
            command += ["-p", str(port)]
        command += ["--", name]
        try:
            result = subprocess.run(
                command,
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                errors="replace",
                timeout=OPENSSH_TIMEOUT_SECONDS,
            )
        except subprocess.TimeoutExpired:
            raise TransportError(
                "ssh-config",
                f"`ssh -G {name}` did not finish within {OPENSSH_TIMEOUT_SECONDS:g} s",
                host=host,
                fix=f"check what {self.beyond.where} asks for, or set ssh.config to another file",
            ) from None

        if result.returncode != 0:
            raise self._explain_openssh_failure(result.stderr.splitlines(), name, host)
        return self._build_settings(self._parse_openssh_output(result.stdout, user), name, port)

    def _parse_openssh_output(self, output: str, user: str | None) -> dict[str, list[str]]:
        """Return the values that `ssh -G` has printed, by keyword.

        `ssh -G` also prints OpenSSH's defaults for the keys, the known_hosts files and the user. Those are left out, so
        that only configured values remain.
        """
        configured: dict[str, list[str]] = {}
        # OpenSSH prints its default keys if the configuration sets none.
        configured_keys = self._list_values("identityfile")
        for keyword, _, value in (line.partition(" ") for line in output.splitlines()):
            if keyword in KNOWN_HOSTS_KEYWORDS and not self._list_values(keyword):
                continue
            is_default_key = keyword == "identityfile" and value not in configured_keys
            if keyword in SINGLE_KEYWORDS | LIST_KEYWORDS and not is_default_key:
                configured.setdefault(keyword, []).append(value)

        # OpenSSH prints the local user if the configuration sets none.
        is_local_user = not user and configured["user"] == [_get_local_user().pw_name]
        if is_local_user and configured["user"][0] not in self._list_values("user"):
            del configured["user"]
        return configured

    def _explain_openssh_failure(self, error_lines: list[str], name: str, host: str) -> MesosctlError:
        """Return the error for a failed `ssh -G`.

        If OpenSSH rejects the file itself, the result is a MesosctlError that concerns all hosts. Otherwise the result
        is a TransportError for this host.
        """
        # OpenSSH adds a line with "terminating" if it rejects the file itself.
        reasons = [line for line in error_lines if ": terminating, " not in line]
        if len(reasons) < len(error_lines):
            return _make_unreadable_error(self.file, f"ssh refuses it: {'; '.join(reasons)}")
        return TransportError(
            "ssh-config",
            f"OpenSSH finds no settings for {name}: {'; '.join(reasons) or 'no reason was given'}",
            host=host,
            fix=f"`ssh -F {self.file} -G {name}` shows the error; correct the file, or ssh.config in the inventory",
        )

    def _read_file(self, file: Path, outer: tuple[Condition, ...], depth: int) -> None:
        """Parse a file and the files that it includes, and append their settings to `lines`.

        `outer` has the conditions of the block that includes this file. The file's settings apply only if these
        conditions hold.
        """
        if depth > MAX_INCLUDE_DEPTH:
            raise Unreadable(f"{file} is included too deeply")

        conditions, in_old_block = outer, False
        for number, text in enumerate(file.read_text(encoding="utf-8").splitlines(), 1):
            if text in OLD_BLOCK_MARKERS:
                begin_marker, _end_marker = OLD_BLOCK_MARKERS
                in_old_block = text == begin_marker
            keyword, value = _split_keyword(text)
            if not keyword or (in_old_block and keyword == "identityfile"):
                continue

            where = f"{file} line {number}"
            try:
                words = [value] if keyword == "proxycommand" else _split_words(value)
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
        elif keyword in KNOWN_HOSTS_KEYWORDS:
            self.lines.append(Line(conditions, keyword, value))
        elif keyword in SINGLE_KEYWORDS | LIST_KEYWORDS:
            if len(words) > 1:
                raise Unreadable(f"{keyword} has more than one value")
            self.lines.append(Line(conditions, keyword, _parse_port(words[0]) if keyword == "port" else words[0]))

    def _parse_match(self, text: str, where: str) -> Iterator[Condition]:
        """Yield the conditions of a `Match` line, stopping at the first criterion that only OpenSSH can evaluate."""
        words = [word for word in re.split(r"[\s=]+", text) if word]
        has_user_criterion = any(word.lower() in ("user", "!user") for word in words)
        self.depends_on_user = self.depends_on_user or has_user_criterion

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
        """Yield the files of an Include. A relative path is looked up in ~/.ssh, and then in the folder of `file`."""
        openssh_folder = Path(_get_local_user().pw_dir, ".ssh")
        for pattern in patterns:
            expanded = os.path.expanduser(_expand_variables(pattern))
            for folder in (Path("~/.ssh").expanduser(), file.parent):
                if names := sorted(glob.glob(os.path.join(folder, expanded))):
                    if not os.path.isabs(expanded) and folder != openssh_folder:
                        self.include_missed_by_openssh = self.include_missed_by_openssh or where
                    yield from map(Path, names)
                    break

    def _defer_to_openssh(self, where: str, directive: str) -> None:
        """Record that a line needs `ssh -G`. Only the first such line is recorded."""
        if not self.beyond.directive:
            self.beyond = OpenSshOnlyLine(where, directive)


@functools.cache
def _get_local_user() -> pwd.struct_passwd:
    """Return the account that runs mesosctl, or raise Unreadable.

    The result is cached, because the lookup may be slow.
    """
    try:
        return pwd.getpwuid(os.getuid())
    except KeyError:
        raise Unreadable(f"this machine has no user with the id {os.getuid()}") from None


def _make_unreadable_error(file: Path, why: str) -> MesosctlError:
    return MesosctlError(
        f"cannot be read as an OpenSSH client configuration: {why}",
        where=str(file),
        fix="correct it, or set ssh.config in the inventory to another one",
    )


def _split_keyword(line: str) -> tuple[str, str]:
    """Return a line's keyword, in lower case, and the rest of the line. One `=` may separate them."""
    match = re.match(r"""\s*([^\s="#]+)(?:\s*=\s*|\s+|(?=")|$)(.*)""", line)
    return (match[1].lower(), match[2].rstrip()) if match else ("", "")


def _split_words(text: str) -> list[str]:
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


def _expand_tokens(text: str, tokens: Mapping[str, str]) -> str:
    """Replace the tokens of ssh_config(5): `%h`, `%%` …"""

    def token(match: re.Match[str]) -> str:
        if match[1] == "%":
            return "%"
        if match[1] not in tokens:
            raise Unreadable(f"the token %{match[1]} is not supported in {text}")
        return tokens[match[1]]

    return re.sub(r"%(.?)", token, text)


def _expand_variables(text: str) -> str:
    """Replace each `${NAME}` with that environment variable.

    If a variable is not set, return "", so that the setting is ignored.
    """
    names = re.findall(r"\$\{([^}]*)\}", text)
    if any(name not in os.environ for name in names):
        return ""
    return re.sub(r"\$\{([^}]*)\}", lambda match: os.environ[match[1]], text)


def _expand_agent_variable(agent: str) -> str:
    """Return the value of IdentityAgent with a `$NAME` replaced, or "none" if that environment variable is not set."""
    is_variable = agent.startswith("$") and not agent.startswith("${")
    return os.environ.get(agent[1:], "none") if is_variable else agent

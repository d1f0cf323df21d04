"""The operator's OpenSSH client configuration: the settings of ssh_config(5) for a server.

Configurations with `Host` blocks and simple `Match` blocks are parsed here, because a run has many hosts. For anything
that depends on more than names (`CanonicalizeHostname`, `Match exec`, `final`, `localnetwork` …), OpenSSH itself is
asked: `ssh -G HOST` prints the settings of a host, at the cost of a process. That is decided once for a configuration.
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
from mesosctl.model.known_hosts import matches
from mesosctl.support.frozen import frozen
from mesosctl.transport import TransportError

if TYPE_CHECKING:
    from concurrent.futures import Future

MAX_INCLUDES = 16
"""Depth at which OpenSSH gives up on files that include each other."""
SECONDS = 60.0
"""Time limit of `ssh -G`, which queries DNS and runs the commands of `Match exec`."""

LISTS = frozenset({"identityfile", "certificatefile"})
"""Settings in which each line adds a value. For all others the first line counts."""
KNOWN_HOSTS = ("userknownhostsfile", "globalknownhostsfile")
"""Settings whose one line lists several files."""
SINGLE = frozenset(
    {"hostname", "user", "port", "identityagent", "proxyjump", "proxycommand", "proxyusefdpass", "hostkeyalias"}
).union(KNOWN_HOSTS)
CRITERIA = frozenset({"host", "originalhost", "user", "localuser"})
"""Conditions of `Match` that are decided here, besides `all`."""

OLD_BLOCK = "# BEGIN mesosctl nodes", "# END mesosctl nodes"
"""Up to 0.5.0, mesosctl named the nodes' key between these lines on a master. That is not the operator's choice."""

NO_AGENT = Path(os.devnull)
"""Stands for `IdentityAgent none`."""


@dataclass(slots=True)
class Settings:
    """The configuration for a server, tokens replaced; None or empty if nothing is set."""

    hostname: str
    user: str | None = None
    port: int | None = None
    identity_files: tuple[Path, ...] = ()
    certificate_files: tuple[Path, ...] = ()
    identity_agent: Path | None = None
    """The agent's socket, or NO_AGENT; None: the one that SSH_AUTH_SOCK names."""
    proxy_jump: str | None = None
    proxy_command: str | None = None
    host_key_alias: str | None = None
    known_hosts_files: tuple[Path, ...] = ()


class Unreadable(Exception):
    """Something that OpenSSH would refuse as well."""


class BadLine(Unreadable):
    """An unreadable directive, with its file and line."""


@frozen()
class Condition:
    """A criterion of a block. The patterns of a `Host` line are called `name`."""

    criterion: str
    patterns: tuple[str, ...]
    negated: bool = False

    def holds(self, name: str, values: Mapping[str, list[str]]) -> bool:
        """Whether the criterion matches a server, given the settings found so far."""
        if self.criterion == "name":
            return matches(name, self.patterns)
        subject = {
            "host": _expand(values.get("hostname", [name])[0], {"h": name}).lower(),
            "originalhost": name.lower(),
            "user": values.get("user", [_me().pw_name])[0],
            "localuser": _me().pw_name,
        }[self.criterion]
        return matches(subject, self.patterns) is not self.negated


@frozen()
class Line:
    """A setting, and when it applies."""

    conditions: tuple[Condition, ...]
    keyword: str
    value: str


@dataclass(slots=True)
class Beyond:
    """The first line that only OpenSSH itself can evaluate."""

    where: str = ""
    directive: str = ""


@dataclass(slots=True)
class SshConfiguration:
    """A configuration with its included files, read once and shared by all threads."""

    file: Path
    lines: list[Line] = field(default_factory=list)
    beyond: Beyond = field(default_factory=Beyond)
    beside: str = ""
    """The first Include whose file is next to the configuration, where OpenSSH does not look."""
    by_user: bool = False
    """Some of it depends on who logs in (`Match user`)."""
    _lock: threading.Lock = field(default_factory=threading.Lock)
    _asked: dict[tuple[str, str | None, int | None], Future[Settings]] = field(default_factory=dict)

    def __post_init__(self) -> None:
        """Raises MesosctlError for a configuration that cannot be read."""
        try:
            self._read(self.file, (), 0)
        except (OSError, UnicodeDecodeError, Unreadable) as error:
            raise _unreadable(self.file, str(error)) from None

    def settings(self, name: str, *, user: str | None = None, port: int | None = None, host: str = "") -> Settings:
        """The configuration for a server. `user` and `port` are given elsewhere, as to `ssh -l -p`.

        `host` is named in errors. Raises MesosctlError.
        """
        try:
            if not self.beyond.directive:
                return self._evaluate(name, user, port)
            return self._asked_once(name, user, port, host or name)
        except Unreadable as error:
            raise _unreadable(self.file, f"for {name}: {error}") from None

    def _asked_once(self, name: str, user: str | None, port: int | None, host: str) -> Settings:
        """The output of `ssh -G`, which runs once for each server, whatever the number of threads."""
        from concurrent.futures import Future  # most configurations need neither this nor `subprocess`

        key = (name, user, port)
        with self._lock:
            future = self._asked.get(key)
            mine = future is None
            if future is None:
                future = self._asked[key] = Future()
        if mine:
            try:
                future.set_result(self._ask(name, user, port, host))
            except BaseException as error:
                future.set_exception(error)
        return future.result()

    def _evaluate(self, name: str, user: str | None, port: int | None) -> Settings:
        values: dict[str, list[str]] = {"user": [user]} if user else {}
        decided: dict[int, bool] = {}

        def holds(condition: Condition) -> bool:
            """Evaluated at the start of the block, so the block's own settings do not count."""
            if id(condition) not in decided:
                decided[id(condition)] = condition.holds(name, values)
            return decided[id(condition)]

        for line in self.lines:
            if line.keyword in values and line.keyword not in LISTS:
                continue
            if all(map(holds, line.conditions)):
                values.setdefault(line.keyword, []).append(line.value)
                if line.keyword == "proxycommand" or (line.keyword == "proxyjump" and line.value.lower() != "none"):
                    values.setdefault("proxyjump", ["none"])  # the first of the two disables the other
                    values.setdefault("proxycommand", ["none"])
        hostname = _expand(values.get("hostname", [name])[0], {"h": name}).lower()
        return self._settings(values | {"hostname": [hostname]}, name, port)

    def _settings(self, configured: Mapping[str, list[str]], name: str, port: int | None) -> Settings:
        """The settings as mesosctl needs them. `configured`: the values as the configuration writes them."""

        def first(keyword: str) -> str | None:
            value = configured.get(keyword, ["none"])[0]
            return None if value.lower() == "none" else value

        me = _me()
        hostname, user = configured["hostname"][0], configured["user"][0] if "user" in configured else None
        number = port or int(configured.get("port", ["0"])[0]) or None
        tokens = {"h": hostname, "n": name, "p": str(number or Ssh().port), "r": user or Ssh().user}
        local = {"d": me.pw_dir, "u": me.pw_name, "i": str(me.pw_uid), "k": first("hostkeyalias") or name}
        local |= {"L": socket.gethostname().partition(".")[0], "l": socket.gethostname()}

        def paths(values: Iterable[str]) -> tuple[Path, ...]:
            texts = [_environment(value) for value in values if value.lower() != "none"]
            return tuple(dict.fromkeys(Path(_expand(text, tokens | local)).expanduser() for text in texts if text))

        known_hosts: list[Path] = []
        for value in (word for keyword in KNOWN_HOSTS for word in _words(first(keyword) or "")):
            with suppress(Unreadable):  # a token such as %C; the other sources of host keys remain
                known_hosts += paths([value])
        command, jump = first("proxycommand"), first("proxyjump")
        if command and first("proxyusefdpass") == "yes":
            raise Unreadable("ProxyUseFdpass is not supported: use a ProxyCommand that carries the connection itself")
        agent = _variable(configured.get("identityagent", ["SSH_AUTH_SOCK"])[0])
        return Settings(
            hostname=hostname,
            user=user,
            port=number,
            identity_files=paths(configured.get("identityfile", ())),
            certificate_files=paths(configured.get("certificatefile", ())),
            identity_agent=None if agent == "SSH_AUTH_SOCK" else next(iter(paths([agent])), NO_AGENT),
            proxy_jump=jump and _expand(jump, tokens),
            proxy_command=command and _expand(command, tokens),
            host_key_alias=first("hostkeyalias"),
            known_hosts_files=tuple(known_hosts),
        )

    def _written(self, keyword: str) -> list[str]:
        """All values of a setting in the configuration, for any server."""
        return [line.value for line in self.lines if line.keyword == keyword]

    def _ask(self, name: str, user: str | None, port: int | None, host: str) -> Settings:
        """Run `ssh -G`."""
        import subprocess

        program = shutil.which("ssh")
        if program is None:
            raise MesosctlError(
                f"{self.beyond.directive} can only be evaluated by OpenSSH's own `ssh`, which is not installed here",
                where=self.beyond.where,
                fix="install the OpenSSH client on this machine, or set ssh.config in the inventory to a simpler "
                "configuration",
            )
        if self.beside:
            raise MesosctlError(
                "OpenSSH looks for a relative Include in ~/.ssh, but the file does not exist there",
                where=self.beside,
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
            done = subprocess.run(
                command, stdin=subprocess.DEVNULL, capture_output=True, text=True, errors="replace", timeout=SECONDS
            )
        except subprocess.TimeoutExpired:
            raise TransportError(
                "ssh-config",
                f"`ssh -G {name}` did not finish within {SECONDS:g} s",
                host=host,
                fix=f"check what {self.beyond.where} asks for, or set ssh.config to another file",
            ) from None
        if done.returncode != 0:
            raise self._refused(done.stderr.splitlines(), name, host)
        return self._settings(self._configured(done.stdout, user), name, port)

    def _configured(self, printed: str, user: str | None) -> dict[str, list[str]]:
        """The values that `ssh -G` has printed, without OpenSSH's own defaults for keys, known hosts and the user."""
        configured: dict[str, list[str]] = {}
        keys = self._written("identityfile")  # it lists its default keys if the configuration names none
        for keyword, _, value in (line.partition(" ") for line in printed.splitlines()):
            if keyword in KNOWN_HOSTS and not self._written(keyword):
                continue
            if keyword in SINGLE | LISTS and (keyword != "identityfile" or value in keys):
                configured.setdefault(keyword, []).append(value)
        if not user and configured["user"] == [_me().pw_name] and configured["user"][0] not in self._written("user"):
            del configured["user"]  # the user who runs this, because the configuration names none
        return configured

    def _refused(self, said: list[str], name: str, host: str) -> MesosctlError:
        """Why `ssh -G` failed: for all hosts, or for this one."""
        reasons = [line for line in said if ": terminating, " not in line]
        if len(reasons) < len(said):
            return _unreadable(self.file, f"ssh refuses it: {'; '.join(reasons)}")
        return TransportError(
            "ssh-config",
            f"OpenSSH finds no settings for {name}: {'; '.join(reasons) or 'no reason was given'}",
            host=host,
            fix=f"`ssh -F {self.file} -G {name}` shows the error; correct the file, or ssh.config in the inventory",
        )

    def _read(self, file: Path, outer: tuple[Condition, ...], depth: int) -> None:
        """Read a file. Its settings apply only if the block that includes it matches."""
        if depth > MAX_INCLUDES:
            raise Unreadable(f"{file} is included too deeply")
        conditions, is_ours = outer, False
        for number, text in enumerate(file.read_text(encoding="utf-8").splitlines(), 1):
            if text in OLD_BLOCK:
                is_ours = text == OLD_BLOCK[0]
            keyword, value = _split(text)
            if not keyword or (is_ours and keyword == "identityfile"):
                continue
            where = f"{file} line {number}"
            try:
                words = [value] if keyword == "proxycommand" else _words(value)
                if not words or not words[0]:
                    raise Unreadable(f"{keyword} has no value")
                if keyword == "host":
                    conditions = (*outer, Condition("name", tuple(words)))
                elif keyword == "match":
                    conditions = (*outer, *self._match(" ".join(words), where))
                elif keyword == "include":
                    for name in self._included(words, file, where):
                        self._read(name, conditions, depth + 1)
                else:
                    self._note(conditions, keyword, value, words, where)
            except BadLine:
                raise
            except Unreadable as error:
                raise BadLine(f"{where}: {error}") from None

    def _note(self, conditions: tuple[Condition, ...], keyword: str, value: str, words: list[str], where: str) -> None:
        """Keep a setting if mesosctl uses it. `words` are those of its `value`."""
        if keyword == "canonicalizehostname" and words[0].lower() not in ("no", "false"):
            self._leave(where, "CanonicalizeHostname")
        elif keyword in KNOWN_HOSTS:
            self.lines.append(Line(conditions, keyword, value))
        elif keyword in SINGLE | LISTS:
            if len(words) > 1:
                raise Unreadable(f"{keyword} has more than one value")
            self.lines.append(Line(conditions, keyword, _port(words[0]) if keyword == "port" else words[0]))

    def _match(self, text: str, where: str) -> Iterator[Condition]:
        words = [word for word in re.split(r"[\s=]+", text) if word]
        self.by_user = self.by_user or bool({"user", "!user"} & set(map(str.lower, words)))
        while words:
            criterion = words.pop(0).lower()
            name = criterion.removeprefix("!")
            if criterion == "all":
                continue
            if name not in CRITERIA:
                self._leave(where, f"`Match {name}`")
                return  # OpenSSH evaluates its arguments
            if not words:
                raise Unreadable(f"`Match {name}` has no value")
            patterns = words.pop(0).split(",")
            if name.endswith("host"):  # host names are compared in lower case here, unlike on `Host` lines
                patterns = [pattern.lower() for pattern in patterns]
            yield Condition(name, tuple(patterns), negated=criterion.startswith("!"))

    def _included(self, patterns: list[str], file: Path, where: str) -> Iterator[Path]:
        """The files of an Include. Relative paths start at ~/.ssh, or else at the file's own folder."""
        theirs = Path(_me().pw_dir, ".ssh")
        for pattern in patterns:
            expanded = os.path.expanduser(_environment(pattern))
            for folder in (Path("~/.ssh").expanduser(), file.parent):
                if names := sorted(glob.glob(os.path.join(folder, expanded))):
                    if not os.path.isabs(expanded) and folder != theirs:
                        self.beside = self.beside or where
                    yield from map(Path, names)
                    break

    def _leave(self, where: str, directive: str) -> None:
        if not self.beyond.directive:
            self.beyond = Beyond(where, directive)


@functools.cache
def _me() -> pwd.struct_passwd:
    """The user who runs mesosctl. The lookup may be slow. Raises Unreadable."""
    try:
        return pwd.getpwuid(os.getuid())
    except KeyError:
        raise Unreadable(f"this machine has no user with the id {os.getuid()}") from None


def _unreadable(file: Path, why: str) -> MesosctlError:
    return MesosctlError(
        f"cannot be read as an OpenSSH client configuration: {why}",
        where=str(file),
        fix="correct it, or set ssh.config in the inventory to another one",
    )


def _split(line: str) -> tuple[str, str]:
    """The keyword, in lower case, and the rest of the line; one `=` may separate them."""
    match = re.match(r"""\s*([^\s="#]+)(?:\s*=\s*|\s+|(?=")|$)(.*)""", line)
    return (match[1].lower(), match[2].rstrip()) if match else ("", "")


def _words(text: str) -> list[str]:
    """The arguments of a line up to a comment; quotes keep spaces and `#` in one."""
    words: list[str] = []
    rest = text.lstrip()
    while rest and not rest.startswith("#"):
        match = re.match(r"""(?:\\["'\\ ]|"(?:\\["\\]|[^"])*"|'(?:\\['\\]|[^'])*'|[^\s"'])+""", rest)
        if match is None:
            raise Unreadable("a quote is not closed")
        words.append(re.sub(r"""\\(["'\\ ])|["']""", lambda part: part[1] or "", match[0]))
        if rest[match.end() :][:1] in ('"', "'"):
            raise Unreadable("a quote is not closed")
        rest = rest[match.end() :].lstrip()
    return words


def _port(text: str) -> str:
    """A port, which may be the name of a service."""
    try:
        number = int(text) if text.isdecimal() else socket.getservbyname(text, "tcp")
    except OSError:
        number = 0
    if not 0 < number < 65536:
        raise Unreadable(f"{text} is not a valid port")
    return str(number)


def _expand(text: str, tokens: Mapping[str, str]) -> str:
    """Replace the tokens of ssh_config(5): `%h`, `%%` …"""

    def token(match: re.Match[str]) -> str:
        if match[1] == "%":
            return "%"
        if match[1] not in tokens:
            raise Unreadable(f"the token %{match[1]} is not supported in {text}")
        return tokens[match[1]]

    return re.sub(r"%(.?)", token, text)


def _environment(text: str) -> str:
    """Replace `${NAME}`. Returns "" without such a variable, and the setting is ignored."""
    names = re.findall(r"\$\{([^}]*)\}", text)
    if any(name not in os.environ for name in names):
        return ""
    return re.sub(r"\$\{([^}]*)\}", lambda match: os.environ[match[1]], text)


def _variable(agent: str) -> str:
    """IdentityAgent with `$NAME` replaced, or "none" without such a variable."""
    named = agent.startswith("$") and not agent.startswith("${")
    return os.environ.get(agent[1:], "none") if named else agent

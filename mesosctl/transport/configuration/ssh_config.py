"""Finds out what the operator's OpenSSH client configuration says about a server (see ssh_config(5)).

`endpoint.py` uses these settings to complete the SSH settings of mesosctl's inventory.

If `ssh` is installed, `ssh -G HOST` gives the answer, so that mesosctl and `ssh` cannot disagree. That costs one
process for each host, so it is skipped for a host for which the files contain no setting that mesosctl uses. Without
`ssh`, the parser in `ssh_config_parser.py` evaluates the operator's own file, and the system's files are not read.
"""

import os
import platform
import shutil
import socket
import threading
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
lazy import subprocess
lazy import tempfile
lazy from concurrent.futures import Future

from mesosctl.errors import MesosctlError
from mesosctl.model import Ssh
from mesosctl.model.known_hosts import format_known_hosts_name
from mesosctl.transport import TransportError
from mesosctl.transport.configuration import config_warnings
from mesosctl.transport.configuration.ssh_config_parser import (
    KNOWN_HOSTS_KEYWORDS,
    LIST_KEYWORDS,
    SINGLE_KEYWORDS,
    Line,
    ParsedFile,
    Unreadable,
    expand_tokens,
    expand_variables,
    get_local_user,
    split_words,
)

SYSTEM_CONFIG = Path("/etc/ssh/ssh_config")
OPENSSH_TIMEOUT_SECONDS = 60.0
"""The time limit of `ssh -G`, which may query DNS and run the commands of `Match exec`."""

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
    known_hosts_command: tuple[str, ...] = ()
    """A program, with its arguments, that prints the server's keys in the format of known_hosts."""
    control_path: Path | None = None
    pkcs11_provider: str | None = None
    proxy_passes_descriptor: bool = False
    """Whether the ProxyCommand returns a connected socket instead of carrying the connection (ProxyUseFdpass)."""


class RefusedByOpenSsh(Unreadable):
    """`ssh -G` has found an error in a file."""


class SshConfiguration:
    """A configuration file with its included files, and optionally the system's files. All threads may share it.

    `file` is None if the operator has no file. Raises MesosctlError if the file cannot be read.
    """

    def __init__(self, file: Path | None, *, includes_system_files: bool = False) -> None:
        self.file = file
        self._ssh_program = _find_ssh_program()
        self._lock = threading.Lock()
        self._answers: dict[tuple[str, str | None, int | None], Future[Settings]] = {}
        """The results of `ssh -G`, by name, user and port."""

        try:
            self._own = ParsedFile(file) if file else None
        except Unreadable as error:
            raise self._make_unreadable_error(str(error)) from None
        self._system = _parse_system_files() if includes_system_files and self._ssh_program else None

    @property
    def uses_keychain(self) -> bool:
        """Whether `ssh` takes some passphrases from the keychain of macOS."""
        return any(file and file.uses_keychain for file in (self._own, self._system)) and platform.system() == "Darwin"

    def may_apply_system_files(self, name: str) -> bool:
        """Return whether the system's files may have a setting for the server `name`."""
        if self._system is None:
            return False
        own_lines = self._own.find_possible_lines(name) if self._own else []
        return bool(self._find_system_lines(name, own_lines))

    def find_settings(
        self,
        name: str,
        *,
        user: str | None = None,
        default_user: str | None = None,
        port: int | None = None,
        host: str = "",
    ) -> Settings:
        """Return the settings for the server `name`, or raise MesosctlError.

        `user` and `port` override the configuration, as `ssh -l` and `ssh -p` do. `default_user` applies if neither
        `user` nor the configuration names a user. `host` is the name to use in errors.
        """
        own_lines = self._own.find_possible_lines(name) if self._own else []
        lines = [*own_lines, *self._find_system_lines(name, own_lines)]
        if not lines:
            return Settings(hostname=name.lower() if self._own else name, user=user or default_user, port=port)

        try:
            if not user and any(line.keyword == "user" for line in lines):
                settings = self._look_up(name, None, port, host or name, lines)
                if settings.user or not default_user:
                    return settings
            # `Match user` and the token %r depend on the user, so the default user must be part of the question.
            return self._look_up(name, user or default_user, port, host or name, lines)
        except RefusedByOpenSsh as error:
            raise self._make_unreadable_error(str(error)) from None
        except Unreadable as error:
            raise self._make_unreadable_error(f"for {name}: {error}") from None

    def _find_system_lines(self, name: str, own_lines: Sequence[Line]) -> list[Line]:
        """Return the lines of the system's files that may apply to a server, given those of the operator's file."""
        if self._system is None:
            return []
        may_change_name = any(line.keyword in ("hostname", "canonicalizehostname") for line in own_lines)
        return self._system.lines if may_change_name else self._system.find_possible_lines(name)

    def _look_up(self, name: str, user: str | None, port: int | None, host: str, lines: Sequence[Line]) -> Settings:
        """Return a server's settings from `ssh -G`, or from the parser if `ssh` is missing or cannot be used."""
        own = self._own
        if self._ssh_program and not (own and own.include_missed_by_openssh):
            try:
                return self._ask_openssh_once(name, user, port, host, lines)
            except RefusedByOpenSsh as error:
                # ssh also refuses a file for a setting that mesosctl does not use, such as one from another version.
                if own and own.first_line_for_openssh:
                    raise
                config_warnings.record(
                    f"{error}. mesosctl has read only your own file, without the help of ssh; correct the error", host
                )

        if own is None:
            return Settings(hostname=name, user=user, port=port)
        self._require_parser_suffices(own)
        settings = _build_settings(own.evaluate(name, user), name, port)
        if settings.proxy_passes_descriptor and not self._ssh_program:
            raise Unreadable("ProxyUseFdpass needs OpenSSH's own `ssh`, which is not installed here")
        return settings

    def _require_parser_suffices(self, own: ParsedFile) -> None:
        """Raise MesosctlError if the operator's file has a line that only OpenSSH can evaluate."""
        line = own.first_line_for_openssh
        if line is None:
            return

        if self._ssh_program:
            raise MesosctlError(
                "OpenSSH looks for a relative Include in ~/.ssh, but the file does not exist there",
                where=own.include_missed_by_openssh,
                fix=f"use its full path, because only OpenSSH can evaluate {line.directive} at {line.where}",
            )
        raise MesosctlError(
            f"{line.directive} can only be evaluated by OpenSSH's own `ssh`, which is not installed here",
            where=line.where,
            fix="install the OpenSSH client on this machine, or set ssh.config in the inventory to a simpler "
            "configuration",
        )

    def _ask_openssh_once(
        self, name: str, user: str | None, port: int | None, host: str, lines: Sequence[Line]
    ) -> Settings:
        """Return the settings that `ssh -G` reports. It runs once for each server, however many threads ask."""
        key = (name, user, port)
        with self._lock:
            future = self._answers.get(key)
            is_first_caller = future is None
            if future is None:
                future = self._answers[key] = Future()

        if is_first_caller:
            try:
                output = self._run_openssh(name, user, port, host)
                future.set_result(_build_settings(_parse_openssh_output(output, user, lines), name, port))
            except BaseException as error:
                future.set_exception(error)
        return future.result()

    def _run_openssh(self, name: str, user: str | None, port: int | None, host: str, *extra_options: str) -> str:
        """Run `ssh -G` for a server, and return its output."""
        options = [*extra_options, *(["-l", user] if user else []), *(["-p", str(port)] if port else [])]
        try:
            with self._select_files() as file_options:
                result = subprocess.run(
                    [self._ssh_program, *file_options, "-T", "-G", *options, "--", name],
                    stdin=subprocess.DEVNULL,
                    capture_output=True,
                    text=True,
                    errors="replace",
                    timeout=OPENSSH_TIMEOUT_SECONDS,
                )
        except OSError as error:
            raise RefusedByOpenSsh(f"`ssh -G` cannot be run: {error}") from None
        except subprocess.TimeoutExpired:
            raise TransportError(
                "ssh-config",
                f"`ssh -G {name}` did not finish within {OPENSSH_TIMEOUT_SECONDS:g} s",
                host=host,
                fix="check the `Match exec` and `CanonicalizeHostname` lines of your SSH configuration, or set "
                "ssh.config in the inventory to another file",
            ) from None
        if result.returncode == 0:
            return result.stdout
        # A ProxyJump under `Host *` also applies to the bastion itself. ssh gives up, but mesosctl goes there directly.
        if "jumphost loop" in result.stderr and not extra_options:
            return self._run_openssh(name, user, port, host, "-o", "ProxyJump=none")

        # OpenSSH ends with a line such as "terminating, 1 bad configuration options" if it rejects a file.
        error_lines = result.stderr.splitlines()
        reasons = "; ".join(line for line in error_lines if ": terminating, " not in line)
        if ": terminating, " in result.stderr or "Bad owner or permissions" in result.stderr:
            raise RefusedByOpenSsh(f"ssh refuses its configuration: {reasons}")
        raise TransportError(
            "ssh-config",
            f"OpenSSH finds no settings for {name}: {reasons or 'no reason was given'}",
            host=host,
            fix=f"`ssh -G {name}` shows the error; correct {self.file or SYSTEM_CONFIG}, or set ssh.config in the "
            "inventory to another file",
        )

    @contextmanager
    def _select_files(self) -> Iterator[list[str]]:
        """Yield the options that make `ssh` read this configuration's files."""
        if self._system is None:
            yield ["-F", str(self.file.absolute()) if self.file else os.devnull]
        elif reads_usual_files():
            yield []
        else:
            # `-F` accepts only one file, and turns off the system's files.
            with tempfile.NamedTemporaryFile("w", prefix="mesosctl-ssh-config-") as both:
                both.writelines(f'Include "{file.absolute()}"\n' for file in (self.file, SYSTEM_CONFIG) if file)
                both.flush()
                yield ["-F", both.name]

    def _make_unreadable_error(self, why: str) -> MesosctlError:
        return MesosctlError(
            f"cannot be read as an OpenSSH client configuration: {why}",
            where=str(self.file or SYSTEM_CONFIG),
            fix="correct it, or set ssh.config in the inventory to another one",
        )


def find_own_file() -> Path | None:
    """Return the path of the operator's ~/.ssh/config, or None if there is no such file."""
    file = Path("~/.ssh/config").expanduser()
    return file if file.is_file() else None


def reads_usual_files() -> bool:
    """Return whether `ssh`, without the option -F, reads the same ~/.ssh/config as mesosctl.

    mesosctl takes the home directory from $HOME, whereas `ssh` takes it from the account.
    """
    try:
        return Path("~").expanduser() == Path(get_local_user().pw_dir)
    except Unreadable:
        return False


def _find_ssh_program() -> str:
    """Return the path of `ssh`, or "" if it is not installed or refuses to run because the account has no name."""
    try:
        get_local_user()
    except Unreadable:
        return ""
    return shutil.which("ssh") or ""


def _parse_system_files() -> ParsedFile | None:
    """Return the parsed system configuration, or None if there is none or it cannot be read."""
    if not SYSTEM_CONFIG.is_file():
        return None
    try:
        return ParsedFile(SYSTEM_CONFIG, include_folder=SYSTEM_CONFIG.parent)
    except Unreadable as error:
        config_warnings.record(f"{SYSTEM_CONFIG} is ignored, because it cannot be read: {error}")
        return None


def _parse_openssh_output(output: str, user: str | None, lines: Sequence[Line]) -> dict[str, list[str]]:
    """Return the values that `ssh -G` has printed, by keyword.

    `ssh -G` also prints OpenSSH's defaults for the keys, the known_hosts files and the user. Those are left out, so
    that mesosctl's own defaults apply. `lines` has the lines of the files that may apply to the server.
    """
    stated = {(line.keyword, line.value) for line in lines}
    stated_keywords = {line.keyword for line in lines}

    configured: dict[str, list[str]] = {}
    for keyword, _, value in (line.partition(" ") for line in output.splitlines()):
        is_default_file = keyword in KNOWN_HOSTS_KEYWORDS and keyword not in stated_keywords
        is_default_key = keyword == "identityfile" and (keyword, value) not in stated
        if keyword in SINGLE_KEYWORDS | LIST_KEYWORDS and not is_default_file and not is_default_key:
            configured.setdefault(keyword, []).append(value)

    local_user = get_local_user().pw_name
    if not user and configured.get("user") == [local_user] and ("user", local_user) not in stated:
        del configured["user"]
    return configured


def _build_settings(configured: Mapping[str, list[str]], name: str, port: int | None) -> Settings:
    """Convert the raw values of each keyword in `configured` to `Settings`, expanding tokens, variables and `~`."""

    def get_value(keyword: str) -> str | None:
        value = configured.get(keyword, ["none"])[0]
        return None if value.lower() == "none" else value

    local_user = get_local_user()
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
        texts = [expand_variables(value) for value in values if value.lower() != "none"]
        return tuple(
            dict.fromkeys(Path(expand_tokens(text, tokens | local_tokens)).expanduser() for text in texts if text)
        )

    known_hosts: list[Path] = []
    for value in (word for keyword in KNOWN_HOSTS_KEYWORDS for word in split_words(get_value(keyword) or "")):
        # Skip a file with an unsupported token such as %C. The other sources of host keys still apply.
        with suppress(Unreadable):
            known_hosts += expand_paths([value])

    command, jump = get_value("proxycommand"), get_value("proxyjump")
    lookup_command, control_path = get_value("knownhostscommand"), get_value("controlpath")
    agent = _expand_agent_variable(configured.get("identityagent", ["SSH_AUTH_SOCK"])[0])
    return Settings(
        hostname=hostname,
        user=user,
        port=port_number,
        identity_files=expand_paths(configured.get("identityfile", ())),
        certificate_files=expand_paths(configured.get("certificatefile", ())),
        # If the agent is "none" or uses an unset variable, `expand_paths` returns no path. That means NO_AGENT.
        identity_agent=None if agent == "SSH_AUTH_SOCK" else next(iter(expand_paths([agent])), NO_AGENT),
        proxy_jump=jump and expand_tokens(jump, tokens),
        proxy_command=command and expand_tokens(command, tokens),
        host_key_alias=get_value("hostkeyalias"),
        known_hosts_files=tuple(known_hosts),
        known_hosts_command=_build_known_hosts_command(lookup_command, tokens | local_tokens) if lookup_command else (),
        # `ssh -G` has expanded the tokens. Without `ssh`, nothing uses the path.
        control_path=Path(control_path) if control_path else None,
        pkcs11_provider=get_value("pkcs11provider"),
        proxy_passes_descriptor=bool(command) and get_value("proxyusefdpass") == "yes",
    )


def _build_known_hosts_command(command: str, tokens: Mapping[str, str]) -> tuple[str, ...]:
    """Return the words of a KnownHostsCommand, with its tokens replaced.

    The tokens have the values with which `ssh` runs the command before it has seen the server's key. A command with an
    unsupported token is left out, and the other sources of host keys still apply.
    """
    alias = tokens["k"] if tokens["k"] != tokens["n"] else ""
    name = alias or format_known_hosts_name(tokens["h"], int(tokens["p"]))
    all_tokens = {**tokens, "H": name, "I": "ORDER", "f": "NONE", "K": "NONE", "t": "NONE"}
    try:
        return tuple(expand_tokens(expand_variables(word), all_tokens) for word in split_words(command))
    except Unreadable:
        return ()


def _expand_agent_variable(agent: str) -> str:
    """Return the value of IdentityAgent with a `$NAME` replaced, or "none" if that environment variable is not set."""
    is_variable = agent.startswith("$") and not agent.startswith("${")
    return os.environ.get(agent[1:], "none") if is_variable else agent

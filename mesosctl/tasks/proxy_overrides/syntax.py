"""Finds the proxy settings in the configuration files of apt, dnf, git, wget, curl, systemd and Docker.

The tools can print their settings, but not the positions that an edit needs. Each `find_in_` function yields only
the settings that win over mesosctl's, and none for a single destination.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from dataclasses import field, replace
from enum import Enum, auto

from mesosctl.support.frozen import frozen

VARIABLE = r"(?:https?|ftp|no)_proxy|(?:HTTPS?|FTP|NO)_PROXY"
BYPASS_LIST = "no"
"""The `Setting.subject` of a list such as no_proxy."""
JSON_PROXIES = re.compile(r'"proxies"\s*:\s*\{(?:"(?:[^"\\]|\\.)*"|[^"{}])*\}')

_END_OF_OUR_BLOCK = "# END mesosctl proxy\n"
_APT_TOKEN = re.compile(r'/\*.*?\*/|(?://|#)[^\n]*|(?P<word>"[^"\n]*"|[{};]|[^\s{};"]+)', re.DOTALL)
_APT_KEY = re.compile(r"(binary::apt(?:-get)?::)?acquire::(https?|ftp)::proxy(-?auto-?detect)?")
_INI_LINE = re.compile(
    r"^[ \t]*(?:\[(?P<section>.*?)\][ \t]*)?(?:(?P<key>[\w-]+)[ \t]*=[ \t]*(?P<value>.*?)[ \t\r]*$)?", re.MULTILINE
)
_UNIT_WORD = re.compile(r"""^[ \t]*[#;].*|(?:"(?:[^"\\]|\\.)*"|'[^']*'|\\.|[^\s"'\\])+""", re.MULTILINE)


class Remedy(Enum):
    """What happens to a setting that overrides ours."""

    RENAME = auto()
    """The key gets a suffix. Unlike a comment, that leaves the rest of a line or of a shell's `if` intact."""
    COMMENT = auto()
    """The line becomes a comment, because the tool would complain of an unknown key."""
    EMPTY = auto()
    """The value is emptied, because the tool accepts neither comments nor unknown keys."""
    REPLACE = auto()
    """The value becomes the new proxy, because some of its readers do not read mesosctl's files."""


@frozen(kw_only=True)
class Setting:
    """One assignment in a file. The spans are offsets into the file's text."""

    subject: str
    """What it sets: the proxy for `http`, `https`, `ftp` or `any` scheme, its `username` or `password`, or `no`."""
    value: str = field(repr=False)
    """The value as the tool understands it."""
    key_span: tuple[int, int]
    value_span: tuple[int, int]
    remedy: Remedy
    template: str = "{}"
    """The text that replaces `value_span`, with a placeholder for the new value."""


def _make_setting(match: re.Match[str], subject: str, remedy: Remedy) -> Setting:
    """Return the setting in a match that has the groups `key` and `value`."""
    return Setting(
        subject=subject,
        value=match["value"].strip("\"'"),
        key_span=match.span("key"),
        value_span=match.span("value"),
        remedy=remedy,
    )


def extract_scheme(key: str) -> str:
    """Return the scheme in a key such as `HTTPS_PROXY` or `--http-proxy`."""
    return key.lower().removesuffix("proxy").strip("-_")


def find_end_of_our_block(text: str) -> int:
    """Return the offset from which settings win over mesosctl's block. A missing block will be appended."""
    return text.index(_END_OF_OUR_BLOCK) if _END_OF_OUR_BLOCK in text else len(text)


def find_in_apt(text: str, *, follows_ours: bool = True) -> Iterator[Setting]:
    for name, key_word, value_word in _list_apt_entries(text):
        if key := _APT_KEY.fullmatch(name):
            for_one_program, scheme, runs_script = key.groups()
            value = value_word[0].strip('"')
            if value if runs_script else (follows_ours or for_one_program):
                yield Setting(
                    subject=scheme,
                    value=value,
                    key_span=key_word.span(),
                    value_span=value_word.span(),
                    remedy=Remedy.RENAME,
                )


def list_apt_exceptions(text: str) -> Iterator[str]:
    """Yield the servers that have a proxy setting of their own, which may be `DIRECT`."""
    for name, _, _ in _list_apt_entries(text):
        if key := re.fullmatch(r"acquire::(?:https?|ftp)::proxy::(.+)", name):
            yield key[1]


def _list_apt_entries(text: str) -> Iterator[tuple[str, re.Match[str], re.Match[str]]]:
    """Yield the full name in lower case, the key and the value of each `A::B "value";` and `A { B "value"; };`."""
    scopes: list[str] = []
    words: list[re.Match[str]] = []
    for token in _APT_TOKEN.finditer(text):
        if not token["word"]:
            continue
        if token[0] not in ("{", "}", ";"):
            words.append(token)
            continue

        if len(words) == 2:
            yield "::".join([*scopes, words[0][0]]).lower(), words[0], words[1]

        if token[0] == "{":
            scopes.append(words[0][0] if words else "")
        elif token[0] == "}":
            del scopes[-1:]
        words = []


def _list_ini_entries(text: str) -> Iterator[tuple[str, re.Match[str]]]:
    """Yield each `key = value` with its name, which is `section.key` in lower case."""
    section = ""
    for match in _INI_LINE.finditer(text):
        section = match["section"] or section
        if match["key"]:
            yield f"{section}.{match['key']}".lower(), match


def find_in_dnf(text: str) -> Iterator[Setting]:
    subjects = {"main.proxy": "any", "main.proxy_username": "username", "main.proxy_password": "password"}
    for name, match in _list_ini_entries(text):
        if name in subjects and match.start() > find_end_of_our_block(text):
            yield _make_setting(match, subjects[name], Remedy.COMMENT)


def find_in_git(text: str, *, has_our_block: bool = False) -> Iterator[Setting]:
    """Yield `http.proxy`, of which git uses the last, and `core.gitProxy`, of which it uses the first."""
    our_position = find_end_of_our_block(text) if has_our_block else -1
    for name, match in _list_ini_entries(text):
        value = re.sub(r'"([^"]*)"|\s*[#;].*', r"\1", match["value"])
        if match.start() > our_position:
            wins = name == "http.proxy"
        else:
            wins = name == "core.gitproxy" and " for " not in value and value not in ("gitproxy", "/usr/bin/gitproxy")
        if wins:
            yield replace(_make_setting(match, "any", Remedy.RENAME), value=value)


def find_in_wget(text: str) -> Iterator[Setting]:
    """Yield the proxies after mesosctl's block, and all credentials, which wget prefers to those in a URL."""
    credentials = {"proxyuser": "username", "proxypassword": "password", "proxypasswd": "password"}
    for name, match in _list_ini_entries(text):
        key = re.sub(r"[._-]", "", name)
        if key in credentials:
            yield _make_setting(match, credentials[key], Remedy.COMMENT)
        elif match.start() < find_end_of_our_block(text):
            continue
        elif key in ("httpproxy", "httpsproxy", "ftpproxy"):
            yield _make_setting(match, extract_scheme(key), Remedy.COMMENT)
        elif key == "useproxy" and match["value"].lower() in ("off", "no", "0"):
            yield replace(_make_setting(match, "any", Remedy.COMMENT), value="")


def find_in_curl(text: str) -> Iterator[Setting]:
    for match in re.finditer(r'(?m)^[ \t]*(?P<key>(?:--)?(?:no)?proxy|-x)[ \t=:]+(?P<value>"[^"\n]*"|\S+)', text):
        subject = BYPASS_LIST if match["key"].endswith("noproxy") else "any"
        yield replace(_make_setting(match, subject, Remedy.REPLACE), template='"{}"')


def find_in_environment(text: str) -> Iterator[Setting]:
    """Yield the variables in /etc/environment."""
    for match in re.finditer(
        rf"""(?m)^[ \t]*(?:export +)?(?P<key>{VARIABLE})=["']?(?P<value>(?:, +(?=[\w.*])|[^\s"'])+)""", text
    ):
        yield _make_setting(match, extract_scheme(match["key"]), Remedy.REPLACE)


def _find_unit_variables(text: str, directive: str, remedy: Remedy) -> Iterator[Setting]:
    """Yield the variables in a directive of systemd that lists assignments, and may continue on further lines."""
    assignment = re.compile(rf"""["']?(?P<key>{VARIABLE})=["']?(?P<value>[^"']*)""")
    for line in re.finditer(rf"(?m)^[ \t]*{directive}[ \t]*=((?:\\\n(?:[ \t]*[#;].*\n)*|.)*)", text):
        for word in _UNIT_WORD.finditer(text, *line.span(1)):
            if match := assignment.match(text, *word.span()):
                setting = _make_setting(match, extract_scheme(match["key"]), remedy)
                yield replace(setting, value=setting.value.replace("%%", "%"))


def find_in_systemd(text: str) -> Iterator[Setting]:
    """Yield the variables that systemd's system.conf gives to all units."""
    return (setting for setting in _find_unit_variables(text, "DefaultEnvironment", Remedy.REPLACE) if setting.value)


def find_dockerd_options(text: str) -> Iterator[Setting]:
    """Yield dockerd's options such as `--http-proxy`, which win over its variables unless they are empty."""
    value = r"""(?:"[^\s"]+"|'[^\s']+'|[^\s"'\\]*)"""
    for match in re.finditer(
        rf"(?m)^[ \t]*[#;].*|(?P<key>--(?:https?|no)-proxy)(?P<value>(?:=|(?:\s|\\\n)+){value})", text
    ):
        if match["key"]:
            setting = _make_setting(match, extract_scheme(match["key"]), Remedy.EMPTY)
            yield replace(setting, value=setting.value.lstrip("= \t\n\\\"'"), template="={}")


def find_in_docker_unit(text: str) -> Iterator[Setting]:
    yield from _find_unit_variables(text, "Environment", Remedy.RENAME)
    yield from find_dockerd_options(text)


def find_in_docker_environment(text: str) -> Iterator[Setting]:
    """Yield the settings in an `EnvironmentFile=`, which wins over every drop-in. systemd ignores `export` lines."""
    start = text.find(_END_OF_OUR_BLOCK)
    for match in re.finditer(rf"(?m)^[ \t]*(?P<key>{VARIABLE})[ \t]*=[ \t]*(?P<value>(?:, +|\S)*)", text):
        if match.start() > start:
            yield _make_setting(match, extract_scheme(match["key"]), Remedy.RENAME)
    yield from find_dockerd_options(text)


def find_in_daemon_json(text: str) -> Iterator[Setting]:
    """Yield the proxies in Docker's daemon.json, or nothing if the file is not valid."""
    try:
        json.loads(text.removeprefix("\ufeff"))
    except ValueError:
        return

    member = re.compile(r'"(?P<key>(?:https?|no)-proxy)"\s*:\s*"(?P<value>(?:[^"\\]|\\.)*)"')
    if proxies := JSON_PROXIES.search(text):
        for match in member.finditer(text, *proxies.span()):
            setting = _make_setting(match, extract_scheme(match["key"]), Remedy.EMPTY)
            yield replace(setting, value=setting.value.replace("\\/", "/"))

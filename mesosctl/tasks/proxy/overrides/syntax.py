"""Finds the proxy settings in the files that override the variables of login shells, or Docker's drop-in.

The tools can print their settings, but not the positions that an edit needs. Each `find_in_` function yields only
the settings that win over mesosctl's, and none for a single destination.
"""

import json
import re
from collections.abc import Iterator
from dataclasses import replace

from mesosctl.tasks.proxy.tools.settings import (
    BYPASS_LIST,
    END_OF_OUR_BLOCK,
    Remedy,
    Setting,
    extract_scheme,
    make_setting,
)

VARIABLE = r"(?:https?|ftp|no)_proxy|(?:HTTPS?|FTP|NO)_PROXY"
JSON_PROXIES = re.compile(r'"proxies"\s*:\s*\{(?:"(?:[^"\\]|\\.)*"|[^"{}])*\}')

_UNIT_WORD = re.compile(r"""^[ \t]*[#;].*|(?:"(?:[^"\\]|\\.)*"|'[^']*'|\\.|[^\s"'\\])+""", re.MULTILINE)


def find_in_curl(text: str) -> Iterator[Setting]:
    for match in re.finditer(r'(?m)^[ \t]*(?P<key>(?:--)?(?:no)?proxy|-x)[ \t=:]+(?P<value>"[^"\n]*"|\S+)', text):
        subject = BYPASS_LIST if match["key"].endswith("noproxy") else "any"
        yield replace(make_setting(match, subject, Remedy.REPLACE), template='"{}"')


def find_in_environment(text: str) -> Iterator[Setting]:
    """Yield the variables in /etc/environment."""
    for match in re.finditer(
        rf"""(?m)^[ \t]*(?:export +)?(?P<key>{VARIABLE})=["']?(?P<value>(?:, +(?=[\w.*])|[^\s"'])+)""", text
    ):
        yield make_setting(match, extract_scheme(match["key"]), Remedy.REPLACE)


def _find_unit_variables(text: str, directive: str, remedy: Remedy) -> Iterator[Setting]:
    """Yield the variables in a directive of systemd that lists assignments, and may continue on further lines."""
    assignment = re.compile(rf"""["']?(?P<key>{VARIABLE})=["']?(?P<value>[^"']*)""")
    for line in re.finditer(rf"(?m)^[ \t]*{directive}[ \t]*=((?:\\\n(?:[ \t]*[#;].*\n)*|.)*)", text):
        for word in _UNIT_WORD.finditer(text, *line.span(1)):
            if match := assignment.match(text, *word.span()):
                setting = make_setting(match, extract_scheme(match["key"]), remedy)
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
            setting = make_setting(match, extract_scheme(match["key"]), Remedy.EMPTY)
            yield replace(setting, value=setting.value.lstrip("= \t\n\\\"'"), template="={}")


def find_in_docker_unit(text: str) -> Iterator[Setting]:
    yield from _find_unit_variables(text, "Environment", Remedy.RENAME)
    yield from find_dockerd_options(text)


def find_in_docker_environment(text: str) -> Iterator[Setting]:
    """Yield the settings in an `EnvironmentFile=`, which wins over every drop-in. systemd ignores `export` lines."""
    start = text.find(END_OF_OUR_BLOCK)
    for match in re.finditer(rf"(?m)^[ \t]*(?P<key>{VARIABLE})[ \t]*=[ \t]*(?P<value>(?:, +|\S)*)", text):
        if match.start() > start:
            yield make_setting(match, extract_scheme(match["key"]), Remedy.RENAME)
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
            setting = make_setting(match, extract_scheme(match["key"]), Remedy.EMPTY)
            yield replace(setting, value=setting.value.replace("\\/", "/"))

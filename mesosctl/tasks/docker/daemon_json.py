"""Parses and edits the text of daemon.json, the configuration file of the Docker engine."""

import json
import re
from typing import Any

from mesosctl.model import Cluster
from mesosctl.model.shared_files import DAEMON_JSON

Settings = dict[str, Any]

_MEMBER_HEAD = re.compile(r'(?:\s*,)?(?P<head>(?P<space>\s*)(?P<key>"(?:[^"\\]|\\.)*")\s*:\s*)')


def parse(text: str | None) -> Settings:
    """Return the settings in the file's text, or an empty dict if the file is missing (None) or blank.

    Raises ValueError if the text is not a JSON object.
    """
    settings = json.loads((text or "").removeprefix("\ufeff").strip() or "{}")
    if not isinstance(settings, dict):
        raise ValueError("it contains no JSON object")
    return {key: value for key, value in settings.items() if value is not None}


def find_syntax_error(text: str | None) -> str:
    """Return why Docker would not start with this text, or "" if it can be parsed."""
    try:
        parse(text)
    except ValueError as error:
        return str(error)
    return ""


def edit(text: str | None, settings: Settings) -> str | None:
    """Return the text with exactly these settings. Those that do not change keep their position and layout."""
    present = parse(text)
    if present == settings:
        return text
    if not text or "{" not in text:
        text = "{\n}\n"

    start = end = text.index("{") + 1
    members, space = {}, "\n  "
    while match := _MEMBER_HEAD.match(text, end):
        key, space = json.loads(match["key"]), match["space"]
        value, end = json.JSONDecoder().raw_decode(text, match.end())
        if value == settings.get(key):
            members[key] = text[match.start("head") : end]
        elif key in settings:
            members[key] = match["head"] + json.dumps(settings[key])

    for key, value in settings.items():
        members.setdefault(key, f"{space or ' '}{json.dumps(key)}: {json.dumps(value)}")
    return text[:start] + ",".join(members.values()) + text[end:]


def is_unmanaged(cluster: Cluster) -> bool:
    """Return whether the inventory leaves the file to another program."""
    return DAEMON_JSON in cluster.unmanaged_files


def advise_setting(cluster: Cluster, key: str, value: object) -> str:
    """Return how the operator gives Docker a setting. The quoted line is valid in both YAML and JSON."""
    place = f"{DAEMON_JSON}, with the tool that manages it" if is_unmanaged(cluster) else "`docker.settings`"
    return f'add "{key}": {json.dumps(value)} to {place}'

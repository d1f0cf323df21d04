"""Keeps the other lines of an administrator's /etc/profile.d/proxy.sh in effect.

mesosctl's profile has the same name and replaces that file, so a copy without the proxy is put beside it.
"""

from __future__ import annotations

import re
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.model.purpose import Purpose, Topic
from mesosctl.resources.types import File, FileReverted, Resource
from mesosctl.tasks.proxy_overrides import edits
from mesosctl.tasks.proxy_overrides.syntax import VARIABLE

COPY = "/etc/profile.d/proxy-former.sh"
"""Shells read this name before proxy.sh, so mesosctl's variables win."""

_HEADING = "# The former proxy.sh. mesosctl deletes this copy when it restores that file.\n"
_PROXY_OR_SYNTAX = re.compile(rf"""#.*|\bexport\b|\b(?:{VARIABLE})\b(?:=(?:"[^"]*"|'[^']*'|[^\s;&]*))?|[\s;]""")
_PURPOSE = Purpose(Topic.SYSTEM, "keep the other lines of proxy.sh in", "remove", subject=COPY)


def resources(cluster: Cluster, profile: File | FileReverted, facts: Facts) -> list[Resource]:
    """Return the copy, or its removal, if there is a need for either. Apply it before mesosctl's `profile`."""
    is_written = COPY in facts.ownership.paths
    if isinstance(profile, FileReverted):
        return [FileReverted(path=COPY, purpose=_PURPOSE)] if is_written else []

    files = {file.path: file for file in facts.proxy_overrides.files if file.mode}
    will_be_replaced = profile.path not in facts.ownership.paths and profile.path not in cluster.unmanaged_files
    original = files.get(profile.path)
    if original and will_be_replaced and _PROXY_OR_SYNTAX.sub("", original.text):
        text, mode = _HEADING + edits.disable_all(replace(original, kinds=("shell-login",))), original.mode
    elif is_written and COPY in files:
        # The copy stays declared, so that `reset` removes it.
        text, mode = files[COPY].text, files[COPY].mode
    else:
        return []

    content = text.encode(errors="surrogateescape").decode(errors="replace")
    return [File(path=COPY, content=content, mode=mode, secret=True, purpose=_PURPOSE)]

"""Keeps the other settings of an administrator's `http-proxy.conf` for Docker in effect.

mesosctl's drop-in has the same name and replaces that file, so a copy without the proxy is put beside it.
"""

from __future__ import annotations

import re

from mesosctl.facts import Facts
from mesosctl.facts.proxy_overrides import CandidateFile
from mesosctl.model.purpose import Purpose, Topic
from mesosctl.resources.types import File, FileReverted, Resource
from mesosctl.tasks.proxy_overrides import edits

_HEADING = "# The former http-proxy.conf. mesosctl deletes this copy when it restores that file.\n"
_PROXY_OR_SYNTAX = re.compile(
    r"""(?im)^\s*[#;].*|\[Service\]|Environment\s*=|"\w+_proxy=[^"]*"|\w+_proxy=(?:"[^"]*"|\S*)|[\s'\\]"""
)


def resources(drop_in: File | FileReverted, facts: Facts) -> list[Resource]:
    """Return the copy, or its removal, if there is a need for either. Apply it before mesosctl's `drop_in`."""
    path = drop_in.path.replace(".conf", "-former.conf")  # systemd reads this name earlier, so ours wins
    purpose = Purpose(Topic.SYSTEM, "keep Docker's other settings in", "remove", subject=path)
    if isinstance(drop_in, FileReverted):
        is_written = path in facts.ownership.paths
        return [FileReverted(path=path, notify=drop_in.notify, purpose=purpose)] if is_written else []

    content = ""
    present = facts.proxy_files.docker.get(drop_in.path, "")
    if "Written by mesosctl" not in present and _PROXY_OR_SYNTAX.sub("", present):
        content = _HEADING + edits.disable_all(CandidateFile(path=path, kinds=("docker-unit",), text=present))
    elif path in facts.ownership.paths:
        # The copy stays declared, so that `reset` removes it.
        content = next((file.text for file in facts.proxy_overrides.files if file.path == path), "")

    if not content:
        return []
    return [File(path=path, content=content, mode="0600", secret=True, notify=drop_in.notify, purpose=purpose)]

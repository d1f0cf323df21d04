"""Keeps the other settings in effect when mesosctl replaces the site's `proxy.sh` or Docker's `http-proxy.conf`.

The site's file is copied to a name with `-former`, with its proxy disabled. Shells and systemd read that name first, so
mesosctl's settings win. From then on the copy is the site's to edit. When the original is restored, it gets those
edits.
"""

import hashlib
import re
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.facts.proxy_overrides import CandidateFile, FormerFile
from mesosctl.model.purpose import Purpose, Topic
from mesosctl.resources.types import Command, File, FileReverted, Resource
from mesosctl.support.text import encode_text
from mesosctl.tasks.proxy.overrides import commands, edits
from mesosctl.tasks.proxy.overrides.syntax import VARIABLE

_HEADING = "# The former {name}. mesosctl moves these lines back, with your edits, when it restores that file.\n"
# The test keeps a shell from recursing if somebody renames the copy to proxy.sh.
_READ_NEW_PROXY = "if grep -qs '^# .*Written.by.mesosctl' {path}; then . {path}; fi # added by mesosctl\n"
_ADDED_LINES = re.compile(r"(?m)^(?:# The former \S+ mesosctl .*|if grep .* # added by mesosctl)\r?\n")
_PROXY_OR_SYNTAX = re.compile(
    rf"""
      \#.* | ^;.*                                            # a comment
    | \bexport\b | \[Service\] | \bEnvironment\s*=           # what precedes assignments
    | "(?:{VARIABLE})=[^"]*"                                 # an assignment that is quoted as a whole
    | \b(?:{VARIABLE})\b (?:=(?:"[^"]*"|'[^']*'|[^\s;&]*))?  # a variable, and any value
    | [\s;'\\]                                               # separators, and the backslash of a continued line
    """,
    re.VERBOSE | re.MULTILINE,
)
"""Matches every part of a file that only sets the proxy. Such a file needs no copy."""


def surround_with_copy(ours: File | FileReverted, facts: Facts) -> list[Resource]:
    """Return mesosctl's file between the commands that make the copy, or that move its lines back."""
    missing = FormerFile(path=ours.path, present="", copy="", backup="")
    former = next((file for file in facts.proxy_overrides.former_files if file.path == ours.path), missing)

    before: list[Resource] = []
    if isinstance(ours, File) and (copy := _plan_copy(former)) != former.copy:
        action = f"keep the other settings of {former.name} in"
        before.append(_build_command(former, ours, action, copy, check="is_copied", apply="write_copy"))
    if former.copy_path not in facts.ownership.paths:
        return [*before, ours]

    text = merge_site_texts(former)
    merge = _build_command(former, ours, "keep the edits of", text, check="is_merged", apply="merge_copy")
    delete = _build_command(former, ours, "remove", "", check="is_copy_deleted", apply="delete_copy")
    applied = [*before, ours] if isinstance(ours, File) else [merge, ours, delete]
    # `reset` goes through the list backwards.
    return [
        _defer_to_reset(delete, f"copy {former.copy_path}"),
        *applied,
        _defer_to_reset(merge, f"move of your settings to {former.copy_path}"),
    ]


def list_new_profiles(facts: Facts) -> list[CandidateFile]:
    """Return the copy of proxy.sh as it will be, if the host does not have it yet."""
    return [
        CandidateFile(path=former.copy_path, kinds=("shell-early",), text=_plan_copy(former))
        for former in facts.proxy_overrides.former_files
        if former.is_profile and not former.copy
    ]


def _plan_copy(former: FormerFile) -> str:
    """Return the text that the copy must have while mesosctl's file is in place, or "" if no copy is needed."""
    if _PROXY_OR_SYNTAX.sub("", former.present) or (former.present and former.copy):
        text = _HEADING.format(name=former.name) + _disable_proxy(former, merge_site_texts(former))
    else:
        text = former.copy

    # A line such as `npm_config_proxy=$http_proxy` needs the new proxy before the shell gets to mesosctl's file.
    read_new_proxy = _READ_NEW_PROXY.format(path=former.path)
    if former.is_profile and re.search(rf"\$\{{?(?:{VARIABLE})\b", text) and read_new_proxy not in text:
        return read_new_proxy + text
    return text


def merge_site_texts(former: FormerFile) -> str:
    """Return the text that the site's file would have now if mesosctl had never replaced it."""
    if not former.copy:
        return former.present or former.backup

    edited = _undo_copying(former)
    if former.present in ("", former.backup):
        return edited

    # The site has rewritten its file, or an interrupted run has left it there.
    if edited == former.backup or edited in former.present:
        return former.present
    if former.present in edited:
        return edited
    return edited.removesuffix("\n") + "\n" + former.present


def _undo_copying(former: FormerFile) -> str:
    """Return the copy's text with its proxy enabled again.

    Unedited lines are taken from the original, because the copy lacks the values of dockerd's options.
    """
    original = former.backup or former.present
    disabled = _disable_proxy(former, original)
    # Release 0.8 has replaced the bytes that are not UTF-8.
    lossy = disabled.encode(errors="surrogateescape").decode(errors="replace")

    originals: dict[str, str] = {}
    for copied in (lossy, disabled):
        originals.update(zip(_split_lines(copied), _split_lines(original), strict=False))
    lines = _split_lines(_ADDED_LINES.sub("", former.copy))
    return "\n".join(originals.get(line, edits.remove_markers(line)) for line in lines)


def _split_lines(text: str) -> list[str]:
    """Split a text at each newline that no backslash escapes."""
    return re.split(r"(?<!\\)\n", text)


def _disable_proxy(former: FormerFile, text: str) -> str:
    kind = "shell-login" if former.is_profile else "docker-unit"
    return edits.disable_all(CandidateFile(path=former.path, kinds=(kind,), text=text))


def _build_command(former: FormerFile, ours: Resource, action: str, text: str, *, check: str, apply: str) -> Command:
    """Return a command that calls two functions of former_files.sh."""
    variables = {
        "file": former.path,
        "copy_file": former.copy_path,
        "backup_name": former.path.replace("/", "%"),
        "copy_name": former.copy_path.replace("/", "%"),
        "copy_mode": "" if former.is_profile else "600",
        "present_sum": _compute_checksum(former.present) if former.present else "",
        "copy_sum": _compute_checksum(former.copy),
        "text_sum": _compute_checksum(text),
    }
    preamble = commands.format_script("former_files.sh", variables)
    return Command(
        name=f"{action} {former.copy_path}",
        check=preamble + check,
        apply=f"{preamble}text={encode_text(text)}\n{apply}",
        notify=ours.notify,
        purpose=Purpose(Topic.SYSTEM, action, action, subject=former.copy_path),
    )


def _defer_to_reset(command: Command, name: str) -> Command:
    """Return a command that does nothing when it is applied, and the work of `command` when it is reverted."""
    is_due = f"! (\n{command.check}\n)"
    return replace(command, name=name, check="[ 1 ]", apply=":", revert=command.apply, revert_if=is_due)


def _compute_checksum(text: str) -> str:
    return hashlib.sha256(text.encode(errors="surrogateescape")).hexdigest()

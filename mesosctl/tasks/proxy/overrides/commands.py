"""Turns the edits of overriding files into resources. They show no diff, because such a file may hold any password."""

import hashlib
import shlex
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.model.purpose import Purpose, Topic
from mesosctl.resources.program import STATE_DIR, read_compact_script
from mesosctl.resources.types import Command, Resource
from mesosctl.support.text import encode_text
from mesosctl.tasks.proxy.overrides import edits
from mesosctl.tasks.proxy.overrides.edits import FileEdit
from mesosctl.tasks.proxy.overrides.kinds import KINDS
from mesosctl.tasks.proxy.overrides.syntax import JSON_PROXIES

NOTES = f"{STATE_DIR}/proxy-overrides"


def allow_disabling(facts: Facts) -> Facts:
    """Return the facts with the permission to disable the host's older proxy settings."""
    return replace(facts, proxy_overrides=replace(facts.proxy_overrides, may_disable=True))


def is_new_with_overrides(cluster: Cluster, host: Host, facts: Facts) -> bool:
    """Return whether a host awaits its first `bootstrap`, and has older settings for that to disable."""
    return facts.is_new_host and bool(list_edits(cluster, host, allow_disabling(facts)))


def list_edits(cluster: Cluster, host: Host, facts: Facts) -> list[FileEdit]:
    """Return the edits that a run will make on a host."""
    found = facts.proxy_overrides
    planned = (edits.plan_edit(cluster, host, file, may_disable=found.may_disable) for file in found.files)
    return [edit for edit in planned if edit.changes or edit.note != edit.file.note]


def build_edit_commands(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the commands that edit the files. They expect the texts in the facts, so they must be applied first."""
    return [_build_command(edit, facts) for edit in list_edits(cluster, host, facts)]


def build_reset_commands(cluster: Cluster, facts: Facts) -> list[Resource]:
    """Return the commands whose reversal restores the files. They must be listed last, to be reverted first."""
    commands: list[Resource] = []
    for file in facts.proxy_overrides.files:
        if file.note:
            command = _build_command(edits.plan_restoration(cluster, file), facts)
            name = f"edit of the older proxy in {file.path}"
            commands.append(replace(command, name=name, check="[ 1 ]", apply=":", revert=command.apply))
    return commands


def format_done_test(edit: FileEdit) -> str:
    """Return a shell command that succeeds once an edit has been made, even if the file has changed again since."""
    return f"(\n{_build_preamble(edit)}has_final_note\n)"


def _build_command(edit: FileEdit, facts: Facts) -> Command:
    file, preamble = edit.file, _build_preamble(edit)
    location = edits.format_location(file.path, (change.line for change in edit.changes))
    action = edit.changes[-1].action if edit.changes else "forget the older proxy in"
    # An update follows mesosctl's own drop-in, which decides whether the new entries are worth a restart.
    is_update = all(change.action is edits.Action.UPDATE for change in edit.changes)
    restarts_docker = not is_update and any(KINDS[kind].switch == "docker" for kind in file.kinds)
    reloads_systemd = "systemd" in file.kinds and facts.init == "systemd"

    return Command(
        name=f"{action} {location}",
        check=f"{preamble}is_edited",
        apply=f"{preamble}edit_file" + (" && systemctl daemon-reload" if reloads_systemd else ""),
        notify=(facts.docker_engine.service,) if restarts_docker else (),
        purpose=Purpose(Topic.SYSTEM, action, action, subject=location),
    )


def _build_preamble(edit: FileEdit) -> str:
    """Return the variables and functions of commands.sh."""
    file = edit.file
    before, after = (file.text, edit.text) if edit.changes else ("", "")
    if "docker-json" in file.kinds:
        # `reset` removes mesosctl's other settings from daemon.json first, so only this part is still as it was.
        before, after = ("".join(JSON_PROXIES.findall(text)[:1]) for text in (before, after))

    interim = edit.note or file.note
    if edit.note and file.note:
        interim = replace(edit.note, values=tuple(dict.fromkeys(edit.note.values + file.note.values)))

    variables = {
        "file": file.path,
        "before": encode_text(before),
        "after": encode_text(after),
        "note_file": f"{NOTES}/{hashlib.sha256(file.path.encode()).hexdigest()[:16]}",
        "interim_note": interim.format() if interim else "",
        "final_note": edit.note.format() if edit.note else "",
    }
    return format_script("commands.sh", variables)


def format_script(script: str, variables: dict[str, str]) -> str:
    """Return a script of this package, after a line that sets its variables."""
    assignments = " ".join(f"{name}={shlex.quote(value)}" for name, value in variables.items())
    return f"{assignments}\n{read_compact_script(f'tasks/proxy/overrides/{script}')}"

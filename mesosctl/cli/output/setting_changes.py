"""Prints the settings that a plan changes, each with its old and new value and its caution."""

from collections.abc import Sequence
from typing import Any

from mesosctl.cli.screen import echo
from mesosctl.inventory.yaml_text import format_value
from mesosctl.model.applied_settings import SettingChange
from mesosctl.support.text import host_list


def show_setting_changes(heading: str, changes: Sequence[SettingChange]) -> None:
    rows = [_format_row(change) for change in changes]
    width = max(len(subject) for subject, _ in rows)
    echo(heading, escape=True)
    for change, (subject, text) in zip(changes, rows, strict=True):
        echo(f"  {subject:{width}}  {text}", escape=True)
        if change.caution:
            echo(f"      {change.caution}", wrap=True, colour="yellow")


def _format_row(change: SettingChange) -> tuple[str, str]:
    hosts = host_list(change.hosts, 40)
    if change.key.startswith("roles."):
        verb = ("gain" if change.new else "lose") + ("s" if len(change.hosts) == 1 else "")
        return hosts, f"{verb} the role {change.key.removeprefix('roles.')}"

    text = _format_list_change(change.old, change.new) or f"{format_value(change.old)} → {format_value(change.new)}"
    if change.is_hidden:
        text = "changed (the value is hidden)"
    where = "" if change.is_everywhere else f" on {hosts}"
    return change.key, text + where + (" (the line is gone)" if change.is_line_gone else "")


def _format_list_change(old: Any, new: Any) -> str:
    """Return the items that a list loses and gains, or "" if it is no list or only gets another order."""
    if not all(isinstance(value, list | None) for value in (old, new)):
        return ""
    removed, added = list(old or ()), list(new or ())
    for item in old or ():
        if item in added:
            added.remove(item)
            removed.remove(item)
    parts = (("removed", removed), ("added", added))
    return "; ".join(f"{verb} {', '.join(map(format_value, items))}" for verb, items in parts if items)

"""Computes the text of a file with its overriding proxy settings disabled or restored.

A disabled setting stays in its file with a marker, and an overwritten value is kept in the host's note. Both are undone
in the file's present text, so whatever its owner has changed in the meantime survives.
"""

import re
from collections.abc import Iterable, Iterator
from dataclasses import field, replace
from enum import StrEnum
from urllib.parse import unquote

from mesosctl.facts.proxy import FILES as OUR_FILES
from mesosctl.facts.proxy_overrides import Access, CandidateFile, EditNote, ReplacedValue, list_searched_tools
from mesosctl.model import Cluster, Host, Proxy
from mesosctl.support.frozen import frozen
from mesosctl.tasks.common import proxy_url
from mesosctl.tasks.proxy.overrides import bypass_lists
from mesosctl.tasks.proxy.overrides.kinds import KINDS
from mesosctl.tasks.proxy.tools.settings import BYPASS_LIST, Remedy, Setting

_SUFFIX = "-disabled-by-mesosctl"
_COMMENT = "# disabled by mesosctl: "
_MARKER = re.compile(rf"[-_]disabled[-_]by[-_]mesosctl|{_COMMENT}")


class Action(StrEnum):
    """What an edit does to a setting. A plan prints the value before the file and the line."""

    DISABLE = "disable the older proxy in"
    REPLACE = "put the new proxy settings into"
    EXTEND = "add the cluster's entries to no_proxy in"
    UPDATE = "update mesosctl's entries of no_proxy in"
    RESTORE = "restore the older proxy in"


@frozen(kw_only=True)
class Change:
    """The replacement of one span of a file's text."""

    action: Action
    line: int
    span: tuple[int, int]
    text: str = field(repr=False)


@frozen(kw_only=True)
class FileEdit:
    file: CandidateFile
    changes: tuple[Change, ...]
    note: EditNote | None
    """The note that the host needs afterwards, or None if nothing is left to undo."""

    @property
    def text(self) -> str:
        """The file's new text."""
        text = self.file.text
        for change in sorted(self.changes, key=lambda change: change.span, reverse=True):
            text = text[: change.span[0]] + change.text + text[change.span[1] :]
        return text


@frozen(kw_only=True)
class Override:
    """A setting that is in effect, and differs from the inventory."""

    setting: Setting
    line: int
    declared: str = field(repr=False)
    is_ours: bool
    """Whether mesosctl has written the value, for an earlier proxy."""


def find_overrides(cluster: Cluster, host: Host, file: CandidateFile) -> Iterator[Override]:
    """Yield the settings in a file that give a managed tool another proxy than the inventory's."""
    if not is_managed(cluster, host, file):
        return

    noted = _match_noted_values(file)
    for setting in KINDS[file.kinds[0]].find_settings(file.text):
        declared = get_declared_value(cluster.proxy, setting.subject)
        is_ours, is_unset = setting in noted, setting.remedy is Remedy.EMPTY and not setting.value
        if not declared or is_unset:
            continue

        line = find_line(file.text, setting.key_span[0])
        override = Override(setting=setting, line=line, declared=declared, is_ours=is_ours)
        is_sites_copy = not is_ours and is_same_address(setting.value, declared)
        if _would_expose_login(cluster, file) and not is_sites_copy:
            override = _without_login(file, override)
        if not is_same_address(setting.value, override.declared):
            yield override


def _would_expose_login(cluster: Cluster, file: CandidateFile) -> bool:
    """Return whether there are private credentials, and the file is outside the homes."""
    return cluster.proxy.has_private_login and not file.path.startswith("/root/") and file.access is not Access.FOREIGN


def _without_login(file: CandidateFile, override: Override) -> Override:
    """Return the override so that its remedy writes no credentials."""
    if file.kinds[0] == "shell-rc":
        # A bare address would replace the credentials that root's login shell has got before it reads this file.
        return replace(override, setting=replace(override.setting, remedy=Remedy.RENAME))
    if _choose_remedy(file, override) is Remedy.REPLACE:
        return replace(override, declared=proxy_url.remove_login(override.declared))
    return override


def explain_obstacle(cluster: Cluster, file: CandidateFile) -> str:
    """Return why mesosctl does not edit a file, or "" if it does."""
    if file.path in cluster.unmanaged_files:
        return "`unmanaged_files` lists that file"
    if file.path == "/etc/environment" and not cluster.proxy.tools.profile:
        return "`proxy.tools.profile` is false"
    if file.access is Access.FOREIGN:
        return "the file belongs to another user"
    return "the file is immutable or read-only" if file.access is Access.READ_ONLY else ""


def plan_edit(cluster: Cluster, host: Host, file: CandidateFile, *, may_disable: bool) -> FileEdit:
    """Return the edit that brings a file in line with the inventory.

    Without `may_disable`, only the values that mesosctl has already overwritten follow the inventory.
    """
    if not is_managed(cluster, host, file):
        return plan_restoration(cluster, file)
    if explain_obstacle(cluster, file):
        return FileEdit(file=file, changes=(), note=file.note)

    if may_disable and _is_shared_with_docker(file) and _MARKER.search(file.text):
        # Another service reads this file, which was disabled for Docker, and must get the proxy back.
        return _plan_afresh(cluster, host, file, replace(file, text=remove_markers(file.text)))
    has_our_url = any(setting.subject != BYPASS_LIST for setting in _match_noted_values(file))
    if has_our_url and file.kinds[0] == "shell-rc" and _would_expose_login(cluster, file):
        return _plan_afresh(cluster, host, file, replace(file, text=read_original_text(file), note=None))

    changes = []
    values = _match_noted_values(file)
    for setting in list(values):
        if setting.subject != BYPASS_LIST and not get_declared_value(cluster.proxy, setting.subject):
            changes.append(_restore_value(file, setting, values.pop(setting)))

    for setting in bypass_lists.find_lists(file):
        key, present = _read_assignment(file, setting)
        is_ours = setting in values
        original = values[setting].original if is_ours else present
        extended = bypass_lists.extend_list(cluster, file, original) if may_disable or is_ours else present
        if set(bypass_lists.split_entries(extended)) != set(bypass_lists.split_entries(present)):
            action, line = Action.UPDATE if is_ours else Action.EXTEND, find_line(file.text, setting.key_span[0])
            changes.append(Change(action=action, line=line, span=setting.value_span, text=extended))
            values[setting] = ReplacedValue(key=key, line=line, original=original, written=extended)

    for override in find_overrides(cluster, host, file):
        if not (may_disable or override.is_ours):
            continue
        setting, change = override.setting, _disable_setting(file, override)
        changes.append(change)
        if _choose_remedy(file, override) in (Remedy.EMPTY, Remedy.REPLACE):
            key, present = _read_assignment(file, setting)
            original = values[setting].original if override.is_ours else present
            values[setting] = ReplacedValue(key=key, line=change.line, original=original, written=change.text)

    note = EditNote(path=file.path, kinds=file.kinds, values=tuple(values.values())) if changes else file.note
    return FileEdit(file=file, changes=tuple(changes), note=note)


def _plan_afresh(cluster: Cluster, host: Host, file: CandidateFile, unedited: CandidateFile) -> FileEdit:
    """Return the edit that replaces an earlier one, which needs another remedy now. `unedited` lacks that edit."""
    edit = plan_edit(cluster, host, unedited, may_disable=True)
    line = min((change.line for change in edit.changes), default=1)
    change = Change(action=Action.REPLACE, line=line, span=(0, len(file.text)), text=edit.text)
    return FileEdit(file=file, changes=(change,), note=edit.note)


def plan_restoration(cluster: Cluster, file: CandidateFile) -> FileEdit:
    """Return the edit that undoes mesosctl's edits. A file that has been left to another owner only loses its note."""
    # The copy of a replaced file has markers too, but `former_files` restores it.
    is_copy = file.path.endswith(("/proxy-former.sh", "/http-proxy-former.conf"))
    if is_copy or file.path in cluster.unmanaged_files or file.access is Access.FOREIGN:
        return FileEdit(file=file, changes=(), note=None)

    changes = [_restore_value(file, setting, value) for setting, value in _match_noted_values(file).items()]
    for marker in _MARKER.finditer(file.text):
        line = find_line(file.text, marker.start())
        changes.append(Change(action=Action.RESTORE, line=line, span=marker.span(), text=""))
    return FileEdit(file=file, changes=tuple(changes), note=None)


def remove_markers(text: str) -> str:
    """Return a text with the settings enabled again that mesosctl has renamed or made into comments."""
    return _MARKER.sub("", text)


def read_original_text(file: CandidateFile) -> str:
    """Return a file's text with the values that mesosctl has overwritten."""
    changes = tuple(_restore_value(file, setting, value) for setting, value in _match_noted_values(file).items())
    return FileEdit(file=file, changes=changes, note=None).text


def disable_all(file: CandidateFile) -> str:
    """Return a file's text with all its proxies disabled, whatever their values."""
    settings = KINDS[file.kinds[0]].find_settings(file.text)
    overrides = (Override(setting=setting, line=0, declared="", is_ours=False) for setting in settings)
    return FileEdit(file=file, changes=tuple(_disable_setting(file, found) for found in overrides), note=None).text


def get_declared_value(proxy: Proxy, subject: str) -> str:
    """Return what the inventory declares for a `Setting.subject`, or "". A URL includes the credentials."""
    if subject == "username":
        return proxy.username or ""
    if subject == "password":
        return proxy_url.password(proxy)
    urls = {"http": proxy.http, "https": proxy.https, "ftp": proxy.ftp, "any": proxy.https or proxy.http}
    return proxy_url.with_login(proxy, urls.get(subject))


def is_same_address(first: str, second: str) -> bool:
    return len({unquote(address).removeprefix("http://").rstrip("/") for address in (first, second)}) == 1


def format_location(path: str, lines: Iterable[int]) -> str:
    """Return a text such as `/etc/environment:2,3`."""
    return f"{path}:{','.join(map(str, sorted(set(lines))))}".rstrip(":")


def is_managed(cluster: Cluster, host: Host, file: CandidateFile) -> bool:
    # Another start-up file may source mesosctl's own.
    return file.path not in OUR_FILES and KINDS[file.kinds[0]].switch in list_searched_tools(cluster, host)


def _is_shared_with_docker(file: CandidateFile) -> bool:
    return file.has_other_readers and file.kinds[0] in ("docker-unit", "docker-environment")


def _choose_remedy(file: CandidateFile, override: Override) -> Remedy:
    # Another service that reads Docker's file does not get mesosctl's drop-in, so it would be left without a proxy.
    if override.setting.remedy is Remedy.RENAME and (_is_shared_with_docker(file) or override.is_ours):
        return Remedy.REPLACE
    return override.setting.remedy


def _disable_setting(file: CandidateFile, override: Override) -> Change:
    setting, remedy = override.setting, _choose_remedy(file, override)
    start, end = setting.key_span
    match remedy:
        case Remedy.RENAME:
            # A variable's name cannot have hyphens, and git's keys cannot have underscores.
            is_variable = "_" in file.text[start:end]
            span, text = (end, end), _SUFFIX.replace("-", "_") if is_variable else _SUFFIX
        case Remedy.COMMENT:
            span, text = (start, start), _COMMENT
        case Remedy.EMPTY:
            span, text = setting.value_span, setting.template.format("")
        case Remedy.REPLACE:
            is_unit = file.kinds[0] in ("systemd", "docker-unit")
            url = override.declared.replace("%", "%%") if is_unit else override.declared
            span, text = setting.value_span, setting.template.format(url)

    action = Action.REPLACE if remedy is Remedy.REPLACE else Action.DISABLE
    return Change(action=action, line=override.line, span=span, text=text)


def _restore_value(file: CandidateFile, setting: Setting, value: ReplacedValue) -> Change:
    line = find_line(file.text, setting.key_span[0])
    return Change(action=Action.RESTORE, line=line, span=setting.value_span, text=value.original)


def _match_noted_values(file: CandidateFile) -> dict[Setting, ReplacedValue]:
    """Return the settings that still have the value that mesosctl wrote. Of equal ones, the nearest line is taken."""
    if not file.note:
        return {}

    settings = list(KINDS[file.kinds[0]].find_settings(file.text))
    matched: dict[Setting, ReplacedValue] = {}
    for value in file.note.values:
        distances = {
            setting: abs(find_line(file.text, setting.key_span[0]) - value.line)
            for setting in settings
            if setting not in matched and _read_assignment(file, setting) == (value.key, value.written)
        }
        if distances:
            matched[min(distances, key=distances.__getitem__)] = value

    for value in file.note.values:
        if value not in matched.values():
            matched |= _match_edited_list(file, value, [setting for setting in settings if setting not in matched])
    return matched


def _match_edited_list(
    file: CandidateFile, value: ReplacedValue, settings: Iterable[Setting]
) -> dict[Setting, ReplacedValue]:
    """Return the no_proxy, if any, that still has all of mesosctl's entries. Its other entries are the site's."""
    added = set(bypass_lists.split_entries(value.written)) - set(bypass_lists.split_entries(value.original))
    for setting in settings:
        key, present = _read_assignment(file, setting)
        is_same_list = setting.subject == BYPASS_LIST and key == value.key
        if is_same_list and added.issubset(bypass_lists.split_entries(present)):
            return {setting: replace(value, original=bypass_lists.remove_entries(present, added), written=present)}
    return {}


def _read_assignment(file: CandidateFile, setting: Setting) -> tuple[str, str]:
    """Return a setting's key and value as they are written in the file."""
    return file.text[slice(*setting.key_span)], file.text[slice(*setting.value_span)]


def find_line(text: str, offset: int) -> int:
    return text.count("\n", 0, offset) + 1

"""The files on a host whose proxy settings may win over mesosctl's, and mesosctl's notes on editing them.

`facts/proxy_overrides.sh` sends them, and `tasks/proxy/overrides` finds and edits the settings.
"""

import base64
import json
from dataclasses import asdict, field
from enum import StrEnum

from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host, Role
from mesosctl.support.frozen import frozen

OTHER_READER = "other"
"""The kind of a file that is read only by programs which mesosctl does not configure. It is never edited."""


class Access(StrEnum):
    WRITABLE = "writable"
    READ_ONLY = "read-only"
    FOREIGN = "foreign"
    """The file is in the home of another user than root, or is a link to another user's file."""


@frozen(kw_only=True)
class ReplacedValue:
    """A value that mesosctl has overwritten. Both texts are as in the file, with any quotes."""

    key: str
    line: int
    original: str = field(repr=False)
    written: str = field(repr=False)


@frozen(kw_only=True)
class EditNote:
    """What a host stores about an edited file, so that the edit can be undone."""

    path: str
    kinds: tuple[str, ...]
    values: tuple[ReplacedValue, ...] = ()

    def format(self) -> str:
        """Return the text of the note's file. The path has a line of its own, for the shell."""
        return f"{self.path}\n{json.dumps(asdict(self))}\n"


@frozen(kw_only=True)
class CandidateFile:
    """A file that mentions a proxy, or that mesosctl has edited."""

    path: str
    kinds: tuple[str, ...]
    """Who reads the file, as keys of `tasks.proxy.overrides.kinds.KINDS`. The first decides the syntax."""
    text: str = field(repr=False)
    """The content, or "" if the file is gone or no longer mentions a proxy."""
    access: Access = Access.WRITABLE
    note: EditNote | None = None
    has_other_readers: bool = False
    """Whether a program that mesosctl does not configure reads the file, as containerd may read Docker's drop-in."""


@frozen(kw_only=True)
class FormerFile:
    """The texts of a site's file that has the name of one of mesosctl's. A text is "" if its file is missing."""

    path: str
    present: str = field(repr=False)
    """The text at `path`, unless mesosctl has written it."""
    copy: str = field(repr=False)
    backup: str = field(repr=False)
    """The text that mesosctl has replaced."""

    @property
    def name(self) -> str:
        return self.path.rpartition("/")[2]

    @property
    def copy_path(self) -> str:
        return "-former.".join(self.path.rsplit(".", 1))

    @property
    def is_profile(self) -> bool:
        return self.path.endswith(".sh")


@frozen(kw_only=True)
class OverrideFacts:
    files: tuple[CandidateFile, ...] = ()
    former_files: tuple[FormerFile, ...] = ()
    may_disable: bool = False
    """Whether the proxy has just passed its test on this host, during `proxy set` or the host's first `bootstrap`."""


def list_searched_tools(cluster: Cluster, host: Host) -> list[str]:
    """Return the keys of `proxy.tools` that get the inventory's proxy on a host."""
    if not cluster.proxy.configured:
        return []
    switches = asdict(cluster.proxy.tools)
    return [name for name, is_on in switches.items() if is_on and (name != "docker" or host.has(Role.AGENT))]


def variables(cluster: Cluster, host: Host) -> dict[str, str]:
    """Return the shell variables that `facts/proxy_overrides.sh` reads."""
    return {
        "override_tools": " ".join(list_searched_tools(cluster, host)),
        "override_users": "root",
        "override_root": "",
    }


def read(answer: PrintedValues) -> OverrideFacts:
    """Parse the output of `facts/proxy_overrides.sh`."""
    root, _, encoded = answer.first("override_texts").rpartition(":")
    parts = _decode_text(encoded).split("\0")
    texts = {path.removeprefix(root): text for path, text in zip(parts[::2], parts[1::2], strict=False)}
    notes = {note.path: note for note in map(_parse_note, answer.all("override_note")) if note}

    kinds = {path: list(note.kinds) for path, note in notes.items()}
    accesses: dict[str, Access] = {}
    for line in answer.all("override_file"):
        kind, access, path = line.split(" ", 2)
        accesses.setdefault(path, Access(access))
        if kind != "noted" and path in texts:
            kinds.setdefault(path, []).append(kind)

    files = (
        CandidateFile(
            path=path,
            kinds=tuple(kind for kind in dict.fromkeys(kinds[path]) if kind != OTHER_READER) or (OTHER_READER,),
            text=texts.get(path, ""),
            access=accesses.get(path, Access.WRITABLE),
            note=notes.get(path),
            has_other_readers=OTHER_READER in kinds[path],
        )
        for path in sorted(kinds)
    )
    former_files = map(_parse_former_file, answer.all("override_former"))
    return OverrideFacts(files=tuple(files), former_files=tuple(former_files))


def _decode_text(encoded: str) -> str:
    return base64.b64decode(encoded).decode(errors="surrogateescape")


def _parse_former_file(line: str) -> FormerFile:
    path, *texts = line.rsplit(":", 3)
    present, copy, backup = map(_decode_text, texts)
    return FormerFile(path=path, present=present, copy=copy, backup=backup)


def _parse_note(text: str) -> EditNote | None:
    """Return a note, or None if it is damaged. That must not stop every command that gathers facts."""
    try:
        fields = json.loads(text)
        values = tuple(ReplacedValue(**value) for value in fields["values"])
        return EditNote(path=fields["path"], kinds=tuple(fields["kinds"]), values=values)
    except ValueError, LookupError, TypeError:
        return None

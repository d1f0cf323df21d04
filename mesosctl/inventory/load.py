"""Reads an inventory file into a `DeclaredCluster`, or reports all of its problems at once."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import field
from pathlib import Path

from mesosctl.errors import Severity
from mesosctl.inventory.assemble import assemble
from mesosctl.inventory.checks import check
from mesosctl.inventory.source import Source
from mesosctl.inventory.spec import INVENTORY, find_key_path
from mesosctl.inventory.spec_lists import normalize_list_keys
from mesosctl.model import NOTHING, DeclaredCluster, learned
from mesosctl.model.state import ClusterState
from mesosctl.settings import nodes
from mesosctl.settings.problem import InvalidInventory, InventoryProblem
from mesosctl.settings.reader import KeyPath, SettingsReader, UnplacedProblem
from mesosctl.settings.yaml_parser import parse_yaml
from mesosctl.support.frozen import frozen
from mesosctl.support.text import as_it_looks, invisible_characters

MAX_SIZE = 16 * 1024 * 1024
MAX_INVISIBLE = 10
"""Lines with invisible characters that are reported. A pasted inventory may have them in every line."""


@frozen()
class Loaded:
    """The result of reading an inventory. `cluster` is None if there are errors."""

    cluster: DeclaredCluster | None
    problems: tuple[InventoryProblem, ...]
    """Errors and warnings, in the file's order."""
    files: tuple[Path, ...] = ()
    """Files that it names: secrets, keys and certificates. They need not exist."""
    lines: Mapping[KeyPath, int] = field(default_factory=dict, hash=False)
    """The line of each key that it sets."""

    @property
    def errors(self) -> tuple[InventoryProblem, ...]:
        return tuple(problem for problem in self.problems if problem.severity is Severity.ERROR)

    @property
    def warnings(self) -> tuple[InventoryProblem, ...]:
        return tuple(problem for problem in self.problems if problem.severity is Severity.WARNING)


def load_inventory(
    path: Path, *, require_secrets: bool = True, uses_proxy: bool = True, copies_secrets: bool = True
) -> DeclaredCluster:
    """The cluster that an inventory declares. Raises InvalidInventory with every problem.

    Without `require_secrets` a secret whose variable or file is missing has the value None instead of being an error.
    Without `uses_proxy` that holds for the proxy's password, and without `copies_secrets` for the secrets that
    mesosctl only copies to hosts.
    """
    loaded = read(path, require_secrets=require_secrets, uses_proxy=uses_proxy, copies_secrets=copies_secrets)
    if loaded.cluster is None:
        raise InvalidInventory(path, loaded.problems)
    return loaded.cluster


def read(
    path: Path,
    *,
    require_secrets: bool = True,
    require_logins: bool = False,
    uses_proxy: bool = True,
    copies_secrets: bool = True,
) -> Loaded:
    """Like `load_inventory`, but returns the problems, warnings included. Raises nothing."""
    try:
        with path.open("rb") as file:
            data = file.read(MAX_SIZE + 1)
    except (OSError, ValueError) as error:
        reason = error.strerror if isinstance(error, OSError) else "not a path"
        return _unreadable(path, f"the inventory cannot be read: {reason}")
    if len(data) > MAX_SIZE:
        return _unreadable(path, f"the inventory is larger than {MAX_SIZE // 1024 // 1024} MiB")
    return read_bytes(
        data,
        path,
        require_secrets=require_secrets,
        require_logins=require_logins,
        uses_proxy=uses_proxy,
        copies_secrets=copies_secrets,
    )


def read_bytes(
    data: bytes,
    path: Path,
    *,
    require_secrets: bool = True,
    require_logins: bool = False,
    uses_proxy: bool = True,
    copies_secrets: bool = True,
    alone: Mapping[str, str] = NOTHING,
) -> Loaded:
    """Like `read`, for the present or future content of the file `path`.

    `alone` has the addresses of further hosts by their names: hosts without a role, which no file can declare.
    """
    reader = SettingsReader(
        path.absolute().parent,
        require_secrets=require_secrets,
        require_logins=require_logins,
        uses_proxy=uses_proxy,
        copies_secrets=copies_secrets,
        elsewhere=find_key_path,
    )
    source = Source(path, data, reader)
    cluster = _cluster(source.text, path, reader, alone) if source.text is not None else None
    findings = list(reader.findings)
    if source.text and (invisible := list(invisible_characters(source.lines))[:MAX_INVISIBLE]):
        places = [(nodes.Mark(place.line, place.column), f"{place.description}; {place.fix}") for place in invisible]
        retyped = read_bytes(
            as_it_looks(source.text).encode(),
            path,
            require_secrets=require_secrets,
            require_logins=require_logins,
            uses_proxy=uses_proxy,
            copies_secrets=copies_secrets,
            alone=alone,
        )
        errors = {finding.message for finding in findings if finding.severity is Severity.ERROR}
        if errors - {problem.message for problem in retyped.errors}:  # they are symptoms, and would mislead
            findings = [UnplacedProblem(Severity.ERROR, mark, message) for mark, message in places]
        else:  # the character may be meant, as in a password
            findings += [UnplacedProblem(Severity.WARNING, mark, message) for mark, message in places]
    problems = source.problems(findings)
    failed = any(problem.severity is Severity.ERROR for problem in problems)
    return Loaded(None if failed else cluster, problems, tuple(reader.files), reader.lines())


def _cluster(text: str, path: Path, reader: SettingsReader, alone: Mapping[str, str]) -> DeclaredCluster | None:
    root = parse_yaml(text, reader.malformed)
    if root is None:
        if not reader.findings:
            reader.error(nodes.Mark(1, 1), "the inventory is empty", expected=INVENTORY.expected)
            return None
        from mesosctl.inventory import other_formats  # only a broken file needs it

        if mistake := other_formats.explain(text, list(reader.findings)[-1].mark):
            reader.findings = {mistake: None}
        return None
    values = INVENTORY.values(normalize_list_keys(root), (), reader)
    if values is None:
        return None
    if alone:
        values["hosts"] = {**values.get("hosts", {}), **{name: {"address": alone[name]} for name in alone}}
    cluster = assemble(values, path, reader)
    check(cluster, reader)
    return learned.apply_to(cluster, learned.read(ClusterState(cluster.state_dir)))


def _unreadable(path: Path, message: str) -> Loaded:
    return Loaded(None, (InventoryProblem(severity=Severity.ERROR, file=path, line=0, column=0, message=message),))

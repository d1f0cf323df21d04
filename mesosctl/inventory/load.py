"""Reads an inventory file into a `DeclaredCluster`, or reports all of the file's problems at once.

There are four steps: parse the YAML and merge it with the shared files, check each value by itself, assemble the
cluster, and check the values against each other. `load_inventory` returns the cluster or raises an error. `read` and
`read_bytes` raise nothing. They return a `Loaded`, which has the cluster, the errors and the warnings.
"""

from collections.abc import Collection, Mapping
from dataclasses import field, replace
from pathlib import Path
from typing import TypedDict, Unpack

from mesosctl.errors import Severity
from mesosctl.inventory import other_formats
from mesosctl.inventory.assemble import assemble_cluster
from mesosctl.inventory.checks import check_cluster
from mesosctl.inventory.docker_settings import check_docker_settings
from mesosctl.inventory.extends import SharedFiles, merge_settings
from mesosctl.inventory.omissions import warn_of_omissions
from mesosctl.inventory.source import Source, place_problems
from mesosctl.inventory.spec import INVENTORY, find_key_path, find_ssh_key
from mesosctl.model import EMPTY_MAPPING, DeclaredCluster, learned
from mesosctl.model.state import ClusterState
from mesosctl.settings import nodes
from mesosctl.settings.problem import InvalidInventory, InventoryProblem
from mesosctl.settings.reader import KeyPath, RawProblem, SettingsReader
from mesosctl.settings.yaml_parser import parse_yaml
from mesosctl.support import user_files
from mesosctl.support.frozen import frozen
from mesosctl.support.text import find_invisible_characters

MAX_INVISIBLE_REPORTS = 10
"""How many lines with invisible characters are reported. A pasted inventory may have them in every line."""


@frozen()
class Loaded:
    """The result of reading an inventory. `cluster` is None if there are errors."""

    cluster: DeclaredCluster | None
    problems: tuple[InventoryProblem, ...]
    """Errors and warnings, in the file's order."""
    files: tuple[Path, ...] = ()
    """The files that the inventory refers to: shared files, secrets, keys and certificates. They need not exist."""
    positions: Mapping[KeyPath, nodes.Mark] = field(default_factory=dict, hash=False)
    """The position of each key that the inventory sets."""
    shared: Mapping[Path, Collection[Path]] = field(default_factory=dict, hash=False)
    """The files that the inventory extends, the nearest first, each with those of `files` that it refers to."""

    @property
    def errors(self) -> tuple[InventoryProblem, ...]:
        return tuple(problem for problem in self.problems if problem.severity is Severity.ERROR)

    @property
    def warnings(self) -> tuple[InventoryProblem, ...]:
        return tuple(problem for problem in self.problems if problem.severity is Severity.WARNING)


class NeededSecrets(TypedDict, total=False):
    """Says which secrets a command needs. `SettingsReader` describes each option.

    The inventory refers to a secret by naming an environment variable or a file. Normally it is an error if that
    variable or file is missing. A secret that the command does not need may be missing, and its value is then None.
    """

    require_secrets: bool
    require_logins: bool
    uses_proxy: bool
    copies_secrets: bool


def load_inventory(path: Path, *, state_dir: Path | None = None, **needs: Unpack[NeededSecrets]) -> DeclaredCluster:
    """Return the cluster that an inventory declares, or raise InvalidInventory with every problem.

    `state_dir` replaces the state folder that the cluster's name selects. It is for a cluster that is being renamed.
    """
    loaded = read(path, state_dir=state_dir, **needs)
    if loaded.cluster is None:
        raise InvalidInventory(path, loaded.problems)
    return loaded.cluster


def read(
    path: Path, *, is_strict: bool = False, state_dir: Path | None = None, **needs: Unpack[NeededSecrets]
) -> Loaded:
    """Read an inventory like `load_inventory`, but return its errors and warnings instead of raising.

    With `is_strict`, values that must not be applied are errors instead of warnings, and settings that were probably
    forgotten get a warning.
    """
    try:
        data = user_files.read_bytes(path, user_files.SETTINGS)
    except user_files.UnreadableFile as error:
        message = f"the inventory {error.what}"
        return Loaded(None, (InventoryProblem(severity=Severity.ERROR, file=path, line=0, column=0, message=message),))

    return read_bytes(data, path, is_strict=is_strict, state_dir=state_dir, **needs)


def read_bytes(
    data: bytes,
    path: Path,
    *,
    is_strict: bool = False,
    state_dir: Path | None = None,
    hosts_without_role: Mapping[str, str] = EMPTY_MAPPING,
    normalizes: bool = False,
    **needs: Unpack[NeededSecrets],
) -> Loaded:
    """Like `read`, but for `data`, which is the present or future content of the file `path`.

    `hosts_without_role` has the addresses of additional hosts that have no role, by host name. An inventory file cannot
    declare such hosts, but Ansible's variables can. With `normalizes`, the files are read without their invisible
    characters.
    """
    reader = SettingsReader(path.absolute().parent, elsewhere=find_key_path, find_nested_key=find_ssh_key, **needs)
    source = Source(path, data, reader, normalizes=normalizes)
    shared = SharedFiles(path, reader, normalizes=normalizes)
    root = _parse_settings(source.text, path, reader, shared) if source.text is not None else None
    cluster = _build_cluster(root, path, reader, hosts_without_role, state_dir) if root else None
    sources = [source, *shared.sources]
    if cluster and is_strict:
        warn_of_omissions(cluster, reader)

    # Invisible characters cause puzzling errors. To see whether they are the cause, read the text a second time without
    # them.
    found_problems = list(reader.findings)
    if not normalizes and (invisible_reports := _report_invisible_characters(sources)):
        without_invisible = read_bytes(
            data, path, hosts_without_role=hosts_without_role, state_dir=state_dir, normalizes=True, **needs
        )

        errors = {finding.message for finding in found_problems if finding.severity is Severity.ERROR}
        # If some errors have disappeared, the invisible characters caused those errors. In that case report only the
        # characters, because the parser's errors would mislead.
        disappeared_errors = errors - {problem.message for problem in without_invisible.errors}
        if disappeared_errors:
            found_problems = [RawProblem(Severity.ERROR, mark, message) for mark, message in invisible_reports]
        else:
            # The character may be intended, as in a password.
            found_problems += [RawProblem(Severity.WARNING, mark, message) for mark, message in invisible_reports]

    refusals = [problem for problem in found_problems if problem.is_refusal]
    if is_strict:
        found_problems = [replace(raw, severity=Severity.ERROR) if raw.is_refusal else raw for raw in found_problems]
    elif cluster and refusals:
        cluster = replace(cluster, origins=replace(cluster.origins, refusals=place_problems(sources, refusals)))

    # Add the file's path and the quoted line to each problem.
    problems = place_problems(sources, found_problems)
    failed = any(problem.severity is Severity.ERROR for problem in problems)
    shared_files = {item.path: reader.files_by_shared_file.get(item.path, ()) for item in shared.sources}
    return Loaded(None if failed else cluster, problems, tuple(reader.files), reader.get_key_positions(), shared_files)


def _report_invisible_characters(sources: list[Source]) -> list[tuple[nodes.Mark, str]]:
    """Return the position of the first invisible characters, and a message for each."""
    reports = [
        (nodes.Mark(character.line, character.column, source.file), f"{character.description}; {character.fix}")
        for source in sources
        if source.text
        for character in find_invisible_characters(source.lines)
    ]
    return reports[:MAX_INVISIBLE_REPORTS]


def _parse_settings(text: str, path: Path, reader: SettingsReader, shared: SharedFiles) -> nodes.Node | None:
    """Return the YAML of an inventory, merged with its shared files. Return None after a fatal error."""
    root = parse_yaml(text, reader.report_invalid_yaml)
    if root is None:
        if not reader.findings:
            reader.error(nodes.Mark(1, 1), "the inventory is empty", expected=INVENTORY.expected)
            return None

        # If the error is a known mistake, its explanation replaces all of the parser's messages.
        *_, syntax_error = reader.findings
        if mistake := other_formats.explain_syntax_error(text, syntax_error.mark, path):
            reader.findings = {mistake: None}  # a dict that serves as an ordered set
        return None

    if mistake := other_formats.explain_other_file(root, text, path):
        reader.findings = {mistake: None}
        return None

    if not isinstance(root, nodes.Mapping):
        return root
    inherited = shared.read_settings(root)
    return merge_settings(inherited, root) if inherited else None


def _build_cluster(
    root: nodes.Node, path: Path, reader: SettingsReader, roleless_hosts: Mapping[str, str], state_dir: Path | None
) -> DeclaredCluster | None:
    """Assemble and check an inventory, and report its problems to the reader.

    Return None if `root` is not a mapping. Otherwise a cluster is returned even if there are errors.
    """
    values = INVENTORY.read_values(root, (), reader)
    if values is None:
        return None
    if roleless_hosts:
        values["hosts"] = {
            **values.get("hosts", {}),
            **{name: {"address": roleless_hosts[name]} for name in roleless_hosts},
        }

    cluster = assemble_cluster(values, path, reader, state_dir)
    check_cluster(cluster, reader)
    check_docker_settings(cluster, reader)
    # Add what earlier commands have found out about the hosts, and have saved in the cluster's state folder.
    return learned.apply_learned(cluster, learned.read(ClusterState(cluster.state_dir)))

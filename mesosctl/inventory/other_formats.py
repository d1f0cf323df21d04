"""Explains a file that was given as the inventory, but has another format.

The usual messages about syntax and unknown keys would not help with these mistakes: an inventory of Ansible, an
unquoted range of hosts as in `agents: [web[1:3]]`, a plain list of hosts, and the definition of an app.
"""

import re
import shlex
from itertools import takewhile
from pathlib import Path

from mesosctl.errors import Severity
from mesosctl.inventory import ansible_groups
from mesosctl.inventory.spec_lists import LISTS
from mesosctl.inventory.yaml_text import format_flow
from mesosctl.settings.host_range import NUMBER_RANGE
from mesosctl.settings.nodes import Mapping, Mark, Node, Scalar, Sequence
from mesosctl.settings.reader import RawProblem
from mesosctl.settings.yaml_parser import parse_yaml

_DEFINITION_KEYS = {"id", "cmd", "container", "containers", "apps", "pods", "run"}
"""Keys of apps, pods, groups and jobs that an inventory never has."""
_YAML_KEY = re.compile(r"\S+:(\s|$)")
_HOST = re.compile(r"\w[\w.@:-]*")


def explain_other_file(root: Node, text: str, path: Path) -> RawProblem | None:
    """Return one error that says what a YAML document is, if it is Ansible's, a definition or a plain list of hosts."""
    if groups := ansible_groups.read_yaml(root):
        message = "this is an inventory of Ansible; mesosctl's inventory has lists of hosts"
        return RawProblem(Severity.ERROR, root.mark, message, ansible_groups.suggest_lists(groups, path))

    first = root.items[0] if isinstance(root, Sequence) and root.items else root
    keys = set(first.entries) if isinstance(first, Mapping) else set()
    if keys & _DEFINITION_KEYS and keys.isdisjoint({"hosts", "slaves", *LISTS.values()}):
        kind, command = ("a job", "job") if "run" in keys else ("an app", "app")
        advice = f"an inventory; to check this file, run `mesosctl {command} apply --dry-run {shlex.quote(str(path))}`"
        return RawProblem(Severity.ERROR, root.mark, f"this file defines {kind}, not a cluster", advice)

    if isinstance(root, Scalar) and not root.null:
        hosts = [host for line in text.splitlines() if (host := line.partition("#")[0].strip())]
        if all(map(_HOST.fullmatch, hosts)):
            key = ansible_groups.guess_list_key(path.name.lower()) or "agents"
            advice = f"an inventory with a line such as `{key}: {format_flow(hosts)}`"
            return RawProblem(Severity.ERROR, root.mark, "this is a plain list of hosts; mesosctl reads YAML", advice)
        return _explain_ini(text, path)
    return None


def _explain_ini(text: str, path: Path) -> RawProblem | None:
    """Return the error for Ansible's INI format, in which only hosts can precede the first section."""
    # The lines that are neither blank nor comments, by their number.
    lines = enumerate(map(str.strip, text.splitlines()), start=1)
    content = {number: line for number, line in lines if line[:1] not in ("", "#", ";")}
    for number in takewhile(lambda number: not _YAML_KEY.match(content[number]), content):
        if ansible_groups.SECTION.fullmatch(content[number]):
            message = "this is an inventory of Ansible in the INI format; mesosctl reads YAML"
            advice = ansible_groups.suggest_lists(ansible_groups.read_ini(content.values()), path)
            return RawProblem(Severity.ERROR, Mark(number, 1), message, advice)
    return None


def explain_syntax_error(text: str, syntax_error: Mark, path: Path) -> RawProblem | None:
    """Return the known mistake that caused a syntax error, or None if the cause is not recognized.

    `syntax_error` is the line and column at which the parser failed.
    """
    lines = dict(enumerate(text.splitlines(), start=1))
    if problem := _explain_ini(text, path):
        return problem

    # Unlike an inventory, a file of definitions may have several documents.
    if lines.get(syntax_error.line, "").startswith("---"):
        first_document = "\n".join(text.splitlines()[: syntax_error.line - 1])
        if root := parse_yaml(first_document, lambda *_: None):
            return explain_other_file(root, first_document, path)

    # Look for a range such as `web[1:3]` at the position of the error.
    for word in re.finditer(rf"[\w.@-]+{NUMBER_RANGE}[\w.:-]*", lines.get(syntax_error.line, "")):
        if word.start() < syntax_error.column <= word.end():
            message = "YAML needs quotes around a range inside `[…]`"
            place = Mark(syntax_error.line, word.start() + 1)
            return RawProblem(Severity.ERROR, place, message, suggestion=format_flow(word[0]))
    return None

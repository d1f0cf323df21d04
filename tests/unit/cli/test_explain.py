"""`mesosctl explain` knows every id that a command can print."""

import ast
import importlib
import re

import click
import pytest
from click.testing import CliRunner

from mesosctl.cli import root
from mesosctl.engine.failure_causes import KNOWN_CAUSES
from mesosctl.errors import UsageError
from mesosctl.inspection.check import CHECKS
from mesosctl.problems import Problem
from mesosctl.problems.catalogue import DECLARATIONS, accepts, find_declarations, is_known
from mesosctl.problems.ids import IdKind
from mesosctl.tasks.components import COMPONENTS
from tests.helpers.repository.toolkit_source import list_nodes, modules

TAKE_AN_ID = ("Problem", "_of_apps", "HostFailure", "TransportError", "AgentChange", "Withdrawal")
UNHEALTHY = {f"{component.role}-unhealthy" for component in COMPONENTS if component.probe.summary_key}


def output(*arguments):
    return " ".join(CliRunner().invoke(root, ["explain", *arguments], catch_exceptions=False).output.split())


def ids_of(expression, module):
    """The ids that an argument can stand for, as far as the source shows."""
    match expression:
        case ast.Constant(value=str(id)):
            yield id
        case ast.IfExp(body=first, orelse=second):
            yield from (*ids_of(first, module), *ids_of(second, module))
        case ast.Name(id=name) | ast.Attribute(attr=name) if name.isupper():
            yield eval(ast.unparse(expression), vars(importlib.import_module(module)))


def test_every_id_in_use_is_declared():
    used = UNHEALTHY | {sign[0] for sign in KNOWN_CAUSES}
    for module, tree in modules().items():
        for node in list_nodes(tree):
            match node:
                case ast.Call(func=ast.Name(id=name), args=args, keywords=keywords) if name in TAKE_AN_ID:
                    for value in args[:1] or [keyword.value for keyword in keywords if keyword.arg in ("id", "cause")]:
                        used.update(ids_of(value, module))
                case ast.Assign(targets=[ast.Name(id="cause")], value=value) if ".transport" in module:
                    used.update(ids_of(value, module))
    assert len(used) > 100
    assert {id for id in used if not is_known(id)} == set(), "declare them in mesosctl/problems/ids"


def test_every_declared_id_is_in_use():
    """Otherwise an id could be renamed where it is raised, while its declaration keeps the record of releases happy."""
    trees = [tree for module, tree in modules().items() if not module.startswith("mesosctl.problems")]
    texts = {
        str(node.value).rstrip(":") for tree in trees for node in list_nodes(tree) if isinstance(node, ast.Constant)
    }
    assert {id for row in DECLARATIONS for id in row.ids} - texts - UNHEALTHY == set(), "keep a former id as an alias"


@pytest.mark.parametrize(
    ("typed", "raised", "is_accepted"),
    [
        ("proxy", "proxy-login", True),
        ("proxy-login", "proxy", True),
        ("port-foreign", "ports", True),
        ("agent-tls", "agent-authentication", False),
        ("package-removal:podman", "package-removal:podman", True),
        ("package-removal:podman", "package-removal:podman,runc", False),
        ("package-removal", "package-removal:podman", False),
    ],
)
def test_a_problem_is_accepted_by_its_id_or_an_alias(typed, raised, is_accepted):
    assert accepts(typed, Problem(raised, (), "text", may_be_accepted=True)) == is_accepted
    assert not accepts(typed, Problem(raised, (), "text"))


def test_a_refusal_is_explained_with_its_remedy_and_without_markup():
    assert output("agent-removed") == (
        "Safety checks Why it is refused: A host would no longer be an agent, so its tasks would be stopped. The id is "
        "also reported for an agent that is missing from your inventory, if it still has tasks or volumes or if a "
        "colleague added it. What to do: If your inventory is out of date, get the current one. To take only the role "
        "away, run `mesosctl drain HOST` first. To remove the whole host, run `mesosctl remove HOST`. "
        "In the manual: mesosctl explain docs/hosts.md#remove-a-host"
    )


def test_every_id_has_advice():
    assert [row.ids for row in DECLARATIONS if not row.advice.endswith(".")] == []


def test_every_preflight_check_says_why_it_matters():
    assert [row.ids for row in DECLARATIONS if row.kind is IdKind.PREFLIGHT and not row.consequence] == []
    assert "Why it matters: Those services keep the cluster's passwords" in output("mixed-roles")


def test_the_advice_uses_only_commands_and_options_that_exist():
    for row in DECLARATIONS:
        for command_line in re.findall(r"`mesosctl ([^`]+)`", row.advice):
            command, words = root, command_line.split()
            while isinstance(command, click.Group) and words:
                command = command.get_command(click.Context(command), words.pop(0))
                assert command, command_line
            options = {option for parameter in command.params for option in parameter.opts}
            assert {word for word in words if word.startswith("--")} <= options, command_line


def test_an_id_with_several_meanings_shows_each():
    assert [row.kind.value for row in find_declarations("authentication")] == [
        "Preflight checks",
        "Connection failures",
    ]


def test_an_id_can_be_pasted_from_a_message():
    assert find_declarations("[package-removal:podman,runc]") == find_declarations("package-removal")


def test_without_an_id_all_are_listed():
    assert set(output().replace(",", "").split()) >= {id for row in DECLARATIONS for id in row.ids}


def test_a_mistyped_id_gets_a_suggestion():
    with pytest.raises(UsageError, match="did you mean zookeeper-data"):
        output("zookeper-data")


def test_no_explanation_only_points_to_a_row_or_a_link_that_the_reader_cannot_see():
    texts = [text for row in DECLARATIONS for text in (row.meaning, row.advice)]
    assert [text for text in texts if text.startswith(("The same.", "As above", "See "))] == []


def test_no_refusal_has_the_id_of_a_preflight_check():
    """`check` tells them apart by their ids."""
    assert not {id for row in DECLARATIONS if row.kind is IdKind.REFUSAL for id in row.ids}.intersection(CHECKS)

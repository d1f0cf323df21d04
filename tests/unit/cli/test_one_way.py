"""Commands print, ask and perform operations in one way each. New modules are covered as they appear."""

import ast
import re
from functools import cache
from pathlib import Path

import pytest

import mesosctl.cli
from tests.helpers.repository.toolkit_source import list_nodes, parse_file

HOME = Path(mesosctl.cli.__file__).parent


@pytest.fixture(scope="module")
def trees():
    return {str(path.relative_to(HOME)): parse_file(path) for path in sorted(HOME.rglob("*.py"))}


@cache
def calls(tree):
    return {ast.unparse(node.func) for node in list_nodes(tree) if isinstance(node, ast.Call)}


@pytest.mark.parametrize(
    ("call", "modules"),
    [
        pytest.param(r"click\.s?echo|print|sys\.stdout\.write", {"__init__.py", "screen.py"}, id="use echo"),
        pytest.param(r"click\.(confirm|prompt)|input|redirect_stdout", {"questions.py"}, id="use questions"),
        pytest.param(
            r"(questions\.)?confirm", {"perform.py", "session.py", "output/fingerprints.py"}, id="set Plan.question"
        ),
        pytest.param(
            r"runner\.perform|operation\.(plan|apply|perform)",
            {"perform.py", "session.py"},
            id="pass a view",
        ),
    ],
)
def test_only_these_modules_make_the_call(call, modules, trees):
    callers = {name for name, tree in trees.items() if any(re.fullmatch(call, function) for function in calls(tree))}
    assert callers == modules


def test_no_command_branches_on_the_format(trees):
    """`render` does. A command may only skip gathering what its format does not show."""
    branching = {
        name
        for name, tree in trees.items()
        for node in list_nodes(tree)
        if isinstance(node, ast.If | ast.IfExp) and re.search(r"output [!=]= '\w|hidden_by", ast.unparse(node.test))
    }
    assert branching == {"common.py", "envelope.py", "questions.py", "screen.py", "cluster_view.py"}


def test_views_only_print_and_their_documents_do_not(trees):
    classes = [node for tree in trees.values() for node in tree.body if isinstance(node, ast.ClassDef)]
    views = [view for view in classes if view.name.endswith("View")]
    assert {"DrainView", "DestroyView"} <= {view.name for view in views}
    for view in views:
        assert {call for call in calls(view) if call.startswith("self.session.")} <= {"self.session.warn"}, view.name
        for method in view.body:
            if isinstance(method, ast.FunctionDef) and method.name in ("document", "exit_code"):
                assert not calls(method) & {"echo", "render", "summary.show"}, view.name


def test_all_views_of_operations_are_one_family(trees):
    classes = {node.name: node for tree in trees.values() for node in tree.body if isinstance(node, ast.ClassDef)}

    def root_of(name):
        bases = [ast.unparse(base).partition("[")[0] for base in classes[name].bases]
        return root_of(bases[0]) if bases and bases[0] in classes else name

    # LiveView draws the table of a run's progress, and belongs to no operation.
    assert {root_of(name) for name in classes if name.endswith("View")} == {"View", "LiveView"}


@pytest.mark.parametrize(
    ("command", "takes_stages"),
    [("plan", True), ("bootstrap", True), ("reset", True), ("secure", True), ("status", False), ("verify", False)],
)
def test_help_offers_stages_only_where_limit_takes_them(command, takes_stages, cli):
    assert ("roles or stages" in " ".join(cli(f"{command} --help").out.split())) == takes_stages

"""The borders between commands, operations and clients. New modules are covered as they appear."""

import ast
import re
from pathlib import Path

import mesosctl
from tests.helpers.repository.imports import modules_imported
from tests.helpers.repository.toolkit_source import list_nodes, parse_file

HOME = Path(mesosctl.__file__).parent
CLI = sorted((HOME / "cli").rglob("*.py"))
CLIENTS = sorted((HOME / "clients").glob("*.py"))
BEHIND_COMMANDS = [*CLIENTS, *HOME.glob("apps/inspection/*.py"), *HOME.glob("apps/operations/*.py")]


def nodes(path, *kinds):
    return [node for node in list_nodes(parse_file(path)) if isinstance(node, kinds)]


def module_of(path):
    return ".".join(path.relative_to(HOME.parent).with_suffix("").parts).removesuffix(".__init__")


def test_no_command_imports_a_client_except_for_types():
    """`endpoints` only reads addresses from the inventory."""
    client = re.compile(r"mesosctl\.clients\.(?!endpoints)")
    assert not [(module_of(path), name) for path in CLI for name in modules_imported(path) if client.match(name)]


def test_no_command_sends_requests_through_its_connection():
    clients = {"marathon", "mesos", "master", "trash", "agents"}
    assert not [
        (module_of(path), node.lineno)
        for path in CLI
        for node in nodes(path, ast.Attribute)
        if node.attr in clients and ast.unparse(node.value) == "connection"
    ]


def test_nothing_behind_the_commands_prints():
    for path in BEHIND_COMMANDS:
        assert not {"click", "rich"} & {alias.name for node in nodes(path, ast.Import) for alias in node.names}, path
        assert "print" not in {getattr(call.func, "id", "") for call in nodes(path, ast.Call)}, path


def test_untyped_json_leaves_the_clients_only_as_a_definition_or_a_document():
    """Those have the names `Spec` and `Document`."""
    among_clients = {"MarathonClient.request", "TaskAgent.call", "request_agent_json"}
    foreign_protocols = {"TransientFramework.next_event", "open_session"}  # Mesos' own messages, and kazoo's client
    untyped = set()
    for path in CLIENTS:
        for owner in parse_file(path).body:
            is_class = isinstance(owner, ast.ClassDef)
            for function in owner.body if is_class else [owner]:
                is_public = isinstance(function, ast.FunctionDef) and not function.name.startswith("_")
                if is_public and re.search(r"\b(Json|Any)\b", ast.unparse(function.returns)):
                    untyped.add(f"{owner.name}.{function.name}" if is_class else function.name)
    assert untyped == among_clients | foreign_protocols


def test_nothing_matches_on_a_message():
    sentence = re.compile(r"\.(what|fix|message|progress|reason)$")
    searches = {"startswith", "endswith", "partition", "rpartition", "removeprefix", "removesuffix", "split", "find"}
    commands = [*HOME.glob("cli/app/*.py"), *HOME.glob("cli/job/*.py"), *HOME.glob("cli/output/*.py")]
    matching = set()
    for path in (*BEHIND_COMMANDS, *commands):
        searched = [node.value for node in nodes(path, ast.Attribute) if node.attr in searches]
        for node in nodes(path, ast.Compare):
            if isinstance(node.left, ast.Constant) and isinstance(node.ops[0], ast.In | ast.NotIn):
                searched += node.comparators
        if any(sentence.search(ast.unparse(text)) for text in searched):
            matching.add(module_of(path))
    assert matching == set()

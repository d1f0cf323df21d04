"""`mesosctl schema app` and `schema job` accept what Marathon accepts, and reject misspelt fields."""

import ast
import copy
import json
from functools import cache
from pathlib import Path

import jsonschema
import pytest
import yaml
from click.testing import CliRunner

from mesosctl.apps.definitions.reference.entries import TOPICS, collect_entries
from mesosctl.cli import root
from mesosctl.inventory.schema import json_schema
from mesosctl.shared.marathon_model import InvalidJson, ValidationError, app_json, pod_json
from mesosctl.shared.marathon_model.job import job_json
from tests.unit.apps.definitions.definition_examples import (
    APACHE_SETUP,
    PRINTED_EXAMPLES,
    SETUP,
    SMALLEST,
    admit_definition,
    complete,
    find_places,
    get_kind,
    list_reference_examples,
    list_unknown_fields,
    print_example,
)

ROOT = Path(__file__).parents[4]


@cache
def print_schema(*arguments):
    return json.loads(CliRunner().invoke(root, ["schema", *arguments], catch_exceptions=False).output)


@cache
def get_validator(name):
    return jsonschema.Draft202012Validator(print_schema(name))


def find_errors(body):
    """A job must suit both schemas, because `mesosctl app apply` accepts jobs too."""
    names = ("app", "job") if get_kind(body) == "job" else ("app",)
    return [f"{error.json_path}: {error.message}" for name in names for error in get_validator(name).iter_errors(body)]


def test_without_an_argument_it_is_the_schema_of_the_inventory():
    assert print_schema() == print_schema("inventory") == json.loads(json.dumps(json_schema()))


def test_the_schemas_are_valid():
    jsonschema.Draft202012Validator.check_schema(print_schema("app"))
    assert print_schema("job")["$defs"]["job"] == print_schema("app")["$defs"]["job"]


def test_an_editor_shows_the_meaning_the_unit_and_the_default():
    cpus = print_schema("app")["$defs"]["app"]["properties"]["cpus"]
    assert cpus["description"].startswith("The CPU that is reserved")
    assert cpus["description"].endswith("Unit: CPU cores. Default: `1`.")
    assert cpus["default"] == 1


def test_every_example_is_accepted():
    bodies = [complete(kind, example) for kind, example in list_reference_examples()]
    bodies += [yaml.safe_load(print_example(name)) for name in PRINTED_EXAMPLES]
    files = [path for path in (ROOT / "examples").rglob("*") if path.suffix in (".json", ".yaml")]
    for document in (document for path in files for document in yaml.safe_load_all(path.read_text())):
        bodies += document if isinstance(document, list) else [document]
    assert len(files) > 3
    assert [error for body in bodies for error in find_errors(body)] == []
    assert get_validator("app").is_valid(bodies[:3])


def test_definitions_as_marathon_shows_them_are_accepted():
    shown_by_kind = {"app": app_json, "pod": pod_json, "job": job_json}
    for kind, example in list_reference_examples():
        if kind in shown_by_kind and (stored := admit_if_valid(complete(kind, example))):
            assert find_errors(json.loads(json.dumps(shown_by_kind[kind](stored)))) == [], example


def admit_if_valid(body):
    """Return the stored form of a definition that has no unknown field and that Marathon accepts, or else None."""
    if list_unknown_fields(get_kind(body), body):
        return None
    for setup in (SETUP, APACHE_SETUP):
        try:
            return admit_definition(get_kind(body), body, setup)
        except InvalidJson, ValidationError:
            continue
    return None


def collect_definitions_in_tests():
    """Yield each literal mapping in the tests that has only top-level fields of an app, a job, a pod or a group.

    Tests often write only the fields that they are about, so the smallest definition supplies the others.
    """
    names_by_kind = {kind: set(print_schema("app")["$defs"][kind]["properties"]) for kind in TOPICS}
    for path in (ROOT / "tests").rglob("*.py"):
        source = path.read_text()
        if not any(word in source for word in ('"cmd"', '"container', '"healthChecks"')):
            continue
        for node in ast.walk(ast.parse(source)):
            if isinstance(node, ast.Dict) and (fields := read_literal_fields(node)):
                kind = next((kind for kind, names in names_by_kind.items() if fields.keys() <= names), None)
                if kind:
                    yield {**SMALLEST[kind], **fields}


def read_literal_fields(node):
    """Return the items of a mapping in the source code, without those that are computed."""
    fields = {}
    for key, value in zip(node.keys, node.values, strict=True):
        try:
            fields[ast.literal_eval(key)] = json.loads(json.dumps(ast.literal_eval(value), allow_nan=False))
        except ValueError, TypeError:
            continue
    return fields


def test_every_valid_definition_in_our_tests_is_accepted():
    different = {json.dumps(body): body for body in collect_definitions_in_tests()}
    valid = [body for body in different.values() if admit_if_valid(body)]
    assert len(valid) > 500
    assert [(body, errors) for body in valid if (errors := find_errors(body))] == []


@pytest.mark.parametrize(
    "fields",
    [
        {"env": {"WORKERS": 4, "DEBUG": True, "UNSET": None}, "args": ["sleep", 5]},
        {"constraints": [["hostname", "max_per", 2], ["hostname", "UNIQUE", None]]},
        {"container": {"type": "docker", "docker": {"image": "nginx"}}, "user": None, "instances": 2.0},
        {"_note": "a comment", "$schema": "app.schema.json", "storeUrls": [], "role": "*", "tasksRunning": 1},
        {"unreachableStrategy": "disabled", "resourceLimits": {"cpus": "unlimited", "mem": 256}},
    ],
)
def test_what_mesosctl_tolerates_in_a_file_is_accepted(fields):
    assert find_errors({"id": "web", **fields}) == []


@pytest.mark.parametrize("kind", TOPICS)
def test_every_field_is_rejected_if_it_is_misspelt(kind):
    for path, entry in collect_entries(kind).items():
        body = copy.deepcopy(complete(kind, entry.example))
        place, name = next(find_places(body, path)), path.rpartition(".")[2]
        place[f"{name}x"] = place[name]
        assert any(f"'{name}x'" in error for error in find_errors(body)), path


@pytest.mark.parametrize(
    ("schema", "body"),
    [
        ("app", {"id": "web", "mem": "64Mi"}),
        ("app", {"id": "web", "instances": 1.5}),
        ("app", {"id": "web", "healthChecks": [{"protocol": "GRPC"}]}),
        ("app", {"id": "web", "container": {"docker": {}}}),
        ("app", {"id": "shop", "apps": [{"id": "web", "memory": 64}]}),
        ("app", [{"id": "web", "memory": 64}]),
        ("app", "web"),
        ("job", {"id": "report", "cmd": "true", "schedule": "0 3 * * *"}),
        ("job", {"id": "report", "run": {"cmd": "true"}}),
    ],
)
def test_wrong_values_are_rejected(schema, body):
    assert not get_validator(schema).is_valid(body)

"""Turns the examples of the field reference into whole definitions, and asks Marathon's admission about them."""

from functools import cache

from click.testing import CliRunner

from mesosctl.apps.definitions.documents import parse_text
from mesosctl.apps.definitions.files import Definition
from mesosctl.apps.definitions.reference.entries import TOPICS, collect_entries
from mesosctl.cli import root
from mesosctl.cli.local.example import EXAMPLES
from mesosctl.shared.marathon_model import Setup, find_unknown_fields, parse_app, parse_pod
from mesosctl.shared.marathon_model.admission import admit
from mesosctl.shared.marathon_model.job_admission import admit_job
from tests.helpers.runtime.marathon_model import parse_group

SETUP = Setup(role="marathon", secrets=True, features=("gpu_resources",))
APACHE_SETUP = Setup(role="marathon", apache_mesos=True)
SMALLEST = {
    "app": {"id": "/shop/web", "cmd": "true"},
    "job": {"id": "shop.report", "run": {"cmd": "true", "cpus": 0.1, "mem": 32}},
    "pod": {"id": "/shop/site", "containers": [{"name": "web", "exec": {"command": {"shell": "true"}}}]},
    "group": {"id": "/shop", "apps": []},
}
PRINTED_EXAMPLES = [name for name in EXAMPLES if name != "inventory"]


def print_example(name):
    return CliRunner().invoke(root, ["example", name], catch_exceptions=False).output


def get_kind(body):
    definition = Definition("test", body)
    return "job" if definition.is_job else definition.kind


def complete(kind, example):
    """Return the smallest definition of a kind, with the fields of an example added."""
    [fields] = parse_text(example, "example.yaml").documents
    if kind == "job":
        return {**SMALLEST[kind], **fields, "run": add_fields(SMALLEST[kind]["run"], fields.get("run", {}))}
    return add_fields(SMALLEST[kind], fields)


def add_fields(base, fields):
    merged = {**base, **fields}
    if "args" in fields:
        del merged["cmd"]
    return merged


@cache
def list_reference_examples():
    """Return the kind and the text of each different example in the reference."""
    return list(dict.fromkeys((kind, entry.example) for kind in TOPICS for entry in collect_entries(kind).values()))


def admit_definition(kind, body, setup=SETUP):
    """Return the definition as Marathon stores it. Raise InvalidJson or ValidationError if Marathon refuses it."""
    if kind == "job":
        return admit_job(body, setup)
    if kind == "group":
        return parse_group(body, setup=setup)
    return admit(kind, body, lambda: parse_app(body) if kind == "app" else parse_pod(body), setup)


def list_unknown_fields(kind, body):
    """A job's unknown fields are refused by `admit_definition` instead."""
    return [] if kind == "job" else [field.path for field in find_unknown_fields(kind, body)]


def find_places(value, path):
    """Yield each mapping in a definition that has the field at `path`."""
    name, _, rest = path.partition(".")
    if isinstance(value, list):
        for item in value:
            yield from find_places(item, path)
    elif isinstance(value, dict) and name == "*":
        yield from find_places(list(value.values()), rest)
    elif isinstance(value, dict) and name in value:
        yield from find_places(value[name], rest) if rest else [value]

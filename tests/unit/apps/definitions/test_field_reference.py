"""The reference describes every field as the parser treats it."""

import re
import subprocess
import sys
from pathlib import Path

import msgspec
import pytest
import yaml

from mesosctl.apps.definitions.documents import parse_text
from mesosctl.apps.definitions.forms import get_form, walk_fields
from mesosctl.apps.definitions.reference.entries import TOPICS, collect_entries, describe_inactive_fields
from mesosctl.inspection.explain.field_lookup import look_up
from mesosctl.runtime.executor.task_life import DEFAULT_KILL_GRACE_SECONDS
from mesosctl.shared.marathon_model import App, parse_app, parse_pod
from mesosctl.shared.marathon_model.job import JobSpec
from mesosctl.shared.marathon_model.json_reader import read
from tests.unit.apps.definitions.definition_examples import (
    APACHE_SETUP,
    PRINTED_EXAMPLES,
    SETUP,
    admit_definition,
    complete,
    find_places,
    get_kind,
    list_reference_examples,
    list_unknown_fields,
    print_example,
)

ROOT = Path(__file__).parents[4]
PARSERS = {"app": parse_app, "pod": parse_pod, "job": lambda body: read(body, JobSpec)}


@pytest.mark.parametrize("kind", TOPICS)
def test_every_field_that_works_is_described_once(kind):
    inactive = tuple(f"{path}." for path in describe_inactive_fields(kind))
    working = [path for path, _ in walk_fields(get_form(kind)) if not f"{path}.".startswith(inactive)]
    described = [field.path for topic in TOPICS[kind] for field in topic.fields]
    assert sorted(described) == sorted(working), "describe it in mesosctl/apps/definitions/reference"


@pytest.mark.parametrize("kind", TOPICS)
def test_every_field_has_a_sentence_and_occurs_in_its_example(kind):
    for path, entry in collect_entries(kind).items():
        assert entry.meaning.endswith("."), path
        assert list(find_places(yaml.safe_load(entry.example), path)), path


@pytest.mark.parametrize("kind", TOPICS)
def test_times_and_amounts_have_a_unit(kind):
    measured = re.compile(r"(Seconds|Delay|\.backoff\.backoff|cpus|mem|disk|[sS]ize)$")
    assert [
        path for path, entry in collect_entries(kind).items() if bool(measured.search(path)) != bool(entry.unit)
    ] == []


def test_marathon_accepts_every_example():
    assert len(list_reference_examples()) > 70
    for kind, example in list_reference_examples():
        body = complete(kind, example)
        needs_apache_mesos = example == collect_entries("pod")["networks"].example
        assert get_kind(body) == kind
        assert admit_definition(kind, body, APACHE_SETUP if needs_apache_mesos else SETUP), example
        assert list_unknown_fields(kind, body) == [], example


@pytest.mark.parametrize("name", [*PRINTED_EXAMPLES, "the head of the page"])
def test_marathon_accepts_the_whole_examples(name):
    page = (ROOT / "docs/reference/fields.md").read_text()
    text = print_example(name) if name in PRINTED_EXAMPLES else page.split("```")[1].removeprefix("yaml")
    [body] = parse_text(text, "example.yaml").documents
    assert admit_definition(get_kind(body), body)
    assert list_unknown_fields(get_kind(body), body) == []


def test_the_example_nginx_is_the_file_that_the_tests_on_hosts_run():
    assert print_example("nginx") == (ROOT / "examples/nginx.json").read_text()


@pytest.mark.parametrize("kind", PARSERS)
def test_writing_the_default_is_the_same_as_leaving_the_field_out(kind):
    entries = [entry for entry in collect_entries(kind).values() if entry.default]
    assert len(entries) > 15
    for entry in entries:
        body = complete(kind, entry.example)
        place, name = next(find_places(body, entry.path)), entry.path.rpartition(".")[2]
        place[name] = yaml.safe_load(entry.default)
        with_default = PARSERS[kind](body)
        del place[name]
        assert PARSERS[kind](body) == with_default, entry.path


@pytest.mark.parametrize("kind", PARSERS)
def test_no_default_of_the_parser_is_left_unmentioned(kind):
    # The form of an app has None for most defaults, which are then taken from the stored app.
    stored = dict(walk_fields(msgspec.inspect.type_info(App))) if kind == "app" else {}
    declarations = {**stored, **dict(walk_fields(get_form(kind)))}
    for path, entry in collect_entries(kind).items():
        defaults = [declarations[path].default, stored[path].default if path in stored else None]
        if any(isinstance(default, int | float | str | tuple) and default not in ("", ()) for default in defaults):
            assert entry.default or entry.if_omitted, path


def test_the_defaults_that_are_given_in_words():
    entries = collect_entries("app")
    assert entries["taskKillGracePeriodSeconds"].if_omitted.startswith(f"`{DEFAULT_KILL_GRACE_SECONDS:g}`, or with")

    database = parse_app(complete("app", entries["container.volumes"].example))
    assert database.container.type == "DOCKER"
    assert database.unreachableStrategy == "disabled"
    for name, share in msgspec.structs.asdict(database.upgradeStrategy).items():
        assert entries[f"upgradeStrategy.{name}"].if_omitted.startswith(f"`{share:g}` with a persistent volume")

    bridged = parse_app(complete("app", entries["networks"].example))
    assert bridged.host_ports == (0,)


def test_the_inventory_keys_that_descriptions_mention_exist():
    texts = [f"{entry.meaning} {entry.if_omitted}" for kind in TOPICS for entry in collect_entries(kind).values()]
    mentioned = set(re.findall(r"`((?:tasks|hardening|docker)\.\w+)`", " ".join(texts)))
    assert len(mentioned) > 3
    assert [name for name in mentioned if not look_up(f"inventory.{name}").best] == []


def test_no_command_loads_the_descriptions_before_it_needs_them():
    """The servers cannot load them at all, because they import nothing of the toolkit."""
    modules = ("diagnose.explain", "setup.inventory", "local.example", "app")
    program = f"import sys, {', '.join(f'mesosctl.cli.{module}' for module in modules)}; print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stdout.split()
    assert "mesosctl.cli.diagnose.explain" in loaded
    assert "mesosctl.apps.definitions.reference" not in loaded

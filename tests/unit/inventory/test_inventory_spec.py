"""The spec, the model, the JSON Schema, the example and what `init` writes say the same."""

import dataclasses
import re
import sys
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

import jsonschema
import pytest
import yaml

from mesosctl.inventory import example, host_settings, spec
from mesosctl.inventory.initial import generate_inventory, parse_given_hosts
from mesosctl.inventory.key_reference import get_default
from mesosctl.inventory.load import read_bytes
from mesosctl.inventory.schema import json_schema
from mesosctl.inventory.spec_lists import LISTS
from mesosctl.model.host import HOST
from mesosctl.settings.fields import REQUIRED, collect_keys
from mesosctl.settings.reader import SettingsReader
from mesosctl.settings.section import Overrides, Section, Variants
from mesosctl.settings.yaml_parser import parse_yaml
from tests.helpers.recordings.expected_files import assert_same
from tests.helpers.reference_pages import render_page
from tests.helpers.repository.every_key import every_key
from tests.helpers.toolkit.without_defaults import turn_off_defaults

ROOT = Path(__file__).parents[3]
EXAMPLE = ROOT / "inventory.example.yaml"
KEY_PACKAGES = ("mesosctl.model", "mesosctl.tasks.sections")

KEYS_WITHOUT_FIELD = {
    # The loader turns these into `Cluster.hosts`.
    *(f"DeclaredCluster.{key}" for key in LISTS.values()),
    "DeclaredCluster.ssh",
    "DeclaredCluster.host_settings",
    # The loader merges the shared file into the inventory.
    "DeclaredCluster.extends",
    # A second spelling of `proxy.no_proxy`.
    "DeclaredCluster.no_proxy",
    # The model cannot import the classes of components, so their values are in `Cluster.own`.
    "DeclaredCluster.monitoring",
    "DeclaredCluster.ingress",
    # In an entry of `host_settings`: the hosts that it is for, and an address that replaces the listed one.
    "Host.hosts",
    "Host.address",
}
"""Every other key must be declared on its field, with `setting` or `inventory_key`."""
OTHER_DEFAULTS = {
    "Framework.role": None,
    "Framework.users": None,
    "Mesos.quorum": "auto",
    "Mesos.cluster": None,
    "Host.address": None,
    "Host.ssh": None,
    "DeclaredCluster.name": None,
    "DeclaredCluster.hosts": {},
    "Clusterd.name": REQUIRED,
}
"""The keys whose default differs from that of their field. The loader computes the value of most."""


def sections(section: Section) -> Iterator[Section]:
    yield section
    for key in section.keys.values():
        kind = getattr(key.kind, "value", getattr(key.kind, "item", key.kind))
        kind = kind.section if isinstance(kind, Overrides) else kind
        for inner in kind.sections if isinstance(kind, Variants) else (kind,):
            if isinstance(inner, Section):
                yield from sections(inner)


ALL = {section.model.__name__: section for section in sections(spec.INVENTORY) if section is not host_settings.ENTRY}
"""An entry of `host_settings` has a part of the keys of a host."""


def test_the_example_file_is_what_the_command_prints() -> None:
    assert_same(example.EXAMPLE, EXAMPLE)


def describe_keys(keys):
    return [(key.name, key.kind, key.doc, key.default, key.example, key.synonyms, key.common) for key in keys]


def test_a_key_is_declared_only_on_its_field() -> None:
    elsewhere = []
    for section in set(sections(spec.INVENTORY)):
        on_fields = describe_keys(collect_keys(section.model))
        strays = [key for key in describe_keys(section.keys.values()) if key not in on_fields]
        elsewhere += [f"{section.model.__name__}.{name}" for name, *_ in strays]
    assert sorted(elsewhere) == sorted(KEYS_WITHOUT_FIELD)


def test_every_key_on_a_field_can_be_reached_from_the_top_level() -> None:
    modules = [module for name, module in sys.modules.items() if name.startswith(KEY_PACKAGES)]
    classes = {item for module in modules for item in vars(module).values() if isinstance(item, type)}
    declared = {(model, key.name) for model in filter(dataclasses.is_dataclass, classes) for key in collect_keys(model)}
    reached = {(section.model, name) for section in ALL.values() for name in section.keys}
    assert len(declared) > 190
    assert declared <= reached


def test_a_key_has_the_default_of_its_field() -> None:
    differing = {}
    for name, section in ALL.items():
        fields = {field.name: field for field in dataclasses.fields(section.model)}
        for key in collect_keys(section.model):
            field = fields[key.field_name]
            default = field.default if field.default_factory is dataclasses.MISSING else field.default_factory()
            if key.default != default:
                differing[f"{name}.{key.name}"] = key.default
    assert differing == OTHER_DEFAULTS


def test_every_key_is_explained_briefly() -> None:
    for section in ALL.values():
        for key in section.keys.values():
            assert key.doc.endswith("."), key.name
            assert len(key.doc) < 250, key.name


def test_the_reference_explains_every_key() -> None:
    text = render_page("inventory.md", is_full=True)
    assert [key.name for section in ALL.values() for key in section.keys.values() if key.doc not in text] == []


def test_every_key_can_be_given_its_default() -> None:
    full = read_bytes(every_key().encode(), EXAMPLE)
    assert full.problems == ()
    # For the keys of `DEFAULTS`, the fields declare the value that turns the feature off. Flags have no fields.
    document = turn_off_defaults({"name": "demo", "hosts": yaml.safe_load(every_key())["hosts"]})
    del document["marathon"]["flags"]
    short = read_bytes(yaml.safe_dump(document).encode(), EXAMPLE)
    assert full.cluster is not None
    assert short.cluster is not None
    assert dataclasses.replace(full.cluster, origins=short.cluster.origins) == short.cluster


@pytest.mark.parametrize("has_comments", [True, False])
def test_the_example_is_short_secured_and_valid(has_comments: bool) -> None:
    assert len(example.EXAMPLE.splitlines()) <= 60
    text = example.EXAMPLE
    if not has_comments:
        text = re.sub(r"^( *)# (?= *[a-z_0-9.]+:( |$))(?!key)", r"\1", text, flags=re.M)
    loaded = read_bytes(text.encode(), EXAMPLE, require_secrets=False)
    assert loaded.problems == ()
    assert loaded.cluster is not None
    assert (loaded.cluster.secure, loaded.cluster.proxy.configured) == (True, not has_comments)
    jsonschema.Draft202012Validator(json_schema()).validate(yaml.safe_load(text))


def test_the_schema_takes_either_form_or_both() -> None:
    jsonschema.Draft202012Validator.check_schema(json_schema())
    validator = jsonschema.Draft202012Validator(json_schema())
    document = yaml.safe_load(every_key())
    validator.validate(document)
    assert validator.is_valid({"slaves": ["a"], "masters": "m"})
    assert validator.is_valid({**document, "masters": ["m"]})
    assert validator.is_valid({"extends": "base.yaml", "packages": ["htop"]}), "a shared file needs no hosts"


def test_the_schema_describes_every_key_and_no_other() -> None:
    def look(schema: Any, section: Section, prefix: str = "") -> None:
        assert schema["additionalProperties"] is False
        for key in section.keys.values():
            described = schema["properties"][key.name]
            assert described["description"] == key.doc
            if isinstance(key.kind, Section):
                look(described["anyOf"][0] if key.optional else described, key.kind, f"{prefix}{key.name}.")
            elif isinstance(default := get_default(prefix + key.name, key), (str, int, float)):
                assert described["default"] == default
        extra = schema["properties"].keys() - section.keys.keys()
        assert all(schema["properties"][name]["deprecated"] for name in extra)

    schema = json_schema()
    look(schema, spec.INVENTORY)
    look(schema["properties"]["hosts"]["additionalProperties"], HOST, "hosts.NAME.")


@cache
def get_validators(name: str) -> dict[str, jsonschema.Draft202012Validator]:
    """Return a validator for each key of a section."""
    return {key: jsonschema.Draft202012Validator(schema) for key, schema in ALL[name].schema()["properties"].items()}


@pytest.mark.parametrize("value", ["x", "-1", "0", "1.5", "99999999", "true", "[a]", "{a: b}", "/srv", "a b"])
@pytest.mark.parametrize("name", sorted(ALL))
def test_the_loader_rejects_what_the_schema_rejects(name: str, value: str) -> None:
    """The schema may be laxer than the reader, stricter only where YAML takes a text for a number or a truth value."""
    section = ALL[name]
    data = yaml.safe_load(value)
    for key in section.keys.values():
        forms = (data, value) if isinstance(data, (bool, int, float)) else (data,)
        if any(get_validators(name)[key.name].is_valid(form) for form in forms):
            continue
        reader = SettingsReader(Path())
        node = parse_yaml(f"{key.name}: {value}\n", reader.report_invalid_yaml)
        assert node is not None
        section.read_values(node, (), reader)
        assert reader.findings, (key.name, value)


@pytest.mark.parametrize("count", [1, 2, 3, 4, 7, 40])
def test_init_writes_what_is_valid(count: int) -> None:
    text = generate_inventory("demo", parse_given_hosts([f"ops@192.0.2.{number}" for number in range(1, count + 1)]))
    loaded = read_bytes(text.encode(), Path("inventory.yaml"))
    assert loaded.problems == ()
    assert loaded.cluster is not None
    assert len(loaded.cluster.hosts) == count
    assert [host.name for host in loaded.cluster.hosts if "ingress" in host.roles] == ["node1", "node2"][:count]
    roles = [sorted(host.roles - {"ingress"}) for host in loaded.cluster.hosts]
    servers = ["marathon", "master", "zookeeper"]
    if count >= 4:
        assert roles == [servers] * 3 + [["agent"]] * (count - 3)
    elif count == 3:
        assert roles == [["agent", *servers]] * 3
    else:
        assert roles == ([["agent", *servers], ["agent"]])[:count]


def test_commented_lines_of_init_are_valid() -> None:
    text = generate_inventory("demo", parse_given_hosts(["ops@192.0.2.1", "ops@192.0.2.2"]), secure=True)
    active = re.sub(r"^( *)# (?= *[a-z_]+:( |$))", r"\1", text, flags=re.M)
    assert len(active) < len(text) - 20
    loaded = read_bytes(active.encode(), Path("inventory.yaml"), require_secrets=False)
    assert [problem.message for problem in loaded.errors] == []
    assert loaded.cluster is not None
    assert str(loaded.cluster.proxy.http) == "http://proxy.example.com:8080/"
    jsonschema.Draft202012Validator(json_schema()).validate(yaml.safe_load(active))

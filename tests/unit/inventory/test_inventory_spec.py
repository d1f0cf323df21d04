"""The spec, the model, the JSON Schema, the example and what `init` writes say the same."""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import jsonschema
import pytest
import yaml

from mesosctl import model
from mesosctl.inventory import example, host_settings, spec
from mesosctl.inventory.initial import initial, targets
from mesosctl.inventory.load import read_bytes
from mesosctl.inventory.schema import json_schema
from mesosctl.inventory.spec import OWN
from mesosctl.inventory.spec_lists import LISTS
from mesosctl.settings import nodes
from mesosctl.settings.reader import SettingsReader
from mesosctl.settings.section import REQUIRED, Overrides, Section, Variants
from tests.unit.expected_files import assert_same
from tests.unit.inventory_reference import every_key, reference

ROOT = Path(__file__).parents[3]
EXAMPLE = ROOT / "inventory.example.yaml"

NOT_DECLARED = {
    "Cluster": {
        "own",
        "origins",
        "path",
        "state_dir",
        "keys",
        "bundles",
        "derived",
        "vault",
        "record",
        "shared_login",
        "users",
        "secret_keys",
    },
    "Clusterd": {"repository"},
    "Host": {
        "has_pinned_keys",
        "name",
        "place",
        "certificate",
        "key",
        "with_names",
        "left_out",
        "learned_ssh_port",
        "origins",
    },
    "Mail": {"sender"},
    "Zookeeper": {"other_logins", "tls_phase"},
}
"""Fields of the model that do not come from a key of the same name."""
OTHER_DEFAULTS = {
    ("Mesos", "quorum"): "auto",
    ("Mesos", "cluster"): None,
    ("Host", "ssh"): None,
    ("Cluster", "name"): None,
    ("Cluster", "hosts"): {},
    ("Clusterd", "name"): REQUIRED,
}
"""Keys whose default the loader replaces."""
OUTSIDE_THE_MODEL = {
    ("Cluster", "ssh"),
    ("Mail", "from"),
    *(("Cluster", key) for key in ("host_settings", *OWN, "no_proxy", *LISTS.values())),
}
"""Keys that are merged into the hosts, a keyword of Python, and sections of components."""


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


def test_every_section_of_the_model_has_a_spec() -> None:
    declared = {
        name
        for name, item in vars(model).items()
        if dataclasses.is_dataclass(item)
        and name not in {"Secret", "ProxyUrl", "Keys", "Platform", "Bundle", "Vault", "SharedLogin", "Origins", "Place"}
    }
    of_components = {section.model.__name__ for own in OWN.values() for section in sections(own)}
    assert set(ALL) == declared | {"Clusterd"} | of_components


@pytest.mark.parametrize("name", sorted(ALL))
def test_keys_and_defaults_are_those_of_the_model(name: str) -> None:
    section = ALL[name]
    fields = {field.name: field for field in dataclasses.fields(section.model)}
    expected = fields.keys() - NOT_DECLARED.get(name, set())
    assert {key for key in section.keys if (name, key) not in OUTSIDE_THE_MODEL} == expected
    for key in section.keys.values():
        if (name, key.name) in OUTSIDE_THE_MODEL:
            continue
        field = fields[key.name]
        default = field.default if field.default_factory is dataclasses.MISSING else field.default_factory()
        if (name, key.name) in OTHER_DEFAULTS:
            assert key.default == OTHER_DEFAULTS[name, key.name]
        elif (name, key.name) == ("Host", "address"):
            assert key.default is None
        else:
            assert key.default == default or (key.default is REQUIRED and default is dataclasses.MISSING)


def test_every_key_is_explained_in_one_sentence() -> None:
    for section in ALL.values():
        for key in section.keys.values():
            assert key.doc.endswith("."), key.name
            assert len(key.doc) < 125, key.name


def test_the_reference_is_the_generated_one() -> None:
    assert_same(reference(), ROOT / "docs" / "reference" / "inventory.md")


def test_the_reference_explains_every_key() -> None:
    text = reference()
    assert [key.name for section in ALL.values() for key in section.keys.values() if key.doc not in text] == []


def test_every_key_can_be_given_its_default() -> None:
    full = read_bytes(every_key().encode(), EXAMPLE)
    assert full.problems == ()
    short = read_bytes(
        yaml.safe_dump({"name": "demo", "hosts": yaml.safe_load(every_key())["hosts"]}).encode(), EXAMPLE
    )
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
    jsonschema.validate(yaml.safe_load(text), json_schema())


def test_the_schema_takes_either_form_but_not_both() -> None:
    jsonschema.Draft202012Validator.check_schema(json_schema())
    validator = jsonschema.Draft202012Validator(json_schema())
    document = yaml.safe_load(every_key())
    validator.validate(document)
    assert validator.is_valid({"slaves": ["a"], "masters": "m"})
    assert not validator.is_valid({**document, "masters": ["m"]})
    assert not validator.is_valid({"name": "demo"})


def test_the_schema_describes_every_key_and_no_other() -> None:
    def look(schema: Any, section: Section) -> None:
        assert schema["additionalProperties"] is False
        for key in section.keys.values():
            described = schema["properties"][key.name]
            assert described["description"] == key.doc
            if isinstance(key.kind, Section):
                look(described["anyOf"][0] if key.optional else described, key.kind)
            elif isinstance(key.default, (str, int, float)):
                assert described["default"] == key.default
        extra = schema["properties"].keys() - section.keys.keys()
        assert all(schema["properties"][name]["deprecated"] for name in extra)

    schema = json_schema()
    look(schema, spec.INVENTORY)
    look(schema["properties"]["hosts"]["additionalProperties"], spec.HOST)


@pytest.mark.parametrize("value", ["x", "-1", "0", "1.5", "99999999", "true", "[a]", "{a: b}", "/srv", "a b"])
@pytest.mark.parametrize("name", sorted(ALL))
def test_the_loader_rejects_what_the_schema_rejects(name: str, value: str) -> None:
    """The schema may be laxer than the reader, stricter only where YAML takes a text for a number or a truth value."""
    section = ALL[name]
    data = yaml.safe_load(value)
    properties = section.schema()["properties"]
    for key in section.keys.values():
        schema = properties[key.name]
        forms = (data, value) if isinstance(data, (bool, int, float)) else (data,)
        if any(jsonschema.Draft202012Validator(schema).is_valid(form) for form in forms):
            continue
        reader = SettingsReader(Path())
        node = nodes.compose(f"{key.name}: {value}\n", reader.malformed)
        assert node is not None
        section.values(node, (), reader)
        assert reader.findings, (key.name, value)


@pytest.mark.parametrize("count", [1, 2, 3, 4, 7, 40])
def test_init_writes_what_is_valid(count: int) -> None:
    text = initial("demo", targets([f"ops@192.0.2.{number}" for number in range(1, count + 1)]))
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
    text = initial("demo", targets(["ops@192.0.2.1", "ops@192.0.2.2"]), secure=True)
    active = re.sub(r"^( *)# (?= *[a-z_]+:( |$))", r"\1", text, flags=re.M)
    assert len(active) < len(text) - 20
    loaded = read_bytes(active.encode(), Path("inventory.yaml"), require_secrets=False)
    assert [problem.message for problem in loaded.errors] == []
    assert loaded.cluster is not None
    assert str(loaded.cluster.proxy.http) == "http://proxy.example.com:8080/"
    jsonschema.validate(yaml.safe_load(active), json_schema())

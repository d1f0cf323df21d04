"""A field that is declared with `setting` is an ordinary field of a dataclass, and also a key of its section."""

import dataclasses
from collections.abc import Mapping
from pathlib import Path

import pytest

from mesosctl.settings.fields import EMPTY_MAPPING, collect_keys, inventory_key, setting
from mesosctl.settings.formats import FREE, PORT, WORD
from mesosctl.settings.kinds import MapOf
from mesosctl.settings.reader import INVALID, SettingsReader
from mesosctl.settings.section import Section
from mesosctl.settings.yaml_parser import parse_yaml


@dataclasses.dataclass(frozen=True, slots=True, kw_only=True)
class Relay:
    port: int = setting(25, PORT, "Its port.", synonyms=("smtp_port",))
    sender: str = dataclasses.field(metadata=inventory_key(WORD, "The sender.", name="from", example="ops"))
    headers: Mapping[str, str] = setting(EMPTY_MAPPING, MapOf(WORD, FREE), "Further headers.")
    attempts: int = 0


def read_relay(text):
    reader = SettingsReader(Path())
    value = Section(Relay).read(parse_yaml(text, reader.report_invalid_yaml), ("relay",), reader)
    return value, [finding.message for finding in reader.findings]


def test_keys_are_read_into_their_fields():
    relay = Relay(port=587, sender="ops", headers={"a": "b"})
    assert read_relay("{from: ops, smtp_port: 587, headers: {a: b}}") == (relay, [])


def test_fields_keep_their_defaults_and_the_instance_can_be_hashed():
    relay, _ = read_relay("from: ops")
    assert (relay.port, relay.headers, relay.attempts) == (25, {}, 0)
    assert relay in {Relay(sender="ops")}


def test_a_field_without_a_default_is_required():
    assert read_relay("port: 587") == (INVALID, ["`relay` lacks the key `from`"])
    with pytest.raises(TypeError, match="sender"):
        Relay()


def test_a_plain_field_is_not_a_key():
    _, messages = read_relay("{from: ops, attempts: 3}")
    assert messages == ["unknown key `attempts` in `relay`"]


def test_the_schema_has_the_description_range_and_default():
    port = Section(Relay).schema()["properties"]["port"]
    assert port == {"description": "Its port.", "type": "integer", "minimum": 1, "maximum": 65535, "default": 25}


def test_a_subclass_has_only_its_own_keys_in_its_own_order():
    @dataclasses.dataclass(frozen=True, slots=True, kw_only=True)
    class NamedRelay(Relay):
        name: str = setting("smtp", WORD, "Its name.")
        port: int = setting(465, PORT, "Its port.")

    assert [(key.name, key.default) for key in collect_keys(NamedRelay)] == [("name", "smtp"), ("port", 465)]

"""Docker's settings and durations, written as people type them."""

import json

import pytest

from tests.unit.components.daemon_plans import read_inventory


def read_setting(line):
    return read_inventory(f"docker:\n  settings:\n    {line}\n")


def list_warnings(loaded):
    return [problem for problem in loaded.warnings if problem.line == 5]


@pytest.mark.parametrize(
    ("line", "value"),
    [
        ("insecure-registries: localhost:5000", ["localhost:5000"]),
        ("dns: 127.0.0.1, ::1", ["127.0.0.1", "::1"]),
        ("labels: a=1, b=2", ["a=1", "b=2"]),
        ("labels: site=New York", ["site=New York"]),
        ('mtu: "1400"', 1400),
        ('"mtu": 1400,', 1400),
        ('"debug": true,', True),
        ("group: 999", "999"),
        ('features: {buildkit: "false"}', {"buildkit": False}),
        ('default-address-pools: {base: 10.9.0.0/16, size: "24"}', [{"base": "10.9.0.0/16", "size": 24}]),
        ('default-ulimits: {core: {Name: core, Hard: "-1"}}', {"core": {"Name": "core", "Hard": -1}}),
        ("default-network-opts: {bridge: {mtu: 1400}}", {"bridge": {"mtu": "1400"}}),
    ],
)
def test_a_known_key_gets_dockers_type(line, value):
    loaded = read_setting(line)
    assert (list(loaded.cluster.docker.settings.values()), list_warnings(loaded)) == ([value], [])


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("log-opts", {"labels": "a,b", "tag": "x,", "debug": "true", "address": "file:///a"}),
        ("labels", ["a=1, b=2", "c=3", "c=3"]),
        ("runtimes", {"dns": {"options": {"mtu": "1400"}}}),
        ("default-shm-size", 67108864),
        ("bip", ""),
        ("dns", None),
        ("a-future-key", ["1", 1, {"debug": "true"}]),
    ],
)
def test_a_working_value_stays_as_it_is(key, value):
    loaded = read_setting(f"{key}: {json.dumps(value)}")
    assert (loaded.cluster.docker.settings, list_warnings(loaded)) == ({key: value}, [])


@pytest.mark.parametrize("line", ["mtu: large", "debug: [true]", "dns: {a: b}", "dns: [[a]]", "log-opts: max-size=1m"])
def test_a_value_that_cannot_be_converted_is_one_error(line):
    assert [error.line for error in read_setting(line).errors] == [5]


@pytest.mark.parametrize(
    ("key", "intended"),
    [("insecure-registry", "insecure-registries"), ("log-opt", "log-opts"), ("dataroot", "data-root")],
)
def test_a_near_miss_is_passed_on_with_a_warning(key, intended):
    loaded = read_setting(f"{key}: hush")
    [warning] = list_warnings(loaded)
    assert (loaded.cluster.docker.settings, warning.suggestion) == ({key: "hush"}, intended)
    assert "hush" not in str(warning)


@pytest.mark.parametrize("reference", ["env:HOME", "file:token.txt"])
def test_a_reference_is_passed_on_with_a_warning(reference):
    loaded = read_setting(f"log-opts: {{splunk-token: '{reference}'}}")
    [warning] = list_warnings(loaded)
    assert loaded.cluster.docker.settings == {"log-opts": {"splunk-token": reference}}
    assert "is not resolved" in warning.message


@pytest.mark.parametrize(
    ("text", "value"), [("24h", "24hrs"), ("24 hours", "24hrs"), ("1day", "1days"), ("1440mins", "1440mins")]
)
def test_all_durations_get_the_units_of_mesos(text, value):
    keys = "volume_retention: @\nbackups: {every: @}\ntasks: {image_retention: @, volume_grace_period: @}"
    cluster = read_inventory(keys.replace("@", text)).cluster
    assert {cluster.volume_retention, cluster.backups.every} == {value}
    assert {cluster.tasks.image_retention, cluster.tasks.volume_grace_period} == {value}


@pytest.mark.parametrize(
    ("text", "words", "suggestion"),
    [
        ("backups: {every: daily}", "a duration", "24hrs"),
        ("backups: {every: 0h}", "a duration", ""),
        ("backups: {interval: 24hrs}", "set `every`", ""),
        ("volume_retention: 6M", "a duration", "6mins"),
        ("mesos: {agent: {flags: {gc_delay: 2d}}}", "a duration", "2days"),
        ("packages: [jq=1.6-2.1]", "cannot pin a version", "jq"),
    ],
)
def test_an_error_has_a_fitting_hint(text, words, suggestion):
    [error] = read_inventory(text).errors
    assert (words in error.message, error.suggestion) == (True, suggestion)

"""The lists of settings hide secrets at any depth, and a change gets the caution that its key declares."""

import json
import re
from pathlib import Path

import msgspec
import pytest
import yaml

from mesosctl.inventory import applied
from mesosctl.inventory.effective import list_effective_settings
from mesosctl.inventory.load import load_inventory
from mesosctl.inventory.masked_line import MaskedLine
from mesosctl.inventory.resolve import resolve_cluster
from mesosctl.model.applied_settings import AppliedValue, parse_applied_settings
from mesosctl.tasks import COMPONENT_NAMES
from mesosctl.tasks.sections.ingress import PRIVATE_NETWORKS
from tests.helpers.toolkit.without_defaults import turn_off_defaults

HOSTS = {"name": "c", "hosts": {"h": {"roles": ["zookeeper", "master", "marathon", "agent", "ingress", "monitoring"]}}}
CHECKSUM = "0" * 64


def load(text, folder="."):
    path = Path(folder, "inventory.yaml")
    path.write_text(yaml.safe_dump(turn_off_defaults(HOSTS | yaml.safe_load(text))))
    return resolve_cluster(load_inventory(path))


def list_settings(cluster, key="k"):
    return applied.list_settings(cluster, {"h": COMPONENT_NAMES}, key)


def compare(old, new):
    return applied.compare_settings(load(new), list_settings(load(old)), list_settings(load(new)))


@pytest.mark.parametrize(
    "text",
    [
        "docker: {settings: {log-opts: {splunk-token: '7654321'}}}",
        "docker: {settings: {log-opts: {sumo-url: 'https://s.example/http/7654321aaaaaaaaaaaaaaaa=='}}}",
        "docker: {settings: {log-opts: {splunk-url: 'http://s.example:9/7654321'}}}",
        "docker: {settings: {proxies: {http-proxy: 'http://me:7654321/x@p.example'}}}",
        "docker: {settings: {labels: [a=b, api-key=7654321]}}",
        "docker: {settings: {runtimes: {r: {list: [{password: /7654321}]}}}}",
        "docker: {settings: {log-opts: {loki-url: 'https://logs.example/push?signature=7654321'}}}",
        "host_settings: {h: {docker_settings: {log-opts: {splunk-token: x7654321}}}}",
        "docker: {settings: {log-opts: {redis-pass: '7654321', pwd: '7654321', nr-license: '7654321'}}}",
        "docker: {settings: {log-opts: {dsn: 'me:7654321@tcp(db.example)/logs'}}}",
        "zookeeper: {settings: {DigestAuthenticationProvider.superDigest: 'super:7654321'}}",
        "zookeeper: {settings: {ssl.keyStore.password: '7654321'}}",
        "marathon: {flags: {sentry: 'https://7654321@sentry.example/1'}}",
        "marathon: {flags: {http_credentials: 'me:7654321'}}",
        """mesos: {agent: {flags: {executor_environment_variables: '{"A": "7654321"}'}}}""",
        "monitoring: {alerts: {webhooks: ['https://hooks.example/7654321']}}",
    ],
)
def test_no_list_has_a_secret(cli, text):
    cluster = load(text)
    for listed in (str(list_effective_settings(cluster, {})), str(list_settings(cluster))):
        assert "***" in listed
        assert "7654321" not in re.sub(r"digest='.*?'", "", listed)

    [change, *_] = compare(text, text.replace("7654321", "1234567"))
    assert change.is_hidden
    assert compare(text, text) == []
    assert applied.compare_settings(cluster, list_settings(cluster, "other"), list_settings(cluster)) == []


def test_a_token_that_an_earlier_release_has_stored_is_not_shown(cli):
    key = "docker.settings.log-opts.splunk-url"
    old = {"h": {"docker": {key: AppliedValue("http://s.example/7654321", True)}}}
    for host, expected in (("s", []), ("t", ["http://s.example/***"])):
        cluster = load(f"docker: {{settings: {{log-opts: {{splunk-url: 'http://{host}.example/7654321'}}}}}}")
        changes = applied.compare_settings(cluster, old, list_settings(cluster))
        assert [change.old for change in changes if change.key == key] == expected


def test_a_quoted_line_has_no_query_of_a_url():
    assert MaskedLine("a: {b: 'https://l.example/?t=7654321'}").text == "a: {b: 'https://l.example/?***'}"


@pytest.mark.parametrize(
    ("section", "old", "new", "caution"),
    [
        ("monitoring: {retention: %s}", 90, 30, "Older metrics"),
        ("monitoring: {retention: %s}", 30, 90, ""),
        ("monitoring: {alerts: {webhooks: %s}}", ["http://a/", "http://b/"], ["http://a/"], "The removed webhook"),
        ("monitoring: {alerts: {webhooks: %s}}", ["http://a/"], ["http://a/", "http://b/"], ""),
        ("tasks: {process_limit: %s}", 0, 4096, "A task that needs more"),
        ("tasks: {process_limit: %s}", 4096, 0, ""),
        ("tasks: {log_size: %s}", "1GB", "900MB", "The tasks' older output"),
        ("volume_retention: %s", "1weeks", "8days", ""),
        ("volume_retention: %s", "1weeks", "null", "Destroyed volumes"),
        ("mesos: {agent: {flags: %s}}", {}, {"gc_delay": "2days"}, "The logs of ended tasks"),
        ("mesos: {agent: {flags: %s}}", {"gc_delay": "2days"}, {}, ""),
        ("hardening: {task_user: %s}", "one", "two", ""),
        ("hardening: {task_user: %s}", "one", "null", "New tasks without"),
        ("hardening: {private_images: %s}", True, False, "Tasks or other users"),
        ("ingress: {groups: %s}", ["a"], ["a", "b"], "Apps of the added group"),
        ("docker: {settings: %s}", {}, {"iptables": False}, "After the next reboot"),
        ("docker: {settings: {log-opts: {max-size: 1m, %s}}}", "", "max-file: 5", ""),
        ("docker: {settings: {log-opts: {max-size: 1m, %s}}}", "max-file: 5", "", "Containers' older output"),
    ],
)
def test_a_caution_follows_from_the_two_values(cli, section, old, new, caution):
    [change] = compare(section % (old,), section % (new,))
    assert change.caution.startswith(caution)
    assert bool(change.caution) == bool(caution)


def test_a_setting_that_moves_or_states_its_default_is_unchanged(cli):
    general, own = "mesos: {agent: {flags: {gc_delay: 2days}}}", "host_settings: {h: {flags: {gc_delay: 2days}}}"
    assert compare(general, own) == compare("{}", "ingress: {timeout: 30}") == []


def test_two_clones_agree_and_a_public_file_is_compared_by_its_content(cli):
    text = f"""
        zookeeper: {{tarball: {{location: z.tar.gz, sha256: '{CHECKSUM}'}}}}
        mesos: {{authentication: {{credentials: {{me: 'env:PHRASE'}}, frameworks: false, acls: acls.json}}}}
        bundle: fleet.tar"""
    for folder, acls in (("one", "{}"), ("two", "{}"), ("three", '{"permissive": false}')):
        Path(folder).mkdir()
        Path(folder, "z.tar.gz").touch()
        Path(folder, "acls.json").write_text(acls)

    one, two, three = (list_settings(load(text, folder)) for folder in ("one", "two", "three"))
    assert one == two
    assert [change.key for change in applied.compare_settings(load("{}"), one, three)] == ["mesos.authentication.acls"]


def test_every_scope_names_a_component():
    assert {scope.component for scope in applied.SCOPES.values()} <= set(COMPONENT_NAMES)


def test_format_1_is_read():
    stored = parse_applied_settings('{"format":1,"time":"then","scopes":{"ingress":{"ingress.timeout":[3,true]}}}')
    assert (stored.time, stored.scopes) == ("then", {"ingress": {"ingress.timeout": AppliedValue(3, is_stated=True)}})


def test_a_reader_that_knows_no_digests_gets_the_rest():
    class OldValue(msgspec.Struct, array_like=True):
        value: str
        is_stated: bool

    assert msgspec.json.decode(msgspec.json.encode(AppliedValue("***", True, "a:b")), type=OldValue).value == "***"


def test_a_first_credential_for_agents_has_a_caution(cli):
    text = "mesos: {authentication: {credentials: {a: password, o: password}, frameworks: false, agents: null}}"
    [change] = compare(text, text.replace("null", "a"))
    assert "locked out" in change.caution


def test_deleting_the_line_that_opens_apps_without_labels_is_listed(cli):
    without_line = "ingresses: [h]\n"
    with_default = f"{without_line}ingress: {{internal_networks: {json.dumps(PRIVATE_NETWORKS)}}}"

    (change,) = compare(with_default, without_line)
    assert (change.key, change.is_line_gone) == ("ingress.internal_networks", True)
    assert "only the cluster's hosts" in change.caution
    assert compare(with_default, with_default) == []

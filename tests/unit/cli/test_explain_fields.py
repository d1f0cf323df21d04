"""`mesosctl explain` finds every field of a definition and every key of the inventory."""

import pytest
import yaml
from click.testing import CliRunner

from mesosctl.apps.definitions.reference.entries import TOPICS, collect_entries, describe_inactive_fields, format_path
from mesosctl.cli import root
from mesosctl.errors import UsageError
from mesosctl.inspection.explain.field_lookup import look_up
from mesosctl.inventory.key_reference import walk_keys


def explain(name):
    return CliRunner().invoke(root, ["explain", name], catch_exceptions=False, env={"COLUMNS": "80"}).output


def find_best(name):
    return [explanation.full_name for explanation in look_up(name).best]


def test_a_field_is_shown_with_its_unit_its_default_and_an_example():
    text = explain("mem")
    assert text.startswith("mem (a field of an app)\n  The memory that is reserved for each instance.")
    assert "\n  Type: number, in MB\n  Default: `128`\n\n  Example:\n    mem: 256\n" in text
    assert "Others with this name: " in text
    assert "job.run.mem" in text


def test_a_mapping_lists_its_fields():
    text = " ".join(explain("upgradeStrategy").split())
    assert "minimumHealthCapacity: The share of the instances that must stay healthy" in text
    assert "maximumOverCapacity: The share of additional instances" in text


@pytest.mark.parametrize(
    ("name", "child"), [("app", "cmd"), ("job", "run"), ("pod", "containers"), ("inventory", "ssh")]
)
def test_a_kind_of_file_lists_its_top_level(name, child):
    assert f"\n    {child}: " in explain(name)


def test_every_field_and_key_is_found_by_its_full_name():
    paths = {kind: [*collect_entries(kind), *describe_inactive_fields(kind)] for kind in TOPICS}
    names = [f"{kind}.{format_path(path)}" for kind in TOPICS for path in paths[kind]]
    names += [f"inventory.{path}" for path, _ in walk_keys()]
    assert len(names) > 500
    for name in names:
        [explanation] = look_up(name).best
        assert explanation.full_name == name
        assert not explanation.example or isinstance(yaml.safe_load(explanation.example), dict), name


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("upgradestrategy", "app.upgradeStrategy"),
        ("minimumHealthCapacity", "app.upgradeStrategy.minimumHealthCapacity"),
        ("docker.image", "app.container.docker.image"),
        ("containerPort", "app.container.portMappings.containerPort"),
        ("cron", "job.schedules.cron"),
        ("job.cpus", "job.run.cpus"),
        ("/container/volumes(1)/hostPath", "app.container.volumes.hostPath"),
        ("healthChecks[0].path", "app.healthChecks.path"),
        ("healthChecks.0.path", "app.healthChecks.path"),
        ("/env(TOKEN)/secret", "app.env.NAME.secret"),
        ("labels.HAPROXY_0_VHOST", "app.labels"),
        ("quorum", "inventory.mesos.quorum"),
        ("slaves", "inventory.agents"),
        ("hosts.m1.roles", "inventory.hosts.NAME.roles"),
        ("marathon.flags.task_user", "inventory.marathon.flags"),
    ],
)
def test_a_name_is_found_as_people_type_it(typed, meant):
    assert find_best(typed) == [meant]


def test_an_inventory_key_shows_its_default():
    text = " ".join(explain("enforce_mem").split())
    assert text.startswith("tasks.enforce_mem (a key of the inventory)")
    assert "Default: `true`" in text
    assert "tasks:\n      enforce_mem: true" in explain("enforce_mem")


def test_a_name_that_is_both_an_id_and_a_key_shows_both():
    assert explain("proxy").startswith("Preflight checks\n")
    assert "\nproxy (a key of the inventory)\n" in explain("proxy")


@pytest.mark.parametrize("name", ["command", "environment", "healthcheck", "interval", "ports", "timeout", "volumes"])
def test_a_name_of_compose_with_another_meaning_here_leads_to_the_apps_field(name):
    field = explain(name).split()[-1]
    assert find_best(field) == [f"app.{field}"]


def test_a_refused_field_says_what_to_do_instead():
    assert "Refused: the artifact store is not supported; use fetch." in explain("storeUrls")


@pytest.mark.parametrize(
    ("typed", "advice"),
    [
        ("upgradeStratgy", "did you mean upgradeStrategy"),
        ("healthChecks.pth", "did you mean healthChecks.path"),
        ("healthcheks.path", "did you mean healthChecks.path"),
        ("mesos.qorum", "did you mean mesos.quorum"),
        ("replicas", "did you mean instances"),
        ("depends_on", "did you mean dependencies"),
        ("MESOS_HTTP", "described under app.healthChecks.protocol"),
        ("$PORT0", "app.portDefinitions"),
        ("HAPROXY_0_VHOST", "described under app.labels"),
    ],
)
def test_an_unknown_name_gets_a_suggestion(typed, advice):
    with pytest.raises(UsageError, match=advice):
        explain(typed)


@pytest.mark.parametrize("typed", [".", "/", "[]", "0", "(", "*", "a." * 2000, "env..x.y.z", "\N{SNOWMAN}"], ids=len)
def test_nonsense_is_a_usage_error(typed):
    with pytest.raises(UsageError, match="there is no field"):
        explain(typed)

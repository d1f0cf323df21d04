"""What the site writes into a shared file survives every sequence of commands, whenever it was written.

The files come from `SHARED_FILES` and the proxy's `TOOLS`. To add a case, add a format to `site_edits/formats.py`, or
an edit to `site_edits/administrator.py`.
"""

import os
from random import Random

import pytest

from mesosctl.model.shared_files import DAEMON_JSON
from mesosctl.resources.program import APPLY, PLAN, Mode
from mesosctl.resources.types import FileReverted
from tests.helpers.tiers.needs import HOSTS
from tests.integration.site_edits.administrator import Administrator
from tests.integration.site_edits.chroot_host import (
    PASSWORD,
    PATTERNS,
    SYSTEMS,
    ChrootHost,
    find_pattern,
    list_shared_paths,
)
from tests.integration.site_edits.docker_host import DockerHost

pytestmark = pytest.mark.needs(HOSTS, "git")

COMMANDS = ("bootstrap", "proxy set", "proxy unset", "reset")
SEEDS = range(100 if os.environ.get("MESOSCTL_TESTS_BY_CHANCE") else len(SYSTEMS))
WITHOUT_SETTINGS = (".crt", "/mesosctl-shutdown.sh", "/mesosctl-data-root.conf", "/00-mesosctl-apparmor.conf")
"""Certificates, a program, a dependency and the path to a program. Only their folders are shared."""


def list_edited_paths(host):
    resources = [item for item in host.plan("bootstrap") if not isinstance(item, FileReverted)]
    paths = {path for item in resources for path in list_shared_paths(item)}
    return sorted(path for path in paths if not path.endswith(WITHOUT_SETTINGS))


def find_remains(host, command):
    """Yield a text for each file in which the command should have left nothing of mesosctl's."""
    words = {"proxy unset": [PASSWORD], "reset": [PASSWORD, "BEGIN mesosctl", "by mesosctl", "192.0.2."]}
    files = [file for name in ("etc", "root", "home") for file in host.locate(name).rglob("*") if file.is_file()]
    for file in files:
        if found := [word for word in words.get(command, []) if word in file.read_text()]:
            yield f"/{file.relative_to(host.root)} still has {found}"

    if command == "reset":
        # Any line keeps the state folder on the host. Folders are left to the stages that this test does not run.
        for line in host.locate("/var/lib/mesosctl/manifest").read_text().splitlines():
            if not host.locate(line.split()[1]).is_dir():
                yield f"the manifest still has: {line}"


def find_faults(root, seed):
    """Run the sequence of a seed, and yield a text for each broken promise."""
    random = Random(seed)
    host = ChrootHost(root, list(SYSTEMS)[seed % len(SYSTEMS)])
    administrator = Administrator(host, list_edited_paths(host), random)

    commands = ["bootstrap", *random.choices(COMMANDS, k=3), "reset"]
    for count, command in enumerate(commands, start=1):
        administrator.edit_files()
        host.version += random.random() < 0.7
        host.run(command)

        faults = [*administrator.find_losses(command), *find_remains(host, command)]
        if command != "reset":
            faults += [f"{result.resource} would change again" for result in host.apply(host.plan(command), PLAN)]
        yield from (f"after {', '.join(commands[:count])}: {fault}" for fault in faults)


@pytest.mark.parametrize("seed", SEEDS)
def test_the_settings_of_the_site_survive(tmp_path, seed):
    assert list(find_faults(tmp_path, seed)) == []


def choose_docker_settings(random):
    """Return some of two keys that Docker reloads, and two that need a restart."""
    number = random.randrange(1, 1000)
    values = {
        "labels": [f"n={number}"],
        "shutdown-timeout": number,
        "dns": [f"d{number}"],
        "log-opts": {"tag": f"t{number}"},
    }
    return {key: value for key, value in values.items() if random.random() < 0.5}


def disturb_docker(host, random):
    """Make runs that must leave no trace: with an unmanaged file, with a rejected one, and interrupted ones."""
    before = host.read_settings()
    host.is_docker_unmanaged = True
    host.run(random.choice(["bootstrap", "reset"]))
    host.is_docker_unmanaged = False

    mistake = random.choice([{"misspelled": 1}, {"labels": ["misspelled"]}])
    host.docker_settings = choose_docker_settings(random) | mistake
    [failure] = host.apply(host.plan("bootstrap"))
    assert "is as it was" in failure.message
    assert "unable to configure" in failure.message
    assert (host.read_settings(), host.locate("/run/loaded").exists()) == (before, True)

    for _ in range(random.randrange(3)):
        host.docker_settings = choose_docker_settings(random) | random.choice([{}, mistake])
        host.interrupt_bootstrap(steps=random.randrange(10))


@pytest.mark.parametrize("seed", SEEDS)
def test_docker_runs_with_the_settings_of_the_inventory_on_top_of_the_sites(tmp_path, seed):
    random, host, of_site = Random(seed), DockerHost(tmp_path), {}
    for _ in range(2):
        if random.random() < 0.6:
            edits = {
                key: value for key, value in choose_docker_settings(random).items() if key not in host.docker_settings
            }
            host.set_by_hand(edits)
            of_site |= edits
        disturb_docker(host, random)

        if "misspelled" in str(host.docker_settings) or random.random() < 0.5:
            host.docker_settings = choose_docker_settings(random)
        host.version += 1
        host.run("bootstrap")

        expected = of_site | host.docker_settings | {"registry-mirrors": [f"https://mirror{host.version}.invalid"]}
        assert host.read_settings() | {"live-restore": None} == expected | {"live-restore": None}
        assert expected.items() <= host.read_settings("/run/loaded").items()
        assert all(host.read_settings("/run/started").get(key) == expected.get(key) for key in ("dns", "log-opts"))
        assert not host.locate("/run/containers-stopped").exists()
        assert host.apply(host.plan("bootstrap"), PLAN) == []

    host.run("reset")
    assert host.read_settings() == of_site
    assert [file.name for file in host.locate("/var/lib/mesosctl").glob("docker-*") if file.is_file()] == []


def test_daemon_json_loses_an_older_proxy_and_gets_settings_in_one_run(tmp_path):
    host, text = DockerHost(tmp_path), '{"proxies":{"http-proxy":"http://old.invalid:8080"}}'
    host.write(DAEMON_JSON, text)
    host.docker_settings = {"debug": True}

    host.run("bootstrap")
    assert host.read_settings().items() >= {"proxies": {"http-proxy": ""}, "debug": True}.items()
    host.run("reset")
    assert host.locate(DAEMON_JSON).read_text() == text


@pytest.mark.parametrize("of_site", [{}, {"dns": ["site"], "proxies": {"http-proxy": "http://old.invalid:8080"}}])
def test_a_new_engine_that_rejects_the_settings_starts_with_only_those_of_its_network(tmp_path, of_site):
    host = DockerHost(tmp_path)
    if of_site:
        host.set_by_hand(of_site)
    host.docker_settings = {"misspelled": 1, "dns": ["ours"], "bip": "10.9.0.1/24"}

    assert "Docker now runs without them" in host.apply(host.plan_installation())[-1].message
    running = host.read_settings("/run/loaded")
    assert (running, running["bip"], running.get("dns")) == (host.read_settings(), "10.9.0.1/24", of_site.get("dns"))

    del host.docker_settings["misspelled"]
    host.run("bootstrap")
    assert host.read_settings("/run/started")["dns"] == ["ours"]
    host.run("reset")
    assert host.read_settings() == of_site


def test_a_new_engine_that_accepts_the_settings_needs_no_further_change(tmp_path):
    host = DockerHost(tmp_path)
    host.docker_settings = {"dns": ["ours"]}
    resources = host.plan_installation()

    host.apply(resources)
    assert host.read_settings("/run/started")["dns"] == ["ours"]
    assert host.apply(resources, PLAN) == host.apply(host.plan("bootstrap"), PLAN) == []


def test_an_unconfirmed_last_reload_restarts_no_docker_without_live_restore(tmp_path):
    host = DockerHost(tmp_path)
    host.set_by_hand({"log-level": "warn"})  # with a file of the site, live-restore is only temporary
    host.run("bootstrap")
    host.docker_settings = {"dns": ["ours"]}
    fake = host.locate("/local/bin/docker")
    fake.write_text(fake.read_text().replace("'docker events'*) ", "'docker events'*) grep -q dns /run/loaded || "))

    assert "has not confirmed the reload" in host.apply(host.plan("bootstrap"))[-1].message
    assert not host.locate("/run/containers-stopped").exists()
    assert host.read_settings("/run/started")["dns"] == ["ours"]
    assert host.apply(host.plan("bootstrap"), PLAN) == []


def test_the_sequences_edit_every_shared_file(tmp_path):
    edited = {find_pattern(path) for name in SYSTEMS for path in list_edited_paths(ChrootHost(tmp_path / name, name))}
    assert edited == {pattern for pattern in PATTERNS if not pattern.endswith(WITHOUT_SETTINGS)}


def test_added_settings_are_no_reason_to_change_or_restart_anything(tmp_path):
    host = ChrootHost(tmp_path, "debian")
    paths = list_edited_paths(host)
    administrator = Administrator(host, paths, Random(0))
    host.run("bootstrap")

    for path in paths:
        # A proxy of the site's for Maven is deactivated.
        if not path.endswith(".xml"):
            administrator.add_setting(path)
    assert host.apply(host.plan("bootstrap"), PLAN) == []


@pytest.mark.parametrize("path", ["/root/.m2/settings.xml", "/home/deploy/.m2/settings.xml"])
def test_an_edit_between_the_plan_and_its_confirmation_survives(tmp_path, path):
    host = ChrootHost(tmp_path, "debian")
    host.run("proxy set")
    planned = [item for item in host.plan("proxy set") if path in item.id]
    edited = host.locate(path).read_text().replace("</settings>", "<offline/></settings>")
    host.write(path, edited)

    for mode in (APPLY, Mode(write=True, revert=True)):
        [result] = host.apply(planned, mode)
        assert result.message == f"{path} has changed since this run began; run it again"
        assert host.locate(path).read_text() == edited

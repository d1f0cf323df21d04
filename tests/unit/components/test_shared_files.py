"""The table of shared files is complete, its keys work, and the manual shows it."""

import re
import subprocess
from dataclasses import replace
from fnmatch import fnmatch
from functools import reduce
from pathlib import Path

import pytest
import yaml

from mesosctl import tasks
from mesosctl.facts.docker import PARSER, DockerFacts
from mesosctl.inventory.load import load_inventory, read_bytes
from mesosctl.model.distribution import Bundle
from mesosctl.model.shared_files import DAEMON_JSON
from mesosctl.operations.upgrade.steps import upgrade_steps
from mesosctl.resources.file_command import FileCommand
from mesosctl.resources.program import declare_own_lines, read_script
from mesosctl.resources.types import Block, File, FileReverted, Link, SettingLine
from mesosctl.tasks.mesos.python import platform_of
from mesosctl.tasks.proxy.agent_environment import AGENT_PROXY_FILE
from mesosctl.tasks.proxy.configuration import TOOLS
from mesosctl.tasks.shared_files import SHARED_FILES, advise_on_shared_files
from tests.helpers.recordings.expected_files import assert_same
from tests.unit.components.made_up import KEYS, facts_of

ROOT = Path(__file__).parents[3]
PAGE = ROOT / "docs/reference/host-changes.md"
OWN_FILES = (
    *("/etc/systemd/system/*.service", "/etc/init.d/*", "/etc/mesos*", "/etc/zookeeper/*"),
    *("/usr/bin/gitproxy*", "/usr/local/bin/*", "/usr/local/sbin/*", "/usr/local/etc/mesos/*", "/usr/local/lib/*"),
    *("/usr/local/marathon*", "/opt/*", "/var/lib/*", "~/.ssh/*_mesosctl", "~/.mesosctl-proxy.sh"),
)
"""Where the files lie that belong to the cluster alone. A file anywhere else needs a row in the table."""
HOSTS = [
    replace(facts_of(family), needrestart=True, selinux="enforcing", selinux_config="enforcing", **changes)
    for family, changes in (
        ("debian", {"ssh": replace(facts_of("debian").ssh, has_client_drop_ins=True)}),
        ("debian", {"init": "script"}),
        ("debian", {"docker_engine": DockerFacts(apparmor_paths=(PARSER,))}),
        ("redhat", {}),
        ("redhat", {"package_manager": "yum"}),
    )
]
LOGIN = ("proxy.username: anna", "proxy.password: env:PROXY_PASSWORD")
EVERYTHING = """
name: everything
secure: false
hosts:
  h1: {address: 192.0.2.1, roles: [zookeeper, master, marathon, agent, ingress, monitoring]}
  h2: {address: 192.0.2.2, roles: [agent], ssh: {port: 2222}}
docker: {source: docker}
proxy: {http: "http://192.0.2.9:3128", https: "http://192.0.2.9:3128"}
"""


def read_inventory(*lines):
    """Read the inventory `EVERYTHING` with all proxy tools, changed by lines of the form `dotted.key: value`."""
    document = yaml.safe_load(EVERYTHING)
    document["proxy"]["tools"] = {tool.switch: True for tool in TOOLS}
    for line in lines:
        [(key, value)] = yaml.safe_load(line).items()
        *sections, name = key.split(".")
        reduce(lambda section, word: section.setdefault(word, {}), sections, document)[name] = value
    return read_bytes(yaml.safe_dump(document).encode(), Path("inventory.yaml"))


def read_cluster(*lines):
    return read_inventory(*lines).cluster


def list_resources(cluster, hosts=HOSTS):
    bundle = Bundle(Path("bundle.tar.gz"), "b" * 64)
    for facts in hosts:
        for host in {host.roles: host for host in cluster.hosts}.values():
            prepared = replace(cluster, keys=KEYS, bundles={platform_of(host, facts): bundle})
            for stage in tasks.STAGES:
                yield from tasks.resources_of(stage, prepared, host, facts)


def list_written_paths(resources):
    """Return the files that these resources write. Removing what mesosctl has written earlier does not count."""
    paths = set()
    for resource in resources:
        if isinstance(resource, File | Link | SettingLine) or (isinstance(resource, Block) and resource.content):
            paths.add(re.sub(r"^(/root|/home/[^/]+)/", "~/", resource.path))
        elif isinstance(resource, FileCommand):
            paths.update(re.findall(r" in (/etc/\S+)$", resource.name))
    return paths


def matches(path, patterns):
    return any(fnmatch(path, pattern) for pattern in patterns)


@pytest.fixture(scope="module")
def written_paths():
    """The files of `EVERYTHING` and of the golden clusters, except for those in folders that an inventory chooses."""
    paths = list_written_paths(list_resources(read_cluster()))
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("GOLDEN_PASSWORD", "password")
        patch.setenv("GOLDEN_ZK", "password")
        for inventory in (ROOT / "tests/unit/golden").glob("*/inventory.yaml"):
            cluster = load_inventory(inventory)
            found = list_written_paths(list_resources(cluster, HOSTS[:1]))
            paths |= {path for path in found if path.startswith(("/etc/", "~/", "/usr/"))}
    return paths


def test_every_file_is_in_the_table_or_belongs_to_the_cluster_alone(written_paths):
    listed = [path for file in SHARED_FILES for path in file.paths]
    assert sorted(path for path in written_paths if not matches(path, (*listed, *OWN_FILES))) == []


def test_each_key_stops_the_writes_to_its_files(written_paths):
    switches = [file.switch for file in SHARED_FILES if file.switch]
    unmanaged = [path for file in SHARED_FILES if not file.switch for path in file.paths]
    resources = list(list_resources(read_cluster(*switches, f"unmanaged_files: [{', '.join(unmanaged)}]")))

    listed = [path for file in SHARED_FILES for path in file.paths]
    assert len([path for path in written_paths if matches(path, listed)]) >= len(SHARED_FILES)
    assert [path for path in list_written_paths(resources) if matches(path, listed)] == []
    # An unmanaged file is not restored or removed either.
    assert [item.id for item in resources if isinstance(item, FileReverted | Block) and item.path in unmanaged] == []


@pytest.fixture
def cluster_with_password(monkeypatch):
    monkeypatch.setenv("PROXY_PASSWORD", "open-sesame")
    return read_cluster(*LOGIN)


@pytest.mark.parametrize("audience", ["users", "tasks", "everyone"])
def test_other_accounts_can_read_the_password_only_if_the_inventory_says_so(cluster_with_password, audience):
    cluster = read_cluster(*LOGIN, f"proxy.credentials_for: {audience}")
    files = [
        item for item in list_resources(cluster) if isinstance(item, File | Block) and "open-sesame" in item.content
    ]
    # systemd shows the variables of a unit to every account, whatever the file's mode.
    exposed = {file.path for file in files if int(file.mode, 8) & 0o004 or file.path.startswith("/etc/systemd/")}

    if audience == "everyone":
        assert {"/etc/profile.d/proxy.sh", "/etc/wgetrc", "/etc/gitconfig"} <= exposed
    else:
        assert exposed == set()


def test_the_hosts_recognize_every_line_that_mesosctl_writes(cluster_with_password):
    """Any other line would pass for the site's, and would never be removed."""
    script = read_script("resources/site_lines.sh") + 'if find_own_lines "$0"; then select_lines own; else cat; fi'
    clusters = (cluster_with_password, read_cluster("proxy.tools.profile: false"))
    clusters += (read_cluster(*LOGIN, "proxy.credentials_for: everyone"),)
    files = [item for cluster in clusters for item in list_resources(cluster) if isinstance(item, File | Block)]
    shared = {(file.path, file.content): file for file in files if not matches(file.path, OWN_FILES)}

    for (path, content), file in shared.items():
        program = f"nl='\n'\n{declare_own_lines([file])}{script}"
        assert subprocess.check_output(["sh", "-c", program, path], input=content, text=True) == content, path


def test_an_unmanaged_daemon_json_keeps_the_mirrors_and_the_setting_that_mesosctl_has_added():
    engine = DockerFacts(path="/usr/bin/dockerd", running=True, own_live_restore="on", own_mirrors=("https://m",))
    hosts = [replace(facts_of("debian"), docker_engine=engine)]
    resources = list_resources(read_cluster(f"unmanaged_files: [{DAEMON_JSON}]"), hosts)

    [note] = {resource for resource in resources if DAEMON_JSON in resource.id}
    assert (note.apply, note.revert) == (":", "")
    assert '"live-restore": true' in note.check


@pytest.mark.parametrize("setting", ["docker.live_restore: true", "docker.mirrors: [https://mirror.example.com]"])
def test_a_setting_for_an_unmanaged_daemon_json_is_refused(setting):
    assert read_cluster(setting)
    [error] = read_inventory(setting, f"unmanaged_files: [{DAEMON_JSON}]").errors
    assert "`unmanaged_files` lists" in error.message


@pytest.mark.parametrize(
    ("path", "switch"), [("/etc/hosts", "hosts_file: false"), ("/root/.m2/settings.xml", "proxy.tools")]
)
def test_a_file_with_its_own_switch_is_refused_as_unmanaged_with_that_switch(path, switch):
    [error] = read_inventory(f"unmanaged_files: [{path}]").errors
    assert switch in error.expected


def test_an_upgrade_writes_the_agents_proxy_file_and_notes_it_for_a_rollback():
    cluster = read_cluster()
    agent, facts = cluster.host("h2"), HOSTS[0]
    cluster = replace(cluster, keys=KEYS, bundles={platform_of(agent, facts): Bundle(Path("bundle.tar.gz"), "b" * 64)})
    keep, _, _, configure, *_ = upgrade_steps({})

    [save] = keep.resources(cluster, agent, facts)
    assert f"{AGENT_PROXY_FILE}:mesos-agent" in save.apply
    assert AGENT_PROXY_FILE in list_written_paths(configure.resources(cluster, agent, facts))


def test_the_manual_shows_the_table():
    rows = [
        "| shared files | mesosctl writes | to leave them alone | what happens without that content |",
        "| --- | --- | --- | --- |",
    ]
    for file in SHARED_FILES:
        paths = "<br>".join(f"`{path}`" for path in file.paths)
        key = f"`{file.switch}`" if file.switch else "List them in `unmanaged_files`."
        rows.append(f"| {paths} | {file.content} | {key} | {file.loss} |")

    head, rest = PAGE.read_text().split(" -->\n", 1)
    table = "\n".join(rows)
    assert_same(f"{head} -->\n\n{table}\n\n{rest[rest.index('<!-- End') :]}", PAGE)


@pytest.mark.parametrize(
    ("description", "is_shared"),
    [
        ("block hosts in /etc/hosts", True),
        ("/etc/profile.d/proxy.sh (missing)", True),
        ("block operator in /home/ops/.ssh/authorized_keys", True),
        ("file /etc/mesos-agent-proxy.sh", False),
    ],
)
def test_only_a_shared_file_gets_the_advice_to_leave_it_to_its_owner(description, is_shared):
    assert ("explain docs/reference/host-changes.md" in advise_on_shared_files([description])) is is_shared

"""The plan that the user approves says what will happen to the hosts."""

from dataclasses import replace
from functools import partial

import click
import pytest

from mesosctl.cli.output.phrases import describe_change
from mesosctl.cli.output.plan_overview import MAX_FULL_LINES, MAX_MINOR_DETAILS, format_effects, format_overview
from mesosctl.facts import make_typical_facts
from mesosctl.inventory.load import load_inventory
from mesosctl.model.purpose import UNMENTIONED, Brief, Purpose, Topic
from mesosctl.model.report import HostReport, Report, StageResult, Status
from mesosctl.resources.reader import ResultReader
from mesosctl.resources.types import Block, Command, Directory, File, FileReverted, Link, Packages, Service
from mesosctl.tasks import selinux
from mesosctl.tasks.purposes import MESOS_FILE

CONFIGURE = Purpose(Topic.CLUSTER, "configure it", "remove its configuration", lists_commands=True)
KEY = Purpose(Topic.ACCESS, "let the key log in as root", "lock the key out")


def plan_host(name, changes, *, revert=False):
    """Return the report of a host that has answered with these messages. `None` means that nothing differs."""
    reader = ResultReader([resource for resource, _ in changes], "n", mask=str, revert=revert)
    for index, (_, message) in enumerate(changes):
        reader.read_line(f"n {index} ok" if message is None else f"n {index} pending {message}")
    return HostReport(host=name, stages=[StageResult(stage="own", results=list(reader.results.values()))])


def show(*hosts, formatter=format_overview):
    report = Report(run_id="r", cluster="demo", action="plan", hosts={host.host: host for host in hosts})
    return [click.unstyle(line) for line in formatter(report, {"own": "Title of the stage"})][2:]


def make_file(path):
    return File(path=path, content="", purpose=CONFIGURE)


def test_a_large_plan_has_effects_and_only_the_details_that_can_do_harm():
    shared = [
        (Service(name="zookeeper"), "enable"),
        *((make_file(f"/etc/{number}"), "create") for number in range(MAX_MINOR_DETAILS)),
        (Block(path="/root/.ssh/authorized_keys", name="nodes", content="key", purpose=KEY), "add"),
        (Packages(names=("java", "curl"), manager="apt"), "install java curl"),
    ]
    first = [
        (make_file("/etc/theirs"), "change"),
        (Command(name="new id of the agent", check="", apply="", purpose=CONFIGURE), ""),
        (Packages(names=("haproxy",), manager="apt"), "install haproxy"),
    ]
    assert show(plan_host("h1", shared + first), plan_host("h2", shared)) == [
        "Software",
        "  install java, curl on 2 hosts",
        "  install haproxy on h1",
        "Cluster configuration",
        "  configure it on 2 hosts",
        "    change /etc/theirs on h1",
        "    new id of the agent on h1",
        "Access",
        "  let the key log in as root on 2 hosts",
        "Services",
        "  enable at boot: zookeeper on 2 hosts",
    ]


def test_a_long_plan_merges_routine_lines_and_keeps_all_others():
    def configure(name, brief=None):
        purpose = Purpose(Topic.CLUSTER, f"configure {name}", f"remove {name}", brief=brief or Brief("configure", name))
        return File(path=f"/{name}", content="", purpose=purpose)

    older_proxy = Purpose(Topic.SYSTEM, "disable the older proxy in", subject="/etc/apt/apt.conf:3")
    shared = [
        *((configure(f"record{number}", UNMENTIONED), "create") for number in range(MAX_FULL_LINES)),
        (configure("a"), "create"),
        (Command(name="key", check="", apply="", purpose=KEY), ""),
    ]
    first = [
        (configure("b"), "create"),
        (configure("theirs", UNMENTIONED), "change"),
        (FileReverted(path="/old", purpose=configure("old").purpose), "remove"),
        (Command(name="override", check="", apply="", purpose=older_proxy), ""),
        (Service(name="docker"), "restart"),
    ]
    assert show(plan_host("h1", shared + first), plan_host("h2", shared)) == [
        "Cluster configuration",
        "  configure a",
        "  configure b on h1",
        "  configure theirs on h1",
        "    change /theirs on h1",
        "  remove old on h1",
        "System settings",
        "  disable the older proxy in /etc/apt/apt.conf:3 on h1",
        "Access",
        "  let the key log in as root",
        "Services",
        "  restart docker on h1",
    ]


def test_a_purpose_that_covers_its_own_files_lists_only_those_of_others():
    purpose = replace(CONFIGURE, covers_own_files=True)
    own = [f"/{number}" for number in range(MAX_MINOR_DETAILS + 1)]
    host = plan_host("h1", [(File(path=path, content="", purpose=purpose), "change") for path in (*own, "/theirs")])
    assert show(host, formatter=partial(format_overview, own_paths={"h1": own}))[2:] == ["    change /theirs on h1"]


def test_a_small_plan_lists_new_files_too():
    assert show(plan_host("h1", [(make_file("/a"), "create")]))[1:] == ["  configure it on h1", "    create /a on h1"]


def test_a_block_shows_only_its_file_and_the_link_to_a_release_nothing():
    block = Block(path="/root/.ssh/authorized_keys", name="nodes", content="key", purpose=KEY)
    link = Link(path="/opt/current", target="1", purpose=Purpose(Topic.SOFTWARE, "install it"))
    key = Command(name="key /etc/key", check="", apply="", purpose=MESOS_FILE)
    assert show(plan_host("h1", [(link, "link to 1"), (key, ""), (block, "add")])) == [
        "Software",
        "  install it on h1",
        "Cluster configuration",
        "  configure Mesos on h1",
        "Access",
        "  let the key log in as root on h1",
        "    in /root/.ssh/authorized_keys on h1",
    ]


def test_a_purpose_is_undone_by_reset_and_by_removing_all_its_files():
    removal = (FileReverted(path="/a", purpose=CONFIGURE), "remove")
    assert show(plan_host("h1", [(make_file("/a"), "remove")], revert=True))[1] == "  remove its configuration on h1"
    assert show(plan_host("h1", [removal]))[1] == "  remove its configuration on h1"
    assert show(plan_host("h1", [removal, (make_file("/b"), None)]))[1] == "  configure it on h1"


def test_a_reset_lists_what_it_undoes_instead_of_each_file():
    files = [(make_file(f"/{number}"), "remove") for number in range(MAX_MINOR_DETAILS + 1)]
    assert show(plan_host("h1", files, revert=True)) == ["Cluster configuration", "  remove its configuration on h1"]


def test_a_reset_is_logged_in_the_users_words():
    deletion = Command(name="files", check="", apply="", purpose=Purpose(Topic.DATA, undo="delete the data"))
    host = plan_host("h1", [(deletion, "revert"), (Directory(path="/d"), "remove if empty")], revert=True)
    command, directory = host.stages[0].results
    assert describe_change(replace(command, status=Status.CHANGED)) == "deleted the data"
    assert describe_change(directory) == "remove directory /d, if it is empty"


def test_a_change_without_a_purpose_is_listed_under_its_stage():
    host = plan_host("h1", [(Command(name="reboot", check="", apply=""), "")])
    assert show(host) == ["Title of the stage", "  apply: reboot on h1"]
    assert show(host, formatter=format_effects) == []


def test_the_summary_after_the_diffs_has_no_details():
    host = plan_host("h1", [(make_file("/a"), "change"), (Service(name="zookeeper"), "restart")])
    assert show(host, formatter=format_effects) == [
        "Cluster configuration",
        "  configure it on h1",
        "Services",
        "  restart zookeeper on h1",
    ]


@pytest.mark.parametrize("formatter", [format_overview, format_effects])
def test_a_change_of_selinux_has_its_own_lines_however_large_the_plan_is(tmp_path, formatter):
    (tmp_path / "inventory.yaml").write_text("name: demo\nhosts:\n  h1: {address: 192.0.2.1, roles: [master, agent]}\n")
    cluster = load_inventory(tmp_path / "inventory.yaml")
    facts = replace(make_typical_facts("redhat"), selinux="enforcing", selinux_config="enforcing")
    now, at_boot = selinux.resources(cluster, cluster.hosts[0], facts)
    files = [(make_file(f"/etc/{number}"), "create") for number in range(100)]

    host = plan_host("h1", [*files, (now, ""), (at_boot, "SELINUX=enforcing becomes SELINUX=permissive")])

    assert show(host, formatter=formatter)[2:5] == [
        "System settings",
        "  switch SELinux from enforcing to permissive now on h1",
        "  make SELinux permissive at every boot on h1",
    ]

"""Touch only what is ours: what a run claims, what is refused, and what is deleted."""

import getpass
import grp
import os
import subprocess
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl import tasks
from mesosctl.engine import claim_conflicts
from mesosctl.engine.limit import Limit
from mesosctl.facts import Facts, make_typical_facts
from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.facts.ownership import OwnershipFacts
from mesosctl.inventory.load import read_bytes
from mesosctl.model import LISTED_ROLES, Cluster
from mesosctl.operations.setup import reset
from mesosctl.problems import Problem
from mesosctl.resources.program import APPLY, STATE_DIR, Mode, assemble_program, compile_program, format_entries
from mesosctl.resources.types import Directory, File, Resource, Service
from mesosctl.runtime.agent.trash import TRASH
from mesosctl.runtime.agent.volume_keeper import CREATION_TIMES_FILE
from mesosctl.tasks import ports
from mesosctl.tasks.components import COMPONENTS
from mesosctl.tasks.mesos import agent
from mesosctl.tasks.safety_checks import claims, ownership

NEW = make_typical_facts("debian")
REVERT = Mode(write=True, revert=True)
OWNER = {"owner": getpass.getuser(), "group": grp.getgrgid(os.getgid()).gr_name}


def inventory(settings: str = ""):
    text = f"name: c\nhosts: {{h1: {{address: 10.0.0.1, zookeeper_id: 1, roles: [{', '.join(LISTED_ROLES)}]}}}}\n"
    text += f"names: {{enabled: true}}\n{settings}"
    return read_bytes(text.encode(), Path("inventory.yaml"))


def all_roles(settings: str = "") -> Cluster:
    return inventory(settings).cluster


class LocalHost:
    """Runs programs on this machine, with the records in a folder of the test."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.manifest = folder / "state" / "manifest"

    def execute(self, program: str, on_line: Callable[[str], None]) -> None:
        text = program.replace(STATE_DIR, str(self.manifest.parent))
        done = subprocess.run(["dash"], input=text, capture_output=True, text=True, check=False)
        assert (done.returncode, done.stderr) == (0, ""), done.stdout
        for line in done.stdout.splitlines():
            on_line(line)

    def apply(self, resources: Sequence[Resource], mode: Mode = APPLY) -> None:
        self.execute(compile_program(resources, mode, nonce="n", step_timeout=60), print)

    def put(self, *paths: str) -> None:
        for path in paths:
            (self.folder / path).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / path).write_text("theirs\n")

    def files(self, below: str) -> set[str]:
        return {str(path.relative_to(self.folder)) for path in (self.folder / below).rglob("*") if path.is_file()}

    def refusals(self, resources: list[Resource]) -> list[Problem]:
        lines = self.manifest.read_text().splitlines() if self.manifest.exists() else []
        facts = replace(NEW, ownership=OwnershipFacts(paths=frozenset(line.split()[1] for line in lines)))
        unit = File(path="/etc/systemd/system/newcomer.service", content="", notify=("newcomer",))
        claimed = claims.collect_claims([*resources, unit, Service(name="newcomer")], ())
        return list(
            ownership.find_refusals({"h1": claim_conflicts.inspect_claims(claimed, "h1", facts, self.execute)}, ())
        )

    def data(self, **fields: str) -> Directory:
        path = str(self.folder / "data")
        fields = {"mode": "0750", **OWNER, **fields}
        return Directory(path=path, service="newcomer", key="new.dir", entries=("db/", "id"), **fields)


@pytest.fixture
def host(tmp_path: Path) -> LocalHost:
    return LocalHost(tmp_path)


@pytest.mark.parametrize("component", COMPONENTS, ids=lambda component: component.role)
def test_a_component_claims_its_unit_ports_and_directories(component) -> None:
    cluster = all_roles()
    claimed = claims.list_bootstrap_claims(cluster, cluster.hosts[0], NEW)
    assert claimed.units[component.service] in [file.path for file in claimed.files]
    assert set(ports.list_role_ports(cluster, component.role)) <= set(claimed.ports)
    directories = {directory.path: directory for directory in claimed.directories}
    folders = component.folders(cluster, cluster.hosts[0])
    for paths, entries in ((folders.data, component.entries.data), (folders.logs, component.entries.logs)):
        for path in paths:
            assert entries, "it must say what it writes there"
            assert set(entries) <= set(directories[path].entries)
            assert directories[path].key


def test_only_files_that_are_shared_by_design_are_not_claimed() -> None:
    cluster = all_roles("proxy: {http: 'http://proxy:3128'}")
    claimed = claims.list_bootstrap_claims(cluster, cluster.hosts[0], NEW)
    assert [
        port.program for port in ports.list_listening_ports(cluster, cluster.hosts[0]) if port not in claimed.ports
    ] == ["sshd"]
    for stage in tasks.STAGES[1:]:
        for resource in tasks.resources_of(stage, cluster, cluster.hosts[0], NEW):
            if isinstance(resource, Service):
                assert (resource.name in claimed.units) is (resource.name != "docker")
            if isinstance(resource, File):
                is_read_by_us = not claimed.units.keys().isdisjoint(resource.notify)
                is_unclaimed = resource.path == "/etc/mesos-agent-proxy.sh"  # its stage is too early to make claims
                assert (resource.path in [file.path for file in claimed.files]) is (is_read_by_us and not is_unclaimed)


def test_a_host_where_all_is_on_record_is_not_asked() -> None:
    cluster = all_roles()
    claimed = claims.list_bootstrap_claims(cluster, cluster.hosts[0], NEW)
    recorded = frozenset(resource.path for resource in (*claimed.files, *claimed.directories))
    facts = replace(NEW, ownership=OwnershipFacts(paths=recorded))
    inspected = claim_conflicts.inspect_claims(claimed, "h1", facts, lambda program, on_line: pytest.fail(program))
    assert inspected == replace(facts, occupants=())


@pytest.mark.parametrize(
    ("content", "is_refused"), [("theirs\n", True), ("ours\n", False), ("", False), ("# Written by mesosctl\n", False)]
)
def test_a_configuration_file_of_others_is_refused_by_name(host: LocalHost, content: str, is_refused: bool) -> None:
    path = host.folder / "new.conf"
    path.write_text(content)
    file = File(path=str(path), content="ours\n", notify=("newcomer",), **OWNER)
    refusals = host.refusals([file])
    assert [(refusal.id, refusal.may_be_accepted) for refusal in refusals] == [("service-foreign", True)] * is_refused
    assert all(str(path) in refusal.text for refusal in refusals)
    assert host.refusals([replace(file, notify=("docker",))]) == []
    host.apply([file])
    assert host.refusals([replace(file, content="changed\n")]) == [] or content == "ours\n"


@pytest.mark.needs("/var/lib/dpkg/status")
def test_a_file_as_its_package_ships_it_is_nobodys(host: LocalHost) -> None:
    assert host.refusals([File(path="/etc/debian_version", content="", notify=("newcomer",))]) == []


@pytest.mark.parametrize(
    ("present", "named"),
    [
        ([], ""),
        (["lost+found/1"], ""),
        (["logs/inner"], ""),
        (["postgres/base", "lost+found/1"], "did not write: postgres"),
        ([".hidden"], "did not write: .hidden"),
        (["id/is-a-folder"], "did not write: id"),
        (["db/1"], "data (db)"),
    ],
)
def test_a_directory_must_be_empty_until_it_is_accepted(host: LocalHost, present: list[str], named: str) -> None:
    host.put(*(f"data/{path}" for path in present))
    nested = replace(host.data(), path=f"{host.data().path}/logs", entries=("inner",))
    refusals = [refusal for refusal in host.refusals([host.data(), nested]) if "/logs" not in refusal.text]
    assert [refusal.text.endswith(named) and refusal.may_be_accepted for refusal in refusals] == [True] * bool(named)
    host.apply([host.data(), nested])
    host.put("data/db/2")
    assert host.refusals([host.data(), nested]) == []


def test_a_shared_directory_that_the_service_cannot_write_to_cannot_be_accepted(host: LocalHost) -> None:
    host.put("data/postgres/base")
    (refusal,) = host.refusals([host.data(owner="newcomer", group="newcomer")])
    assert not refusal.may_be_accepted
    assert f"set new.dir to a directory of its own, such as {host.data().path}/newcomer" in refusal.fix


@pytest.mark.parametrize(("configured", "is_refused"), [("data", False), ("data/below", True), ("data2", True)])
def test_a_directory_that_an_earlier_release_configured_is_ours(
    host: LocalHost, configured: str, is_refused: bool
) -> None:
    host.apply([File(path=str(host.folder / "new.conf"), content=f"dir={host.folder}/{configured}\n", **OWNER)])
    host.put("data/db/1", "data/postgres/base")
    assert bool(host.refusals([host.data()])) is is_refused


@pytest.mark.parametrize(("present", "mode"), [("lost+found/1", 0o750), ("db/1", 0o750), ("postgres/base", 0o755)])
def test_a_shared_directory_keeps_its_mode(host: LocalHost, present: str, mode: int) -> None:
    host.put(f"data/{present}")
    (host.folder / "data").chmod(0o755)
    host.apply([host.data()])
    assert (host.folder / "data").stat().st_mode & 0o777 == mode


@pytest.mark.parametrize(("left", "stays_ours"), [("db/1", True), ("postgres/base", False)])
def test_a_directory_stays_ours_after_a_reset_as_long_as_it_has_our_data(
    host: LocalHost, left: str, stays_ours: bool
) -> None:
    host.apply([host.data()])
    host.put(f"data/{left}")
    host.apply([host.data()], REVERT)
    assert host.files("data") == {f"data/{left}"}
    assert bool(host.manifest.read_text()) is stays_ours


OF_THE_AGENT = {
    "meta/boot_id",
    "slaves/S/x",
    "volumes/roles/r/v/x",
    f"{TRASH}/v/x",
    "containers/c/stdout",
    CREATION_TIMES_FILE,
}
OF_OTHERS = {"postgres/base", "volumes/theirs/x", "containers/storage/x", "registry/blobs/x", "lost+found/1", ".x"}


def reset_data(host: LocalHost, facts: Facts) -> None:
    """Only what concerns the test's folder."""
    cluster = all_roles(f"mesos: {{agent: {{work_dir: {host.folder}/data}}}}")
    steps = reset.build_steps(Limit(hosts=cluster.hosts, stages=None), data=True, keep_access=frozenset())
    (step,) = (step for step in steps if step.stage is reset.DATA)
    resources = step.resources(cluster, cluster.hosts[0], facts)
    host.apply([resource for resource in resources if str(host.folder) in resource.id], REVERT)


@pytest.mark.parametrize("evidence", ["record", "configuration", "none"])
def test_reset_deletes_only_what_our_services_wrote(host: LocalHost, evidence: str) -> None:
    host.put(*(f"data/{path}" for path in OF_THE_AGENT | OF_OTHERS))
    configured = ServiceConfiguration(flags={"work_dir": host.data().path})
    installed = frozenset({"mesos-agent"} if evidence == "configuration" else ())
    if evidence == "record":
        host.apply([host.data()])
    reset_data(host, replace(NEW, mesos=MesosFacts(agent=configured, installed_services=installed)))
    kept = OF_OTHERS | OF_THE_AGENT if evidence == "none" else OF_OTHERS
    assert host.files("data") == {f"data/{path}" for path in kept}


@pytest.mark.parametrize("theirs", [[], ["data/provisioner/notes"]])
def test_reset_deletes_the_folder_that_apaches_agent_leaves_empty(host: LocalHost, theirs: list[str]) -> None:
    host.apply([host.data()])
    (host.folder / "data/provisioner").mkdir()
    host.put(*theirs)

    reset_data(host, replace(NEW, mesos=MesosFacts(agent=ServiceConfiguration(flags={"work_dir": host.data().path}))))

    assert ((host.folder / "data/provisioner").exists(), host.files("data")) == (bool(theirs), set(theirs))


@pytest.mark.parametrize("pattern", ["", "/", "*", ".*", "../", "db/../", "/etc/", "two words"])
def test_a_pattern_for_more_than_a_services_entries_never_reaches_a_host(pattern: str) -> None:
    with pytest.raises(ValueError, match="unsafe pattern"):
        format_entries([pattern])


def test_reset_ends_the_tasks_of_a_stopped_agent_without_systemd(host: LocalHost) -> None:
    facts = replace(
        NEW, init="script", mesos=MesosFacts(agent=ServiceConfiguration(flags={"work_dir": f"{host.folder}/a"}))
    )
    (command,) = agent.COMPONENT.before_reset(facts)
    isolated = "unit() { loaded= active=; }; task_containers() { :; }; _agent=0\n"
    check, revert = (
        "\n".join([*text.splitlines()[:-1], isolated, text.splitlines()[-1]]).replace("/etc/init.d/", "true ")
        for text in (command.check, command.revert)
    )
    sandboxes = (f"{host.folder}/{work_dir}/slaves/S" for work_dir in ("a", "another"))
    ours, theirs = (subprocess.Popen(["/bin/sleep", "600"], env={"MESOS_DIRECTORY": path}) for path in sandboxes)
    try:
        host.apply([replace(command, check=check, revert=revert)], REVERT)
        assert (ours.wait(timeout=60), theirs.poll()) == (-9, None)
    finally:
        for process in (ours, theirs):
            process.kill()
            process.wait()


@pytest.mark.parametrize(
    ("holder", "init", "ids"),
    [
        ("newcomer.service - host new", "systemd", []),
        ("- newcomer host new", "script", []),
        ("its-package.service - host new", "systemd", []),
        ("debians.service - host new", "systemd", ["port-foreign"]),
        ("- newcomer container new", "systemd", ["port-foreign"]),
        ("by-hand.service newcomer host new", "systemd", ["service-foreign"]),
    ],
)
def test_a_port_is_ours_by_the_unit_that_holds_it(holder: str, init: str, ids: list[str]) -> None:
    unit = "/etc/systemd/system/newcomer.service"
    resources = [File(path=unit, content="", notify=("newcomer",)), Service(name="newcomer")]
    claimed = claims.collect_claims(resources, [ports.Port(9100, "the newcomer", ("new", "port"), "newcomer")])
    recorded = OwnershipFacts(paths=frozenset({unit}), busy_ports=frozenset({9100}))
    facts = replace(NEW, init=init, ownership=recorded, mesos=MesosFacts(own_packages=("its-package",)))

    def execute(program: str, on_line: Callable[[str], None]) -> None:
        nonce = program.partition("main() {\nn=")[2].split()[0]
        on_line(f"{nonce} holder 9100 {holder}")
        on_line(f"{nonce} end")

    facts = claim_conflicts.inspect_claims(claimed, "h1", facts, execute)
    assert [refusal.id for refusal in ownership.find_refusals({"h1": facts}, ())] == ids
    assert (9100 in facts.ownership.own_ports) is (not ids)


@pytest.mark.parametrize(("other", "is_on_host"), [("ns/mnt", True), ("ns/pid", False), ("root", False)])
def test_a_container_is_told_by_its_pid_namespace_or_root(host: LocalHost, other: str, is_on_host: bool) -> None:
    host.put("same", "other")
    for process in ("7", "self"):
        (host.folder / "proc" / process / "ns").mkdir(parents=True)
        for name in ("ns/mnt", "ns/pid", "root"):
            target = "other" if (process, name) == ("7", other) else "same"
            (host.folder / "proc" / process / name).symlink_to(host.folder / target)
    lines: list[str] = []
    host.execute(
        assemble_program([f"root={host.folder}\n! on_host 7 || echo host\n"], nonce="n", write=False), lines.append
    )
    assert ("host" in lines) is is_on_host


@pytest.mark.parametrize(
    ("settings", "severity"),
    [
        ("zookeeper: {log_dir: /var}", "error"),
        ("monitoring: {data_dir: /root}", "error"),
        ("zookeeper: {data_dir: /home}\nssh: {user: ops}", "error"),
        ("zookeeper: {data_dir: /home}", "warning"),
        ("mesos: {log_dir: /var/log}", "warning"),
        ("mesos: {agent: {work_dir: /var/lib}}", "warning"),
        ("zookeeper: {data_dir: /data}", None),
    ],
)
def test_directories_of_the_system_are_named_by_validate(settings: str, severity: str | None) -> None:
    problems = [problem for problem in inventory(settings).problems if "operating system" in problem.message]
    assert [problem.severity for problem in problems] == [severity] * bool(severity)

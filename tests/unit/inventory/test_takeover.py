"""Reading clusters that were set up by hand, from what was recorded of such hosts.

`cases/by_hand/KIND/HOST.txt` has the files and processes of a host: `=== PATH` before each file, `=== process PROGRAM
[UNIT]` before a command line, and `--- environment` before its variables. `inventory.yaml` beside them is the result;
after a wanted change: GOLDEN=update pytest tests/unit/inventory/test_takeover.py, then read the diff.
"""

import os
import re
import subprocess
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml

from mesosctl.cli.common import RunOptions
from mesosctl.cli.setup import takeover as takeover_command
from mesosctl.engine.scripts import TELL
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.facts.answer import PrintedValues
from mesosctl.inventory.initial import parse_given_hosts
from mesosctl.inventory.load import read_bytes
from mesosctl.resources.program import assemble_program
from mesosctl.takeover import cluster, inventory, survey, zookeeper
from mesosctl.takeover.draft import Draft

CASES = Path(__file__).parents[1] / "cases" / "by_hand"
KINDS = {"guide": {"h1": "172.30.1.11", "h2": "172.30.1.12"}, "mesosphere": {"m1": "192.0.2.11", "a1": "192.0.2.21"}}
KINDS["debian"] = {"z1": "192.0.2.11"}


@pytest.fixture(autouse=True)
def _state(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "state"))


def lay_out(recording: str, root: Path, hostname: str, address: str) -> None:
    """Make the files and /proc of a recorded host below a folder."""
    processes = 100
    for part in re.split(r"^=== ", recording, flags=re.MULTILINE)[1:]:
        name, _, content = part.partition("\n")
        if not name.startswith("process "):
            path = root / name[1:]
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(content)
            continue
        _, program, unit, *_ = f"{name} -".split(" ")
        words, _, environment = content.partition("--- environment\n")
        processes += 1
        folder = root / "proc" / str(processes)
        folder.mkdir(parents=True)
        folder.joinpath("cmdline").write_text(words.replace("\n", "\0"))
        folder.joinpath("environ").write_text(environment.replace("\n", "\0"))
        folder.joinpath("cgroup").write_text(f"0::/system.slice/{unit}\n" if unit != "-" else "0::/\n")
        folder.joinpath("exe").symlink_to(program)
    kernel = root / "proc" / "sys" / "kernel"
    kernel.mkdir(parents=True)
    kernel.joinpath("hostname").write_text(f"{hostname}\n")
    net = root / "proc" / "net"
    net.mkdir()
    net.joinpath("fib_trie").write_text(f"  |-- {address}\n     /32 host LOCAL\n  |-- 127.0.0.1\n     /32 host LOCAL\n")


def surveyed(kind: str, host: str, root: Path) -> survey.Survey:
    """What the program for hosts says of a recorded one."""
    lay_out((CASES / kind / f"{host}.txt").read_text(), root, host, KINDS[kind][host])
    # The script would ask the recorded master's address for its agents, and a real master might answer there.
    no_request = "timeout() { :; }\n"
    program = assemble_program([TELL, no_request, survey.make_survey_script(str(root))], nonce="n", write=False)
    done = subprocess.run(["sh", "-s"], input=program, capture_output=True, text=True, check=True)
    answer = PrintedValues("n")
    for line in done.stdout.splitlines():
        answer.add_line(line)
    assert answer.complete
    assert not done.stderr
    found = survey.parse_survey(answer)
    # the files belong to whoever runs the tests
    processes = tuple(replace(process, user="zookeeper") for process in found.processes)
    configured = found.zookeeper and replace(found.zookeeper, owner="zookeeper")
    return replace(found, processes=processes, zookeeper=configured)


def described(kind: str, folder: Path, names: tuple[str, ...] = ()) -> tuple[Draft, list[cluster.UnsurveyedHost], str]:
    chosen = names or tuple(KINDS[kind])
    read = [
        cluster.SurveyedHost(target, False, surveyed(kind, host, folder / host))
        for host, target in zip(chosen, parse_given_hosts([KINDS[kind][host] for host in chosen]), strict=True)
    ]
    draft, others = cluster.draft_inventory(read, None)
    return draft, others, inventory.format_draft(draft, others, folder / "inventory.yaml")


@pytest.mark.parametrize("kind", KINDS)
def test_the_inventory_of_a_cluster_set_up_by_hand(kind: str, tmp_path: Path) -> None:
    *_, text = described(kind, tmp_path)
    expected = CASES / kind / "inventory.yaml"
    if os.environ.get("GOLDEN") == "update":
        expected.write_text(text)
    assert text == expected.read_text()
    assert not read_bytes(text.encode(), tmp_path / "inventory.yaml", require_secrets=False).errors


def take_over_files(tmp_path: Path, **texts: str) -> tuple[dict, str]:
    """Return the inventory and the remarks for a host on which Mesos is stopped."""
    paths = {name: f"/usr/local/etc/mesos/mesos-{name}-env.sh" for name in ("master", "agent")}
    paths |= {"profile": "/etc/profile.d/proxy.sh", "dnf": "/etc/dnf/dnf.conf"}
    files = {paths[name]: text for name, text in ({"master": "", "agent": ""} | texts).items()}
    host = cluster.SurveyedHost(parse_given_hosts(["192.0.2.11"])[0], False, survey.Survey(hostname="h1", files=files))
    draft, others = cluster.draft_inventory([host], None)
    text = inventory.format_draft(draft, others, tmp_path / "inventory.yaml")
    return yaml.safe_load(text), "\n".join(draft.remark_lines)


def test_the_proxy_in_effect_is_taken_over(tmp_path: Path) -> None:
    profile = (
        "export http_proxy=http://CORP%5Cbob:s3cret@proxy.test:3130/\nexport https_proxy=$http_proxy\n"
        "export no_proxy=$no_proxy,nexus,registry.corp.test:5000,a^b\n[ -e /ftp ] && export ftp_proxy=http://ftp.test:1"
    )
    document, remarks = take_over_files(tmp_path, profile=profile)

    proxy = document["proxy"]
    assert proxy["http"] == proxy["https"] == "http://proxy.test:3130/"
    assert (proxy["username"], "ftp" in proxy) == ("CORP\\bob", False)
    assert proxy["no_proxy"] == {"hosts": ["localhost", "127.0.0.1", "nexus"], "domains": ["registry.corp.test:5000"]}
    assert "/etc/profile.d/proxy.sh:4: ftp_proxy is left out" in remarks
    assert "no_proxy has a^b" in remarks


def test_a_separate_user_name_is_taken_over(tmp_path: Path) -> None:
    dnf = "[main]\nproxy=http://proxy.test:1\nproxy_username=bob\nproxy_password=s3cret\n"
    proxy = take_over_files(tmp_path, dnf=dnf)[0]["proxy"]
    assert (proxy["username"], proxy["password"]) == ("bob", "env:PROXY_PASSWORD")


@pytest.mark.parametrize(
    "text",
    [
        "BASE=/srv\nexport MESOS_work_dir=${BASE}/a",
        "MESOS_work_dir=/srv; MESOS_work_dir=\"$MESOS_work_dir\"/'a' # why\nexport MESOS_work_dir",
        "export MESOS_work_dir=/srv\nMESOS_work_dir+=/\\a",
    ],
)
def test_a_value_that_the_file_shows_is_taken_over(tmp_path: Path, text: str) -> None:
    document, remarks = take_over_files(tmp_path, agent=text)
    assert (document["mesos"]["agent"]["work_dir"], remarks) == ("/srv/a", "")


@pytest.mark.parametrize(
    ("text", "remark"),
    [
        ("export MESOS_work_dir=/home/$USER/s3cret", "agent-env.sh:1: MESOS_work_dir is left out"),
        ("export MESOS_work_dir=~/s3cret", "agent-env.sh:1: MESOS_work_dir is left out"),
        ("export MESOS_work_dir=/s3cret\nunset MESOS_work_dir", "agent-env.sh:2: MESOS_work_dir is left out"),
        ("if [ -d /a ]; then\nexport MESOS_work_dir=/s3cret\nfi", "agent-env.sh:2: MESOS_work_dir is left out"),
        ('export MESOS_attributes="rack:$(cat /s3cret)"', "agent-env.sh:1: MESOS_attributes is left out"),
        ("export MESOS_containerizers=`cat /s3cret`", "agent-env.sh:1: MESOS_containerizers is left out"),
        ("# why\nexport HADOOP_HOME=/s3cret", "agent-env.sh:2: HADOOP_HOME is left out"),
        ("export LD_LIBRARY_PATH=$LD_LIBRARY_PATH:/s3cret", "agent-env.sh:1: LD_LIBRARY_PATH is left out"),
        (". /s3cret\nulimit -n 9", "agent-env.sh:1,2: commands are left out"),
        ("export MESOS_wrok_dir=/s3cret", "mesos-agent has no flag wrok_dir"),
    ],
)
def test_any_other_line_is_named(tmp_path: Path, text: str, remark: str) -> None:
    document, remarks = take_over_files(tmp_path, agent=text)
    assert remark in remarks
    assert "s3cret" not in f"{document} {remarks}"
    assert "MESOS_work_dir" not in text or "work_dir" not in document["mesos"].get("agent", {})


def test_a_second_log_directory_is_named(tmp_path: Path) -> None:
    document, remarks = take_over_files(tmp_path, master="export MESOS_log_dir=/m", agent="export MESOS_log_dir=/a")
    assert document["mesos"]["log_dir"] == "/m"
    assert "so /a for others is left out" in remarks


def test_a_cluster_of_mesosctl_is_refused_until_it_is_reset(tmp_path: Path) -> None:
    for folder, manifest in (("installed", "enabled mesos-agent\n"), ("reset", "created /etc/wgetrc\n")):
        state = tmp_path / folder / "h2/var/lib/mesosctl"
        state.mkdir(parents=True)
        (state / "cluster").write_text("name prod\n")
        (state / "manifest").write_text(manifest)

    with pytest.raises(RefusedError, match="already manages the cluster prod"):
        described("guide", tmp_path / "installed")
    assert "h2" in described("guide", tmp_path / "reset")[0].hosts


def test_secrets_are_references(tmp_path: Path) -> None:
    draft, _, text = described("mesosphere", tmp_path)
    shown = text + repr(draft.remarks) + repr(draft.secrets)
    assert "s3cret" not in shown
    assert set(draft.secrets) == {"ZK_PASSWORD", "PROXY_PASSWORD", "MARATHON_HTTP_CREDENTIALS"}
    assert all(f"env:{name}" in text for name in draft.secrets)


def test_secrets_that_differ_are_not_shown() -> None:
    draft = Draft()
    found = {"m1": {"zk": "zk://a:one-s3cret@z/mesos", "credentials": "x"}, "m2": {"zk": "zk://a:two-s3cret@z/mesos"}}
    draft.choose_common_settings(found, "mesos-master")
    assert [remark.where for remark in draft.remarks] == ["m2", "m2"]
    assert "s3cret" not in repr(draft.remarks)


def test_hosts_that_were_not_given_are_found(tmp_path: Path) -> None:
    draft, others, text = described("guide", tmp_path, ("h1",))
    assert [(other.name, other.address) for other in others] == [("node1", "172.30.1.12"), ("node2", "172.30.1.13")]
    assert draft.hosts["node2"] == {
        "address": "172.30.1.13",
        "roles": ("zookeeper", "master", "agent"),
        "zookeeper_id": 3,
    }
    assert text.count("# Not read") == 2


def test_an_agent_that_advertises_loopback_is_the_masters_own(tmp_path: Path) -> None:
    """Debian's installer makes a host's name resolve to 127.0.1.1."""
    found = replace(surveyed("guide", "h2", tmp_path), agents={"127.0.1.1": "h2.corp.example"})
    [target] = parse_given_hosts([KINDS["guide"]["h2"]])

    draft, others = cluster.draft_inventory([cluster.SurveyedHost(target, False, found)], None)

    assert [other.address for other in others] == ["172.30.1.11", "172.30.1.13"]
    assert draft.hosts["h2.corp.example"]["address"] == target.address
    assert draft.hosts["h2.corp.example"]["flags"] == {"ip": "0.0.0.0", "advertise_ip": target.address}


def test_the_given_key_is_written(tmp_path: Path) -> None:
    (key := tmp_path / "key").touch()
    host, address = next(iter(KINDS["guide"].items()))
    read = cluster.SurveyedHost(parse_given_hosts([address])[0], False, surveyed("guide", host, tmp_path / host))
    text = inventory.format_draft(*cluster.draft_inventory([read], None, key), tmp_path / "inventory.yaml")
    assert yaml.safe_load(text)["ssh"]["key"] == str(key)


def test_hosts_without_a_cluster_are_no_cluster(tmp_path: Path) -> None:
    read = cluster.SurveyedHost(parse_given_hosts(["192.0.2.1"])[0], False, survey.Survey(hostname="web"))
    with pytest.raises(MesosctlError, match="no ZooKeeper, Mesos or Marathon"):
        cluster.draft_inventory([read], None)


def test_the_hosts_may_be_given_as_a_range(tmp_path, monkeypatch, capsys):
    def survey_hosts(provisional, _listener):
        recordings = {address: name for name, address in KINDS["guide"].items()}
        surveys = {
            host.name: surveyed("guide", recordings[host.address], tmp_path / host.name) for host in provisional.hosts
        }
        return surveys, SimpleNamespace(failed=False, interrupted=False)

    monkeypatch.setattr(takeover_command, "survey_hosts", survey_hosts)

    takeover_command.take_over(["172.30.1.[11:12]"], None, None, "-", RunOptions())

    written = yaml.safe_load(capsys.readouterr().out)
    assert written == yaml.safe_load((CASES / "guide" / "inventory.yaml").read_text())


def test_most_zookeeper_servers_decide_the_ports() -> None:
    files = {"zoo.cfg": "server.1=z1:2889:3888\nserver.2=z2:2889:3888\nserver.3=z3:2890:3888\n"}
    found = survey.FoundZooCfg(path="zoo.cfg", myid=1, owner="")
    draft = Draft()
    zookeeper.draft_settings({"z1": survey.Survey(hostname="z1", files=files, zookeeper=found)}, draft)

    assert draft.values["zookeeper"]["peer_port"] == 2889
    (remark,) = draft.remark_lines
    assert remark.startswith("server.3=z3:2890:3888: zoo.cfg has peer_port 2890, the others have peer_port 2889")

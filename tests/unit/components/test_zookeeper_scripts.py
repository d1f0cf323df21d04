"""Which hosts get zkServer.sh and zkCli.sh, and what a release's own zkServer.sh does on them."""

import subprocess
from dataclasses import replace

import pytest

from mesosctl.resources.types import File, FileReverted
from mesosctl.tasks.zookeeper import configuration, package, scripts
from tests.unit.components.ensembles import cluster, member, server, with_others
from tests.unit.engine.zookeeper_facts import FUNCTIONS

ALL = {scripts.SERVER_SCRIPT, scripts.CLIENT_SCRIPT, package.RELEASE_HOOK, *scripts.CLIENT_LOGGING}


def find_files(facts):
    resources = configuration.resources(cluster([1]), server(1), facts)
    return {item.path: item for item in resources if isinstance(item, File) and item.path in ALL}


def test_the_scripts_restart_nothing():
    files = find_files(member(1, [1]))
    assert {path: file.notify for path, file in files.items()} == dict.fromkeys(ALL, ())


def test_a_foreign_script_is_neither_written_nor_removed():
    facts = member(1, [1], foreign_scripts=frozenset({"zkCli.sh"}))
    assert set(find_files(facts)) == ALL - {scripts.CLIENT_SCRIPT}

    declared = with_others([2], 1)
    retired = configuration.resources(declared, declared.host("z1"), facts)
    assert {item.path for item in retired if isinstance(item, FileReverted)} & ALL == ALL - {scripts.CLIENT_SCRIPT}


@pytest.mark.parametrize("path", [scripts.SERVER_SCRIPT, scripts.CLIENT_SCRIPT, package.RELEASE_HOOK])
@pytest.mark.parametrize(
    ("prepare", "is_foreign"),
    [
        ("true", False),
        ("cp ours first/zk", False),
        ("cp ours first/zk; touch other/zk", False),
        ("touch first/zk", True),
        ("touch other/zk", True),
        ("ln -s ../ours first/zk", True),
        ("ln -s missing first/zk", True),
    ],
)
def test_hosts_tell_our_scripts_from_those_of_others(tmp_path, path, prepare, is_foreign):
    (tmp_path / "ours").write_text(find_files(member(1, [1]))[path].content)
    script = f'tell() {{ echo "$2"; }}\n{FUNCTIONS}\nmkdir first other; {prepare}; zk_foreign_script zk first other'
    assert subprocess.check_output(["sh", "-c", script + "; true"], cwd=tmp_path, text=True) == "zk\n" * is_foreign


FAKE_SYSTEMCTL = """#!/bin/sh
if [ "$1" = is-active ]; then echo "${STATE-inactive}"; else echo systemctl "$@"; touch started pauses; fi
"""
FAKE_SERVER = """#!/bin/sh
[ -e started ] && [ "$(wc -l <pauses)" -ge "${ANSWERS_AFTER-0}" ] && echo not currently serving requests
"""
"""Takes the place of `timeout`. Once started, it answers like a server without a quorum after so many pauses."""


@pytest.fixture
def type_command(tmp_path, request):
    """A function that runs a line on a fake host whose server is stopped, and returns all output."""

    def write(path, text):
        file = tmp_path / path.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        for folder in ("/etc/zookeeper", "/opt/zookeeper", "/usr/local/bin"):
            text = text.replace(folder, f"{tmp_path}{folder}")
        file.write_text(text)
        file.chmod(0o755)

    for path, file in find_files(replace(member(1, [1]), init=getattr(request, "param", "systemd"))).items():
        write(path, file.content)
    write(configuration.ZOO_CFG, "")
    write("fakes/systemctl", FAKE_SYSTEMCTL)
    write("fakes/sleep", "#!/bin/sh\necho >>pauses\n")
    write("fakes/java", "#!/bin/sh\necho 'Apache ZooKeeper, version 3.8.0-${mvngit.commit.id}, built on 2024'\n")
    write("fakes/id", '#!/bin/sh\necho "${FAKE_UID-0}"\n')
    write("fakes/timeout", FAKE_SERVER)
    write(f"{package.HOME}/conf/zoo_sample.cfg", "")
    release_script = (
        f'#!/bin/bash\nZOOCFGDIR=${{ZOOCFGDIR-{package.HOME}/conf}}\n. {package.RELEASE_HOOK}\necho "release $1"\n'
    )
    for name in ("zkServer.sh", "zkCli.sh"):
        write(f"{package.HOME}/bin/{name}", release_script)

    def run(line):
        path = f"{tmp_path}/fakes:{tmp_path}/usr/local/bin:/usr/bin:/bin"
        done = subprocess.run(["sh", "-c", line], cwd=tmp_path, env={"PATH": path}, capture_output=True, text=True)
        return done.stdout + done.stderr

    return run


STARTED = "systemctl start zookeeper\nThe service zookeeper has started.\n"


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("zkServer.sh start", STARTED),
        ("zkServer.sh --config etc/zookeeper/conf start", STARTED),
        ("zkServer.sh start etc/zookeeper/conf/zoo.cfg", STARTED),
        ("zkServer.sh start other.cfg", "ZooKeeper is a service here, and reads only"),
        ("zkServer.sh --config other start", "ZooKeeper is a service here, and reads only"),
        ("zkServer.sh start-foreground", "ZooKeeper is a service here: run sudo"),
        ("zkServer.sh status", "ZooKeeper is stopped"),
        ("STATE= zkServer.sh status", "ZooKeeper is stopped"),
        ("zkServer.sh version", "Apache ZooKeeper, version 3.8.0, built on 2024\n"),
        ("FAKE_UID=1000 zkServer.sh restart", "ZooKeeper is a service here, and only root can restart it"),
        ("opt/zookeeper/bin/zkServer.sh start", STARTED),
        ("opt/zookeeper/bin/zkServer.sh start etc/zookeeper/conf/zoo.cfg", STARTED),
        ("rm usr/local/bin/zkServer.sh; opt/zookeeper/bin/zkServer.sh start", "ZooKeeper is a service here: use"),
        ("opt/zookeeper/bin/zkServer.sh start other.cfg", "release start"),
        ("ZOOCFGDIR=/other opt/zookeeper/bin/zkServer.sh start", "release start"),
        ("opt/zookeeper/bin/zkCli.sh ls", "release ls"),
    ],
)
def test_commands_control_the_service_unless_they_name_another_server(type_command, line, expected):
    assert type_command(line).startswith(expected)


@pytest.mark.parametrize("command", ["start", "restart"])
def test_a_start_waits_until_the_server_answers_even_without_a_quorum(type_command, command):
    output = type_command(f"STATE=active ANSWERS_AFTER=3 zkServer.sh {command} && wc -l <pauses")
    assert output.endswith(f"has {command}ed.\n3\n")


@pytest.mark.parametrize(
    ("state", "command", "expected"),
    [
        ("activating", "start", "exited while it was starting"),
        ("activating", "restart", "exited while it was starting"),
        ("failed", "start", "exited while it was starting"),
        ("active", "start", "has not answered within"),
        ("active", "status", "still starting, or keeps crashing"),
        ("activating", "status", "has crashed"),
    ],
)
def test_a_server_that_does_not_answer_is_reported_with_its_log(type_command, state, command, expected):
    type_command("sed -i 's/^start_seconds=.*/start_seconds=0/' usr/local/bin/zkServer.sh")

    output = type_command(f"STATE={state} ANSWERS_AFTER=9 zkServer.sh {command}; echo exit $?")

    assert "exit 1\n" in output
    assert expected in output
    assert "/zookeeper.log" in output
    assert "The service zookeeper has" not in output
    assert "To start it" not in output


@pytest.mark.parametrize("type_command", ["script"], indirect=True)
def test_without_systemd_status_looks_for_the_process(type_command, tmp_path):
    assert type_command("zkServer.sh status").startswith("ZooKeeper is stopped")

    silent_server = ["sh", "-c", "read line", "QuorumPeerMain", f"{tmp_path}{configuration.ZOO_CFG}"]
    with subprocess.Popen(silent_server, stdin=subprocess.PIPE):
        assert type_command("zkServer.sh status").startswith("ZooKeeper does not answer yet")

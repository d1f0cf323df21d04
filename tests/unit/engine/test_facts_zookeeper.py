"""`facts/zookeeper.sh` on processes that come and go."""

import subprocess
from pathlib import Path

import pytest

from tests.unit.engine.zookeeper_facts import FUNCTIONS

SERVER = "java\0org.apache.zookeeper.server.quorum.QuorumPeerMain\0/etc/zookeeper/conf/zoo.cfg\0"


@pytest.mark.parametrize(("command_line", "reported"), [(SERVER, True), ("", False)])
def test_a_server_that_ends_meanwhile_is_not_somebody_elses(command_line: str, reported: bool, tmp_path: Path) -> None:
    (tmp_path / "7").mkdir()
    (tmp_path / "7" / "cmdline").write_text(command_line)
    (tmp_path / "7" / "cgroup").write_text("0::/system.slice/zookeeper.service\n")
    prelude = 'tell() { echo "$@"; }\non_host() { :; }\n'
    program = f"{prelude}zk_proc={tmp_path} zk_conf=/etc/zookeeper/conf\n{FUNCTIONS}\nzk_process 7\n"
    done = subprocess.run(["dash"], input=program, capture_output=True, text=True, check=False)
    found = "zookeeper_process 7 zookeeper.service - /etc/zookeeper/conf/zoo.cfg -\n"
    assert done.stdout == (found if reported else ""), done.stderr

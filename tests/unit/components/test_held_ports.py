"""The copies of Docker's rules that keep published ports open during its restart."""

import os
import subprocess
from importlib.resources import files

SCRIPT = (files("mesosctl.tasks.docker") / "published_ports.sh").read_text()
RULE = "! -i docker0 -p tcp --dport 31000 -j DNAT --to-destination 172.17.0.2:80"


def test_the_rules_are_read_before_the_legacy_iptables_restore_takes_its_lock(tmp_path):
    # The real iptables would wait for the lock forever. The pause lets a parallel iptables-restore win the race.
    programs = {
        "iptables": f"sleep 0.2; test ! -e lock && echo '-A DOCKER {RULE}'",
        "iptables-restore": "touch lock; cat; rm lock",
    }
    for name, body in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / name).chmod(0o755)

    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    command = ["sh", "-c", f"{SCRIPT}\ncopy_rules nat DNAT"]
    restored = subprocess.check_output(command, cwd=tmp_path, env=environment, text=True)

    assert restored.splitlines() == ["*nat", ":MESOSCTL-DOCKER - [0:0]", f"-A MESOSCTL-DOCKER {RULE}", "COMMIT"]

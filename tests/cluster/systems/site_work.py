"""Gives lab hosts other work, and reads the refusals that it causes."""

import re
from pathlib import Path

from tests.cluster.playbooks import run_playbook

SITE_WORK = Path(__file__).with_name("site_work.sh").read_text()


def add_work(cluster, host, *functions):
    for function in functions:
        cluster.sh(host, f"set -- {function}\n{SITE_WORK}")


def parse_refusals(message):
    """Return the host, the id and the advised command of each refusal."""
    return re.findall(r"- (h\d): .*? \[([a-z-]+)\] .*?`(.*?)`", " ".join(message.split()))


def collect_playbook_refusals(cluster, *arguments):
    screen = run_playbook(cluster, *arguments, works=False)
    print(screen)
    return list(dict.fromkeys(parse_refusals(screen)))


def reboot(cluster, *hosts):
    cluster.lab.stop(*hosts)
    cluster.lab.start(*hosts)
    for host in hosts:
        cluster.sh(host, "systemctl is-system-running --wait")

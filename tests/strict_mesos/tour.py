"""What every command does on a cluster of Apache Mesos with one host."""

from __future__ import annotations

import re
from typing import NamedTuple

WITHOUT_A_CLUSTER = ("bundle", "completion", "dev", "example", "explain", "lab", "schema")
"""The commands, with their subcommands, that contact no host of an inventory."""

TOUR = """
0 validate:
0 inventory: --ansible --list
0 render: rendered
0 hosts trust: --yes
0 hosts list:
0 bootstrap: --yes
0 start-cluster:
0 plan:
0 status:
0 ssh: h1 true
0 logs: mesos-agent
0 api: /slaves => "active"
0 audit: => bootstrap
0 keys show:
0 keys push:
2 keys rotate: --dry-run
0 keys revoke: --operator colleague.pub --dry-run
0 selinux set: permissive --yes
0 selinux show:
2 proxy set: http://127.0.0.1:9 --accept proxy-unreachable --dry-run => restart of this agent's Docker tasks
0 proxy show:
0 proxy test: http://localhost/
0 proxy unset: --yes
64 alert test: => monitoring
4 user add: ci --level read => bundled runtime
0 user list: => bundled runtime
4 user remove: ci --yes => bundled runtime
0 secret set: token --raw
0 secret set: token
0 secret rollback: token
0 secret list: => token
0 secret remove: token --yes
0 app run: web.yaml --stable 0
0 app apply: db.yaml --stable 0
0 app wait: db
0 app logs: web => 42 served
0 app exec: db -- cat data/rows => row
0 app update: web mem=48 --stable 0
0 app rollback: web --stable 0
0 app restart: web --stable 0
0 app kill: web h1
0 app scale: web 2
0 app list: => /web
0 app show: web
0 app history: web
0 app run: unplaceable.yaml --no-wait
0 app cancel: unplaceable --yes
0 job apply: job.yaml
0 job run: dump => 42 dumped
0 job logs: dump => 42 dumped
0 job list: => dump
0 job history: dump
0 job show: dump => succeeded
0 job stop: dump
0 job destroy: dump --yes
0 nodes: => h1
0 tasks: => /web
0 framework list: => marathon
64 framework credentials: spark => declares no framework
4 framework remove: marathon --yes => is Marathon
0 audit: --requests
0 doctor:
0 verify:
0 check:
0 app destroy: web --yes
0 volume list: => /db
0 volume export: db db.tar --no-stop --yes
0 volume import: db db.tar --yes
4 volume restore: db --yes
4 volume purge: --all --yes
4 volume start-empty: db --yes
0 backup: backup --volumes --no-stop --yes --passphrase env:PASSPHRASE
2 restore: backup --dry-run --passphrase env:PASSPHRASE
0 state export: export --passphrase env:PASSPHRASE
0 state import: export --passphrase env:PASSPHRASE --yes -i imported.yaml
0 init: {address} --key {key} --output new.yaml
0 exec: -- 'rm -rf /etc/apt/sources.list /etc/apt/sources.list.d/*'
2 reboot: --dry-run --accept no-room
0 patch: --yes => up to date
0 drain: h1 --yes
0 undrain: h1
0 app wait: db
4 remove: h1 --yes
2 remove: h2 --force --dry-run -i two.yaml
2 replace: h2 h3={third} --force --dry-run -i two.yaml
2 secure: --rotate --dry-run
0 recover secrets: --dry-run
4 recover quorum: h1 --yes
4 recover without-backup: --yes
0 upgrade: --yes
4 rollback: --yes
2 restart: mesos-agent --dry-run
0 unlock: --yes
2 stop-cluster: --dry-run
2 reset: --dry-run
0 reset: --data --yes-really {lab}
"""
"""A line for each step: the exit code, the command, its arguments, and after `=>` a text that it must print.

What takes long or needs more hosts is a dry run. `exec` removes the package sources, so that `patch` finds no update.
"""


class Step(NamedTuple):
    code: int
    command: str
    arguments: str
    prints: str


def _step(line: str) -> Step:
    match = re.fullmatch(r"(\d+) ([a-z -]+):(.*?)(?: => (.*))?", line)
    assert match, line
    return Step(int(match[1]), match[2], match[3], match[4] or "")


STEPS = [_step(line) for line in TOUR.strip().splitlines()]

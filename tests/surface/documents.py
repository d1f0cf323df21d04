"""The fields of the commands' JSON documents, collected by running every such command on a lab of one host."""

import json
import os
import re
import shlex
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import yaml

from mesosctl.lab import Lab
from tests.cluster.labs import further_addresses
from tests.helpers import forked
from tests.helpers.recordings import recorded
from tests.helpers.releases import COMMITS
from tests.helpers.toolkit.without_defaults import turn_off_defaults

TOUR = """
0 lab up: --name {lab} --hosts 1
0 lab list:
0 validate:
3 validate: -i invalid.yaml
0 render: rendered
0 hosts list:
0 hosts trust: --yes
1 start-cluster:
2 plan:
2 secure: --dry-run
0 secure: --yes
0 bootstrap: --yes
0 secure: --yes
2 secure: --rotate --dry-run
0 start-cluster:
0 user add: ci --level deploy --group /shop
0 user list:
0 user remove: ci --yes
0 audit:
0 audit: --all
0 keys show:
0 keys push:
2 keys rotate: --dry-run
0 keys revoke: --operator colleague.pub --dry-run
1 check:
0 proxy set: --yes
0 proxy show:
1 proxy test: http://web.invalid/
2 proxy unset: --dry-run
0 selinux set: permissive --yes
0 selinux show:
0 secret set: token --raw
0 secret set: token
0 secret rollback: token
0 secret list:
0 secret remove: token --yes
0 app run: app.yaml --stable 0
0 app scale: web 2
0 app wait: web --stable 0
0 app update: web mem=48 --stable 0
2 app restart: web --dry-run
0 app apply: shop.yaml --stable 0
1 app apply: crashing.yaml
0 app history: shop
2 app kill: shop h1 --dry-run
0 app destroy: shop --yes
2 app rollback: web --dry-run
0 app run: unplaceable.yaml --no-wait
0 app cancel: unplaceable --yes
0 nodes:
0 tasks:
0 framework list:
4 framework remove: marathon --dry-run
0 job apply: job.yaml
1 job run: dump
0 job list:
0 job history: dump
0 job show: dump
0 job stop: dump
0 job destroy: dump --yes
0 app list:
0 app show: web
1 app show: absent
2 app destroy: web --dry-run
0 audit: --requests
0 volume list:
1 volume restore: absent --dry-run
0 volume purge: --all --dry-run
4 volume start-empty: absent --dry-run
4 volume export: absent absent.tar --dry-run
4 volume import: absent bundle.tar --dry-run
1 app scale: absent 1
0 status:
0 verify: -k zookeeper
1 alert test: -i alerts.yaml
0 exec: -- true
1 exec: -- false
0 exec: -- 'echo run elsewhere 9999999999 1 eve >/run/mesosctl.lock'
0 unlock: --yes
1 unlock: -i closed.yaml
0 logs: zookeeper
0 bundle show: bundle.tar --files
0 bundle verify: bundle.tar
1 dev status:
2 drain: h1 --dry-run
0 undrain: h1
2 reboot: --dry-run --accept no-room
1 patch: --dry-run -i closed.yaml
4 remove: h1 --dry-run
2 remove: h2 --force --dry-run -i two.yaml
2 replace: h2 h3={third} --force --dry-run -i two.yaml
0 state export: export --passphrase env:PASSPHRASE
0 state import: export --passphrase env:PASSPHRASE --yes -i imported.yaml
0 recover secrets: --dry-run
0 backup: backup --passphrase env:PASSPHRASE
2 restore: backup --passphrase env:PASSPHRASE --dry-run
4 recover quorum: h1 --dry-run
4 recover without-backup: --dry-run
2 restart: marathon --dry-run
0 upgrade: --dry-run
0 upgrade: --finalize --yes
1 rollback: --dry-run -i closed.yaml
1 status: -i closed.yaml
1 verify: -k zookeeper -i closed.yaml
1 proxy show: -i closed.yaml
1 proxy test: http://web.invalid/ -i closed.yaml
1 selinux show: -i closed.yaml
1 logs: zookeeper -i closed.yaml
1 doctor: -i closed.yaml
2 stop-cluster: --dry-run
2 reset: --dry-run
0 reset: --data --yes-really {lab}
"""
"""A line for each step: the exit code, the command, and its arguments. Some fail, because failures have fields too."""
STEPS = re.findall(r"^(\d+) ([a-z -]+):(.*)$", TOUR, re.MULTILINE)
MAPPINGS = re.compile(r"(^|\.)(hosts|failures|failed_hosts|changes|tasks|files|components|trials|overrides)$")
"""Objects whose keys are data, such as the names of hosts, and not fields."""
APP = {"id": "/web", "cmd": "sleep 10000", "cpus": 0.1, "mem": 32}


def documents(lab: Lab, folder: Path) -> Iterator[str]:
    """Take the tour on a host without a cluster, with its files in `folder`."""
    with further_addresses(lab) as (second, third), _without_internet(lab):
        _prepare(lab, folder, second)
        yield from _tour(lab, folder, third)


@contextmanager
def _without_internet(lab: Lab) -> Iterator[None]:
    """Give apt the tour's dead proxy in advance. A host that would lose its package sources refuses that proxy."""
    path, setting = "/etc/apt/apt.conf.d/80dead-proxy", 'Acquire::http::Proxy "http://127.0.0.1:9/";'
    lab.exec("h1", ["sh", "-c", f"echo '{setting}' >{path}"]).check_returncode()
    try:
        yield
    finally:
        lab.exec("h1", ["rm", path]).check_returncode()


def _tour(lab: Lab, folder: Path, third: str) -> Iterator[str]:
    environment = os.environ | {"PASSPHRASE": recorded.PASSPHRASE}
    for code, command, rest in STEPS:
        arguments = [*command.split(), "--output", "json", *shlex.split(rest.format(lab=lab.name, third=third))]
        done = forked.mesosctl(arguments, folder, environment, stdin=rest)  # each `secret set` gets another value
        assert done.returncode == int(code), f"mesosctl {shlex.join(arguments)}\n{done.stdout}\n{done.stderr}"
        yield from fields(command, json.loads(done.stdout))


def _prepare(lab: Lab, folder: Path, second: str) -> None:
    """Write the files that the tour reads."""
    inventory = yaml.safe_load(lab.read_inventory()) | {"proxy": {"http": "http://127.0.0.1:9"}}
    inventory = turn_off_defaults(inventory | {"marathon": {"secrets": True}})
    h2 = {"address": second, "roles": ["agent"]}
    monitor = inventory["hosts"]["h1"] | {"roles": [*inventory["hosts"]["h1"]["roles"], "monitoring"]}
    alerts = {"hosts": {"h1": monitor}, "monitoring": {"alerts": {"webhooks": ["http://127.0.0.1:9"]}}}
    for name, content in {
        "alerts": inventory | alerts,
        "inventory": inventory,
        "invalid": inventory | {"unheard_of": 1},
        "closed": inventory | {"ssh": inventory["ssh"] | {"port": 9}},
        "two": inventory | {"secure": True, "hosts": inventory["hosts"] | {"h2": h2}},
        "app": APP,
        "job": {"id": "dump", "run": {"cmd": "false", "cpus": 0.1, "mem": 32}},
        "shop": APP | {"id": "/shop"},
        "crashing": APP | {"id": "/shop", "cmd": "exit 3"},
        "unplaceable": APP | {"id": "/unplaceable", "mem": 10**7},
    }.items():
        (folder / f"{name}.yaml").write_text(yaml.safe_dump(content))
    (folder / "bundle.tar").write_bytes(recorded.content(COMMITS["0.2.0"], "bundle-2.tar.gz"))
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / "colleague"], check=True)


def fields(command: str, value: Any, path: str = "") -> Iterator[str]:
    """A line `document COMMAND: PATH` for each field; `*` stands for the keys of a mapping."""
    if isinstance(value, dict):
        for key, child in value.items():
            below = f"{path}.{'*' if MAPPINGS.search(path) else key}".lstrip(".")
            yield f"document {command}: {below}"
            yield from fields(command, child, below)
    elif isinstance(value, list):
        for child in value:
            yield from fields(command, child, f"{path}[]")

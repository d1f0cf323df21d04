"""A folder in which the hosts' real shell programs find and edit older proxy settings."""

import os
import subprocess
from dataclasses import replace
from pathlib import Path

from mesosctl.engine.scripts import TELL
from mesosctl.facts import make_typical_facts
from mesosctl.facts import proxy_overrides as override_facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.proxy import proxy_overrides
from mesosctl.model import Cluster, Host, Proxy, ProxyUrl, Role, Secret
from mesosctl.model.proxy import Audience, ProxyTools
from mesosctl.model.report import Status
from mesosctl.resources.program import STATE_DIR, Mode, compile_program
from mesosctl.resources.reader import ResultReader
from mesosctl.tasks.proxy.overrides import commands

OLD = "http://joe:s3@c/ret@old:3000/"
NEW = "http://anna:p%40ss@new:3128/"
UNIT = "/etc/systemd/system/docker.service"
DAEMON_JSON = "/etc/docker/daemon.json"
END = "# END mesosctl proxy\n"
HOST = Host(name="h1", address="127.0.0.1", roles=frozenset({Role.AGENT}))


def behind(server, credentials_for=Audience.EVERYONE, **tools):
    url = ProxyUrl("http", server, 3128) if server else None
    proxy = Proxy(http=url, https=url, username="anna", password=Secret("env:P", "p@ss"), tools=ProxyTools(**tools))
    proxy = replace(proxy, credentials_for=credentials_for)
    return Cluster(name="c", path=Path("inventory.yaml"), state_dir=Path("state"), hosts=(HOST,), proxy=proxy)


CLUSTER, NO_PROXY = behind("new"), behind("")


def run_shell(program, read_line):
    done = subprocess.run(["sh"], input=program, text=True, capture_output=True, check=False)
    assert not done.stderr, done.stderr
    for line in done.stdout.splitlines():
        read_line(line)


class Tree:
    """A folder that stands for a host's root."""

    def __init__(self, root):
        self.root = root

    def write(self, path, text):
        file = self.root / path[1:]
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(os.fsencode(text))
        return file

    def search(self, cluster):
        answer = PrintedValues("-")
        run_shell(f"n=-\n{TELL}{proxy_overrides.build_program(cluster, HOST, str(self.root))}", answer.add_line)
        return answer

    def find(self, cluster=CLUSTER):
        return proxy_overrides.parse_findings(cluster, HOST, self.search(cluster))

    def gather(self, cluster=CLUSTER, *, may_disable=True):
        found = replace(override_facts.read(self.search(cluster)), may_disable=may_disable)
        return replace(make_typical_facts("debian"), init="script", proxy_overrides=found)

    def plan(self, cluster=CLUSTER, **options):
        return commands.build_edit_commands(cluster, HOST, self.gather(cluster, **options))

    def run(self, resources, *, revert=False):
        program = compile_program(resources, Mode(write=True, revert=revert), nonce="-", step_timeout=9)
        program = program.replace("file=/", f"file={self.root}/").replace(f"S={STATE_DIR}", f"S={self.root}{STATE_DIR}")
        reader = ResultReader(resources, "-", mask=str)
        run_shell(f"sync() {{ :; }}\n{program}", reader.read_line)
        return [result.status for result in reader.results.values()]

    def apply(self, cluster=CLUSTER, **options):
        assert set(self.run(self.plan(cluster, **options))) == {Status.CHANGED}

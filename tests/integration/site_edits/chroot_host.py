"""A folder that acts as a host's root, in which mesosctl's real programs gather facts and change the shared files."""

import os
import re
import shutil
import subprocess
from dataclasses import replace
from fnmatch import fnmatch
from pathlib import Path

import yaml

from mesosctl.engine.gather import gather
from mesosctl.engine.limit import Limit
from mesosctl.inventory.load import read_bytes
from mesosctl.model.distribution import Bundle
from mesosctl.model.report import Status
from mesosctl.model.shared_files import DAEMON_JSON
from mesosctl.operations import workflow
from mesosctl.operations.setup import reset
from mesosctl.resources.program import APPLY, Mode, compile_program
from mesosctl.resources.reader import ResultReader
from mesosctl.tasks.mesos.python import platform_of
from mesosctl.tasks.proxy import configuration as proxy_configuration
from mesosctl.tasks.proxy.overrides.commands import allow_disabling
from mesosctl.tasks.shared_files import SHARED_FILES
from tests.integration.site_edits.formats import OLDER_PROXIES
from tests.unit.components.made_up import DEPLOY, KEYS, facts_of

PASSWORD = "proxy-secret"
PATTERNS = [path for file in SHARED_FILES for path in file.paths]

_TARBALL = {"tarball": "https://mirror.invalid/mesos.tar.gz", "sha256": "a" * 64}
_RPMS = {"packages": ["mesos"], "repository": "https://mirror.invalid/mesos"}
_DEBS = {"packages": ["mesos"], "repository": "https://mirror.invalid/mesos bookworm main"}
SYSTEMS = {
    "debian": (facts_of("debian"), {}),
    "sysvinit": (replace(facts_of("debian"), init="script"), {"distribution": _DEBS}),
    "dnf": (facts_of("redhat"), {"distribution": _RPMS}),
    "yum": (replace(facts_of("redhat"), package_manager="yum"), {"distribution": _TARBALL}),
}
"""The facts and the inventory's keys of each kind of host. Together they get every shared file."""

# The host sees this machine's programs read-only, and has no network. The mounts end with the program.
_ENTER = """
mount --bind -o ro /usr usr && mount --bind local usr/local && mount --bind /dev/null dev/null &&
exec chroot . "$0"
"""
_MOCKED_PROGRAMS = ("sync", "systemctl", "systemd-analyze", "dpkg-query", "apt-get", "apt-cache", "dnf", "yum")
_GATHERED = ("files", "ownership", "proxy_files", "proxy_overrides", "docker_engine", "accounts")


def find_pattern(path):
    """Return the entry of `SHARED_FILES` that covers a path, or ""."""
    path = re.sub(r"^(/root|/home/[^/]+)/", "~/", path)
    return next((pattern for pattern in PATTERNS if fnmatch(path, pattern)), "")


def list_shared_paths(resource):
    """Return the shared files that a resource names. A `-former` copy counts as the file that it was made from."""
    paths = re.findall(r"/[^\s:,]+", resource.id.replace("-former", ""))
    return [path for path in paths if find_pattern(path) or path in OLDER_PROXIES]


class ChrootHost:
    def __init__(self, root, system):
        self.root = root
        self.system = system
        self.version = 0
        """A number in the inventory. A new one changes what mesosctl writes into most files."""
        self.has_proxy = True
        self.docker_settings = {}
        self.is_docker_unmanaged = False

        for folder in ("usr", "local/bin", "dev", "tmp", "run", "root", "home/deploy"):
            (root / folder).mkdir(parents=True)
        for folder in ("bin", "sbin", "lib", "lib64"):
            (root / folder).symlink_to(f"usr/{folder}")
        for program in _MOCKED_PROGRAMS:
            (root / "local/bin" / program).symlink_to("/bin/true")
        (root / "local/bin/awk").symlink_to(Path(shutil.which("awk")).resolve())
        if SYSTEMS[system][0].init == "systemd":
            (root / "run/systemd/system").mkdir(parents=True)

        root.chmod(0o755)
        self.write("/dev/null", "")
        self.write("/etc/passwd", "root:x:0:0::/root:/bin/sh\ndeploy:x:1000:100::/home/deploy:/bin/sh\n")
        self.write("/etc/group", "root:x:0:\nusers:x:100:\n")
        self.write("/etc/selinux/config", "SELINUX=enforcing\n")

    def locate(self, path):
        return self.root / path.lstrip("/")

    def write(self, path, text):
        self.locate(path).parent.mkdir(parents=True, exist_ok=True)
        self.locate(path).write_text(text)

    def execute(self, program, read_line):
        # The tests edit as root, but a user's files belong to that user.
        home = self.locate(DEPLOY.home)
        for file in (home, *home.rglob("*")):
            os.lchown(file, DEPLOY.uid, DEPLOY.gid)

        shell = "bash" if SYSTEMS[self.system][0].family == "redhat" else "dash"
        command = ["unshare", "--mount", "--net", "--pid", "--fork", "sh", "-c", _ENTER, shell]
        environment = {"PATH": "/usr/sbin:/usr/bin"}
        done = subprocess.run(command, input=program, cwd=self.root, env=environment, text=True, capture_output=True)
        assert done.stdout, done.stderr
        for line in done.stdout.splitlines():
            read_line(line)

    def load_cluster(self):
        url = f"http://proxy{self.version}.invalid:3128"
        self.write("/tmp/password", PASSWORD)
        login = {"http": url, "https": url, "username": "anna", "password": f"file:{self.locate('/tmp/password')}"}
        proxy = {"users": ["root", "deploy"], "tools": {tool.switch: True for tool in proxy_configuration.TOOLS}}
        proxy["tools"]["containers"] = self.system == "debian"  # needs the bundled runtime
        document = {
            "name": "site",
            "secure": False,
            "selinux": "permissive",
            "hosts": {
                "h1": {"address": "192.0.2.1", "roles": ["zookeeper", "master", "marathon", "agent"]},
                "h2": {"address": f"192.0.2.{self.version + 2}", "roles": ["agent"], "ssh": {"port": 2222}},
            },
            "limits": {"nofile": 70000 + self.version},
            "docker": {"source": "docker", "mirrors": [f"https://mirror{self.version}.invalid"]},
            "proxy": proxy | login if self.has_proxy else proxy,
            **SYSTEMS[self.system][1],
        }
        document["docker"]["settings"] = self.docker_settings
        if self.is_docker_unmanaged:
            document |= {"docker": {}, "unmanaged_files": [DAEMON_JSON]}
        inventory = read_bytes(yaml.safe_dump(document).encode(), self.root / "inventory.yaml")
        assert [error.message for error in inventory.errors] == []
        hosts = tuple(replace(host, host_keys=("ssh-ed25519 AAAAhost",)) for host in inventory.cluster.hosts)
        bundles = {platform_of(hosts[0], SYSTEMS[self.system][0]): Bundle(Path("bundle.tar.gz"), "b" * 64)}
        return replace(inventory.cluster, hosts=hosts, keys=KEYS, bundles=bundles)

    def plan(self, command):
        """Gather the facts, and return a command's resources for the shared files."""
        cluster = self.load_cluster()
        host = cluster.hosts[0]
        found = gather(cluster, host, self.execute)
        facts = replace(SYSTEMS[self.system][0], needrestart=True, **{key: getattr(found, key) for key in _GATHERED})
        facts = replace(facts, ssh=replace(facts.ssh, has_client_drop_ins=self.system in ("debian", "dnf")))
        facts = replace(facts, docker_engine=replace(facts.docker_engine, ours=True, package="docker-ce"))
        if command == "proxy set" or (command == "bootstrap" and not facts.ownership.paths):
            facts = allow_disabling(facts)

        limit = Limit(hosts=(host,), stages=None)
        if command == "reset":
            parts = reset.build_steps(limit, data=False, keep_access=frozenset())
        else:
            parts = workflow.build_bootstrap_steps(limit) if command == "bootstrap" else [proxy_configuration]
        resources = [item for part in parts for item in part.resources(cluster, host, facts)]
        # The login files show which homes have the password in their shared files.
        return [item for item in resources if list_shared_paths(item) or item.id.endswith("mesosctl-proxy.sh")]

    def apply(self, resources, mode=APPLY):
        """Run the program for the resources, and return the results other than `ok`."""
        reader = ResultReader(resources, "n", mask=str, revert=mode.revert)
        self.execute(compile_program(resources, mode, nonce="n", step_timeout=60), reader.read_line)
        assert reader.complete or reader.failed
        return [result for result in reader.results.values() if result.status is not Status.OK]

    def run(self, command):
        """Do to the shared files what `mesosctl COMMAND` does."""
        if command != "reset":
            self.has_proxy = command != "proxy unset"
        results = self.apply(self.plan(command), Mode(write=True, revert=command == "reset"))
        failures = [f"{result.resource}: {result.message}" for result in results if result.status is Status.FAILED]
        assert not failures, failures

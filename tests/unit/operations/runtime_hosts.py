"""Fake hosts whose runtime is real: our shell code unpacks, examines, keeps and restores it in temporary folders."""

import hashlib
import os
import re
import shutil
import subprocess
from dataclasses import replace
from pathlib import PurePosixPath
from types import SimpleNamespace

from mesosctl import tasks
from mesosctl.distribution import bundled
from mesosctl.engine import upload
from mesosctl.engine.gather import FactsReader
from mesosctl.engine.host_program import HostProgram
from mesosctl.engine.run import ApplyingRun
from mesosctl.engine.scripts import run_query
from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.status import status
from mesosctl.operations.upgrade import host_settings, steps
from mesosctl.resources.program import STATE_DIR, read_script
from mesosctl.resources.types import Archive, Link
from mesosctl.tasks.mesos import package, releases
from mesosctl.tasks.status import HostStatus
from tests.helpers.toolkit import fake_hosts

REAL_RESOURCES = (
    "archive /opt/mesos/",
    "link /opt/mesos/",
    "marker of /opt/mesos/",
    "removal of outdated releases",
    "backup of the current version",
    "previous files of mesos-agent",
    "removal of the files kept",
)
REAL_FACTS = ("releases", "incomplete_releases", "runtimes", "upgrading")


class RuntimeHosts(fake_hosts.FakeHosts):
    def __init__(self, monkeypatch, folder):
        attach_bundles = bundled.attach_bundles
        super().__init__(monkeypatch)
        self.folder = folder
        self.libraries = ()
        """The libraries of the control machine that runs the next command, such as `idna-3.9`."""
        self.source = folder / "source.py"
        """The only source file of its runtime."""
        self.source.write_text("")
        self.changes_until_interrupt = None

        monkeypatch.setattr(bundled, "attach_bundles", attach_bundles)
        monkeypatch.setattr(bundled, "ensure_bundle", self._pack)
        monkeypatch.setattr(bundled, "_list_runtime_files", lambda: [("mesosctl/__init__.py", self.source)])
        monkeypatch.setattr(tasks, "resources_of", _list_runtime_resources)
        monkeypatch.setattr(steps.agent_environment, "resources", lambda *_: [])
        monkeypatch.setattr(fake_hosts, "_apply", self._apply)
        monkeypatch.setattr(ApplyingRun, "_upload", lambda *arguments: self._upload(*arguments))
        monkeypatch.setattr(status, "gather_status", self._gather_status)
        monkeypatch.setattr(steps, "ask", self._ask)
        monkeypatch.setattr(steps, "list_irreversible_changes", lambda *_: [])
        monkeypatch.setattr(host_settings, "plan_update", lambda _: SimpleNamespace(steps=[], left_to_bootstrap=[]))
        monkeypatch.setattr("mesosctl.tasks.safety_checks.run_checks", lambda *_, **__: [])

    def path(self, name, path):
        return self.folder / name / path.lstrip("/")

    def _execute(self, name, program, on_line):
        for saved_paths in re.findall(r"wanted=(.*) versions=", program):
            assert re.fullmatch(r"/opt/mesos/current:[\w,-]+", saved_paths), "it would save a file of this machine"

        root = str(self.folder / name)
        for path in ("/opt/", STATE_DIR):
            program = program.replace(path, root + path)
        program = program.replace("%opt%", f"{root.replace('/', '%')}%opt%")
        done = subprocess.run(["sh"], input=f"sync() {{ :; }}\n{program}", capture_output=True, text=True)
        for line in done.stdout.replace(root, "").splitlines():
            on_line(line)

    def query(self, name, script, collector):
        return run_query([script], name, lambda *arguments: self._execute(name, *arguments), collector)

    def _ask(self, run, stage, body):
        return {host.name: self.query(host.name, body(host), PrintedValues) for host in run.alive}

    def _read_facts(self, name):
        script = 'note() { tell "$@"; }\n' + read_script("facts/runtime.sh")
        return self.query(name, script, FactsReader).build_facts()

    def _gather(self, cluster, host, *arguments, **options):
        real = self._read_facts(host.name)
        facts = super()._gather(cluster, host, *arguments, **options)
        return replace(facts, **{name: getattr(real, name) for name in REAL_FACTS})

    def _gather_status(self, run):
        statuses = []
        for host in run.hosts:
            facts = self._read_facts(host.name)
            runtime = facts.runtimes[package.CURRENT]
            statuses.append(
                HostStatus(
                    host=host.name,
                    release=runtime.name,
                    version=runtime.name.rpartition("-")[0],
                    former_release=runtime.former_name,
                    former_version=runtime.former_name.rpartition("-")[0],
                    upgrading=facts.upgrading,
                )
            )
        return SimpleNamespace(hosts=statuses)

    def _pack(self, platform, *_):
        files = {PurePosixPath(f"{library}.dist-info/METADATA"): self.source for library in self.libraries}
        data = bundled.pack(bundled.collect_entries(platform, files))
        # No control machine has another one's archives.
        path = self.folder / "+".join(self.libraries) / f"{hashlib.sha256(data).hexdigest()}.tar.gz"
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(data)
        return bundled._read_bundle(path)

    def _upload(self, run, host, stage, resources):
        for folder in ("upload", "dirty", "original"):
            self.path(host.name, f"{STATE_DIR}/{folder}").mkdir(parents=True, exist_ok=True)
        for archive in upload.find_missing_archives(resources, run.facts.get(host.name)):
            shutil.copy(archive.source, self.path(host.name, upload.get_upload_path(archive)))

    def _apply(self, host, resource, mode):
        if not resource.id.startswith(REAL_RESOURCES):
            return "ok"
        if isinstance(resource, Archive):
            resource = replace(resource, owner=str(os.getuid()), group=str(os.getgid()), warm_up="")

        name = next(name for name in self if self[name] is host)
        program = HostProgram(name, [resource], mode, mask=str, step_timeout=60)
        result = program.run(lambda *arguments: self._execute(name, *arguments)).results[0].status.value

        if result == "changed" and self.changes_until_interrupt:
            self.changes_until_interrupt -= 1
            if not self.changes_until_interrupt:
                raise KeyboardInterrupt
        return f"{result} link to {resource.target}" if isinstance(resource, Link) else result


def _list_runtime_resources(stage, cluster, host, facts):
    """Leave out all other files, so that an upgrade and a rollback handle no path outside the temporary folder."""
    if "mesos_package" in stage.components:
        return [item for item in package.resources(cluster, host, facts) if item.id.startswith(REAL_RESOURCES)]
    return [releases.remove_outdated_releases()] if "mesos_releases" in stage.components else []

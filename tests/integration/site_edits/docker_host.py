"""A host in a chroot with a fake Docker daemon, which can reject its file and interrupt a run."""

import json
import shutil
from pathlib import Path

from mesosctl.model.shared_files import DAEMON_JSON
from tests.integration.site_edits.chroot_host import ChrootHost
from tests.integration.site_edits.formats import read_text


class DockerHost(ChrootHost):
    def __init__(self, root):
        super().__init__(root, "debian")
        for program in ("docker", "dockerd", "systemctl", "journalctl", "iptables", "sync"):
            (root / "local/bin" / program).unlink(missing_ok=True)
            shutil.copy(Path(__file__).with_name("fake_docker.sh"), root / "local/bin" / program)
        (root / "local/bin/sleep").symlink_to("/bin/true")
        self.write("/proc/1/cmdline", "dockerd\0")
        self.write("/proc/self/mountinfo", "")
        self.write("/run/loaded", "{}")
        self.is_installed = True

    def execute(self, program, read_line):
        program = program.replace("$docker_main_pid", "$([ ! -e /run/loaded ] || echo 1)")
        if not self.is_installed:
            program = program.replace("locate dockerd ", "locate absent-dockerd ")
        program = program.replace("began=", "docker note-writer; began=")
        super().execute(program.replace("kill -HUP", "docker reload"), read_line)

    def plan(self, command):
        return [item for item in super().plan(command) if DAEMON_JSON in item.id]

    def plan_installation(self):
        """Return the resources that `bootstrap` applies before and after it installs the engine."""
        self.locate("/run/loaded").unlink()
        self.is_installed = False
        resources = self.plan("bootstrap")
        self.is_installed = True
        return resources

    def read_settings(self, path=DAEMON_JSON):
        return json.loads(read_text(self.locate(path)) or "{}")

    def set_by_hand(self, settings):
        """Edit the file and restart the daemon, as an administrator would."""
        text = json.dumps(self.read_settings() | settings)
        for path in (DAEMON_JSON, "/run/loaded", "/run/started"):
            self.write(path, text)

    def interrupt_bootstrap(self, steps):
        resources = self.plan("bootstrap")
        self.write("/run/countdown", f"{steps}\n")
        self.apply(resources)
        self.locate("/run/countdown").unlink()

"""Generated histories of three control machines that share a cluster. `make fuzz` runs more and longer ones."""

import json
import shutil
import tempfile
from contextlib import suppress
from pathlib import Path

import pytest
from hypothesis import HealthCheck, Phase, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule

from mesosctl.errors import ExitCode, RefusedError
from mesosctl.inventory.load import read
from mesosctl.model.vault import fingerprint, parse_authorities
from mesosctl.security import vault
from mesosctl.security.vault_merge import is_at_least_as_new
from mesosctl.tasks.record.revision import PASSWORDS
from tests.conftest import CHANCE
from tests.helpers.cases import limit_cases
from tests.helpers.toolkit.team import CONF, SERVERS, Team, inventory

machines = st.integers(0, 2)
agents = st.sampled_from(("a2", "a3"))
interruptions = st.none() | st.integers(0, 20)
"""How many programs write before Ctrl-C."""


class SharedCluster(RuleBasedStateMachine):
    def __init__(self):
        super().__init__()
        self.patch, self.folder = pytest.MonkeyPatch(), Path(tempfile.mkdtemp())
        self.team = Team(self.folder, self.patch)
        self.hosts = self.team.hosts
        self.commits, self.exports = [inventory()], [self.team.anna.export()]
        self.team.ben.import_(self.exports[0])
        self.seen = {}
        """Each host's files after the previous step."""
        self.distrusted = set()
        """A host and an authority that it has stopped trusting."""

    def teardown(self):
        self.patch.undo()
        shutil.rmtree(self.folder)

    def run(self, who, line, interruption=None, *, configures=True):
        machine, before = self.team.machines[who], self.hosts.snapshot()
        text = machine.inventory.read_text()
        self.hosts.interrupt_at = None if interruption is None else len(self.hosts.written) + interruption
        done = machine.run(f"{line} --parallel 1", None)
        self.hosts.interrupt_at = None
        assert done.code != ExitCode.FAILED or not self.is_all_up(), done.text
        if done.code == ExitCode.REFUSED:
            assert (self.hosts.snapshot(), machine.inventory.read_text()) == (before, text), done.text
        if done.code == ExitCode.OK and configures:
            self.commits.append(machine.inventory.read_text())
            self.every_plan_is_empty(machine)

    def is_all_up(self):
        return all(host.is_up for host in self.hosts.values())

    def is_ahead_in_a_rotation(self, machine):
        """Whether an interrupted rotation has left this machine a step that no other can take: one that it has not
        yet told the masters, or the certificates that need its key."""
        own, shared = vault.read(machine.state), vault.parse(self.hosts.files("s1")[PASSWORDS].encode())
        issues = len(own.generations) > 1 and own.generations[0] is own.newest and own.signer
        return issues or not is_at_least_as_new(shared, own) or (shared.rotating and not own.rotating)

    def every_plan_is_empty(self, last):
        for machine in self.team.machines:
            own = machine.inventory.read_text()
            machine.check_out(self.commits[-1])
            done = machine.run("plan", None)
            if done.code != ExitCode.OK:
                assert machine is not last, done.text
                assert done.code == ExitCode.CHANGES_PENDING, done.text
                assert "a rotation is unfinished" in done.text
                assert self.is_ahead_in_a_rotation(machine), done.text
            machine.check_out(own)

    @rule(who=machines, agent=agents, pulls=st.booleans(), interruption=interruptions)
    def add_or_delete_a_line(self, who, agent, pulls, interruption):
        machine = self.team.machines[who]
        if pulls:
            machine.check_out(self.commits[-1])
        listed = {host.name for host in read(machine.inventory).cluster.hosts} - set(SERVERS)
        machine.check_out(inventory(sorted(listed ^ {agent})))
        self.run(who, "bootstrap -y", interruption)

    @rule(who=machines, agent=agents, interruption=interruptions)
    def remove_a_host(self, who, agent, interruption):
        self.run(who, f"remove {agent} -y", interruption)

    @rule(who=machines, age=st.integers(0, 3), insists=st.booleans())
    def bootstrap_a_checkout(self, who, age, insists):
        self.team.machines[who].check_out(self.commits[max(len(self.commits) - 1 - age, 0)])
        consent = " --accept old-inventory --accept agent-removed --accept record-diverged"
        self.run(who, f"bootstrap -y{consent if insists else ''}")

    @rule(who=machines, adds=st.booleans(), interruption=st.none() | st.integers(0, 3))
    def add_or_remove_a_user(self, who, adds, interruption):
        line = "user add eve --level read" if adds else "user remove eve -y"
        self.run(who, line, interruption, configures=False)

    @rule(who=machines, interruption=st.none() | st.integers(0, 100))
    def rotate(self, who, interruption):
        self.team.machines[who].check_out(self.commits[-1])
        self.run(who, "secure --rotate -y", interruption)
        self.exports.append(self.team.machines[who].export())

    @rule(who=machines, age=st.integers(0, 3))
    def import_an_export(self, who, age):
        with suppress(RefusedError):  # it is from a rotation that never reached the hosts
            self.team.machines[who].import_(self.exports[max(len(self.exports) - 1 - age, 0)])

    @rule()
    def start_a_ci_job(self):
        shutil.rmtree(self.team.ci.state.folder, ignore_errors=True)
        self.team.ci.check_out(self.commits[-1])
        self.run(2, "bootstrap -y")

    @rule(server=st.sampled_from(SERVERS))
    def stop_or_start_a_server(self, server):
        was_all_up = self.is_all_up()
        for name in SERVERS:
            self.hosts[name].is_up = not (was_all_up and name == server)

    @invariant()
    def nothing_revoked_is_back(self):
        for name in list(self.hosts):
            before, now = self.seen.get(name, {}), self.hosts.files(name)
            self.seen[name] = now
            if f"{CONF}/ca.pem" not in now:  # it has been removed
                continue
            assert revoked(before) <= revoked(now)
            assert fingerprint(now[f"{CONF}/certificate.pem"]) not in revoked(now)
            assert user_revision(before) <= user_revision(now)
            self.distrusted |= {(name, authority) for authority in trusted(before) - trusted(now)}
            assert self.distrusted.isdisjoint((name, authority) for authority in trusted(now))


def revoked(files):
    return set(files.get(f"{CONF}/revoked-certificates", "").split())


def trusted(files):
    return set(parse_authorities(files.get(f"{CONF}/ca.pem", "")))


def user_revision(files):
    users = json.loads(files.get(f"{CONF}/users.json", "{}")).get("users", ())
    return [(user["revision"], not user["hash"]) for user in users]


TestSharedCluster = SharedCluster.TestCase
TestSharedCluster.settings = settings(
    max_examples=40 if CHANCE else limit_cases(4),
    stateful_step_count=25 if CHANCE else 8,
    phases=[Phase.generate],  # shrinking a history takes many minutes
    suppress_health_check=list(HealthCheck),
)

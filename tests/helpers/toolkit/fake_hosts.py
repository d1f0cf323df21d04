"""Hosts in memory, so that the runner, the operations and the engine can be tested without SSH.

A fake host remembers the resources that it was given, and who has locked it. It runs no shell, so its facts are those
that a test sets. Like a real host, it reports the extras among them only if it is asked for them.
"""

import re
import shlex
from dataclasses import dataclass, field, replace
from types import SimpleNamespace
from unittest.mock import Mock

from mesosctl.engine import run
from mesosctl.engine.host_program import HostProgram
from mesosctl.engine.lock_holder import Holder, LockedError
from mesosctl.facts import Facts, make_typical_facts
from mesosctl.facts.extras import Extra, mark_not_gathered
from mesosctl.model.applied_settings import parse_applied_settings
from mesosctl.resources.program import APPLIED_SETTINGS, DIGEST_KEY
from mesosctl.resources.types import Obstacle
from mesosctl.transport import LoginMethod, TransportError, pool, ssh
from mesosctl.transport.host_key_scan import HostKeyScan, State
from mesosctl.transport.trust.host_keys import HostKey
from tests.unit.cli.command_line import LOGINS


@dataclass
class FakeHost:
    facts: Facts = field(default_factory=lambda: make_typical_facts("debian"))
    resources: dict = field(default_factory=dict)
    lock: str = ""
    is_up: bool = True
    key_state: State = State.KNOWN
    login_method: LoginMethod = LoginMethod.KEY

    def take_lock(self, name, lock):
        if lock and self.lock not in ("", lock.run):
            raise LockedError(name, Holder(run=self.lock, owner="eve@elsewhere"))
        if lock and lock.held and not self.lock:
            raise TransportError("lock-lost", "this run has lost its lock", host=name)
        self.lock = lock.run if lock else self.lock

    def store_settings(self, script):
        """Keep the applied settings, if the script writes them."""
        if written := re.search(rf"printf '%s.n' ('.*?') >{APPLIED_SETTINGS}.new", script):
            self.set_settings(shlex.split(written[1])[0])
            key = re.search(rf"(\w+)'? >{DIGEST_KEY}.new", script)
            self.facts = replace(self.facts, record=replace(self.facts.record, digest_key=key[1] if key else ""))

    def set_settings(self, text):
        self.facts = replace(self.facts, record=replace(self.facts.record, settings=parse_applied_settings(text)))


class _Connection(SimpleNamespace):
    """Like a `Mock`, but without its cost for the methods that every command calls on every host."""

    def close(self):
        pass

    def log_out(self):
        pass

    def __getattr__(self, name):
        return Mock(name=name)


class FakeHosts(dict):
    """Hosts by name, created on first contact. Replaces SSH until the test ends."""

    def __init__(self, monkeypatch):
        self.gathered = []
        """The host of each facts program."""
        self.written = []
        """The host of each program that was allowed to write."""
        self.interrupt_at = None
        """Ctrl-C is pressed when this many programs have written."""
        self.check_results = []
        """What the preflight checks find."""
        monkeypatch.setattr(ssh, "SshTransport", lambda *_: Mock(connect=self._log_in))
        # These logins prove that new credentials or packages work, so they are not counted.
        for name in ("TransportWithoutClusterKey", "SingleKeyTransport"):
            monkeypatch.setattr(ssh, name, lambda *_: Mock(connect=self._connect))
        monkeypatch.setattr(pool.PooledTransport, "connect_anew", lambda _, host: self._connect(host))
        monkeypatch.setattr(run, "gather", self._gather)
        monkeypatch.setattr(run, "HostProgram", self._program)
        monkeypatch.setattr(run.ApplyingRun, "_upload", lambda *_: None)
        monkeypatch.setattr("mesosctl.distribution.bundled.attach_bundles", lambda cluster, facts: cluster)
        monkeypatch.setattr("mesosctl.operations.parts.package_removals.add_package_facts", self._adding("packages"))
        monkeypatch.setattr("mesosctl.operations.gate.add_occupants", self._adding("occupants"))
        monkeypatch.setattr("mesosctl.operations.access.host_trust.scan", self._scan)
        monkeypatch.setattr("mesosctl.operations.setup.preflight.add_source_facts", self._adding("sources"))
        monkeypatch.setattr("mesosctl.operations.setup.preflight.run_all_checks", lambda *_: self.check_results)

    def __missing__(self, name):
        self[name] = FakeHost()
        return self[name]

    @property
    def locked(self):
        return sorted(name for name, host in self.items() if host.lock)

    def _reach(self, name):
        if not self[name].is_up:
            raise TransportError("unreachable", "no route to host", host=name)
        return self[name]

    def _scan(self, cluster, hosts):
        return [
            HostKeyScan(
                host=host.name,
                address=host.address,
                port=22,
                names=((host.address, 22),),
                state=self[host.name].key_state,
                key=HostKey("ssh-ed25519", b"\0\0\0\x0bssh-ed25519" + host.name.encode(), "the host"),
            )
            for host in hosts
        ]

    def _log_in(self, host):
        connection = self._connect(host)
        LOGINS[host.name, host.entry] += 1
        return connection

    def _connect(self, host):
        fake = self._reach(host.name)

        def execute(program, on_line, **_):
            self._reach(host.name)
            if program == pool.EMPTY_PROGRAM:
                return
            if program.endswith("sshd -t\n"):
                raise TransportError("failed", "a fake host has no sshd", host=host.name)
            if f"\nunlock {fake.lock}\n" in program:
                fake.lock = ""
            nonce = program.partition("main() {")[2].split()[0].removeprefix("n=")
            if fake.lock and "\n! read_lock || say_holder" in program:
                on_line(f"{nonce} held_by {fake.lock}|elsewhere|1|300|60||eve@elsewhere|upgrade|")
            if "tell stored yes" in program:
                fake.store_settings(program)
                on_line(f"{nonce} stored yes")
            on_line(f"{nonce} end")

        return _Connection(run=execute, login_method=fake.login_method, duplicate=lambda: self._connect(host))

    def _gather(self, cluster, host, execute, *, lock=None, deep=False, skipped=(), **_):
        self._reach(host.name).take_lock(host.name, lock)
        self.gathered.append(host.name)
        return mark_not_gathered(self[host.name].facts, *skipped, *([Extra.PACKAGES, Extra.SOURCES] if deep else Extra))

    def _adding(self, name):
        def add(cluster, host, facts, execute, **_):
            return replace(facts, **{name: getattr(self._reach(host.name).facts, name)})

        return add

    def _program(self, name, resources, mode, *, lock=None, unlock=False, **options):
        program = HostProgram(name, resources, mode, **options)
        nonce = program.reader._prefix

        def execute(text, on_line):
            host = self._reach(name)
            host.take_lock(name, lock)
            if mode.write:
                if len(self.written) == self.interrupt_at:
                    self.interrupt_at = None
                    raise KeyboardInterrupt
                self.written.append(name)
            for index, resource in enumerate(resources):
                on_line(f"{nonce}{index} {_apply(host, resource, mode)}")
            if unlock:
                host.lock = ""
            on_line(f"{nonce}end")

        return SimpleNamespace(reader=program.reader, run=lambda _: program.run(execute))


def _apply(host, resource, mode):
    desired = None if mode.revert or isinstance(resource, Obstacle) else resource
    if host.resources.get(resource.id) == desired:
        return "ok"
    if not mode.write:
        return "pending"
    if desired:
        host.resources[resource.id] = desired
    else:
        del host.resources[resource.id]
    return "changed"

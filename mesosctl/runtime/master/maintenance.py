"""Manages the Mesos master's maintenance schedule: when machines will be unavailable, and which machines are down.

Operators set the schedule, as described in Apache Mesos' docs/maintenance.md. The schedule is a list of *windows*. Each
window has a period of unavailability and a list of machines. A *machine* is a host on which agents run, and is
identified by its host name and IP address.

A machine in the schedule is *draining*. Offers from the machine show when it will be unavailable. Frameworks that use
the machine get an inverse offer, which is a request to leave. When an operator takes the machine *down*, its agents are
removed. No agent can register from the machine until the machine is brought up again.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Callable, Iterable

import msgspec
from msgspec import field

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.master.inverse_offers import InverseOffers
from mesosctl.runtime.master.offers import Offers
from mesosctl.runtime.master.records import RegisteredAgent
from mesosctl.runtime.master.registrar import Record, RecordKind, RegistryChange
from mesosctl.runtime.master.state import State, machine_key
from mesosctl.runtime.protocol.basics import MachineID, MachineInfo
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.protocol.maintenance import ClusterStatus, Schedule, Window

_Mode = MachineInfo.Mode
_MACHINE_DOWN_MESSAGE = "Operator initiated 'Machine DOWN'"


class Machine(msgspec.Struct, frozen=True):
    """A machine in the schedule."""

    info: MachineInfo = field(name="info")
    window: int = field(name="window")
    """The index of the machine's window in the schedule."""


MACHINES = RecordKind("machines", Machine)
"""The machines' records in the registry, the master's durable storage. The key is `hostname|ip`."""


class Maintenance:
    """Keeps the schedule and applies it to the agents."""

    def __init__(
        self,
        state: State,
        offers: Offers,
        inverse_offers: InverseOffers,
        remove_agent: Callable[[RegisteredAgent, str], None],
    ) -> None:
        self._state = state
        self._offers = offers
        self._inverse_offers = inverse_offers
        self._remove_agent = remove_agent
        self._machines: dict[tuple[str, str], Machine] = {}
        """The machines in the schedule, by host name and IP address."""
        self._formerly_scheduled: set[tuple[str, str]] = set()
        """The machines that have been removed from the schedule.

        Apache Mesos has one error message for such a machine, and another for a machine that was never scheduled. This
        set exists only to give the same messages.
        """
        state.admitted.append(self._set_unavailability)

    def recover(self) -> None:
        """Read the schedule from the registry."""
        machines = self._state.registrar.read_recovered(MACHINES).values()
        machines_by_window = sorted(machines, key=lambda machine: machine.window)
        self._apply_schedule({machine_key(machine.info.id): machine for machine in machines_by_window})

    def build_schedule(self) -> Schedule:
        """Return the current schedule, with the machines grouped by maintenance window."""
        windows: dict[int, Window] = {}
        for machine in self._machines.values():
            # Every machine belongs to a window, which gave it its unavailability.
            assert machine.info.unavailability
            window = windows.setdefault(machine.window, Window(machine.info.unavailability))
            machine_ids = (*window.machine_ids, machine.info.id)
            windows[machine.window] = msgspec.structs.replace(window, machine_ids=machine_ids)
        return Schedule(tuple(windows.values()))

    def build_status(self) -> ClusterStatus:
        """Return the machines that are down, and the machines that are draining.

        Each draining machine comes with the frameworks' answers to its inverse offers.
        """
        draining, down = [], []
        for key, machine in self._machines.items():
            if machine.info.mode is _Mode.DOWN:
                down.append(machine.info.id)
                continue
            agents = [agent for agent in self._state.agents.values() if agent.machine == key]
            statuses = tuple(status for agent in agents for status in self._inverse_offers.list_answers(agent.id))
            draining.append(ClusterStatus.DrainingMachine(machine.info.id, statuses))
        return ClusterStatus(tuple(draining), tuple(down))

    def update(self, schedule: Schedule) -> RegistryChange:
        """Return the change that replaces the schedule.

        Machines that are down stay down, and newly scheduled machines are draining. Raises Refusal (400) if the
        schedule is invalid or leaves out a machine that is down.
        """
        new_machines: dict[tuple[str, str], Machine] = {}
        for number, window in enumerate(schedule.windows):
            if not window.machine_ids:
                raise Refusal(400, "List of machines in the maintenance window is empty")
            if window.unavailability.duration and window.unavailability.duration.nanoseconds < 0:
                raise Refusal(400, "Unavailability 'duration' is negative")
            for machine_id in window.machine_ids:
                _check_machine_id(machine_id, new_machines)
                key = machine_key(machine_id)
                mode = self._machines[key].info.mode if key in self._machines else _Mode.DRAINING
                new_machines[key] = Machine(MachineInfo(machine_id, mode, window.unavailability), number)

        for key, machine in self._machines.items():
            if machine.info.mode is _Mode.DOWN and key not in new_machines:
                name = _format_machine_id(machine.info.id)
                raise Refusal(400, f"Machine '{name}' is deactivated and cannot be removed from the schedule")

        return self._make_change(new_machines)

    def take_down(self, machine_ids: tuple[MachineID, ...]) -> RegistryChange:
        """Return the change that takes machines down. Raises Refusal (400) unless all of them are draining."""
        new_machines = dict(self._machines)
        for key, machine in self._find_machines_in_mode(machine_ids, _Mode.DRAINING, "brought down"):
            new_machines[key] = msgspec.structs.replace(
                machine, info=msgspec.structs.replace(machine.info, mode=_Mode.DOWN)
            )
        return self._make_change(new_machines)

    def bring_up(self, machine_ids: tuple[MachineID, ...]) -> RegistryChange:
        """Return the change that brings machines up again and removes them from the schedule.

        Raises Refusal (400) unless all of them are down.
        """
        up = {key for key, _ in self._find_machines_in_mode(machine_ids, _Mode.DOWN, "brought up")}
        return self._make_change({key: machine for key, machine in self._machines.items() if key not in up})

    def _find_machines_in_mode(
        self, machine_ids: tuple[MachineID, ...], mode: MachineInfo.Mode, action: str
    ) -> Iterable[tuple[tuple[str, str], Machine]]:
        """Return the key and the record of each machine with one of these ids.

        Raises Refusal (400) if a machine is not scheduled or not in `mode`. `action` completes that error message, as
        in "cannot be brought down".
        """
        if not machine_ids:
            raise Refusal(400, "List of machines is empty")

        machines: dict[tuple[str, str], Machine] = {}
        for machine_id in machine_ids:
            _check_machine_id(machine_id, machines)
            key = machine_key(machine_id)
            machine = self._machines.get(key)
            if machine is None and key not in self._formerly_scheduled:
                raise Refusal(400, f"Machine '{_format_machine_id(machine_id)}' is not part of a maintenance schedule")
            if machine is None or machine.info.mode is not mode:
                raise Refusal(
                    400, f"Machine '{_format_machine_id(machine_id)}' is not in {mode} mode and cannot be {action}"
                )
            machines[key] = machine
        return machines.items()

    def _make_change(self, new: dict[tuple[str, str], Machine]) -> RegistryChange:
        """Return the change that replaces the schedule with `new`. Only the records that differ are written."""
        old = self._machines
        changed_keys = [key for key in {**old, **new} if old.get(key) != new.get(key)]
        records = [Record(MACHINES, "|".join(key), new.get(key)) for key in changed_keys]
        return RegistryChange(tuple(records), lambda: self._apply_schedule(new))

    def _apply_schedule(self, machines: dict[tuple[str, str], Machine]) -> None:
        """Make `machines` the current schedule, and update the agents.

        Agents on machines that are down are removed. If an agent's unavailability has changed, the agent's offers are
        rescinded and made again, so that frameworks see the new time.
        """
        self._formerly_scheduled = (self._formerly_scheduled | self._machines.keys()) - machines.keys()
        self._machines = machines
        self._state.down = {key for key, machine in machines.items() if machine.info.mode is _Mode.DOWN}

        for agent in [*self._state.agents.values()]:
            if agent.machine in self._state.down:
                self._state.send_to_agent(agent, agent_protocol.Refused(_MACHINE_DOWN_MESSAGE))
                self._remove_agent(agent, _MACHINE_DOWN_MESSAGE)
                continue

            old_unavailability = agent.unavailability
            self._set_unavailability(agent)
            if agent.unavailability != old_unavailability:
                for offer in [*agent.offers.values()]:
                    self._offers.rescind(offer)
                self._state.allocator.drop_filters(agent.id)
                self._offers.allocate_soon(agent.id)

        self._inverse_offers.review()

    def _set_unavailability(self, agent: RegisteredAgent) -> None:
        """Copy the unavailability of an agent's machine from the schedule to the agent's record."""
        machine = self._machines.get(agent.machine)
        agent.unavailability = machine.info.unavailability if machine else None


def _check_machine_id(machine_id: MachineID, seen: Iterable[tuple[str, str]]) -> None:
    """Raise Refusal (400) if a machine id is empty, has an invalid IP address, or is among the `seen` keys."""
    if not machine_id.hostname and not machine_id.ip:
        raise Refusal(400, "Both 'hostname' and 'ip' for a machine are empty")
    if machine_id.ip:
        try:
            ipaddress.ip_address(machine_id.ip)
        except ValueError:
            raise Refusal(400, f"Failed to parse the IP '{machine_id.ip}'") from None
    if machine_key(machine_id) in seen:
        raise Refusal(400, f"Machine '{_format_machine_id(machine_id)}' appears more than once in the schedule")


def _format_machine_id(machine_id: MachineID) -> str:
    return msgspec.json.encode(machine_id).decode()

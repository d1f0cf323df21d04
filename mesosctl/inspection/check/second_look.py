"""Repeats suspicious measurements before `mesosctl check` or `doctor` blames a host's clock or firewall.

The first measurements are part of the hosts' facts, which are gathered on all hosts at once with a long shell program.
These measurements can mislead. A slow answer looks like a wrong clock, and a server that is just restarting looks like
a blocked port. The second measurements are more reliable, because their programs are short and run on SSH connections
that are already open.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from mesosctl.engine import deep_facts
from mesosctl.engine.gather import FactsReader, parse_listener, parse_port_probe
from mesosctl.engine.probe import ask_one
from mesosctl.engine.run import FACTS_STAGE, Run
from mesosctl.facts import Facts, ListeningPort
from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.check import clock
from mesosctl.inspection.check.network import listens_for_others
from mesosctl.inspection.overload import is_overloaded
from mesosctl.model import Cluster, Host
from mesosctl.tasks.ports import list_outgoing_connections

_Target = tuple[Host, int]
"""A host, and one of its ports."""

# In these shell commands, `tell KEY VALUE` sends a value back to mesosctl.
_READ_CLOCK = 'tell clock "$(date +%s.%N)"\n'
_LIST_LISTENERS = 'ss -Hltnp | while read -r _ _ _ _local _ _process; do tell listener "$_local $_process"; done\n'


def confirm_findings(run: Run) -> None:
    """Measure suspicious clocks and blocked ports again, and correct `run.facts`. Does nothing if all looks right."""
    if clock.needs_measuring_again(run.cluster, run.facts):
        _read_clocks_again(run)

    targets = {host.name: list(_find_doubtful_targets(run.cluster, host, run.facts)) for host in run.alive}
    _connect_again(run, targets)
    _forget_refusals_of_restarted_servers(run, targets)


def _read_clocks_again(run: Run) -> None:
    """Read each host's clock again, and keep the new reading if it is more precise.

    All hosts are asked, including those whose clock looks right. Each clock is compared with the median of all clocks,
    and a slow answer from any host makes that median imprecise.
    """

    def read_clock(host: Host) -> None:
        reading = ask_one(run, host, _READ_CLOCK, FactsReader, timeout=run.options.host_timeout)
        facts = run.facts[host.name]
        if reading.clock_uncertainty < facts.clock_uncertainty:
            run.facts[host.name] = replace(facts, clock=reading.clock, clock_uncertainty=reading.clock_uncertainty)

    run.on_hosts(FACTS_STAGE, run.alive, read_clock, shown=False)


def _find_doubtful_targets(cluster: Cluster, host: Host, all_facts: Mapping[str, Facts]) -> Iterator[_Target]:
    """Yield the ports of other hosts that `host` should try again.

    These are the ports where the first attempt has failed in a way that suggests a firewall.
    """
    facts = all_facts[host.name]
    for other, port in list_outgoing_connections(cluster, host):
        if other.name not in all_facts:
            continue
        # `port_probes` has the outcome of the host's first attempt. A refusal is only suspicious if a program listens
        # on that port. `silent` means that the attempt timed out.
        match facts.port_probes.get((other.address, port.number)):
            case "refused" if listens_for_others(all_facts[other.name], port.number):
                yield other, port.number
            case "unreachable":
                yield other, port.number
            # A second timeout would cost ten seconds. So try again only if a high load may explain the first timeout.
            case "silent" if is_overloaded(facts) or is_overloaded(all_facts[other.name]):
                yield other, port.number


def _connect_again(run: Run, targets: Mapping[str, Sequence[_Target]]) -> None:
    """Let each host connect again, and store the new outcomes in its facts.

    `targets` maps each host's name to the ports that this host should try.
    """

    def connect(host: Host) -> None:
        # The program tries each connection, and prints the outcome under the key `knock`.
        program = deep_facts.build_knock_program((other.address, port) for other, port in targets[host.name])
        answer = ask_one(run, host, program, PrintedValues, timeout=run.options.host_timeout)
        facts = run.facts[host.name]
        outcomes = dict(map(parse_port_probe, answer.all("knock")))
        run.facts[host.name] = replace(facts, port_probes={**facts.port_probes, **outcomes})

    run.on_hosts(FACTS_STAGE, [host for host in run.alive if targets[host.name]], connect, shown=False)


def _forget_refusals_of_restarted_servers(run: Run, targets: Mapping[str, Sequence[_Target]]) -> None:
    """Remove a refused connection from the facts if the program on the target port has restarted in the meantime.

    A refusal points to a firewall only if the same process listened on the port before and after the attempt.
    """
    refusals = [
        (name, other, port)
        for name, host_targets in targets.items()
        for other, port in host_targets
        if run.facts[name].port_probes.get((other.address, port)) == "refused"
    ]
    refusing = {other.name for _, other, _ in refusals}
    listeners_now: dict[str, list[ListeningPort]] = {}

    def list_listeners(host: Host) -> None:
        answer = ask_one(run, host, _LIST_LISTENERS, PrintedValues, timeout=run.options.host_timeout)
        listeners_now[host.name] = list(map(parse_listener, answer.all("listener")))

    run.on_hosts(FACTS_STAGE, [host for host in run.alive if host.name in refusing], list_listeners, shown=False)

    for name, other, port in refusals:
        # If `ss` is not installed, the PIDs are unknown, and the refusal is kept.
        pids_before = _find_listening_pids(run.facts[other.name].listeners, port)
        pids_now = _find_listening_pids(listeners_now.get(other.name, ()), port)
        has_restarted = bool(pids_before) and pids_before.isdisjoint(pids_now)
        if has_restarted:
            probes = dict(run.facts[name].port_probes)
            probes.pop((other.address, port), None)
            run.facts[name] = replace(run.facts[name], port_probes=probes)


def _find_listening_pids(listeners: Sequence[ListeningPort], port: int) -> set[int]:
    return {listener.pid for listener in listeners if listener.port == port and listener.pid}

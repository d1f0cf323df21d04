"""Recognizes a task that does not listen where its definition says.

On the host's network, Marathon picks a free port and passes it in `$PORT0`, so the usual mistake is a hard-coded port.
In a container with its own network, the program chooses its port, so the usual mistake is a wrong `containerPort`. A
third mistake is to listen only on a loopback address.
"""

import ipaddress
import re
from collections.abc import Iterable, Sequence

from mesosctl.apps.inspection.causes.cause import (
    Cause,
    get_image,
    get_quotable_command,
    is_local_host,
    join_command,
    make_cause_with_fields,
)
from mesosctl.clients.answers import Spec
from mesosctl.clients.specs import is_pod
from mesosctl.clients.state import Instance
from mesosctl.shared.marathon_model.answers.ports import TaskListener
from mesosctl.support.frozen import frozen
from mesosctl.support.snippets import format_yaml_lines

_LOOPBACK_IN_COMMAND = re.compile(r"(?<![\w.])(?:127\.0\.0\.1|localhost)(?![\w.])")
_PORT_IN_USE = re.compile(r"address already in use|EADDRINUSE", re.IGNORECASE)
_LIKELY_PORT = re.compile(r"(?<![\w./-])\d{4,5}(?![\w.-])")
_CODE_BY_PROGRAM = {
    "python": 'port = int(os.environ["{variable}"])',
    "node": "const port = Number(process.env.{variable});",
    "ruby": 'port = Integer(ENV.fetch("{variable}"))',
    "java": 'int port = Integer.parseInt(System.getenv("{variable}"));',
}
"""How a program reads its port from the environment, by the name of the interpreter in its command."""
_SHOWN_PORTS = 3


@frozen(kw_only=True)
class _GivenPort:
    """A TCP port on which a task is expected to listen."""

    index: int
    """The port's position among the ports of the definition."""
    number: int
    variable: str = ""
    """The environment variable that has the number. It is "" if the definition states the number as `containerPort`."""


def explain_listeners(spec: Spec, instance: Instance, listeners: Sequence[TaskListener]) -> Cause | None:
    """Return the mistake that these listeners of an instance reveal, or None if they reveal none.

    `spec` is the definition as Marathon has stored it. A task without listeners may still be starting, so it has no
    mistake.
    """
    given = _list_given_ports(spec, instance)
    listening = {listener.port for listener in listeners}
    checks = spec.get("healthChecks") or ()

    # An app may leave some of its ports unused. So look only at the ports that have a health check. If there are none,
    # the app has to use at least one port.
    expected = _select_checked_ports(spec, given)
    expected = expected or [port for port in given if port.number in listening][:1] or given[:1]
    # A health check with a fixed `port` shows that the author knows that the program listens there.
    known = {port.number for port in given} | {check.get("port") for check in checks}
    # So does a check's command that has the port, unless another check or a port mapping needs the given one.
    if not (_get_port_mappings(spec) or _select_checked_ports(spec, given)):
        commands = " ".join((check.get("command") or {}).get("value", "") for check in checks)
        known.update(port for port in listening if _find_number(port, commands))
    others = [listener for listener in listeners if listener.port not in known]

    for port in expected:
        on_port = [listener for listener in listeners if listener.port == port.number]
        if not on_port and others:
            return _explain_other_port(spec, instance, port, others)
        if on_port and _is_unreachable(spec, instance, on_port):
            return _explain_loopback(spec, on_port[0])
    return None


def guess_port_mistake(spec: Spec, instance: Instance) -> Cause | None:
    """Return the likely reason why a health check gets no answer, for a cluster that cannot list a task's listeners."""
    checked = _select_checked_ports(spec, _list_given_ports(spec, instance))
    if not checked:
        return None

    port, otherwise = checked[0], "If it only starts slowly, set gracePeriodSeconds in its health check."
    if not port.variable:
        return Cause(
            problem=f"No health check has passed on the container's port {port.number}.",
            advice=f"Check that containerPort is the port on which the image listens. {otherwise}",
            is_guess=True,
        )
    if "PORT" in join_command(spec):
        return None
    return Cause(
        problem=f"No health check has passed on port {port.number}, which it was given in ${port.variable}.",
        advice=f"Check that the program listens on ${port.variable}, and not on a fixed port. {otherwise}",
        is_guess=True,
    )


def explain_port_in_use(spec: Spec, output: Iterable[str]) -> Cause | None:
    """Return the cause if a crashed task's `output` shows that another program has the app's hard-coded port.

    That other program is often another instance of the same app, such as the one that a release should replace.
    """
    command = join_command(spec)
    if _get_port_mappings(spec) or "PORT" in command or not any(map(_PORT_IN_USE.search, output)):
        return None

    problem = "Its port is already in use on the host. Each instance gets a free port in $PORT0, and should use that."
    numbers = [int(number) for number in _LIKELY_PORT.findall(command)]
    if len(numbers) == 1 and (cmd := _replace_port_in_command(spec, numbers[0], "PORT0")):
        return make_cause_with_fields(problem, "Let it listen on the port that it is given:", {"cmd": cmd})
    return _suggest_reading_variable(problem, command, "PORT0")


def _list_given_ports(spec: Spec, instance: Instance) -> list[_GivenPort]:
    if is_pod(spec):
        declared = [endpoint for container in spec["containers"] for endpoint in container.get("endpoints") or ()]
        variables = [f"ENDPOINT_{re.sub(r'[^A-Za-z0-9]', '_', endpoint['name']).upper()}" for endpoint in declared]
    else:
        declared = _get_port_mappings(spec) or spec.get("portDefinitions") or []
        variables = [f"PORT{index}" for index in range(len(declared))]

    given = []
    for index, port in enumerate(declared):
        if "tcp" not in (port.get("protocol") or "tcp"):
            continue
        if port.get("containerPort"):
            given.append(_GivenPort(index=index, number=port["containerPort"]))
        # The instance's ports can be matched by position only if each declared port has one.
        elif len(instance.ports) == len(declared):
            given.append(_GivenPort(index=index, number=instance.ports[index], variable=variables[index]))
    return given


def _get_port_mappings(spec: Spec) -> list[Spec]:
    return list((spec.get("container") or {}).get("portMappings") or ())


def _select_checked_ports(spec: Spec, given: Sequence[_GivenPort]) -> list[_GivenPort]:
    """Return the given ports that a health check of the app connects to."""
    checks = spec.get("healthChecks") or ()
    port_checks = [check for check in checks if check.get("protocol") != "COMMAND" and not check.get("port")]
    indexes = {check.get("portIndex") or 0 for check in port_checks}
    return [port for port in given if port.index in indexes]


def _is_unreachable(spec: Spec, instance: Instance, listeners: Sequence[TaskListener]) -> bool:
    """Return whether these listeners are all on loopback addresses, at which no client would arrive."""
    is_reached_by_loopback = is_local_host(instance.host) and not _get_port_mappings(spec)
    return not is_reached_by_loopback and all(map(_is_on_loopback, listeners))


def _is_on_loopback(listener: TaskListener) -> bool:
    try:
        return ipaddress.ip_address(listener.address).is_loopback
    except ValueError:
        return False


def _explain_other_port(spec: Spec, instance: Instance, given: _GivenPort, others: Sequence[TaskListener]) -> Cause:
    """Return the cause for a task that does not listen on the `given` port, but has the `others` as listeners."""
    # Of several ports, the main one is probably in the command, and is probably open to other hosts.
    command = join_command(spec)
    main = min(others, key=lambda other: (not _find_number(other.port, command), _is_on_loopback(other), other.port))
    numbers = sorted({other.port for other in others})
    shown = ", ".join(map(str, numbers[:_SHOWN_PORTS])) + (" and more" if len(numbers) > _SHOWN_PORTS else "")
    listens = f"It listens on {'port' if len(numbers) == 1 else 'the ports'} {shown}"

    needs_address = _is_unreachable(spec, instance, [other for other in others if other.port == main.port])
    loopback = f" It must also listen on 0.0.0.0 instead of {main.address}." if needs_address else ""

    if not given.variable:
        problem = f"{listens}, but its containerPort is {given.number}.{loopback}"
        return _suggest_container_port(spec, problem, given, main.port)

    problem = f"{listens}, but was given port {given.number} in ${given.variable}.{loopback}"
    if cmd := _replace_port_in_command(spec, main.port, given.variable):
        cmd = (_open_to_all_addresses(cmd) or cmd) if needs_address else cmd
        return make_cause_with_fields(problem, "Let it listen on the port that it is given:", {"cmd": cmd})
    if _get_port_mappings(spec):
        return _suggest_container_port(spec, problem, given, main.port)
    if get_image(spec):
        return _suggest_own_network(problem, main.port)
    return _suggest_reading_variable(problem, command, given.variable)


def _suggest_container_port(spec: Spec, problem: str, given: _GivenPort, port: int) -> Cause:
    if is_pod(spec):
        return Cause(problem=problem, advice=f"Set the endpoint's containerPort to {port}.")

    advice = "Map the port on which it listens:"
    if len(_get_port_mappings(spec)) > 1:
        advice = f"Map the port on which it listens, in item {given.index + 1} of portMappings:"
    return Cause(
        problem=problem,
        advice=advice,
        lines=tuple(format_yaml_lines({"container": {"portMappings": [{"containerPort": port}]}})),
        changes={f"container.portMappings.{given.index}.containerPort": port},
    )


def _suggest_own_network(problem: str, port: int) -> Cause:
    """Return the cause for an image that has a fixed port, but runs on the host's network."""
    networks, mappings = [{"mode": "container/bridge"}], [{"containerPort": port}]
    return Cause(
        problem=problem,
        advice="Give the container its own network, map that port, and remove any portDefinitions:",
        lines=tuple(format_yaml_lines({"networks": networks, "container": {"portMappings": mappings}})),
        changes={"networks": networks, "container.portMappings": mappings, "portDefinitions": []},
    )


def _suggest_reading_variable(problem: str, command: str, variable: str) -> Cause:
    """Return the cause for a port that is hard-coded in the program itself, or in one of its files."""
    advice = f"Change the program to read its port from the environment variable {variable}"
    for program, code in _CODE_BY_PROGRAM.items():
        if re.search(rf"\b{program}[\d.]*\b", command):
            return Cause(problem=problem, advice=f"{advice}:", lines=(code.format(variable=variable),))
    return Cause(problem=problem, advice=f"{advice}, or pass ${variable} to it in the command.")


def _explain_loopback(spec: Spec, listener: TaskListener) -> Cause:
    problem = f"It listens on port {listener.port} only at {listener.address}, where no client can reach it."
    if cmd := _open_to_all_addresses(get_quotable_command(spec)):
        return make_cause_with_fields(problem, "Let it listen on all addresses:", {"cmd": cmd})
    return Cause(problem=problem, advice="Let it listen on 0.0.0.0, which means all addresses.")


def _replace_port_in_command(spec: Spec, port: int, variable: str) -> str:
    """Return the app's `cmd`, changed so that it uses the variable instead of this port. Return "" if that fails."""
    cmd = get_quotable_command(spec)
    if not cmd:
        return ""

    matches = _find_number(port, cmd)
    if len(matches) == 1:
        before, after = cmd[: matches[0].start()], cmd[matches[0].end() :]
        # The shell does not expand a variable between single quotes.
        is_in_single_quotes = before.count("'") % 2 == 1
        return "" if is_in_single_quotes else f"{before}${variable}{after}"

    # A value in `env` cannot refer to another variable, so the command has to set it.
    names = [name for name, value in (spec.get("env") or {}).items() if value == str(port) and name.isidentifier()]
    return f"export {names[0]}=${variable}; {cmd}" if len(names) == 1 and not matches else ""


def _open_to_all_addresses(cmd: str) -> str:
    """Return the command with its loopback address replaced by 0.0.0.0, or "" unless it has exactly one."""
    changed, count = _LOOPBACK_IN_COMMAND.subn("0.0.0.0", cmd)
    return changed if count == 1 else ""


def _find_number(number: int, text: str) -> list[re.Match[str]]:
    """Return the places where the number stands on its own, and not as part of a name, a version or an address."""
    return list(re.finditer(rf"(?<![\w./-]){number}(?![\w.-])", text))

"""Keeps mesosctl from waking the containers of a Docker engine that the site has stopped or removed.

Such a container may be long retired. It would write to its volumes again, and its ports would bypass the firewall.
"""

from collections.abc import Iterator, Sequence

from mesosctl.facts.docker_start import DormantContainer
from mesosctl.model.purpose import Purpose, Topic
from mesosctl.problems import Problem
from mesosctl.resources.program import STATE_DIR
from mesosctl.resources.types import Command, Resource
from mesosctl.templates.filters import sh

_RECORD = f"{STATE_DIR}/docker-woken"
_CLEAR_POLICY = 's/"RestartPolicy":{[^}]*}/"RestartPolicy":{"Name":"no"}/'


def find_refusals(host: str, containers: Sequence[DormantContainer]) -> Iterator[Problem]:
    if containers:
        files = " ".join(sh(container.file) for container in containers)
        yield Problem(
            "docker-dormant",
            (host,),
            f"starting Docker would also start its old containers: {', '.join(map(_describe, containers))}",
            f"to keep them stopped, clear their restart policy on the host: `sudo sed -i '{_CLEAR_POLICY}' {files}`",
            may_be_accepted=True,
        )


def build_record(containers: Sequence[DormantContainer]) -> list[Resource]:
    """Return the command that notes which containers start with the engine, so that `reset` stops it despite them."""
    if not containers:
        return []

    names = [container.name for container in containers]
    print_names = f"echo {sh(' '.join(names))}"
    command = Command(
        name="record of the containers that start with Docker",
        check=f"{print_names} | cmp -s - {_RECORD}",
        apply=f"{print_names} >{_RECORD}",
        purpose=Purpose(Topic.SERVICES, f"start Docker's old containers along with it ({', '.join(names)})"),
    )
    return [command]


def _describe(container: DormantContainer) -> str:
    if container.has_host_network:
        return f"{container.name} (on the host's network)"
    ports = ", ".join(f"port {port}" if port else "a random port" for port in container.ports)
    return f"{container.name} ({ports or 'no published port'})"

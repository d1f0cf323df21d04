"""An app with a persistent volume, for a real Marathon."""

from typing import Any

from tests.integration.marathon import Marathon
from tests.integration.programs import Programs

ROLE = "store"
FLAGS = ("--disable_ha", "--mesos_role", ROLE, "--mesos_authentication_principal", "marathon")
DATABASE: dict[str, Any] = {
    "id": "/db",
    "cmd": "echo $MESOS_TASK_ID >> data/seen && exec sleep 1000",
    "cpus": 0.1,
    "mem": 32,
    "container": {
        "type": "MESOS",
        "volumes": [{"containerPath": "data", "mode": "RW", "persistent": {"size": 16}}],
    },
}


def seen(programs: Programs) -> list[str]:
    """The tasks that wrote into the volume, of which there is one."""
    volumes = list((programs.folder / "agent/volumes/roles" / ROLE).glob("*/seen"))
    return volumes[0].read_text().split() if len(volumes) == 1 else []


def reserved(programs: Programs) -> bool:
    return ROLE in programs.state()["slaves"][0]["reserved_resources"]


def another(marathon: Marathon, programs: Programs, before: list[str]) -> list[str]:
    """When one more task has written: all that have, of which the last one runs."""

    def found() -> list[str] | None:
        running = [task["id"] for task in marathon.running("/db")]
        now = seen(programs)
        return now if len(now) == len(before) + 1 and running == now[-1:] else None

    ids: list[str] = marathon.until(found)
    assert ids[:-1] == before
    return ids

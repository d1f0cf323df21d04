"""Pods for Marathon's core."""

from __future__ import annotations

from typing import Any

from mesosctl.runtime.marathon.core.structs import Deployment, Instance
from mesosctl.runtime.marathon.options import Options
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.protocol.tasks import TaskInfo
from mesosctl.shared.marathon_model import parse_pod, put
from tests.helpers.runtime.marathon_core import World

FRAMEWORK = "framework-1"


def container(name: str, shell: str = "run", **fields: Any) -> dict[str, Any]:
    resources = {"cpus": 0.5, "mem": 64}
    return {"name": name, "resources": resources, "exec": {"command": {"shell": shell}}, **fields}


def shop(instances: int = 1, **fields: Any) -> dict[str, Any]:
    made = {"id": "/shop", "containers": [container("web"), container("log")], **fields}
    return {"scaling": {"kind": "fixed", "instances": instances}, **made}


class Site(World):
    def __init__(self, options: Options | None = None, **more: Any) -> None:
        super().__init__(options, **more)
        self.marathon.on_connected(None, FRAMEWORK)

    def put_pod(self, raw: dict[str, Any], *, force: bool = False) -> Deployment:
        return self.marathon.update_root(lambda root: put(root, parse_pod(raw)), force=force)

    def groups(self) -> list[Offer.Operation.LaunchGroup]:
        return [each.launch_group for each in self.effects.accepted if each.launch_group]

    def offer(self, host: str = "a1", **more: Any) -> list[TaskInfo]:
        before = len(self.groups())
        launched = super().offer(host, **more)
        return [*launched, *(task for each in self.groups()[before:] for task in each.task_group.tasks)]

    def all(self) -> list[Instance]:
        return self.marathon.instances("/shop")

    def ids(self) -> list[str]:
        return [task.id for instance in self.all() for task in instance.tasks]

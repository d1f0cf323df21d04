"""Marathon's core with apps behind an ingress."""

from __future__ import annotations

from typing import Any

import msgspec

from mesosctl.shared.marathon_model.answers.diagnosis import Diagnosis
from mesosctl.shared.marathon_model.answers.release import find_release_failure
from mesosctl.shared.marathon_model.answers.serving import IngressReport, RouteFault, route_key
from tests.helpers.runtime.marathon_core import World

SHOP = {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "shop.example"}


def web(labels: dict[str, str], **fields: Any) -> dict[str, Any]:
    return {"id": "/web", "cmd": "x", "mem": 10, "portDefinitions": [{"port": 10001}], "labels": labels, **fields}


class Cluster(World):
    """With the ingress hosts h1 and h2."""

    def deploy(self, labels: dict[str, str], **fields: Any) -> None:
        self.put(web(labels, **fields))
        self.settle()
        self.report("h1")
        self.report("h2")

    def report(self, host: str, *faults: RouteFault, **fields: Any) -> None:
        """The host has applied the present routes."""
        self.marathon.note_ingress()
        table = self.marathon.routes
        revisions = {
            route_key(route.app, route.index): table.make_live_route(owned, route).revision
            for owned in table.served.values()
            for route in owned.exposure.routes
        }
        report = IngressReport(
            host=host,
            address=f"{host}.example",
            hosts=("h1", "h2"),
            https_port=443,
            groups=("external",),
            service_ports=((10000, 19999),),
            revisions=revisions,
            faults={"/web:0": faults},
        )
        self.marathon.serving.receive(msgspec.structs.replace(report, **fields))

    def keep_reporting(self, seconds: float, *faults_of_h2: RouteFault) -> None:
        for _ in range(int(seconds)):
            self.clock.advance(1)
            self.report("h1")
            self.report("h2", *faults_of_h2)

    @property
    def diagnosis(self) -> Diagnosis:
        return self.marathon.diagnose(self.marathon.apps["/web"])

    @property
    def states(self) -> list[str]:
        return [url.reason or url.state for url in self.diagnosis.urls]

    @property
    def failure(self) -> str:
        failed = find_release_failure(self.diagnosis.symptoms or ())
        return failed.message if failed else ""

    def refusals(self) -> list[RouteFault]:
        """A fault for each task."""
        tasks = (instance.task_id for instance in self.running("/web"))
        return [RouteFault(reason="tasks-unreachable", message="connection refused", task=task) for task in tasks]

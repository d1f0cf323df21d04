"""An app with a name and a VIP, and clients of it."""

import json

from tests.cluster.conftest import Cluster

VIP = "shopweb.marathon.l4lb.thisdcos.directory"
SMALL = {"cpus": 0.1, "mem": 64}
WEB = {
    "id": "/shop/web",
    "cmd": "echo shop >index.html; exec python3 -m http.server $PORT0",
    "portDefinitions": [{"labels": {"VIP_0": "/shop/web:80", "VIP_1": "/shop/web:22"}}],  # the ingress' and sshd's
    "healthChecks": [{"protocol": "HTTP", "path": "/", "intervalSeconds": 1, "timeoutSeconds": 10}],
    "constraints": [["hostname", "UNLIKE", "h2"]],
}
IMAGE = {
    "type": "DOCKER",
    "volumes": [{"hostPath": "/usr", "containerPath": "/usr", "mode": "RO"}],
}  # for bash and getent
CLIENTS = {
    "command": {},
    "bridge": {"container": IMAGE | {"docker": {"image": "nginx", "network": "BRIDGE"}}},
    "host": {"container": IMAGE | {"docker": {"image": "nginx", "network": "HOST"}}},
}
UPSTREAM = """\
server:
  interface: {address}
  access-control: 0.0.0.0/0 allow
  username: ""
  chroot: ""
  pidfile: ""
  module-config: iterator
  local-zone: "." static
  local-data: "intranet.corp.example. 0 A 192.0.2.7"
"""


def apply(cluster: Cluster, *apps: dict) -> str:
    file = cluster.inventory.with_name("apps.json")
    file.write_text(json.dumps([SMALL | app for app in apps]))
    return cluster.mesosctl("app", "apply", "--yes", str(file)).stdout

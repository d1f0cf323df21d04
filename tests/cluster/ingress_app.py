"""An app behind the ingress, and requests to it."""

import http.client
import socket
import ssl
from contextlib import closing

from mesosctl.model.state import ClusterState, state_home
from tests.cluster.conftest import Cluster

APP = {
    "id": "/shop/web",
    "cmd": "echo shop >index.html; exec python3 -m http.server $PORT0",
    "cpus": 0.1,
    "mem": 64,
    "portDefinitions": [{"port": 10080}],
    "healthChecks": [{"protocol": "HTTP", "path": "/", "intervalSeconds": 1, "timeoutSeconds": 10}],
    "labels": {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "shop.apps.example", "HAPROXY_0_BACKEND_HEAD": "x"},
}


def https(cluster: Cluster, host: str, port: int, name: str, path: str = "/", **headers: str) -> tuple[int, str]:
    """The answer of a host whose certificate must be the cluster's for `name`; the status 0 if there is none."""
    context = ssl.create_default_context(cafile=ClusterState(state_home() / cluster.lab.name).authorities)
    with closing(http.client.HTTPConnection(name, port)) as connection:
        try:
            plain = socket.create_connection((cluster.lab.host(host).address, port), 30)
            connection.sock = context.wrap_socket(plain, server_hostname=name)
            connection.request("GET", path, headers=headers)
            answer = connection.getresponse()
            return answer.status, answer.read().decode()
        except OSError as error:
            return 0, str(error)

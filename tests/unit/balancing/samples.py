"""An app and a cluster with an ingress."""

from pathlib import Path

from mesosctl.facts import Facts
from mesosctl.inventory.load import read_bytes
from mesosctl.shared.marathon_model import App
from mesosctl.shared.marathon_model.app import PortDefinition


def app(id="/shop/web", port=10001, **labels):
    labels = {f"HAPROXY_{'0_' * (name != 'DEPLOYMENT_GROUP')}{name}": value for name, value in labels.items()}
    return App(id=id, labels=labels, portDefinitions=(PortDefinition(port),))


VALID = {
    "GROUP": "external",
    "VHOST": "shop.example",
    "PORT": "10002",
    "PATH": "/a",
    "MODE": "http",
    "BACKEND_WEIGHT": "1",
    "REDIRECT_TO_HTTPS": "Yes",
    "USE_HSTS": "t",
    "BALANCE": "source",
    "STICKY": "false",
    "AUTH": f"Our staff:anna:$6$salt${'a' * 86}",
    "BACKEND_NETWORK_ALLOWED_ACL": "10.0.0.0/8 ::1",
    "HTTP_BACKEND_PROXYPASS_PATH": "/a",
    "HTTP_BACKEND_REVPROXY_PATH": "/a",
    "DEPLOYMENT_GROUP": "web",
    "TIMEOUT": "600",
    "BACKEND_PROTOCOL": "grpc",
}


def cluster_of(text, folder=Path()):
    hosts = "h1: {roles: [zookeeper, master, marathon], zookeeper_id: 1}, h2: {roles: [agent, ingress]}"
    return read_bytes(f"{{name: c, secure: true, hosts: {{{hosts}}}, {text}}}".encode(), folder / "inventory.yaml")


FACTS = Facts(os_id="rocky", os_version="9.4", family="redhat", init="systemd", package_manager="dnf")

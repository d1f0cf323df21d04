"""What root on a host of a secured lab finds there, and what the cluster's servers let it do with that."""

import base64
import http.client
import json
import ssl
from contextlib import closing

from mesosctl import model
from mesosctl.inventory.load import load_inventory
from mesosctl.model.vault import METRICS, NAMES, agent_principal
from tests.cluster.conftest import Cluster

CONF = "/usr/local/etc/mesos"
REFUSED = {401, 403}
Credential = tuple[str, str]


def declared(cluster: Cluster) -> model.Cluster:
    return load_inventory(cluster.inventory, require_secrets=False)


def all_secrets(cluster: Cluster) -> dict[str, str]:
    """Every secret of the cluster by name; of a private key, a line from its middle."""
    inventory = declared(cluster)
    vault, [generation] = inventory.vault, inventory.vault.generations
    keys = {f"key of {name}": each.identity.key for name, each in vault.hosts.items()}
    keys |= {"authority": generation.authority.key}
    principals = (METRICS, NAMES, *(agent_principal(host.name) for host in inventory.with_role(model.Role.AGENT)))
    return {
        **generation.passwords,
        **{name: vault.derive_passwords(name)[0] for name in principals},
        **{name: key.splitlines()[2] for name, key in keys.items()},
        "nodes' key": inventory.keys.node_private.reveal().splitlines()[4],
        "zookeeper": vault.zookeeper,
        "keystore": vault.keystore,
        "seed": generation.seed,
    }


def secrets_on(cluster: Cluster, host: str) -> set[str]:
    """The names of the secrets that are in any file of a host, or in the environment or arguments of a process."""
    secrets = all_secrets(cluster)
    # The script's own arguments must not contain them.
    patterns = base64.b64encode("\n".join(secrets.values()).encode()).decode()
    script = f"""
        echo {patterns} | base64 -d >/dev/shm/patterns
        find / /run /tmp -xdev -type f -print0 | xargs -0 grep -aohsFf /dev/shm/patterns
        grep -aohsFf /dev/shm/patterns /proc/[0-9]*/environ /proc/[0-9]*/cmdline
        rm /dev/shm/patterns"""
    present = set(cluster.sh(host, script).split())
    return {name for name, secret in secrets.items() if secret in present}


def credential_of(cluster: Cluster, host: str) -> Credential:
    """The credential with which a host's agent registers."""
    document = json.loads(cluster.sh(host, f"cat {CONF}/credential"))
    return document["principal"], document["secret"]


def status_of(cluster: Cluster, host: str, port: int, request: str, credential: Credential, body: str = "") -> int:
    """The status of a server's answer to a request such as `GET /state`."""
    context = ssl.create_default_context(cadata=declared(cluster).vault.trusted)
    headers = {
        "Authorization": f"Basic {base64.b64encode(':'.join(credential).encode()).decode()}",
        "Content-Type": "application/json",
    }
    address = cluster.lab.host(host).address
    with closing(http.client.HTTPSConnection(address, port, context=context, timeout=60)) as connection:
        connection.request(*request.split(), body=body or None, headers=headers)
        return connection.getresponse().status


def knows_agent(cluster: Cluster, master: str, credential: Credential) -> bool:
    """Whether a master accepts the password at all."""
    return status_of(cluster, master, 5050, "GET /flags", credential) != 401

"""Gives Docker the CA certificates of private registries. That needs no restart."""

import re
from urllib.parse import urlsplit

from mesosctl.facts import Facts
from mesosctl.facts.docker import DockerFacts
from mesosctl.model import Cluster
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.purpose import Purpose, Topic
from mesosctl.resources.purposes import with_purpose
from mesosctl.resources.types import File, FileReverted, Resource
from mesosctl.settings import formats

DOCKER_HUB = "docker.io"
CA_PATH_TEMPLATE = "/etc/docker/certs.d/{}/mesosctl.crt"
"""The path of a registry's CA certificates, with a placeholder for the registry.

Docker reads every `.crt` file in that folder at each pull, so the operator's own `ca.crt` can stay next to mesosctl's
file.
"""


def build_ca_resources(cluster: Cluster, facts: Facts) -> list[Resource]:
    """Return a file of CA certificates for each registry in the inventory.

    If mesosctl has written such a file for a registry that is no longer listed, that file is reverted.
    """
    pem_by_path = _collect_ca_certificates(cluster)
    ca_path_pattern = re.compile(CA_PATH_TEMPLATE.format("[^/]+"))
    managed_paths = filter(ca_path_pattern.fullmatch, sorted(facts.ownership.paths))
    files = [
        *(File(path=path, content=pem) for path, pem in pem_by_path.items()),
        *(FileReverted(path=path) for path in managed_paths if path not in pem_by_path),
    ]
    purpose = Purpose(Topic.ACCESS, "make Docker trust the CAs of registries", "remove the registries' CAs from Docker")
    return with_purpose(purpose, files)


@once_per_cluster
def _collect_ca_certificates(cluster: Cluster) -> dict[str, str]:
    """Return the CA certificates of the registries as PEM text, by their path on the hosts.

    Only certificates are taken from the operator's files. Those files may also hold a private key, which must not reach
    the hosts.
    """
    pems = {registry: formats.extract_certificates(text) for registry, text in cluster.docker.authorities.items()}

    # With containerd's image store, the default since Docker 29, a mirror is verified with the CAs of Docker Hub. So
    # the mirrors' CAs are added to the file for Docker Hub.
    hub_and_mirrors = (DOCKER_HUB, *(urlsplit(mirror).netloc for mirror in cluster.docker.mirrors))
    if trusted := dict.fromkeys(pems[registry] for registry in hub_and_mirrors if registry in pems):
        pems[DOCKER_HUB] = "".join(trusted)

    return {CA_PATH_TEMPLATE.format(registry): pem for registry, pem in pems.items()}


def find_registries_untrusted_for_tokens(cluster: Cluster, engine: DockerFacts) -> list[str]:
    """Return the registries whose CA this engine ignores when it requests an access token from them.

    Docker 29.0 to 29.4 verify token requests only with the system's trust store. mesosctl adds the certificates in the
    inventory's `proxy.ca` to that store. So a registry is not affected if its CA is also listed in `proxy.ca`.
    """
    if not re.match(r"29\.[0-4]\.", engine.version):
        return []

    system_certificates = "".join(cluster.proxy.authorities)
    pem_by_registry = cluster.docker.authorities
    return [
        registry
        for registry, text in pem_by_registry.items()
        if formats.extract_certificates(text) not in system_certificates
    ]

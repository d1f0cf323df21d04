"""The inventory and the packages of the RHEL stand-in."""

from tests.cluster.conftest import Cluster

ENGINE = ["container-selinux", "containerd.io", "docker-ce", "docker-ce-cli"]
TOOLS = ["gzip", "tar"]
SSH_VERSIONS = "rpm -q --qf '%{VERSION} ' openssl-libs openssh-server"


def write(cluster: Cluster, path: str, content: str) -> None:
    done = cluster.lab.exec("h1", ["sh", "-c", f"cat >{path}"], stdin=content.encode())
    assert done.returncode == 0, done.stderr


def packages(cluster: Cluster) -> list[str]:
    """What rpm has installed, without keys and what the image came with."""
    names = cluster.sh("h1", "rpm -qa --qf '%{NAME}\\n'").split()
    return sorted(set(names) - {"gpg-pubkey", "rocky-release", "openssl-libs", "openssh-server"})

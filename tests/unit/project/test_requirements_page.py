"""The sizes of hosts in docs/requirements.md are those that `mesosctl check` expects."""

from pathlib import Path

from mesosctl.inventory.load import read_bytes
from mesosctl.tasks.memory import compute_needed_mb

PAGE = Path(__file__).parents[3] / "docs/requirements.md"
INVENTORY = b"""
name: sizes
hosts:
  agent: {address: 192.0.2.1, roles: [agent]}
  server: {address: 192.0.2.2, roles: [zookeeper, master, marathon]}
  both: {address: 192.0.2.3, roles: [zookeeper, master, marathon, agent, ingress]}
"""
ROWS = {
    "agent": "An agent",
    "server": "A server with ZooKeeper, a master and Marathon",
    "both": "Such a server that is also an agent and an ingress",
}


def test_the_table_of_memory_agrees_with_the_check():
    cluster = read_bytes(INVENTORY, Path("inventory.yaml")).cluster
    for name, row in ROWS.items():
        assert f"| {row} | {compute_needed_mb(cluster, cluster.host(name))} MB |" in PAGE.read_text()

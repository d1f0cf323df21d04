"""Reads an inventory that a test gives as text."""

from pathlib import Path

from mesosctl.inventory.load import read_bytes

FILE = Path("inventory.yaml")


def cluster_of(text):
    loaded = read_bytes(text.encode(), FILE)
    assert loaded.cluster, loaded.errors
    return loaded.cluster


def roles(text):
    return {host.name: " ".join(sorted(host.roles)) for host in cluster_of(text).hosts}

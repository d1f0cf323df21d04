"""Helpers for the tests of what mesosctl plans for Docker's daemon.json."""

import json
from dataclasses import replace
from pathlib import Path

from mesosctl.facts import make_typical_facts
from mesosctl.facts.docker import DockerFacts
from mesosctl.inventory.load import read_bytes
from mesosctl.model.shared_files import DAEMON_JSON
from mesosctl.tasks.docker import engine


def read_inventory(more):
    text = f"name: c\nhosts: {{h1: {{address: 192.0.2.1, roles: [zookeeper, master, agent]}}}}\n{more}\nsecure: false"
    return read_bytes(text.encode(), Path("inventory.yaml"))


def make_agent(more, **engine_facts):
    """Return the cluster, the host and the facts of an agent with a running engine."""
    cluster = read_inventory(more).cluster
    running = DockerFacts(path="/usr/bin/dockerd", running=True, version="20.10.24", **engine_facts)
    return cluster, cluster.hosts[0], replace(make_typical_facts("debian"), docker_engine=running)


def list_written(cluster, host, facts):
    """Return the content of daemon.json for each resource that would write it."""
    files = [file for item in engine.resources(cluster, host, facts) for file in getattr(item, "files", ())]
    return [json.loads(file.content) for file in files if file.path == DAEMON_JSON]

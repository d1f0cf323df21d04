"""Marathon's persistent state: apps and groups with their versions, instances, deployments, jobs and secrets.

The store is a set of keys and values, which `records.py` lists. `archive.py` turns each change of the state into the
few values that must be written, and reads the state back from them. `writer.py` writes the values in order to a storage
from `coordination.registry`, which is ZooKeeper or a file.
"""

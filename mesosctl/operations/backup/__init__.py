"""Writes and reads backups of a cluster.

A backup is one encrypted file with the inventory, the files that the control machine keeps about the cluster, the
cluster's data from ZooKeeper, and optionally persistent volumes. The main modules are:

- `sealed` encrypts the file, and `contents` defines what is in it.
- `control_machine` collects the control machine's files, and merges them on import.
- `znodes` copies trees of ZooKeeper nodes, and `mirror` reads them consistently while they change.
- `trees` interprets the nodes of Mesos and Marathon.
- `volumes` saves and refills persistent volumes, and `instances` prepares Marathon's state for that.
- `partial` decides what a backup leaves out while a host is down.
- `previous` keeps the previous backup file if it has something that the new one lacks.
- `generations` keeps the newest N backups.
"""

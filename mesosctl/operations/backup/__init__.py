"""Backups of a cluster: one encrypted file with the inventory, what the control machine keeps, and the cluster's data.

`sealed` encrypts the file, `contents` defines its content. `control_machine` collects and merges that machine's files.
`znodes` copies trees of ZooKeeper, which `mirror` reads at one moment, and `trees` knows what those of Mesos and
Marathon mean. `volumes` saves and fills persistent volumes, and `instances` prepares Marathon's state for that.
`partial` decides what a backup leaves out while a host is down, and `previous` keeps a file that has more.
"""

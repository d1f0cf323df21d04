"""The cluster record: what a cluster remembers about itself, so that any control machine can manage it.

The servers keep the record (`mesosctl.model.record`), the masters keep the passwords, and each host has its own
certificate. Only the CA's private key is on no host.

    recall        finds the newest record, and applies it to a cluster
    certificates  merges the passwords and certificates, and issues the missing ones
    members       compares the inventory with the recorded members
    edition       finds out which edition of the defaults the cluster has, and whether it is new
    revision      plans the next revision, and the resources that store it
    cache         keeps the control machine's copy, for commands that ask no server
    folder        keeps the copies of two clusters with the same name apart

`recall` and `certificates` are steps of `mesosctl.inventory.resolve.resolve_cluster`.

A run stores the next revision before it changes anything else. So no host has a certificate or a revocation that the
record lacks, and what an interrupted run has prepared only on its control machine can be forgotten.
"""

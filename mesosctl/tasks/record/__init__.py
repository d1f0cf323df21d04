"""What a cluster remembers, so that any control machine can manage it.

The servers keep the record (`mesosctl.model.record`), the masters keep the passwords, and each host has its own
certificate. Only the key of the authority is on no host.

    recall     inventory + cache + facts -> the cluster with the newest record, users, passwords and certificates
    members    compares the inventory with the recorded members
    edition    which edition of the defaults the cluster has, and whether it is new
    revision   the record as a run leaves it, and the resources that store it
    cache      the control machine's copy, for commands that ask no server
    folder     keeps the copies of two clusters with the same name apart

A run stores the next revision before it changes anything else. So no host has a certificate or a revocation that the
record lacks, and what an interrupted run has prepared only on its control machine can be forgotten.
"""

"""Leader election and detection on ZooKeeper, and the storage of the registry.

`address` parses addresses of masters (`zk://…`, `file://…`, host:port), `session` is a ZooKeeper session for asyncio,
`detection` finds the leader, `election` makes this process a candidate, and `release` ends the session of a dead one.
"""

"""Leader election on ZooKeeper, and durable storage for the master's registry.

- `address` parses the address of a master (`zk://…`, `file://…`, host:port).
- `session` wraps a session of the ZooKeeper client kazoo for asyncio. `multi_read` adds a request that kazoo lacks.
- `election` enters this process as a candidate for leader, and `detection` finds out who leads.
- `release` closes the session of a candidate that has died, so that the next one leads sooner.
- `registry` defines the storage interface and a file implementation. `registry_zookeeper` stores in ZooKeeper.
- `protection` adds ACLs to nodes that were created before the cluster had ZooKeeper credentials.
"""

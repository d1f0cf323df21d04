"""Another version of Mesos, ZooKeeper and Marathon on all hosts, and the way back.

`forward` has the operations `upgrade` and `upgrade --finalize`, `back` has `rollback`, and `canary` tries a version on
a few hosts first. `implicit` is the upgrade that a `bootstrap` makes. `steps` has the steps of all of them, `choice`
the versions to install, and `package_versions` the OS packages.
"""

"""Another version of Mesos, ZooKeeper and Marathon on all hosts, and the way back.

`forward` has the operations `upgrade` and `upgrade --finalize`, `back` has `rollback`, and `canary` tries a version on
a few hosts first. `steps` has their steps, `choice` the versions to install, and `package_versions` the OS packages.
"""

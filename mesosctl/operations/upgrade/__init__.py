"""Upgrades Mesos, ZooKeeper and Marathon on all hosts, and rolls an upgrade back.

During an upgrade, each host keeps the files of its previous version. They stay until the upgrade is rolled back, or is
*finalized*, which deletes them.

- `forward.py` has the operations `upgrade` and `upgrade --finalize`, and `back.py` has `rollback`.
- `down_services.py` decides what a rollback does about services that are already down.
- `voters.py` tells whether ZooKeeper and the masters keep their quorum during the restarts.
- `implicit.py` plans the upgrade that a `bootstrap` makes when it finds another version on the hosts.
- `libraries.py` decides which hosts get the control machine's Python libraries.
- `canary.py` tries the new version on a few hosts first.
- `steps.py` has the steps that all of these run, and `firewall_rules.py` those for the firewall.
- `host_settings.py` plans the changes that wait until the upgrade is finalized.
- `choice.py` interprets `upgrade --to`, and `package_versions.py` finds the versions of the OS packages.
- `features.py` finds out what would stop working after a rollback.
"""

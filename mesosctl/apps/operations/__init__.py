"""The operations that change apps, pods, jobs and secrets through Marathon's API, and the steps of a drain.

Each is a `MarathonOperation` (see base.py) that first plans a change and then applies it. They need only credentials
for Marathon, and no inventory, SSH access or lock on the hosts.
"""

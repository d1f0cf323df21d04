"""Nested and standalone containers, which clients start through the agent's HTTP API.

A nested container runs within another container. A standalone container has no parent and belongs to no executor.
A session is a nested container whose input and output are connected to the client, as for `mesos task exec`.

- `containers` starts, watches and kills them. Begin there.
- `entry` builds the command that moves a new process into a running container.
- `switchboard` relays the input and output of containers that clients can attach to.
- `groups` and `volumes` set up their control groups and volumes.
- `checkpoint` records them on disk, so that the agent finds them again after a restart.
- `docker_sessions` and `docker_session` have the Docker engine run the sessions in Docker containers.
"""

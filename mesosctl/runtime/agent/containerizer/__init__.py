"""The agent's containerizers, which start and destroy the containers that executors run in.

`base` defines the interface. `mesos` runs executors as processes of the host, restricted by the isolators that
`--isolation` names. `docker` runs them in containers of a Docker engine. `mesosctl.runtime.agent.containers` chooses
between the two.
"""

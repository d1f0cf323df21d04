"""Runs tasks in Docker containers, through the engine's API (https://docs.docker.com/reference/api/engine/).

`engine` makes the API calls over the engine's socket. `create` and `parameters` translate a task into the request that
creates its container, and `container` runs that container. Both the agent and the executors of Docker tasks use this
package.
"""

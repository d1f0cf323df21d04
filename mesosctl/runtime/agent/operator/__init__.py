"""The agent's operator API (`POST /api/v1`), through which tools inspect the agent and run nested containers.

`api` decodes each call and dispatches it to a handler. `reads` has the handlers that report state, `nested` has those
that control containers, and `context` defines what handlers receive and return.
"""

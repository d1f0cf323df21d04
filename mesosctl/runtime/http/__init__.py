"""The HTTP server code that the Mesos master, the agent and Marathon share. It is built on aiohttp.

| module | job |
| --- | --- |
| `port`, `server` | Run an application at an address, with or without TLS. |
| `connections` | Limits unauthenticated connections. |
| `routing`, `authentication`, `credentials`, `browsers` | Find the handler for a request, and check who sent it. |
| `logins`, `public`, `audit` | Check passwords, list the routes that need none, and log changes and refusals. |
| `delegation` | Lets the master forward a user's request to an agent without the user's password. |
| `redaction` | Hides secrets from users who may not see them. |
| `request_bodies`, `request_limits`, `protobuf_fields` | Read, limit and decode what clients send. |
| `answers` | Formats responses as Apache Mesos does. |
| `pieces`, `long_messages`, `long_bodies` | Build and send large responses without blocking the event loop. |
| `stream` | Sends records and events to a subscriber. |
| `common_endpoints`, `operator_calls`, `file_endpoints` | The endpoints and calls that masters and agents both have. |
"""

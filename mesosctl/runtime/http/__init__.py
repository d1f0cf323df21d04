"""The HTTP server of masters, agents and Marathon.

| module | job |
| --- | --- |
| `port`, `server` | Run an application at an address, with TLS or without. |
| `connections`, `local_peers` | Limit the connections that have not logged in, and find the user of a local one. |
| `routing`, `authentication`, `credentials`, `browsers` | Find the function for a request, and check who sends it. |
| `logins`, `public`, `audit` | Check passwords, list the routes that need none, and log changes and refusals. |
| `delegation`, `redaction` | Vouch for a login to an agent, and hide secrets from those who may not see them. |
| `request_bodies`, `driver_messages` | Read what clients and the drivers of libmesos send. |
| `answers` | Formats answers as Mesos does. |
| `pieces`, `long_messages`, `long_bodies` | Keep the event loop free while long answers are made. |
| `stream` | Sends records and events to a subscriber. |
| `common_endpoints`, `operator_calls`, `file_endpoints` | What masters and agents answer alike. |
"""

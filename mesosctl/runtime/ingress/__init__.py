"""The ingress controller, which configures HAProxy as the reverse proxy for Marathon's apps and keeps it up to date.

On a cluster's hosts, HAProxy runs in a systemd unit of its own (see `balancing/units.py`).

`feed` follows Marathon's `/v2/ingress`, which lists a "route" for each published port of an app. `planner` decides
which routes can be served, and `certificate_list` chooses their certificates. `configuration` turns that plan into an
HAProxy configuration, and `controller` applies it. Tasks are added and removed through HAProxy's runtime API, and only
other changes need a reload.

Afterwards, `proofs` tests the host names and `reachability` tests the connections to the tasks. `findings` reports the
results to Marathon and to `mesosctl status`. The package `acme` obtains and renews certificates. `metrics` passes on
what HAProxy's `exporter` has counted.
"""

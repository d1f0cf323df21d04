"""The ingress: runs the system's HAProxy, and keeps it in step with Marathon's `/v2/ingress`.

`feed` follows Marathon, `planner` decides what is served, and `certificate_list` with which certificate.
`configuration` writes that in HAProxy's language. The `controller` applies it: tasks come and go through HAProxy's
runtime API, and only other changes need a reload. Then `proofs` and `reachability` try the result, and `findings` tells
Marathon and `status`. `acme` obtains and renews certificates.
"""

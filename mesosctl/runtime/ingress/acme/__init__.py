"""Obtains TLS certificates for the host names of apps from an ACME server, such as Let's Encrypt.

Each ingress host has its own account and orders its own certificates. The hosts therefore share no secret, and none
depends on another to renew. `renewal` decides what to order and when, and `dehydrated` runs the system's ACME client.
`challenges` answers the server's HTTP-01 requests, whichever ingress host they reach.
"""

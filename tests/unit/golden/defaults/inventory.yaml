# All defaults, on one machine with a public address.
name: defaults
masters: [m1=203.0.113.7]
agents: [m1]

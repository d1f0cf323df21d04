"""Names: runs the system's unbound and HAProxy on an agent's host, in step with Marathon's `/v2/names`.

`controller` connects the parts. `feed` follows Marathon, `records` derives the DNS records, `unbound` serves them, and
`vips` runs the balancer. Tasks ask `forwarder`, which passes other names to the host's `name_servers`. `resolv_conf`
writes the files that tasks see as /etc/resolv.conf, `published` tells the agent of them, and `namespaces` keeps them
mounted. The toolkit's script creates the network (`tasks/names/network.sh`), and `network_watch` keeps it working.
"""

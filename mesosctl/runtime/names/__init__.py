"""mesos-names: the service on each agent host that gives Marathon's apps DNS names and virtual IPs (VIPs).

It follows Marathon's `/v2/names`, and drives the system's unbound for DNS and HAProxy for the VIPs.

- `controller` connects the parts. Begin there.
- `feed` polls Marathon, `records` derives the DNS records, `unbound` serves them, and `vips` configures HAProxy.
- Tasks send their DNS queries to `forwarder`. It passes cluster names to unbound, and all others to the host's DNS
  servers (`name_servers`).
- `resolv_conf` writes the files that tasks see as /etc/resolv.conf, `published` tells the agent where they are, and
  `namespaces` keeps them mounted.
- A script of the toolkit (`tasks/names/network.sh`) creates the network, and `network_watch` checks and repairs it.
"""

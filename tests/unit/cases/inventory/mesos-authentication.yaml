name: demo
hosts:
  n1: {address: 192.0.2.1, roles: [zookeeper, master, marathon], zookeeper_id: 1}
  n2: {address: 192.0.2.2, roles: [agent]}
mesos:
  authentication:
    credentials: {agent: env:UNSET, two words: env:SET, marathon: hunter2, quoted: 'hunter2"'}
    agents: agnet
    operators: everything
    acls: mesos-authentication.yaml
  tls: {certificate: "{host}.pem", key: sudo.txt, cart: x}
secure: false

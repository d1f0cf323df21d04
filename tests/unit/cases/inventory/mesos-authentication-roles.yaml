name: demo
hosts:
  n1: {address: 192.0.2.1, roles: [zookeeper, master, marathon], zookeeper_id: 1}
  n2: {address: 192.0.2.2, roles: [agent]}
mesos:
  authentication:
    credentials: {agent: env:SET, agent2: env:SECRET_WITH_AT}
    agents: agnet
  tls: {certificate: "{host}.pem", key: sudo.txt}
secure: false

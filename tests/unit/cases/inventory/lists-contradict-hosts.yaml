name: demo
hosts:
  m: {address: 10.0.0.11, roles: [master, zookeeper], zookeeper_id: 1}
  a: {address: 10.0.0.5, roles: [agent], ssh: {port: 2201}}
  b: {address: 10.0.0.5, roles: [agent], ssh: {port: 2202}}
agents: [admin@m, "m:2222", other=10.0.0.11]
monitors: [10.0.0.5, m=10.0.0.12]
zookeepers: [10.0.0.13]

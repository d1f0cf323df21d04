name: demo
ssh: {user: ops, sudo: false, sudo_password: env:SET}
hosts:
  n1: {address: 192.0.2.1, roles: [master]}
  n2: {address: 192.0.2.2, roles: [agent], ssh: {user: admin}}
  n3: {address: 192.0.2.3, roles: [agent], ssh: {user: root}}

name: demo
hosts:
  m: {roles: [master]}
agents: [a]

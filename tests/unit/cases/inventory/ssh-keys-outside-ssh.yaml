user: admin
password: hunter2
ssh_key: ~/.ssh/id
become: true
hosts:
  m: {roles: [master], ansible_port: 2222}

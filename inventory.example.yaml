# A cluster of five hosts, with passwords and TLS. Put in your addresses, then run:
#
#     mesosctl bootstrap inventory.yaml
#     mesosctl start-cluster
#
# Only `masters` and `agents` are needed. `mesosctl explain inventory` lists every key, and
# `mesosctl validate --effective` shows the value of each.

secure: true   # mesosctl creates the certificate authority and the passwords

# A host is [NAME=][USER@]ADDRESS[:PORT]. Without a name it is named after its address.
masters: [10.0.0.11, 10.0.0.12, 10.0.0.13]
zookeepers: [10.0.0.11, 10.0.0.12, 10.0.0.13]
agents: [10.0.0.21, 10.0.0.22]
ingresses: [10.0.0.11, 10.0.0.12]  # serve apps at ports 80 and 443
monitors: [10.0.0.13]              # Prometheus and Alertmanager
optional_roles: [ingress]          # left out with a note on RHEL 8, Clusterd and Apache Mesos

ssh:
  user: root   # another user needs sudo
  # key: ~/.ssh/id_ed25519
  # jump: ops@bastion.example.com

# Secrets are references: env:NAME, or file:PATH.
# proxy:
#   http: http://proxy.example.com:8080/
#   https: http://proxy.example.com:8080/
#   username: alice
#   password: env:PROXY_PASSWORD
#   no_proxy: .corp.example.com,10.0.0.0/8

# selinux: enforcing   # by default permissive, unless it is disabled

# ingress:
#   domains: ["*.apps.example.com"]

# docker:
#   mirrors: [https://mirror.example.com]

# host_settings:
#   10.0.0.22:
#     zone: fra-2
#     disks: [{path: /mnt/db, type: mount}]

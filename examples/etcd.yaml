# Three members of etcd, each an app with its own volume and its own VIP. Each depends on the one before, so a change
# replaces one at a time. Clients connect to etcdall.marathon.l4lb.thisdcos.directory:2379.
# A member that you add later starts empty behind that name, so `app apply` asks for `--accept split-data`.
- id: /etcd/e1
  <<: &member
    cpus: 0.1
    mem: 256
    user: "2379:2379"
    args: [etcd]
    networks: [{mode: container/bridge}]
    # Not /health: a VIP only leads to healthy tasks, and etcd is only healthy once it reaches its peers.
    healthChecks: [{protocol: MESOS_TCP, portIndex: 1, delaySeconds: 5, intervalSeconds: 3, gracePeriodSeconds: 300}]
    labels: {HAPROXY_0_ENABLED: "false", HAPROXY_1_ENABLED: "false"}
  env:
    <<: &settings
      ETCD_DATA_DIR: /data/etcd
      ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
      ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
      ETCD_ADVERTISE_CLIENT_URLS: http://etcdall.marathon.l4lb.thisdcos.directory:2379
      ETCD_INITIAL_CLUSTER: "e1=http://etcde1.marathon.l4lb.thisdcos.directory:2380,\
        e2=http://etcde2.marathon.l4lb.thisdcos.directory:2380,\
        e3=http://etcde3.marathon.l4lb.thisdcos.directory:2380"
    ETCD_NAME: e1
    ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcde1.marathon.l4lb.thisdcos.directory:2380
  container:
    <<: &container
      type: DOCKER
      docker: {image: "registry.example.com/etcd:3"}
      volumes: [{containerPath: /data, persistent: {size: 512}}]
    portMappings:
      - &clients {containerPort: 2379, name: client, labels: {VIP_0: "/etcd/all:2379"}}
      - {containerPort: 2380, name: peer, labels: {VIP_0: "/etcd/e1:2380"}}

- id: /etcd/e2
  <<: *member
  dependencies: [/etcd/e1]
  env:
    <<: *settings
    ETCD_NAME: e2
    ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcde2.marathon.l4lb.thisdcos.directory:2380
  container:
    <<: *container
    portMappings:
      - *clients
      - {containerPort: 2380, name: peer, labels: {VIP_0: "/etcd/e2:2380"}}

- id: /etcd/e3
  <<: *member
  dependencies: [/etcd/e2]
  env:
    <<: *settings
    ETCD_NAME: e3
    ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcde3.marathon.l4lb.thisdcos.directory:2380
  container:
    <<: *container
    portMappings:
      - *clients
      - {containerPort: 2380, name: peer, labels: {VIP_0: "/etcd/e3:2380"}}

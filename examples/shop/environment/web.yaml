id: /${var.ENV}/web
dependencies: ["/${var.ENV}/db"]
instances: ${var.INSTANCES}
cpus: 0.1
mem: 128
secrets:
  password:
    source: ${var.ENV}/db-password
env:
  GREETING: Welcome to the shop in ${var.ENV}
  PGHOST: ${var.ENV}db.marathon.l4lb.thisdcos.directory
  PGUSER: shop
  PGPASSWORD: {secret: password}
networks: [{mode: container/bridge}]
container:
  type: DOCKER
  docker: {image: "${var.IMAGE}"}
  portMappings: [{containerPort: 8000}]
healthChecks:
  - {protocol: MESOS_HTTP, path: /, delaySeconds: 0, intervalSeconds: 2, gracePeriodSeconds: 30}
taskKillGracePeriodSeconds: 15
labels:
  HAPROXY_GROUP: external
  HAPROXY_0_VHOST: ${var.ENV}.shop.example.com
  HAPROXY_0_REDIRECT_TO_HTTPS: "true"

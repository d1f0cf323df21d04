id: /${var.ENV}/db
cpus: 0.25
mem: 256
secrets:
  password:
    source: ${var.ENV}/db-password
env:
  POSTGRES_USER: shop
  POSTGRES_PASSWORD: {secret: password}
networks: [{mode: container/bridge}]
container:
  type: DOCKER
  docker: {image: "postgres:15"}
  portMappings:
    - {containerPort: 5432, labels: {VIP_0: "/${var.ENV}/db:5432"}}
  volumes:
    - {containerPath: /var/lib/postgresql/data, persistent: {size: 1024}}
healthChecks:
  - protocol: COMMAND
    command: {value: pg_isready --host 127.0.0.1 --username shop}
    delaySeconds: 0
    intervalSeconds: 2
    gracePeriodSeconds: 300
taskKillGracePeriodSeconds: 60
labels:
  HAPROXY_0_ENABLED: "false"

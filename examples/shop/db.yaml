id: /shop/db
cpus: 0.25
mem: 256
secrets:
  password: {source: shop/db-password}
env:
  POSTGRES_USER: shop
  POSTGRES_PASSWORD: {secret: password}
  SCHEMA: CREATE TABLE orders (item text PRIMARY KEY)
# The image runs the files in this directory when it creates the database.
cmd: echo "$SCHEMA" >/docker-entrypoint-initdb.d/shop.sql && exec docker-entrypoint.sh postgres
networks: [{mode: container/bridge}]
container:
  type: DOCKER
  docker: {image: "postgres:15"}
  portMappings:
    # Other tasks connect to shopdb.marathon.l4lb.thisdcos.directory:5432.
    - {containerPort: 5432, labels: {VIP_0: "/shop/db:5432"}}
  volumes:
    - {containerPath: /var/lib/postgresql/data, persistent: {size: 1024}}
healthChecks:
  - protocol: COMMAND
    command: {value: pg_isready --host 127.0.0.1 --username shop}
    delaySeconds: 0
    intervalSeconds: 2
    gracePeriodSeconds: 300  # recovery after a crash can take minutes
taskKillGracePeriodSeconds: 60
labels:
  HAPROXY_0_ENABLED: "false"  # keeps the database off the ingress

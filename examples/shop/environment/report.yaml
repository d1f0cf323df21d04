id: ${var.ENV}.report
description: Counts the orders every night.
run:
  cmd: psql --command 'SELECT count(*) FROM orders'
  cpus: 0.1
  mem: 64
  timeoutSeconds: 600
  docker: {image: "postgres:15"}
  networks: [{mode: container/bridge}]
  secrets:
    password:
      source: ${var.ENV}/db-password
  env:
    PGHOST: ${var.ENV}db.marathon.l4lb.thisdcos.directory
    PGUSER: shop
    PGPASSWORD: {secret: password}
schedules:
  - {id: nightly, cron: "0 3 * * *", concurrencyPolicy: FORBID}

id: shop.dump
description: Dumps the shop's database every night.
run:
  # A dump gets its final name only when it is complete.
  cmd: >-
    umask 077 && file=/dumps/shop-$(date +%F-%H%M).sql &&
    pg_dump --file "$file.part" && mv "$file.part" "$file" && ls "$file"
  cpus: 0.1
  mem: 128
  timeoutSeconds: 3600  # a stuck dump must not block the next night's
  docker: {image: "postgres:15"}
  secrets:
    password: {source: shop/db-password}
  env:
    PGHOST: shopdb.marathon.l4lb.thisdcos.directory
    PGUSER: shop
    PGPASSWORD: {secret: password}
    PGCONNECT_TIMEOUT: "10"
  volumes:
    - {containerPath: /dumps, hostPath: /var/backups/shop, mode: RW}
schedules:
  - {id: nightly, cron: "30 2 * * *", timezone: Europe/Berlin, concurrencyPolicy: FORBID}

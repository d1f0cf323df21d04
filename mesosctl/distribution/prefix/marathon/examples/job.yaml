# A job runs to its end, on a schedule or on request.
#   mesosctl job apply job.yaml
#   mesosctl job run demo.report          # runs it now, and shows its output
id: demo.report  # the ids of jobs have dots; this job is in the group /demo

# Unlike in an app, the command and its settings are below `run`.
run:
  cmd: echo "$TITLE for $(date +%F)"
  cpus: 0.1  # required
  mem: 32  # required, in MB
  env:
    TITLE: Report
    # PASSWORD: {secret: password}
  # secrets: {password: {source: demo/password}}
  # docker: {image: "registry.example.com/report:1.0"}

  # If the command fails, try again. After ten minutes in all, stop the run.
  restart: {policy: ON_FAILURE}
  timeoutSeconds: 600

schedules:
  - id: nightly
    cron: "30 2 * * *"  # minute, hour, day of the month, month, weekday
    timezone: UTC
    concurrencyPolicy: FORBID  # skip a run while the previous one is active

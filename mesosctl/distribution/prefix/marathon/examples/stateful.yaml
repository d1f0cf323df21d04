# A web app with a password and a persistent volume.
#   mesosctl secret set demo/password     # first; it asks for the value
#   mesosctl app apply stateful.yaml
#   mesosctl app show /demo/notes         # prints its address
id: /demo/notes

# It notes each start in the volume, and serves that directory.
# $PORT0 is a free port that Marathon chooses. Listen there, on 0.0.0.0.
cmd: |
  echo "started with a password of ${#PASSWORD} characters" >> data/starts.txt
  exec python3 -m http.server --directory data $PORT0
cpus: 0.1
mem: 64  # in MB

# `secrets` gives a stored secret a short name, and `env` uses that name.
# Only apps and jobs in /demo may use a secret whose name begins with demo/.
secrets:
  password: {source: demo/password}
env:
  PASSWORD: {secret: password}

container:
  volumes:
    # The directory `data` survives restarts and updates, and ties the app to
    # one host. With an image, write an absolute path such as /var/lib/notes.
    - containerPath: data
      persistent: {size: 64}  # in MB

# The grace period is the time to start. Give a database more, such as 600.
healthChecks:
  - {path: /starts.txt, intervalSeconds: 2, gracePeriodSeconds: 30}

# On a cluster with an ingress, these labels publish the app by HTTPS:
# labels: {HAPROXY_GROUP: external, HAPROXY_0_VHOST: notes.apps.example.com}

ARG BASE=debian:12-slim
FROM $BASE
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends python3 python3-psycopg2 \
 && apt-get clean && rm -rf /var/lib/apt/lists/*
COPY server.py migrate.py /srv/
USER nobody
EXPOSE 8000
STOPSIGNAL SIGTERM
CMD ["python3", "/srv/server.py"]

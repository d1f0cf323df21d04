# Debian's Redis and dash on nothing, in place of the image redis, which tests cannot pull.
ARG BASE
FROM $BASE AS made
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends redis-server
RUN set -e; \
	programs="/usr/bin/redis-server /bin/sh"; \
	mkdir /image; \
	libraries=$(ldd $programs | sed -n 's/^[^/]*\(\/[^ ]*\) (0x.*/\1/p' | sort -u); \
	cp --dereference --parents $programs $libraries /etc/passwd /etc/group /image
FROM scratch
COPY --from=made /image /
ENV PATH=/usr/bin:/bin

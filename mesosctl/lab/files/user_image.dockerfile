# A lab host from a user's image, whatever that was made to run.
FROM IMAGE_ID
USER 0
WORKDIR /
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
COPY init.sh /usr/local/sbin/lab-init
COPY cuts.sh /usr/local/sbin/lab-cuts
COPY . /lab-build
RUN ["/bin/sh", "-ec", "cd /lab-build; sh install.sh; sh setup.sh; cd /; rm -r /lab-build"]
# Docker 29 keeps its images there, and cannot on top of the host's own overlay file system.
VOLUME /var/lib/containerd
HEALTHCHECK NONE
ENTRYPOINT []
CMD ["/usr/local/sbin/lab-init"]

# The static binary that "make build" made, and nothing else.
FROM scratch
COPY midge /midge
# /data and /tmp, which every user may write to, the link /nats-server, the name by
# which Helm's preStop and scripts call it, and the configuration files of the official
# images, both with imageDefaults of cmd/midge/image.go. Only an archive keeps these modes:
#   mkdir -p data tmp etc/nats; chmod 1777 data tmp; ln -s midge nats-server
#   tar --owner=65534 --group=65534 -b1 -cf root.tar data tmp nats-server
#   tar --owner=0 --group=0 -b1 -rf root.tar nats-server.conf etc
ADD deploy/image/root.tar /
ENV PATH=/
# No home, whichever user runs it: without a store_dir, streams go to /tmp/nats, where volumes for nats-server are mounted.
ENV HOME=/
# The server reads the one of these that is mounted. Without one, and without
# arguments, it runs as with -m 8222.
ENV MIDGE_IMAGE_CONFIGS=/nats-server.conf:/etc/nats/nats-server.conf
USER 65534:65534
# midge dev also uses 8220 for its control API, and 4223 and up for further servers.
EXPOSE 4222 6222 8222
# While it copies the streams of a nats-server, which may take long, it is starting.
HEALTHCHECK --interval=10s --timeout=10s --start-period=15m CMD ["/midge", "healthcheck"]
ENTRYPOINT ["/midge"]

# syntax=docker/dockerfile:1
# Banyan in an image that holds nothing else: two static programs and the public CAs, no shell, no root.
#
#   docker build -t banyan .
#   docker compose up        # three nodes, compose.yaml

FROM rust:1.95-alpine AS build
# For the C and assembler parts of the allocator, of TLS and of QuickJS. On Alpine programs are linked with musl, statically.
RUN apk add --no-cache build-base ca-certificates
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/src/target \
    cargo build --release --locked -p banyan-node -p banyan-cli \
    && install -d -m 0755 /out/root/usr/local/bin /out/root/var/lib /out/data \
    && install -D -m 0644 /etc/ssl/certs/ca-certificates.crt /out/root/etc/ssl/certs/ca-certificates.crt \
    && cp target/release/banyan target/release/banyanctl /out/root/usr/local/bin/

FROM scratch
# With /var/lib: the next step would create it with mode 0700, and no other user could reach the volume.
COPY --from=build /out/root/ /
# A volume that is mounted here first takes over owner and mode of this directory.
COPY --from=build --chown=65532:65532 --chmod=0700 /out/data /var/lib/banyan
# A directory of the host must belong to this user: chown -R 65532:65532 DIR.
USER 65532:65532
ENV PATH=/usr/local/bin \
    BANYAN_DATA_DIR=/var/lib/banyan
VOLUME /var/lib/banyan
# MQTT, HTTP and WebSocket, other nodes. Listeners are on loopback until settings say otherwise.
EXPOSE 1883 8080 7400
# Ready means that the node is in touch with a quorum; a node that is not is kept running, for it can do nothing better.
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s --retries=3 \
    CMD ["banyanctl", "--endpoint", "http://127.0.0.1:8080", "status"]
# SIGTERM stops a node in order: clients are told, the leadership is handed over. It takes up to 10 s, after `drain_on_stop_s`.
STOPSIGNAL SIGTERM
ENTRYPOINT ["banyan"]

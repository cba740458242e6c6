# syntax=docker/dockerfile:1
# An image with the two programs, their system libraries and the public CAs. It has no shell, and does not run as root.
#
#   docker build -t banyan .
#   docker compose up        # three nodes, compose.yaml

# ops/release replaces this stage with programs that are already built: see ops/packaging/image.sh.
# Debian 12, like the build that the tests and the packages use.
FROM rust:1.100-bookworm AS build
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/src/target \
    cargo build --profile dist --locked -p banyan-node -p banyan-cli \
    && install -d -m 0755 /out/root/usr/local/bin /out/root/var/lib /out/data \
    && install -d -m 0700 /out/data/banyan \
    && install -d -m 1777 /out/root/tmp \
    && install -D -m 0644 /etc/ssl/certs/ca-certificates.crt /out/root/etc/ssl/certs/ca-certificates.crt \
    && cp target/dist/banyan target/dist/banyanctl /out/root/usr/local/bin/ \
    && ldd target/dist/banyan target/dist/banyanctl | grep -o '/lib[^ ]*' | sort -u \
        | xargs cp --dereference --parents --target-directory /out/root

FROM scratch
COPY --from=build /out/root/ /
# A volume that is first mounted at /var/lib/banyan takes over its owner and mode.
COPY --from=build --chown=65532:65532 /out/data/ /var/lib/
# A directory of the host must belong to this user: chown -R 65532:65532 DIR.
USER 65532:65532
ENV PATH=/usr/local/bin \
    BANYAN_DATA_DIR=/var/lib/banyan
VOLUME /var/lib/banyan
# MQTT, HTTP and WebSocket, other nodes. Listeners are on loopback until settings say otherwise.
EXPOSE 1883 8080 7400
# Healthy means that the node reaches a quorum. Unless it serves http://127.0.0.1:8080, set BANYAN_ENDPOINT, and for a
# private CA also BANYAN_CA.
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s --retries=3 \
    CMD ["banyanctl", "status"]
# The node disconnects its clients and transfers the leadership. That takes up to 10 s, after `drain_on_stop_s`.
STOPSIGNAL SIGTERM
ENTRYPOINT ["banyan"]

# The quired image: `make image`, or `docker build -f deploy/Dockerfile -t quire .` in the repository root.
# Needs BuildKit (Docker 23, or DOCKER_BUILDKIT=1).

# `make packages` sets this to `prebuilt`, to package an existing binary instead of compiling one.
ARG SOURCE=build

FROM rust:1.100-bookworm AS build
RUN apt-get update \
    && apt-get install -y --no-install-recommends libclang-dev python3 \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY . .
# The commit that buildInfo reports.
ARG QUIRE_REVISION=
RUN --mount=type=cache,target=/cache --mount=type=cache,target=/usr/local/cargo/registry \
    make build QUIRE_CACHE=/cache \
    && deploy/rootfs /cache/target/release/quired /image

FROM scratch AS prebuilt
COPY image /image

FROM ${SOURCE} AS files

# Only the server: no shell and no package manager.
FROM scratch
COPY --from=files /image/root/ /
COPY --from=files --chown=10001:10001 /image/data/ /data/
USER 10001:10001
VOLUME /data/db
EXPOSE 27017
STOPSIGNAL SIGTERM
# Command-line flags override these. The HTTP port (console, health checks, metrics) is reachable only from inside the
# container, unless QUIRE_NET_HTTP_BIND_IP is set.
ENV QUIRE_NET_BIND_IP=* \
    QUIRE_NET_UNIX_DOMAIN_SOCKET_ENABLED=false \
    QUIRE_NET_HTTP_PORT=9216 \
    QUIRE_STORAGE_INIT_SCRIPTS=/docker-entrypoint-initdb.d
# Checks liveness, not readiness, so that an orchestrator does not replace a member during its initial sync.
# The start period allows for replaying the log.
HEALTHCHECK --interval=5s --timeout=3s --start-period=120s --retries=3 \
    CMD ["/usr/bin/quired", "--checkHealth"]
ENTRYPOINT ["/usr/bin/quired"]

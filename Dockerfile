# The server's image: one static binary, with no shell or base image.
#
#     docker build --tag raftwerk .
#
# `cargo xtask image` compiles on the host instead. It runs only the last stage, and supplies the
# files that this stage copies from `build`.

FROM rust:1.100-bookworm AS build
RUN apt-get update && apt-get install --yes --no-install-recommends musl-tools rsync
RUN rustup target add wasm32-unknown-unknown "$(uname -m)-unknown-linux-musl"
WORKDIR /source
COPY . .
# The caches outlive the build, so Cargo recompiles only what has changed. It detects changes by
# modification time, which another checkout would defeat. rsync therefore compares the contents with
# those of the previous build, and gives only the changed files a new time.
ARG TARGETARCH
RUN --mount=type=cache,id=raftwerk-registry,target=/usr/local/cargo/registry,sharing=locked \
    --mount=type=cache,id=raftwerk-build-$TARGETARCH,target=/build,sharing=locked \
    rsync --recursive --links --perms --checksum --delete --exclude=/target --exclude=/dist /source/ /build \
    && cd /build \
    && cargo xtask image --program \
    && install --mode=755 "target/$(uname -m)-unknown-linux-musl/release/raftwerk" /raftwerk \
    && mkdir /empty

FROM scratch
COPY --from=build /raftwerk /raftwerk
# A new named volume inherits the owner of its mount point.
COPY --from=build --chown=65532:65532 /empty /data
COPY --from=build --chown=65532:65532 /empty /backups
COPY --from=build --chown=65532:65532 /empty /tls
USER 65532:65532
VOLUME /data
# The image has no /tmp, and `restore -` needs a temporary file.
ENV TMPDIR=/data
EXPOSE 7878
# `--pid 1` takes the port, the scheme and the CA from the node's own settings.
HEALTHCHECK --interval=5s --timeout=12s --start-period=10s \
    CMD ["/raftwerk", "health", "--pid", "1", "--timeout", "8"]
ENTRYPOINT ["/raftwerk"]
CMD ["help"]

# The server's image: one static binary, with no shell or base image.
#
#     docker build --tag raftwerk .
#
# `cargo xtask image` compiles on the host instead. It runs only the last stage, and supplies the
# files that this stage copies from `build`.

FROM rust:1-bookworm AS build
RUN apt-get update && apt-get install --yes --no-install-recommends musl-tools
WORKDIR /source
COPY . .
RUN cargo xtask image --program \
    && install --mode=755 target/*-unknown-linux-musl/release/raftwerk /raftwerk \
    && mkdir /empty \
    && rm -r target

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

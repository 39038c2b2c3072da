# A node of Raftwerk: one static program, nothing else in it. Built by `cargo xtask image`, which
# puts the program and an empty folder beside this file's copy.
FROM scratch
COPY raftwerk /raftwerk
# Nobody special, and the folder is theirs; a named volume that is mounted there inherits that.
COPY --chown=65532:65532 data /data
USER 65532:65532
VOLUME /data
# There is no other folder to write to, and `restore -` needs a temporary file.
ENV TMPDIR=/data
EXPOSE 7878
# The loop of the node answers, and it has not stopped for good.
HEALTHCHECK --interval=5s --timeout=12s --start-period=10s \
    CMD ["/raftwerk", "health", "--timeout", "8"]
ENTRYPOINT ["/raftwerk"]
CMD ["help"]

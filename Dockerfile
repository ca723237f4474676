# One image for the nodes and the client. Once the two base images are pulled, the build needs no network access.
# It does not require BuildKit. The base images have their full names, because Podman does not assume Docker Hub.
FROM docker.io/library/rust:1.100-slim-trixie AS build
WORKDIR /raft-lab
# .dockerignore selects the files.
COPY . .
# client/exam/Dockerfile copies the client into a Python image, and those of older versions have Debian 12. So leave two
# optional functions of glibc 2.39 unresolved. The standard library refers to them, but only for an unstable feature.
ENV RUSTFLAGS="-C link-arg=-Wl,--wrap=pidfd_spawnp,--wrap=pidfd_getpid"
# The node and the library are optimized. The crate of the `client` binary is not, which halves the build time.
# Level 0 turns on debug assertions and overflow checks, unless debug assertions are turned off explicitly.
RUN cargo build --release --locked --offline --bin node \
 && cargo rustc --release --locked --offline --bin client -- -C opt-level=0 -C debug-assertions=off

FROM docker.io/library/debian:trixie-slim
# A new named volume inherits the owner of its directory: /data for the data, and /output for the log output.
# /runs is for `client cluster`. Everyone may read /output, because commands that write files run with `-u`.
RUN useradd --uid 10001 --no-create-home --home-dir /data --shell /usr/sbin/nologin raft \
 && install -d -o raft -g raft -m 750 /data /runs \
 && install -d -o raft -g raft -m 755 /output
COPY --from=build /raft-lab/target/release/node /raft-lab/target/release/client /usr/local/bin/
USER raft
# RAFT_LAB_IMAGE makes the client suggest Docker commands in its messages, and a node with a host name listen on 0.0.0.0.
# LISTEN cannot do that, because it would also override the port in PEERS.
ENV DATA_DIR=/data RAFT_LAB_IMAGE=1
EXPOSE 1234
# Check that this node responds. The request involves no other node and is not logged. If `--peers` gives the
# node an IP address, it answers at 127.0.0.1 only with `--listen 0.0.0.0:1234`.
HEALTHCHECK --interval=5s --timeout=3s --start-period=5s --retries=3 \
  CMD ["client", "--cluster", "127.0.0.1:1234", "--timeout", "2", "status"]
CMD ["node"]

# Runs three or five nodes, a demo client, a container for your commands, and a web server. See README.md for usage.
#
# The settings below can be set in the file .env, or for one run. In bash and zsh: PRE_VOTE=on docker compose up

x-node: &node
  image: raft-lab
  # node_1 builds the image for all services. It is not published to any registry.
  pull_policy: never
  # Without an init process, the node would be PID 1 and ignore SIGTERM, so stopping it would take 10 s.
  init: true
  # Docker forwards lookups of a stopped node's name to the upstream DNS server. Make them fail quickly.
  dns_opt: ["timeout:1", "attempts:1"]
  # For `docker compose logs`. By default, some engines keep all output, and others only a few MB.
  # Per node, a week of heartbeats takes 60 MB, and 50,000 short strings take up to 45 MB.
  logging: { driver: json-file, options: { max-size: "50m", max-file: "4" } }

# The log output, for the nodes and for `lab`.
x-output: &output
  # Force colours: a person reads the output, although a container's output is not a terminal.
  COLOR: ${COLOR:-always}
  NO_COLOR: ${NO_COLOR:-}
  # The nodes also keep their output in the volume `output`. See "Runs" in client/docs/log.md.
  RUNS_DIR: /output

x-settings: &settings
  <<: *output
  # The screen is for reading. The output that the nodes keep has the marks that `client verify` needs.
  MARKS: ${MARKS:-off}
  CLUSTER_SIZE: ${CLUSTER_SIZE:-3}
  ELECTION_TIMEOUT_MS: ${ELECTION_TIMEOUT_MS:-6000-10000}
  HEARTBEAT_INTERVAL_MS: ${HEARTBEAT_INTERVAL_MS:-2000}
  PRE_VOTE: ${PRE_VOTE:-off}
  SNAPSHOT_LOG_BYTES: ${SNAPSHOT_LOG_BYTES:-4194304}
  # Let students inject faults with client fault, partition and split-vote.
  FAULTS: ${FAULTS:-on}

x-client: &client
  <<: *node
  entrypoint: ["client"]
  healthcheck: { disable: true }

# The web servers need their own health check, because `up --wait` treats a service without one as failed.
x-web: &web
  <<: *client
  # Makes `up web` start lab as well.
  depends_on: ["lab"]
  healthcheck: { test: ["CMD", "bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/8080"] }

services:
  node_1:
    <<: *node
    build: .
    container_name: node_1
    hostname: node_1
    environment: { <<: *settings, NODE_ID: 1 }
    volumes: ["${VOLUME_PREFIX:-}node_1:/data", "output:/output"]

  node_2:
    <<: *node
    container_name: node_2
    hostname: node_2
    environment: { <<: *settings, NODE_ID: 2 }
    volumes: ["${VOLUME_PREFIX:-}node_2:/data", "output:/output"]

  node_3:
    <<: *node
    container_name: node_3
    hostname: node_3
    environment: { <<: *settings, NODE_ID: 3 }
    volumes: ["${VOLUME_PREFIX:-}node_3:/data", "output:/output"]

  node_4:
    <<: *node
    profiles: ["five"]
    container_name: node_4
    hostname: node_4
    environment: { <<: *settings, NODE_ID: 4 }
    volumes: ["${VOLUME_PREFIX:-}node_4:/data", "output:/output"]

  node_5:
    <<: *node
    profiles: ["five"]
    container_name: node_5
    hostname: node_5
    environment: { <<: *settings, NODE_ID: 5 }
    volumes: ["${VOLUME_PREFIX:-}node_5:/data", "output:/output"]

  # No depends_on, because `run --rm client` would then restart deliberately stopped nodes. No CLUSTER_SIZE, because
  # the client gets the size from the nodes.
  client:
    <<: *client
    container_name: client
    environment: { HTTP_PORTS: "${HTTP_PORTS:-12341-12343}", RUNS_DIR: /output }
    volumes: ["output:/output"]
    command: ["demo", "--at-start"]

  # The target of `docker exec lab client …`, which avoids the seconds that `run --rm client` takes to start. Some
  # versions of Compose also copy the output of `run` into the terminal of `up`. The container publishes no ports, so it
  # runs even if the ports of `web` are taken.
  #
  # Since Compose 2.39, `up` stops showing the output of a manually restarted container, so `watch --restarted` relays
  # that output. Compose 1 shows it itself, so the command skips `watch` if COMPOSE_PROJECT_NAME is unset, as it is in
  # Compose 1. The container keeps running if `watch` exits. Only `watch` gets MARKS, because commands of `docker exec`
  # would inherit it.
  #
  # `keep-run-open` makes the run continue while all nodes are stopped.
  lab:
    <<: *node
    container_name: lab
    hostname: lab
    environment: { <<: *output, HTTP_PORTS: "${HTTP_PORTS:-12341-12343}" }
    # Makes a changed setting replace lab together with the nodes, so that it keeps no relayed lines of an earlier run.
    labels: *settings
    volumes: ["output:/output"]
    command:
      - sh
      - -c
      - |
        client keep-run-open &
        test -z "${COMPOSE_PROJECT_NAME:-}" || CLUSTER_SIZE="${CLUSTER_SIZE:-3}" MARKS="${MARKS:-off}" client watch --restarted
        exec sleep infinity
    healthcheck: { test: ["CMD", "true"] }

  # Reachable only from this machine. Docker fails if a host port is taken, so the defaults are uncommon ports
  # rather than 8080.
  web:
    <<: *web
    container_name: web
    environment: { CLUSTER_SIZE: "${CLUSTER_SIZE:-3}" }
    command: ["web", "--bind", "0.0.0.0", "--host", "web", "--published", "${HTTP_PORTS:-12341-12343}"]
    ports: ["127.0.0.1:${HTTP_PORTS:-12341-12343}:8080-8082"]

  # A second web server, for the ports of nodes 4 and 5.
  web_five:
    <<: *web
    profiles: ["five"]
    container_name: web_five
    environment: { CLUSTER_SIZE: "${CLUSTER_SIZE:-3}" }
    command: ["web", "--bind", "0.0.0.0", "--host", "web_five", "--published", "4=${HTTP_PORTS_FIVE:-12344-12345}"]
    ports: ["127.0.0.1:${HTTP_PORTS_FIVE:-12344-12345}:8083-8084"]

  # For `docker compose run --rm tools client reset /nodes`, and for `client export /nodes`. See client/docs/data.md.
  # Its profile keeps `up` from starting it.
  tools:
    <<: *node
    profiles: ["tools"]
    command: ["client", "reset", "--help"]
    healthcheck: { disable: true }
    # Its output can be all of the data.
    logging: { driver: none }
    # The image has no directory /nodes, so that `client reset /nodes` fails in any other container. A new volume gets
    # its owner when its node's container is created.
    volumes:
      - "${VOLUME_PREFIX:-}node_1:/nodes/node_1"
      - "${VOLUME_PREFIX:-}node_2:/nodes/node_2"
      - "${VOLUME_PREFIX:-}node_3:/nodes/node_3"
      - "${VOLUME_PREFIX:-}node_4:/nodes/node_4"
      - "${VOLUME_PREFIX:-}node_5:/nodes/node_5"

volumes:
  node_1:
  node_2:
  node_3:
  node_4:
  node_5:
  # With VOLUME_PREFIX=five_, five nodes have their own data, because a cluster cannot change its size.
  five_node_1:
  five_node_2:
  five_node_3:
  five_node_4:
  five_node_5:
  output:

# Three nodes, or five; a demo client; a container for your commands; a web server. README.md has the commands.
#
# A setting below can be given for one run. In bash and zsh: PRE_VOTE=off docker compose up

x-node: &node
  image: raft-lab
  # node_1 builds the image, once for all services. No registry has it.
  pull_policy: never
  # Without an init the node is process number 1, which ignores SIGTERM: a stop would take 10 s.
  init: true
  # The name of a stopped node is gone: do not wait long for a server that does not know it either.
  dns_opt: ["timeout:1", "attempts:1"]

x-settings: &settings
  CLUSTER_SIZE: ${CLUSTER_SIZE:-3}
  ELECTION_TIMEOUT_MS: ${ELECTION_TIMEOUT_MS:-6000-10000}
  HEARTBEAT_INTERVAL_MS: ${HEARTBEAT_INTERVAL_MS:-2000}
  PRE_VOTE: ${PRE_VOTE:-on}
  SNAPSHOT_LOG_BYTES: ${SNAPSHOT_LOG_BYTES:-4194304}
  # Students may break the nodes on purpose: client fault, partition, split-vote.
  FAULTS: ${FAULTS:-on}
  # Nothing here is a terminal, yet a person reads it.
  COLOR: ${COLOR:-always}
  NO_COLOR: ${NO_COLOR:-}

x-client: &client
  <<: *node
  entrypoint: ["client"]
  healthcheck: { disable: true }

# `up --wait` takes a service without a check for a failure.
x-web: &web
  <<: *client
  # So `up node_1 node_2 node_3 web` starts it, too.
  depends_on: ["lab"]
  healthcheck: { test: ["CMD", "bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/8080"] }

services:
  node_1:
    <<: *node
    build: .
    container_name: node_1
    hostname: node_1
    environment: { <<: *settings, NODE_ID: 1 }
    volumes: ["node_1:/data"]

  node_2:
    <<: *node
    container_name: node_2
    hostname: node_2
    environment: { <<: *settings, NODE_ID: 2 }
    volumes: ["node_2:/data"]

  node_3:
    <<: *node
    container_name: node_3
    hostname: node_3
    environment: { <<: *settings, NODE_ID: 3 }
    volumes: ["node_3:/data"]

  node_4:
    <<: *node
    profiles: ["five"]
    container_name: node_4
    hostname: node_4
    environment: { <<: *settings, NODE_ID: 4 }
    volumes: ["node_4:/data"]

  node_5:
    <<: *node
    profiles: ["five"]
    container_name: node_5
    hostname: node_5
    environment: { <<: *settings, NODE_ID: 5 }
    volumes: ["node_5:/data"]

  # No depends_on: `run --rm client` would start a node again that was stopped on purpose. No CLUSTER_SIZE: the client
  # asks the nodes.
  client:
    <<: *client
    container_name: client
    environment: { HTTP_PORTS: "${HTTP_PORTS:-12341-12343}" }
    command: ["demo", "--at-start"]

  # For `docker exec lab client …`. It has no ports, so it also runs if those of `web` are taken.
  #
  # Since 2.39, `up` shows nothing more of a container that was stopped and started by hand, so `watch --restarted` repeats
  # the lines of such nodes. Compose 1 shows them itself; it sets no COMPOSE_PROJECT_NAME. If `watch` ends, lab keeps running.
  lab:
    <<: *node
    container_name: lab
    hostname: lab
    environment: { COLOR: "${COLOR:-always}", NO_COLOR: "${NO_COLOR:-}", HTTP_PORTS: "${HTTP_PORTS:-12341-12343}" }
    command:
      - sh
      - -c
      - test -z "${COMPOSE_PROJECT_NAME:-}" || CLUSTER_SIZE="${CLUSTER_SIZE:-3}" client watch --restarted; exec sleep infinity
    healthcheck: { test: ["CMD", "true"] }

  # Reachable from this machine only. Docker takes just these ports or fails, so they are some that hardly any program
  # has (8080 is the one that everybody has).
  web:
    <<: *web
    container_name: web
    environment: { CLUSTER_SIZE: "${CLUSTER_SIZE:-3}" }
    command: ["web", "--bind", "0.0.0.0", "--host", "web", "--published", "${HTTP_PORTS:-12341-12343}"]
    ports: ["127.0.0.1:${HTTP_PORTS:-12341-12343}:8080-8082"]

  # The same once more, for the ports that only five nodes have.
  web_five:
    <<: *web
    profiles: ["five"]
    container_name: web_five
    environment: { CLUSTER_SIZE: "${CLUSTER_SIZE:-3}" }
    command: ["web", "--bind", "0.0.0.0", "--host", "web_five", "--published", "4=${HTTP_PORTS_FIVE:-12344-12345}"]
    ports: ["127.0.0.1:${HTTP_PORTS_FIVE:-12344-12345}:8083-8084"]

volumes:
  node_1:
  node_2:
  node_3:
  node_4:
  node_5:

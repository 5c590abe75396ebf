# Five nodes in a Docker Swarm. No port is published: applications join the network and reach any node at
# http://node:7001, or at redis://node:7201 with a Redis client.
# deploy/README.md#docker-swarm shows how to create the two secrets, and how to deploy the stack.
#
# In an application's stack file, declare the network `cache_ringhold` as `external`.
#
# Deploying again replaces one node at a time, and each node hands over its entries before it exits.
# A new node becomes healthy when it has its copies, and only then does the update continue.
# `docker service scale` ignores `update_config`: it starts or stops all affected nodes at once. Scale down by one node
# at a time, and wait until `ringhold doctor` exits with code 0 before the next, or both copies of a key may be lost.
version: '3.8'

services:
  node:
    image: ${IMAGE:-ringhold-node}
    init: true
    read_only: true
    tmpfs:
      - /tmp
    cap_drop:
      - ALL
    # A node exits once it has handed over its entries, which may take up to 10 minutes.
    stop_grace_period: 620s
    environment:
      RINGHOLD_FLEET: ringhold
      # This DNS name resolves to the addresses of all tasks.
      RINGHOLD_SEEDS: tasks.node:7101
      # The slot number keeps the node's name stable when its container is replaced. The task name is its DNS name.
      RINGHOLD_NAME: 'node-{{.Task.Slot}}'
      RINGHOLD_URL: 'http://{{.Task.Name}}:7001'
      # Swarm publishes that name only while the task is healthy, so the node replaces it with its IP address for peers.
      RINGHOLD_PEER_URL: 'http://{{.Task.Name}}:7101'
      # The copies of a key are placed on different machines.
      RINGHOLD_MACHINE: '{{.Node.Hostname}}'
      # A node accepts names with a dot only if they are listed.
      RINGHOLD_ALLOWED_HOSTS: 'tasks.node,tasks.{{.Service.Name}}'
      RINGHOLD_RESP_PORT: '7201'
      # The node derives its memory for entries from the limit below; see docs/configuration.md#memory.
      RINGHOLD_MEMORY: auto
      RINGHOLD_SECRET_FILE: /run/secrets/ringhold
      RINGHOLD_TOKENS: /run/secrets/ringhold-tokens
      NODE_OPTIONS: --max-old-space-size=320
    secrets:
      - ringhold
      - ringhold-tokens
    networks:
      - ringhold
    deploy:
      replicas: 5
      # Use DNS round robin instead of a virtual IP, because clients choose a node for each key themselves.
      endpoint_mode: dnsrr
      placement:
        preferences:
          - spread: node.id
      update_config:
        parallelism: 1
        delay: 10s
        order: stop-first
      restart_policy:
        condition: any
        delay: 1s
      resources:
        limits:
          memory: 768M

networks:
  ringhold:
    driver: overlay
    attachable: true

secrets:
  ringhold:
    external: true
  # A secret cannot change, so each version of the access token file has its own name. A default would bring an old
  # version back whenever the variable is forgotten.
  ringhold-tokens:
    external: true
    name: ${TOKENS_SECRET:?set it to the name of the secret with the current access token file}

# The same five nodes as `npm start`, as containers: `docker compose up --build`, then
#
#     curl http://127.0.0.1:7001/v1/topology
#     redis-cli -p 7201
#
# The `console` service logs the URL of the web console. docker-compose.tls.yml adds TLS and access tokens.
#
# Each node has two addresses. Clients on this host reach it at 127.0.0.1:700N, and other nodes reach it by its service
# name. Nodes are identified by name, because a restarted container may get a new IP address. All nodes share one seed
# list and ignore their own entry in it, so they can start in any order.
#
# The first start generates the shared secret with which nodes authenticate each other, and stores it in a volume.
# The line `anonymous admin` admits clients without an access token, so the ports are published on 127.0.0.1 only.

# Only the `secret` service builds the image, because concurrent builds of one tag race. The others wait for it.
x-image: &image
  image: ringhold-node
  pull_policy: never
  depends_on:
    secret:
      condition: service_completed_successfully

x-node: &node
  <<: *image
  init: true
  restart: unless-stopped
  # A node exits once it has handed over its entries, which may take up to 10 minutes.
  stop_grace_period: 620s
  # With RINGHOLD_MEMORY=auto, a node derives its memory for entries from this limit; see docs/configuration.md#memory.
  mem_limit: 512m
  read_only: true
  tmpfs:
    - /tmp
  cap_drop:
    - ALL
  security_opt:
    - no-new-privileges:true
  volumes:
    - secret:/run/ringhold:ro
  # Each container writes its own access token file, because `up --no-deps` does not run the `secret` service.
  command: [sh, -c, 'echo "anonymous admin" > /tmp/tokens && exec node services/cache-node/dist/main.js']

# The `ringhold` CLI. It reaches the nodes by their service names.
x-command: &command
  <<: *image
  init: true
  mem_limit: 256m
  read_only: true
  cap_drop:
    - ALL
  security_opt:
    - no-new-privileges:true
  environment: &command-environment
    RINGHOLD_NODES: http://node-1:7001,http://node-2:7001,http://node-3:7001,http://node-4:7001,http://node-5:7001
    RINGHOLD_ADDRESS_MAP: http://{name}:7001
    RINGHOLD_TOKEN:

x-environment: &environment
  RINGHOLD_FLEET: ringhold
  RINGHOLD_SEEDS: node-1:7101,node-2:7101,node-3:7101,node-4:7101,node-5:7101
  RINGHOLD_MEMORY: auto
  RINGHOLD_RESP_PORT: '7201'
  RINGHOLD_SECRET_FILE: /run/ringhold/secret
  RINGHOLD_TOKENS: /tmp/tokens
  RINGHOLD_CONSOLE_URL: http://127.0.0.1:${CONSOLE_PORT:-7070}
  NODE_OPTIONS: --max-old-space-size=320

volumes:
  secret:
  prometheus:

services:
  # Creates the secret if it is missing, then exits. It runs as root because root owns a new volume.
  secret:
    build: .
    image: ringhold-node
    user: root
    network_mode: none
    read_only: true
    cap_drop:
      - ALL
    healthcheck:
      disable: true
    volumes:
      - secret:/run/ringhold
    command:
      - node
      - --eval
      - |
        const { existsSync, renameSync, writeFileSync } = require('node:fs')
        const path = '/run/ringhold/secret'
        if (existsSync(path)) process.exit()
        writeFileSync(path + '.new', require('node:crypto').randomBytes(32).toString('hex'), { mode: 0o444 })
        renameSync(path + '.new', path)

  node-1:
    <<: *node
    environment:
      <<: *environment
      RINGHOLD_NAME: node-1
      RINGHOLD_URL: http://127.0.0.1:7001
      RINGHOLD_PEER_URL: http://node-1:7101
    ports:
      - 127.0.0.1:7001:7001
      - 127.0.0.1:7201:7201

  node-2:
    <<: *node
    environment:
      <<: *environment
      RINGHOLD_NAME: node-2
      RINGHOLD_URL: http://127.0.0.1:7002
      RINGHOLD_PEER_URL: http://node-2:7101
    ports:
      - 127.0.0.1:7002:7001
      - 127.0.0.1:7202:7201

  node-3:
    <<: *node
    environment:
      <<: *environment
      RINGHOLD_NAME: node-3
      RINGHOLD_URL: http://127.0.0.1:7003
      RINGHOLD_PEER_URL: http://node-3:7101
    ports:
      - 127.0.0.1:7003:7001
      - 127.0.0.1:7203:7201

  node-4:
    <<: *node
    environment:
      <<: *environment
      RINGHOLD_NAME: node-4
      RINGHOLD_URL: http://127.0.0.1:7004
      RINGHOLD_PEER_URL: http://node-4:7101
    ports:
      - 127.0.0.1:7004:7001
      - 127.0.0.1:7204:7201

  node-5:
    <<: *node
    environment:
      <<: *environment
      RINGHOLD_NAME: node-5
      RINGHOLD_URL: http://127.0.0.1:7005
      RINGHOLD_PEER_URL: http://node-5:7101
    ports:
      - 127.0.0.1:7005:7001
      - 127.0.0.1:7205:7201

  # If port 7070 is in use: CONSOLE_PORT=7071 docker compose up
  console:
    <<: *command
    restart: unless-stopped
    environment:
      <<: *command-environment
      REDIS_CLI: redis-cli -p 7201
    entrypoint: [bash, -c, 'echo "Redis clients: $$REDIS_CLI" && exec "$$@"', --]
    command: [ringhold, console, --host, 0.0.0.0, --port, '${CONSOLE_PORT:-7070}']
    healthcheck:
      test: [CMD, bash, -c, 'exec 3<>/dev/tcp/127.0.0.1/${CONSOLE_PORT:-7070}']
      interval: 2s
      start_period: 60s
    ports:
      - 127.0.0.1:${CONSOLE_PORT:-7070}:${CONSOLE_PORT:-7070}

  # `docker compose --profile observability up`: http://127.0.0.1:9090. Grafana can import deploy/grafana.json.
  # Prometheus runs as another user, so after a clone with a strict umask, first run `chmod -R a+rX deploy`.
  prometheus:
    profiles: [observability]
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    mem_limit: 512m
    read_only: true
    cap_drop:
      - ALL
    security_opt:
      - no-new-privileges:true
    command:
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.path=/prometheus
      - --storage.tsdb.retention.time=2d
    volumes:
      - ./deploy/prometheus:/etc/prometheus:ro
      - prometheus:/prometheus
    ports:
      - 127.0.0.1:9090:9090

  # `docker compose run --rm ringhold stats`
  ringhold:
    <<: *command
    profiles: [tools]
    entrypoint: [ringhold]
    command: [--help]
    healthcheck:
      disable: true

# Image with the node and the `ringhold` CLI. `docker compose up --build` starts five nodes; see docker-compose.yml.

# The build's output suits every CPU, so it needs no emulation. Two builders do not set BUILDPLATFORM: Docker's classic
# builder needs a fallback, and Buildah 1.28 rejects `linux`. Buildah reads the ARG as empty here, and ignores the flag.
ARG FALLBACK_PLATFORM=linux
FROM --platform=${BUILDPLATFORM:-$FALLBACK_PLATFORM} node:26-trixie-slim AS build
WORKDIR /app
COPY package.json package-lock.json ./
COPY sdk/package.json sdk/
COPY services/cache-node/package.json services/cache-node/
COPY cli/package.json cli/
# Skip the test and lint tools, which take longer to install than all other dependencies together.
RUN npm pkg delete devDependencies.@biomejs/biome devDependencies.@seriousme/openapi-schema-validator devDependencies.@types/k6 \
      devDependencies.axe-core devDependencies.fast-check devDependencies.playwright-core devDependencies.tap devDependencies.typescript \
      devDependencies.@tapjs/asserts devDependencies.yaml devDependencies.@jridgewell/trace-mapping \
      devDependencies.istanbul-lib-coverage devDependencies.istanbul-lib-report devDependencies.istanbul-reports \
      devDependencies.light-my-request && \
    npm ci --no-audit --no-fund --ignore-scripts
COPY tsconfig.base.json LICENSE ./
COPY scripts/bundle.js scripts/http-document.js scripts/
COPY sdk sdk
COPY services services
COPY cli cli
RUN npx tsc -b cli cli/src/console/browser && node scripts/bundle.js && node scripts/http-document.js && \
    node scripts/bundle.js command && chmod +x cli/dist/ringhold.js && find cli sdk -name '*.map' -delete
# COPY keeps the modes of the checkout, which a strict umask makes unreadable for the user `node`.
RUN chmod -R a+rX LICENSE cli sdk services

FROM node:26-trixie-slim
LABEL org.opencontainers.image.title="Ringhold node" \
      org.opencontainers.image.description="A node of Ringhold, the distributed in-memory cache for Node.js teams" \
      org.opencontainers.image.licenses="MIT"
ENV NODE_ENV=production \
    RINGHOLD_HOST=0.0.0.0
# Let glibc return large buffers to the system when they are freed; see docs/configuration.md#memory.
ENV MALLOC_MMAP_THRESHOLD_=2097152 MALLOC_TRIM_THRESHOLD_=4194304 MALLOC_ARENA_MAX=2
WORKDIR /app
COPY --from=build /app/LICENSE ./
# The node is one bundled file. openapi.json and docs.html describe its HTTP API, and lua.wasm runs scripts.
COPY --from=build /app/services/cache-node/package.json services/cache-node/
COPY --from=build /app/services/cache-node/bin services/cache-node/bin
COPY --from=build /app/services/cache-node/dist/main.js /app/services/cache-node/dist/LICENSES.txt \
  /app/services/cache-node/dist/lua.wasm \
  /app/services/cache-node/dist/openapi.json /app/services/cache-node/dist/docs.html services/cache-node/dist/
# The CLI is also one bundle. Its console needs the browser files and the SDK's ring module.
COPY --from=build /app/sdk/package.json sdk/
COPY --from=build /app/node_modules/@ringhold node_modules/@ringhold
COPY --from=build /app/sdk/dist/ring sdk/dist/ring
COPY --from=build /app/cli cli
RUN ln -s /app/cli/dist/ringhold.js /usr/local/bin/ringhold
# This is the user `node`. Kubernetes can check `runAsNonRoot` only against a number.
USER 1000
# The client port, the peer port, and the port for Redis clients, which RINGHOLD_RESP_PORT=7201 turns on.
EXPOSE 7001 7101 7201
STOPSIGNAL SIGTERM
# The check uses bash because the image has no curl or wget, and starting Node.js costs 250 ms of CPU time. It needs no
# certificate, because a node with TLS answers probes in plaintext too. Like the node, it ignores quotes and spaces
# around the settings, and the `tcp://` address that a Docker link puts into RINGHOLD_PORT.
# The start period covers the fill of a large node, and ends with the first success.
HEALTHCHECK --interval=2s --timeout=3s --start-period=300s --retries=8 \
  CMD ["bash", "-c", "host=${RINGHOLD_HOST//[^[:alnum:].:_%-]} port=${RINGHOLD_PORT##*://*}; port=${port//[^0-9]}; \
    exec 3<>/dev/tcp/${host:-127.0.0.1}/${port:-7001} && \
    printf 'GET /readyz HTTP/1.1\\r\\nHost: localhost\\r\\nConnection: close\\r\\n\\r\\n' >&3 && \
    read -r status <&3 && [[ $status == *' 200 '* ]]"]
CMD ["node", "services/cache-node/dist/main.js"]

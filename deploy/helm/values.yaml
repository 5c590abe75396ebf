# The values of the Ringhold chart, with their defaults. A comment that begins with "Example:" shows another setting.
#
# `helm upgrade` replaces the pods one at a time, and only if they need it. It loses no entries if there are at least two
# nodes, and the others have enough memory for the entries of the one that is down.
#
# Some settings must be the same on all nodes, so the chart refuses an upgrade that changes them while nodes are running.
# To change them anyway, back up the fleet (docs/kubernetes.md), upgrade to `nodes: 0`, upgrade to the new values, and
# restore the backup.
# `helm rollback` skips this check, so do not roll back across such a change.
#
# Argo CD and `helm template` cannot read the cluster. With them, set `secret.existingSecret` and
# `accessTokens.existingSecret`, because every rendering would generate new credentials. They skip the check too.

# Objects are named RELEASE-ringhold, or RELEASE if that contains `ringhold`. This file calls that name SERVICE. Choose it
# before you install, because another name means a new, empty fleet.
#
# Replaces `ringhold` in names and labels. If a chart depends on this one twice, its second alias must set it.
# Example: nameOverride: sessions
nameOverride: ''
# Replaces the whole name, and also `ringhold` in labels unless nameOverride is set.
# Example: fullnameOverride: cache
fullnameOverride: ''

# Labels and annotations for all objects and pods. They never enter a selector, or replace one of the chart's own.
# Example: commonLabels: { app.kubernetes.io/part-of: shop }
commonLabels: {}
# Example: commonAnnotations: { example.com/owner: shop }
commonAnnotations: {}

image:
  # The registry, which replaces any host name in the repository.
  # Example: registry: registry.example:5000/mirror
  registry: ''
  # There is no published image, so build the Dockerfile and push the result to your registry.
  # Example: repository: registry.example/ringhold-node
  repository: ringhold-node
  # The default is the chart's appVersion.
  # Example: tag: latest
  tag: ''
  # Pins the image, and replaces the tag.
  # Example: digest: sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
  digest: ''
  # Example: pullPolicy: Always
  pullPolicy: IfNotPresent
  # The names of the Secrets with the registry's credentials.
  # Example: pullSecrets: [registry]
  pullSecrets: []
  # Whether a parent chart's `global.imageRegistry` is the default of `registry`, and its `global.imagePullSecrets` are
  # added to `pullSecrets`. Otherwise the chart ignores both, because they may be meant for other dependencies.
  # Example: useGlobal: true
  useGlobal: false

# The number of nodes. A change restarts no other node. Nodes leave one at a time and hand over their entries, so you
# can remove several in one upgrade if the rest have enough memory.
# Example: nodes: 5
nodes: 3

# How long a new pod must be ready before a rollout replaces the next one. Set it if a load balancer is slow to add pods.
# Example: minReadySeconds: 30
minReadySeconds: 0

# The memory request and limit of each node's container, at least 256Mi. A node derives its memory for entries from it:
# 139 MiB from 416Mi, and 3,339 MiB from 4Gi. See docs/configuration.md#memory.
# Example: memory: 4Gi
memory: 416Mi

# The CPU request of each node.
# Example: cpu: 1
cpu: 250m

# The CPU limit of each node. Set it only if a quota requires one, because a throttled node delays its peers too.
# Example: cpuLimit: 2
cpuLimit: ''

# The replication factor. It must be the same on all nodes.
# Example: copies: 3
copies: 2

# The fleet's name in metrics and in the console. It must be the same on all nodes. The default is the Service's name.
# Example: fleet: shop
fleet: ''

# Per-cache settings: ttlMs, valueBytesMax, memoryShare and groupByHashTag. See docs/configuration.md. Nodes reload them
# within a minute or two, without a restart, and `ringhold doctor` reports the difference until all have done so.
# groupByHashTag must be the same on all nodes.
# Example: caches: { pages: { ttlMs: 3600000, valueBytesMax: 8388608 }, sessions: { memoryShare: 0.2 } }
caches: {}

# Other variables of the nodes, which docs/configuration.md describes: RINGHOLD_CONNECTIONS_PER_ADDRESS,
# RINGHOLD_CONSOLE_URL, RINGHOLD_HEDGE_AFTER_MS, RINGHOLD_JOIN_TIMEOUT_MS (with it, a rollout goes on after that time
# although its pods reach no peer), RINGHOLD_LOG_LEVEL, RINGHOLD_SCRIPTS, RINGHOLD_SLOW_MS, RINGHOLD_LEAVE_TIMEOUT_MS
# (the pod's grace period follows from it), NODE_OPTIONS, and those below.
# In a cluster whose pods have IPv6 as their only or first address, set RINGHOLD_HOST to '::'.
# Example: env: { RINGHOLD_HOST: '::', NODE_OPTIONS: --enable-source-maps }
# If pods have several addresses, RINGHOLD_ADVERTISE_SUBNET chooses the one that they advertise.
# Example: env: { RINGHOLD_ADVERTISE_SUBNET: 10.244.0.0/16 }
# Example: env: { RINGHOLD_LOG_LEVEL: warn, RINGHOLD_SCRIPTS: false, RINGHOLD_SLOW_MS: 50 }
env:
  # The memory for entries. `auto` leaves room for 400 client connections, or 200 with TLS. With more, set a size
  # that fits into `memory`.
  # Example: RINGHOLD_MEMORY: 64MiB
  RINGHOLD_MEMORY: auto
  # How long a stopping pod serves clients, such as a running backup, and waits for its handover to make progress.
  # Example: RINGHOLD_LEAVE_WAIT_MS: 300000
  RINGHOLD_LEAVE_WAIT_MS: 120000

# Host names that HTTP clients may use in addition to the names of the Services, such as the name of an Ingress.
# Example: allowedHosts: [cache.example.com]
allowedHosts: []

# Nodes authenticate each other with a shared secret. The chart generates it once, and upgrades keep it.
secret:
  # The name of your own Secret. If a fleet is running, it must contain that fleet's secret. Use your own Secret if you
  # want to rotate the secret (docs/access.md), because a rollback restores the generated one.
  # Example: existingSecret: fleet-secret
  existingSecret: ''
  # The key of the secret in your own Secret.
  # Example: key: password
  key: secret

# Clients authenticate with access tokens. See docs/access.md.
accessTokens:
  # If false, every client that the network policy admits may do everything. Clients must then send no access token or
  # password, because nodes refuse one that they do not know.
  # Example: enabled: false
  enabled: true
  # The permissions of each client. The chart generates an access token for each name, and stores it under that key in
  # the Secret SERVICE-tokens. Upgrades keep the access tokens, and nodes reload changes within a minute or two. To
  # revoke an access token, set its permissions to '', because `--reuse-values` ignores null. A rollback restores the
  # access tokens of its revision, even revoked ones. The name `anonymous` applies to clients without an access token.
  # Example: clients: { app: '', shop: 'shop:write publish=shop.* 5000/s', anonymous: read }
  clients:
    operator: admin
    app: write
  # The name of your own Secret, which replaces `clients`. Its key `tokens` holds the file that `ringhold token` writes.
  # For `prometheus.podMonitor`, its key `prometheus` must hold an access token from that file.
  # Example: existingSecret: fleet-tokens
  existingSecret: ''

tls:
  # The name of a Secret with the keys tls.crt, tls.key and ca.crt, which turns on TLS. Nodes reload it when it changes.
  # The certificate must allow server and client authentication, and have the names SERVICE.NAMESPACE.svc and
  # *.SERVICE-peers.NAMESPACE.svc, and any others that clients use. To switch a running fleet to another Secret, first
  # give both Secrets the same CAs in ca.crt. See docs/access.md#replace-the-ca.
  # Example: existingSecret: fleet-tls
  existingSecret: ''
  # A Secret or a ConfigMap with the CA certificates, if the Secret above lacks them. Pods mount only this one key.
  ca:
    # Example: existingSecret: fleet-ca
    existingSecret: ''
    # Example: existingConfigMap: trust-bundle
    existingConfigMap: ''
    # Example: key: bundle.pem
    key: ca.crt
  # Whether clients need a certificate from the same CA. The console, the test and Prometheus then use the nodes'.
  # Example: mutual: true
  mutual: false
  # Whether nodes also accept plaintext. To turn TLS on or off in a running fleet, first upgrade with this setting, and
  # switch the clients over. See docs/access.md#enable-tls-without-downtime.
  # Example: optional: true
  optional: false

# The Service for clients.
service:
  # Example: annotations: { config.linkerd.io/opaque-ports: '7001,7201' }
  annotations: {}
  # The protocol of this Service's port 7001. With `tcp`, a service mesh lets the SDK's streams through, but a gateway
  # may refuse the Service. By default it declares none, except in some clusters with Istio; see "Gateways" in README.md.
  # Example: appProtocol: http
  appProtocol: ''
  # Gives this Service and SERVICE-redis both an IPv4 and an IPv6 address. That needs env.RINGHOLD_HOST set to '::'.
  # Example: ipFamilyPolicy: PreferDualStack
  ipFamilyPolicy: ''

redis:
  # Whether nodes serve Redis clients, on port 7201 of the fleet's Service.
  # Example: enabled: false
  enabled: true
  # A second Service, SERVICE-redis, for Redis clients that need another port or are outside the cluster. Admit outside
  # clients with `networkPolicy.extraClients`.
  service:
    # Example: enabled: true
    enabled: false
    # Example: type: LoadBalancer
    type: ClusterIP
    # Example: port: 7201
    port: 6379
    # Example: annotations: { networking.gke.io/load-balancer-type: Internal }
    annotations: {}

console:
  # Whether to run the web console. Only `kubectl port-forward` can reach it, and it prompts for an access token.
  # Example: enabled: true
  enabled: false
  # Example: resources: { limits: { cpu: 500m } }
  resources:
    requests: { cpu: 50m, memory: 128Mi }
    limits: { memory: 256Mi }

# How to spread the nodes evenly: `preferred`, `required` (a pod stays pending rather than upset the balance) or `none`.
# If both are preferred, the nodes also get a preferred podAntiAffinity with a weight of 100 beside those of `affinity`,
# which spreads them over hosts that have no zone label. Requiring zones needs that label.
spread:
  # Example: zones: none
  zones: preferred
  # Example: hosts: required
  hosts: preferred
  # Whether the copies of a key go to different `zones` or `hosts`. Choose `hosts` in a cluster with one zone. Nodes learn
  # their zone from Kubernetes 1.35 on, and use their host without one.
  # Example: copies: hosts
  copies: zones

disruptionBudget:
  # Whether Kubernetes may evict only one node at a time, for example while it drains hosts.
  # Example: enabled: false
  enabled: true
  # `AlwaysAllow` lets a drain evict an unready pod even if the budget is used up, but that pod may hold the only copy of
  # some entries. Kubernetes' default is `IfHealthyBudget`. This value needs Kubernetes 1.27.
  # Example: unhealthyPodEvictionPolicy: AlwaysAllow
  unhealthyPodEvictionPolicy: ''

networkPolicy:
  # Whether to admit only nodes to the peer port, and only these clients to the other ports: pods in this namespace or
  # in one with the label ringhold-clients=true, and Prometheus in `monitoring` or in one with ringhold-metrics=true.
  # Example: enabled: false
  enabled: true
  # More clients to admit, written like the entries of `from` in a NetworkPolicy.
  # Example: extraClients: [{ ipBlock: { cidr: 10.0.0.0/8 } }]
  extraClients: []

# Resources for the Prometheus Operator, which must be installed first.
prometheus:
  # Whether to scrape every node. The chart generates an access token without permissions for this.
  # Example: podMonitor: true
  podMonitor: false
  # Example: interval: 30s
  interval: 15s
  # Whether to install the alerts of docs/monitoring.md. They cover all fleets that Prometheus scrapes, so set this in
  # only one release.
  # Example: rules: true
  rules: false
  # The labels by which your Prometheus selects both resources.
  # Example: labels: { release: kube-prometheus-stack }
  labels: {}

# `helm test` waits until all nodes are ready, agree on the ring, and have their copies. It changes no entry.
tests:
  # Whether the release has the test. `auto` includes it in `helm install` and `helm upgrade`, but not in the output of
  # `helm template`, because `kubectl apply` would start its pod.
  # Example: enabled: true
  enabled: auto
  # The key of any access token in the access tokens' Secret. The default is the alphabetically first client. With
  # `accessTokens.existingSecret` there is no default, and without a key the test checks only that every node is ready.
  # Example: tokenKey: operator
  tokenKey: ''
  # Example: timeoutSeconds: 240
  timeoutSeconds: 120
  # Example: podAnnotations: { sidecar.istio.io/inject: 'false' }
  podAnnotations: {}

# The service account of all pods. It needs no permissions, and its token is not mounted.
serviceAccount:
  # Example: create: true
  create: false
  # The default is SERVICE if the chart creates the account, and otherwise the namespace's default account.
  # Example: name: cache
  name: ''
  # Example: annotations: { example.com/role: cache }
  annotations: {}

# More volumes for the nodes' pods, and their mounts in the nodes' containers.
# Example: extraVolumes: [{ name: reports, emptyDir: {} }]
extraVolumes: []
# Example: extraVolumeMounts: [{ name: reports, mountPath: /reports }]
extraVolumeMounts: []

# The remaining values go into all pods. The test's pod gets no podAntiAffinity, and the console gets only the terms of it
# that do not select the nodes.
# Example: podLabels: { team: shop }
podLabels: {}
# Example: podAnnotations: { example.com/owner: shop }
podAnnotations: {}
# Example: nodeSelector: { kubernetes.io/arch: arm64 }
nodeSelector: {}
# Example: tolerations: [{ key: dedicated, value: cache, effect: NoSchedule }]
tolerations: []
# Example: affinity: { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey: kubernetes.io/hostname, labelSelector: { matchLabels: { app: database } } }] } }
affinity: {}
# Example: priorityClassName: high
priorityClassName: ''
# OpenShift assigns the user itself, so remove `runAsUser` there.
# Example: podSecurityContext: { runAsUser: null }
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  seccompProfile: { type: RuntimeDefault }

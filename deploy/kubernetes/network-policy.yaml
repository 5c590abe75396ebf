# Only nodes may connect to the peer port. The ports for clients are open to this namespace, and to others by label:
#
#     kubectl label namespace shop ringhold-clients=true       # every pod in `shop`
#     kubectl label namespace metrics ringhold-metrics=true    # Prometheus in `metrics`; `monitoring` needs no label
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: ringhold
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: ringhold
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: clients
        - port: resp
      from:
        - podSelector: {}
        - namespaceSelector:
            matchLabels:
              ringhold-clients: 'true'
    # /metrics is on the client port, so only access tokens keep Prometheus from reading and writing entries.
    - ports:
        - port: clients
      from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
          podSelector:
            matchLabels:
              app.kubernetes.io/name: prometheus
        - namespaceSelector:
            matchLabels:
              ringhold-metrics: 'true'
          podSelector:
            matchLabels:
              app.kubernetes.io/name: prometheus
    - ports:
        - port: peers
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: ringhold

# Only nodes may connect to the peer port, and only pods in this namespace may connect to the client port.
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
      from:
        - podSelector: {}
    - ports:
        - port: peers
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: ringhold

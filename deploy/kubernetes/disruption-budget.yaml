# Evict only one pod at a time, because each key has two copies.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ringhold
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: ringhold

# Applications connect to http://ringhold:7001. The SDK discovers the addresses of all pods from there.
# Redis clients connect to redis://ringhold:7201.
#
# A service mesh detects HTTP on a port that is not declared as TCP, and then refuses the upgrade to Ringhold's frames.
# Only `clients` declares no protocol, because some gateways refuse `tcp`. In a mesh, add `appProtocol: tcp` there too.
apiVersion: v1
kind: Service
metadata:
  name: ringhold
  labels: &labels
    app.kubernetes.io/name: ringhold
spec:
  selector: *labels
  ports:
    - name: clients
      port: 7001
      targetPort: clients
    - name: resp
      port: 7201
      targetPort: resp
      appProtocol: tcp
---
# Nodes discover each other through this service. It includes pods that are not ready, because a node becomes ready
# only after it has found the others.
apiVersion: v1
kind: Service
metadata:
  name: ringhold-peers
  labels: &labels
    app.kubernetes.io/name: ringhold
spec:
  selector: *labels
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    - name: peers
      port: 7101
      targetPort: peers
      appProtocol: tcp
    # The SDK connects to the pods' addresses, which a mesh knows only for the ports of a headless Service. The names
    # differ from those above, so that a ServiceMonitor for `clients` scrapes each pod once.
    - name: pod-clients
      port: 7001
      targetPort: clients
      appProtocol: tcp
    - name: pod-resp
      port: 7201
      targetPort: resp
      appProtocol: tcp

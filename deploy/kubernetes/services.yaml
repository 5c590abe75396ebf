# Applications connect to http://ringhold:7001. The SDK discovers the addresses of all pods from there.
# Redis clients connect to redis://ringhold:7201.
#
# Every port is declared as TCP. A service mesh would otherwise detect HTTP, and refuse the upgrade to Ringhold's frames.
# If an HTTPRoute leads to `clients`, remove that port's appProtocol, because some gateways refuse `tcp`.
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
      appProtocol: tcp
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

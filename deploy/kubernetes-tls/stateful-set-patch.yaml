# This JSON patch appends its variables, because $(POD_NAME) and $(POD_NAMESPACE) expand only after their definitions.
- op: add
  path: /spec/template/spec/containers/0/env/-
  value: { name: RINGHOLD_TLS_CERT, value: /run/secrets/ringhold-tls/tls.crt }
- op: add
  path: /spec/template/spec/containers/0/env/-
  value: { name: RINGHOLD_TLS_KEY, value: /run/secrets/ringhold-tls/tls.key }
- op: add
  path: /spec/template/spec/containers/0/env/-
  value: { name: RINGHOLD_TLS_CA, value: /run/secrets/ringhold-tls/ca.crt }

# These two are for the CLI in `kubectl exec`, which must reach each pod by a name in the certificate.
- op: add
  path: /spec/template/spec/containers/0/env/-
  value: { name: RINGHOLD_NODES, value: 'https://$(POD_NAME).ringhold-peers.$(POD_NAMESPACE).svc:7001' }
- op: add
  path: /spec/template/spec/containers/0/env/-
  value: { name: RINGHOLD_ADDRESS_MAP, value: 'https://{name}.ringhold-peers.$(POD_NAMESPACE).svc:7001' }

- op: add
  path: /spec/template/spec/containers/0/volumeMounts/-
  value: { name: tls, mountPath: /run/secrets/ringhold-tls, readOnly: true }
- op: add
  path: /spec/template/spec/volumes/-
  value: { name: tls, secret: { secretName: ringhold-tls } }

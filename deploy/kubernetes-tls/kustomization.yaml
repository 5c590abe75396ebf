# The fleet of ../kubernetes with TLS. deploy/kubernetes/README.md shows how to create its three Secrets:
#
#     ringhold           secret                      the nodes' shared secret
#     ringhold-tokens    tokens                      the hashes of the clients' access tokens
#     ringhold-tls       tls.crt, tls.key, ca.crt    the nodes' certificate, its key, and the certificate authority (CA)
#
# The nodes reload all three without a restart. Do not use `secretGenerator`, whose changing names restart the pods, or
# mount them with `subPath`, which the kubelet never updates.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../kubernetes
patches:
  - path: stateful-set-patch.yaml
    target:
      kind: StatefulSet
      name: ringhold

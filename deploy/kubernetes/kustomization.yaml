# A fleet of three nodes. deploy/kubernetes/README.md#install shows how to create its two Secrets:
#
#     ringhold           secret    the nodes' shared secret
#     ringhold-tokens    tokens    the hashes of the clients' access tokens
#
# ../kubernetes-tls adds TLS.
#
# To customize the deployment, create your own kustomization with this folder as a resource:
#
#     resources: [PATH/deploy/kubernetes]
#     images: [{ name: ringhold-node, newName: registry.example/ringhold-node, newTag: 0.14.0 }]
#     replicas: [{ name: ringhold, count: 5 }]
#
# In a cluster whose pods have IPv6 as their only or first address, add:
#
#     patches:
#       - target: { kind: StatefulSet, name: ringhold }
#         patch: |
#           - { op: add, path: /spec/template/spec/containers/0/env/-, value: { name: RINGHOLD_HOST, value: '::' } }
#
# The chart's README in ../helm has advice on service meshes, which applies to these pods too.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - stateful-set.yaml
  - services.yaml
  - disruption-budget.yaml
  - network-policy.yaml

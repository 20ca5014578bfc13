# Optional, in addition to role.leases.yaml: for `EndpointSlices`, which discovers the expected members.
#
# The Role lets the service read the endpoints of every Service in the namespace.

apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: node-endpointslices
rules:
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: node-endpointslices
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: node-endpointslices }
subjects:
  - { kind: ServiceAccount, name: node }

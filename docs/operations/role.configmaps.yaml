# Optional, in addition to role.leases.yaml: for shared configuration and the audit log.
#
# The Role lets the service read and change every ConfigMap in the namespace, including those of other programs.

apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: node-configmaps
rules:
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, list, create, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: node-configmaps
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: node-configmaps }
subjects:
  - { kind: ServiceAccount, name: node }

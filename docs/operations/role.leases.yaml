# The permissions that `KubernetesStore` requires. Set `serviceAccountName: node` in the pod.
#
# The Role covers every Lease in the namespace, including those of other programs: with `resourceNames`, Kubernetes
# refuses `create` and `list`.

apiVersion: v1
kind: ServiceAccount
metadata:
  name: node
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: node-leases
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, create, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: node-leases
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: node-leases }
subjects:
  - { kind: ServiceAccount, name: node }

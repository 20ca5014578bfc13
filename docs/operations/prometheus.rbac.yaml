# The permissions for prometheus.kubernetes.yml. It discovers pods in all namespaces, so a Role is not enough.
# Replace the `monitoring` namespace, and run Prometheus with `serviceAccountName: prometheus`.
#
# The ClusterRole lets Prometheus read the spec of every pod, including a password in its `env` or `args`.

apiVersion: v1
kind: ServiceAccount
metadata: { name: prometheus, namespace: monitoring }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: prometheus-pod-discovery }
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: prometheus-pod-discovery }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: prometheus-pod-discovery }
subjects:
  - { kind: ServiceAccount, name: prometheus, namespace: monitoring }

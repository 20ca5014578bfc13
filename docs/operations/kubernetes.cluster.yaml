# Replicas that elect a leader, and stay ready while their shared database is down: the `cluster_node` example, built
# with the `kubernetes` feature. Use it instead of kubernetes.yaml, which explains the probes. Replace the image, then:
#
#   kubectl create secret generic database --from-literal=url=postgres://USER:PASSWORD@HOST/DATABASE
#   kubectl apply -f role.leases.yaml -f kubernetes.cluster.yaml
#   kubectl get lease health.node.leader

apiVersion: apps/v1
kind: Deployment
metadata:
  name: node
  labels: { app: node }
spec:
  replicas: 3
  selector:
    matchLabels: { app: node }
  strategy:
    type: RollingUpdate
    # A version that never reaches the database stays unready, and so replaces no working pod.
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  template:
    metadata:
      labels: { app: node }
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "8080"
        prometheus.io/path: /metrics
    spec:
      serviceAccountName: node
      terminationGracePeriodSeconds: 30
      containers:
        - name: node
          image: registry.example/cluster_node:0.1.0
          args:
            - --listen=[::]:8080
            - --store=kubernetes:node
            # While the store is down, the replicas query each other at POD_IP. A NetworkPolicy must allow this port.
            - --peer-listen=[::]:7800
            # If more than this share of the replicas (rounded up) loses the database, all stay ready.
            - --budget=30%
            - --check-database
          env:
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - name: DATABASE_URL
              valueFrom: { secretKeyRef: { name: database, key: url } }
          ports:
            - { name: health, containerPort: 8080 }
            - { name: peers, containerPort: 7800 }
          startupProbe:
            httpGet: { path: /health/startup, port: health }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 30
          readinessProbe:
            httpGet: { path: /health/ready, port: health }
            periodSeconds: 1
            timeoutSeconds: 2
            failureThreshold: 2
            successThreshold: 1
          livenessProbe:
            httpGet: { path: /health/live, port: health }
            periodSeconds: 10
            timeoutSeconds: 2
            failureThreshold: 3
          # These fit the example. Measure your service: above the memory limit it is killed without a shutdown.
          resources:
            requests: { cpu: 50m, memory: 32Mi }
            limits: { memory: 128Mi }
          # A service that writes temporary files also needs the `tmp` volume of kubernetes.yaml.
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
            seccompProfile: { type: RuntimeDefault }
---
apiVersion: v1
kind: Service
metadata:
  name: node
  labels: { app: node }
spec:
  selector: { app: node }
  ports:
    - { name: health, port: 80, targetPort: health }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: node
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: node }

# For Kubernetes 1.28 or newer. Set your image, the bank's address and the backup's place, and create two Secrets:
# - orders: the AWS_... variables, ORDERS_JOINS once the group exists, and ORDERS_HISTORY after a lost majority
# - orders-secret: (umask 077; openssl rand -hex 32 > orders.secret); kubectl create secret generic orders-secret --from-file=orders.secret
# Members find each other by the names of this Service. They get ready only together, so it must also name pods that are not ready.
apiVersion: v1
kind: Service
metadata: { name: members }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: orders }
  ports: [{ name: group, port: 7001 }, { name: heartbeats, port: 7001, protocol: UDP }]
---
# Clients use this Service, which leads only to ready pods.
apiVersion: v1
kind: Service
metadata: { name: orders }
spec:
  selector: { app: orders }
  ports: [{ name: http, port: 80, targetPort: 8080 }]
---
# Draining nodes must leave a majority. Updates ignore this budget, so begin one only while all pods are ready.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: orders }
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: orders } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: orders }
spec:
  serviceName: members
  replicas: 3 # Scaling does not change the group: also add or remove the member.
  ordinals: { start: 1 } # A pod's index is its member's id.
  podManagementPolicy: Parallel # The default would wait for ever for the first pod to get ready alone.
  updateStrategy: { type: RollingUpdate } # It replaces the next pod when the last one is ready.
  selector: { matchLabels: { app: orders } }
  template:
    metadata: { labels: { app: orders } }
    spec:
      terminationGracePeriodSeconds: 30 # More than the 20 s that stopping takes at most.
      securityContext: { runAsUser: 1000, runAsGroup: 1000, fsGroup: 1000 }
      affinity:
        podAntiAffinity: # A lost machine must take only one member with it.
          requiredDuringSchedulingIgnoredDuringExecution:
            - { topologyKey: kubernetes.io/hostname, labelSelector: { matchLabels: { app: orders } } }
      volumes: [{ name: secret, secret: { secretName: orders-secret, defaultMode: 0440 } }]
      containers:
        - name: orders
          image: orders
          env:
            - { name: SELF, valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } } }
            - { name: ORDERS_GROUP, value: orders }
            - { name: ORDERS_SECRET, value: /secret/orders.secret }
            - { name: ORDERS_BACKUP, value: "s3://backups/orders" }
          envFrom: [{ secretRef: { name: orders } }]
          args: ["$(SELF)", "/state", "*:8080", "bank:80", "1=orders-1.members:7001", "2=orders-2.members:7001", "3=orders-3.members:7001"]
          volumeMounts: [{ name: state, mountPath: /state }, { name: secret, mountPath: /secret, readOnly: true }]
          # These two kill the process when they fail. /livez succeeds during recovery, which may therefore take any time.
          startupProbe: { httpGet: { path: /livez, port: 8080 }, periodSeconds: 1, timeoutSeconds: 5, failureThreshold: 60 }
          livenessProbe: { httpGet: { path: /livez, port: 8080 }, periodSeconds: 5, timeoutSeconds: 5, failureThreshold: 3 }
          # An election must not take all pods out of the Service, so one failure is not enough.
          readinessProbe: { httpGet: { path: /readyz, port: 8080 }, periodSeconds: 1, timeoutSeconds: 1, failureThreshold: 3 }
  volumeClaimTemplates:
    - metadata: { name: state }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 10Gi } } }

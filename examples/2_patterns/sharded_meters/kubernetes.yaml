# For Kubernetes 1.28 or newer. The image needs sharded_meters as its entry point, and perdure-ctl, kubectl and drain_on_scale_in.sh on its PATH.
# First create the secret: (umask 077; openssl rand -hex 32 > meters.secret); kubectl create secret generic meters --from-file=meters.secret
# Nodes find each other by the names of this Service, even before they are ready and while they are drained.
apiVersion: v1
kind: Service
metadata: { name: nodes }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: meters }
  ports: [{ name: nodes, port: 7001 }]
---
# Callers use this Service, which leads only to ready pods.
apiVersion: v1
kind: Service
metadata: { name: meters }
spec:
  selector: { app: meters }
  ports: [{ name: calls, port: 8080 }]
---
# Any two nodes may share a shard. Updates ignore this budget, so begin one only while `perdure-ctl health` succeeds.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: meters }
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: meters } }
---
# The hook reads the number of replicas.
apiVersion: v1
kind: ServiceAccount
metadata: { name: meters }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: meters }
rules: [{ apiGroups: [apps], resources: [statefulsets], resourceNames: [meters], verbs: [get] }]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: meters }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: meters }
subjects: [{ kind: ServiceAccount, name: meters }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: meters }
spec:
  serviceName: nodes
  replicas: 3 # Scale it to any number from 3 on. New pods add themselves, and the hook drains those that go.
  ordinals: { start: 1 } # A pod's index is its node's id.
  podManagementPolicy: Parallel # The first three pods get ready only together.
  updateStrategy: { type: RollingUpdate } # It replaces the next pod when the last one is ready.
  selector: { matchLabels: { app: meters } }
  template:
    metadata: { labels: { app: meters } }
    spec:
      serviceAccountName: meters
      terminationGracePeriodSeconds: 3600 # It includes a drain.
      securityContext: { runAsUser: 1000, runAsGroup: 1000, fsGroup: 1000 }
      affinity:
        podAntiAffinity: # A lost machine must take only one copy of a shard with it.
          requiredDuringSchedulingIgnoredDuringExecution:
            - { topologyKey: kubernetes.io/hostname, labelSelector: { matchLabels: { app: meters } } }
      volumes: [{ name: secret, secret: { secretName: meters, defaultMode: 0440 } }]
      containers:
        - name: meters
          image: meters
          workingDir: /state
          env:
            - { name: SELF, valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } } }
            - { name: METERS_SECRET, value: /secret/meters.secret }
            - { name: PERDURE_SECRET_FILE, value: /secret/meters.secret }
            - { name: PERDURE_CTL_AT, value: "meters-1.nodes:7001,meters-2.nodes:7001,meters-3.nodes:7001" }
          args: ["$(SELF)", "meters-#.nodes:7001", "0.0.0.0:8080"]
          volumeMounts: [{ name: state, mountPath: /state }, { name: secret, mountPath: /secret, readOnly: true }]
          lifecycle: { preStop: { exec: { command: [drain_on_scale_in.sh] } } }
          # The port opens after the recovery, which may take ten minutes here.
          startupProbe: { httpGet: { path: /livez, port: 8080 }, periodSeconds: 1, timeoutSeconds: 5, failureThreshold: 600 }
          livenessProbe: { httpGet: { path: /livez, port: 8080 }, periodSeconds: 5, timeoutSeconds: 5, failureThreshold: 3 }
          readinessProbe: { httpGet: { path: /readyz, port: 8080 }, periodSeconds: 1, timeoutSeconds: 1, failureThreshold: 3 }
  volumeClaimTemplates:
    - metadata: { name: state }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 20Gi } } }

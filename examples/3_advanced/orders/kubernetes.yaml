# The part of a pod that belongs to the probes. One writer has the volume: a StatefulSet, not a Deployment.
containers:
  - name: orders
    image: orders
    # With `ordinals: { start: 1 }` in the StatefulSet, a pod's index is its member's id.
    env: [{ name: SELF, valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } } }]
    args: ["$(SELF)", "/state", "*:8080", "bank:80", "1=orders-1.orders:7001", "2=orders-2.orders:7001", "3=orders-3.orders:7001"]
    livenessProbe: { httpGet: { path: /livez, port: 8080 }, periodSeconds: 5, failureThreshold: 3 }
    readinessProbe: { httpGet: { path: /readyz, port: 8080 }, periodSeconds: 1, failureThreshold: 1 }
    # Recovery replays the log; the startup probe waits for it, so that liveness need not.
    startupProbe: { httpGet: { path: /readyz, port: 8080 }, periodSeconds: 1, failureThreshold: 300 }
    volumeMounts: [{ name: state, mountPath: /state }]
# More than the 20 s that stopping takes at most.
terminationGracePeriodSeconds: 30

# Raftwerk on Kubernetes, without TLS or authentication: any pod that can reach it has full access.
# Push the image to your registry, and set its name below. See docs/operate/containers.md.
#
#     kubectl apply --kustomize deploy/kubernetes/base
#     kubectl scale statefulset raftwerk --replicas 3
#     kubectl port-forward service/raftwerk 7878

# For peer discovery, which must work before any pod is ready.
apiVersion: v1
kind: Service
metadata:
  name: raftwerk-nodes
  labels: { app.kubernetes.io/name: raftwerk, app.kubernetes.io/component: nodes }
spec:
  clusterIP: None
  # This Service has only the primary IP family, so that it lists each pod once.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: raftwerk }
  ports:
    - { name: api, port: 7878 }
---
# For clients: only nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: raftwerk
  labels: { app.kubernetes.io/name: raftwerk, app.kubernetes.io/component: clients }
spec:
  ipFamilyPolicy: PreferDualStack
  selector: { app.kubernetes.io/name: raftwerk }
  ports:
    - { name: api, port: 7878 }
---
# The settings of each pod. The cluster keeps preemptible nodes a minority of every Raft group, so
# the StatefulSet can be scaled down to three at any time. Every further pod needs an entry.
apiVersion: v1
kind: ConfigMap
metadata:
  name: raftwerk-pods
data:
  raftwerk-0.toml: ""
  raftwerk-1.toml: ""
  raftwerk-2.toml: ""
  raftwerk-3.toml: preemptible = true
  raftwerk-4.toml: preemptible = true
  raftwerk-5.toml: preemptible = true
  raftwerk-6.toml: preemptible = true
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: raftwerk
spec:
  # A range has three replicas, however many nodes there are.
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: raftwerk }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: raftwerk
spec:
  serviceName: raftwerk-nodes
  # `replicas` is omitted, because `kubectl apply` would reset it. Set it with `kubectl scale`.
  # The first pod is not ready until the others run. With this policy, a rolling update does not wait
  # for a pod with a lower number that is down, so follow the manual for every rollout.
  podManagementPolicy: Parallel
  # Let a rejoined node become a voter before a rolling update stops the next pod. A pod that has lost
  # its volume is not even ready until it has replaced its old voter. The pause needs Kubernetes 1.34.
  minReadySeconds: 20
  selector:
    matchLabels: { app.kubernetes.io/name: raftwerk }
  template:
    metadata:
      labels: { app.kubernetes.io/name: raftwerk }
    spec:
      # Service links would set RAFTWERK_* variables, which the node reads as settings.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # A stopping node may need a minute to rewrite missing files.
      terminationGracePeriodSeconds: 90
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: raftwerk }
      containers:
        - name: node
          image: registry.example/raftwerk:0.12.0
          args: [node, --config, /etc/raftwerk/$(POD_NAME).toml]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            # Use a subdirectory, because the node cannot restrict permissions on the root-owned volume.
            - { name: RAFTWERK_DATA, value: /data/node }
            # Accepts IPv4, and IPv6 if the host has it.
            - { name: RAFTWERK_LISTEN, value: "[::]:7878" }
            # Only the first three pods, so that no preemptible pod becomes an initial member.
            - name: RAFTWERK_JOIN
              value: raftwerk-0.raftwerk-nodes:7878,raftwerk-1.raftwerk-nodes:7878,raftwerk-2.raftwerk-nodes:7878
            - { name: RAFTWERK_EXPECT, value: "3" }
          ports:
            - { name: api, containerPort: 7878 }
          # Loading a large snapshot may take minutes.
          startupProbe:
            httpGet: { path: /healthz, port: api }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /healthz, port: api }
            timeoutSeconds: 8
          readinessProbe:
            httpGet: { path: /readyz, port: api }
            periodSeconds: 5
            timeoutSeconds: 4
          resources:
            requests: { cpu: 100m, memory: 256Mi }
            # Without a limit, the node assumes that it can use all of the host's memory.
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: config, mountPath: /etc/raftwerk, readOnly: true }
      volumes:
        - name: config
          configMap: { name: raftwerk-pods }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }

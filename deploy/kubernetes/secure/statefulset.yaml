apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: raftwerk
spec:
  template:
    spec:
      containers:
        - name: node
          env:
            - { name: RAFTWERK_LISTEN, value: "https://[::]:7878" }
            - { name: RAFTWERK_TLS_DIR, value: /tls }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            # Each node adds these names to its certificate.
            - name: RAFTWERK_ALLOWED_HOSTS
              value: raftwerk,raftwerk.$(NAMESPACE),raftwerk.$(NAMESPACE).svc,raftwerk.$(NAMESPACE).svc.cluster.local
            - { name: RAFTWERK_BACKUP_DIR, value: /backups }
            # For the startup probe and `kubectl exec`.
            - { name: RAFTWERK_ENDPOINT, value: "https://localhost:7878" }
            - { name: RAFTWERK_CACERT, value: /tls/ca.pem }
          # Enables authentication unless it is enabled. The pod cannot become ready before that,
          # so the client Service never leads to an open cluster.
          startupProbe:
            httpGet: null
            exec:
              command: [/raftwerk, access, init, /root-user/password]
            timeoutSeconds: 30
          livenessProbe: { httpGet: { scheme: HTTPS } }
          readinessProbe: { httpGet: { scheme: HTTPS } }
          volumeMounts:
            - { name: tls, mountPath: /tls, readOnly: true }
            - { name: root-user, mountPath: /root-user, readOnly: true }
            - { name: backups, mountPath: /backups }
      volumes:
        - name: tls
          secret: { secretName: raftwerk-ca, defaultMode: 0440 }
        - name: root-user
          secret: { secretName: raftwerk-root, defaultMode: 0440 }

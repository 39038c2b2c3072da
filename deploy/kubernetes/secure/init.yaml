# Enables authentication in a new cluster. It changes nothing in a cluster that has it enabled.
apiVersion: batch/v1
kind: Job
metadata:
  name: raftwerk-init
spec:
  # A Job's image cannot be changed, so remove it before the next upgrade.
  ttlSecondsAfterFinished: 300
  backoffLimit: 100
  template:
    spec:
      restartPolicy: OnFailure
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: init
          # The kustomization replaces this with the StatefulSet's image.
          image: raftwerk
          args:
            - access
            - init
            - /root-user/password
            # Unlike the client Service, this name resolves before the pods are ready.
            - --endpoint=https://raftwerk-nodes:7878
            - --cacert=/tls/ca.pem
            - --timeout=600
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: ca, mountPath: /tls, readOnly: true }
            - { name: root-user, mountPath: /root-user, readOnly: true }
      volumes:
        - name: ca
          secret:
            secretName: raftwerk-ca
            items: [{ key: ca.pem, path: ca.pem }]
        - name: root-user
          secret: { secretName: raftwerk-root }

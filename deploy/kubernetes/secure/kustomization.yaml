# The base manifest with TLS, authentication and hourly backups. It needs the Secrets `raftwerk-ca`
# and `raftwerk-root`; see docs/operate/containers.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../base]
patches:
  - path: statefulset.yaml
  # A merge would replace the list of claims, so append to it.
  - target: { kind: StatefulSet, name: raftwerk }
    patch: |
      - op: add
        path: /spec/volumeClaimTemplates/-
        value:
          metadata: { name: backups }
          spec:
            accessModes: [ReadWriteOnce]
            resources:
              requests: { storage: 50Gi }

# Mounts one volume for the archive into all pods, so that a command in any pod can read the files of all nodes.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [volume.yaml]
patches:
  - patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata:
        name: murmur
      spec:
        template:
          spec:
            containers:
              - name: murmur
                volumeMounts:
                  - { name: archive, mountPath: /backup/archive }
            volumes:
              - name: archive
                persistentVolumeClaim: { claimName: murmur-archive }

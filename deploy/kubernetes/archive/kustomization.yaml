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
            # Nodes do not create the archive. This does, unless the pod has data: then an empty volume may be a wrong one.
            initContainers:
              - name: archive-init
                image: murmurdb
                args: [archive, init, --if-new, --data, /data]
                securityContext:
                  allowPrivilegeEscalation: false
                  readOnlyRootFilesystem: true
                  capabilities: { drop: [ALL] }
                resources:
                  requests: { cpu: 250m, memory: 512Mi }
                volumeMounts:
                  - { name: data, mountPath: /data, readOnly: true }
                  - { name: settings, mountPath: /etc/murmur, readOnly: true }
                  - { name: archive, mountPath: /backup/archive }
            containers:
              - name: murmur
                volumeMounts:
                  - { name: archive, mountPath: /backup/archive }
            volumes:
              - name: archive
                persistentVolumeClaim: { claimName: murmur-archive }

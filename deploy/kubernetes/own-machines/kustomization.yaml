# Gives each pod a machine of its own. A pod for which there is none stays Pending.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata:
        name: murmur
      spec:
        template:
          spec:
            affinity:
              podAntiAffinity:
                requiredDuringSchedulingIgnoredDuringExecution:
                  # With topology.kubernetes.io/zone, each pod gets a zone of its own.
                  - topologyKey: kubernetes.io/hostname
                    labelSelector:
                      matchLabels: { app: murmur }

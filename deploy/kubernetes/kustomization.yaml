# In a copy of this folder:
#
#   murmur certs                                                                    # certificates and the first token
#   murmur token create kubernetes --role metrics --file tokens > metrics.token     # for the preStop hook
#   kubectl apply -k .
#
# docs/kubernetes.md has the steps.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [murmur.yaml]
# Name the components that you want, as in [archive, own-machines]:
# - archive is for backups and restores to any time. It needs the line `archive` of cluster.yaml.
# - own-machines keeps two pods from sharing a machine, whose loss would end QUORUM for a part of the keys.
components: []
# The image of deploy/docker/Dockerfile, in a registry that your machines can read. Name a version: with `latest`, any
# restart of a pod could upgrade its node.
images:
  - { name: murmurdb, newName: registry.example/murmurdb, newTag: 0.13.0 }
secretGenerator:
  - name: murmur
    # ca.key is not among them: it stays with you.
    files:
      - cluster.yaml
      - tokens
      - metrics.token
      - ca.crt
      - murmur-0.crt
      - murmur-0.key
      - murmur-1.crt
      - murmur-1.key
      - murmur-2.crt
      - murmur-2.key
      - murmur-3.crt
      - murmur-3.key
      - murmur-4.crt
      - murmur-4.key
    # Pods read new certificates from the same Secret, without a restart.
    options: { disableNameSuffixHash: true }

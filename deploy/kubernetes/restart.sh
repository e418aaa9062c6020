#!/bin/sh
# Restarts the pods one after the other, for a new image or new settings: each when QUORUM goes on without it.
#
#   kubectl apply -k . && sh restart.sh
#   sh restart.sh murmur-2          # only these, such as one that is down and holds up the others
set -eu

if [ $# -eq 0 ]; then
  pods=$(kubectl get pods --selector app=murmur --output 'jsonpath={.items[*].metadata.name}')
  [ -n "$pods" ] || { echo "there are no pods with the label app=murmur in this namespace" >&2; exit 1; }
  set -- $pods
fi

for pod; do
  until kubectl exec statefulset/murmur -- murmur ok-to-stop "$pod" --token-file /etc/murmur/metrics.token; do sleep 5; done
  kubectl delete pod "$pod"
  until kubectl wait --for condition=Ready "pod/$pod" --timeout 60s; do sleep 5; done
done

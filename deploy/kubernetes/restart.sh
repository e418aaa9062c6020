#!/bin/sh
# Restarts the pods one after the other, for a new image or new settings: each when QUORUM goes on without it.
# It ends with an error before it stops the last pod that serves a bucket, as after a mistake in cluster.yaml.
#
#   kubectl apply -k . && sh restart.sh
#   sh restart.sh murmur-2          # only these, such as one that holds up the others: down, cut off, or with a bad disk
set -eu

if [ $# -eq 0 ]; then
  pods=$(kubectl get pods --selector app=murmur --output 'jsonpath={.items[*].metadata.name}')
  [ -n "$pods" ] || { echo "there are no pods with the label app=murmur in this namespace" >&2; exit 1; }
  set -- $pods
fi

asked=statefulset/murmur
for pod; do
  until verdict=$(kubectl exec "$asked" -- murmur ok-to-stop "$pod" --token-file /etc/murmur/metrics.token); do
    echo "$verdict" >&2
    # Waiting does not correct the cluster file.
    case $verdict in *"no node would serve the bucket"*) echo "$pod was not restarted" >&2; exit 1 ;; esac
    sleep 5
  done
  echo "$verdict"
  kubectl delete pod "$pod"
  until kubectl wait --for condition=Ready "pod/$pod" --timeout 60s; do sleep 5; done
  # This pod has the new image, and with it the newest checks.
  asked=pod/$pod
done

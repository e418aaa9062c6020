apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: murmur-archive
  labels: { app: murmur }
spec:
  accessModes: [ReadWriteMany]
  # Unless your default class can be shared by machines, name one that can, such as NFS or CephFS. No object store serves.
  # storageClassName: nfs
  resources:
    # Size this for all five stores, by the formula in docs/point-in-time.md.
    requests: { storage: 200Gi }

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
    # This is room for three copies of each of the five stores, and for the changes of some days.
    requests: { storage: 200Gi }

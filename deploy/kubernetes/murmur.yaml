# Names for the pods. Nodes look for each other before they are ready, so the names must be there before.
apiVersion: v1
kind: Service
metadata:
  name: murmur
  labels: { app: murmur }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: murmur }
  ports:
    # A service mesh such as Istio would take a port named http for plain HTTP. If you turn TLS off, write tcp in both
    # services, and not http: this port also carries Redis' protocol and the frames of the client.
    - { name: http, port: 8101, appProtocol: https }
    - { name: peer, port: 9101, appProtocol: tcp }
---
# For clients: any node that can serve them, see readinessProbe.
apiVersion: v1
kind: Service
metadata:
  name: murmur-clients
  labels: { app: murmur }
spec:
  selector: { app: murmur }
  ports:
    - { name: http, port: 8101, appProtocol: https }
---
# Kubernetes may evict one node at a time, for instance to upgrade its machines.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: murmur
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: murmur }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: murmur
spec:
  serviceName: murmur
  replicas: 5
  # A new node is ready when it has found others. Started one by one, the first would wait for ever.
  podManagementPolicy: Parallel
  # A rolling update would stop a second node while another is down, as it heeds no disruption budget: use restart.sh.
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels: { app: murmur }
  template:
    metadata:
      labels: { app: murmur }
    spec:
      # 90 s for preStop, then drainMsMax for running requests.
      terminationGracePeriodSeconds: 120
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      # This only prefers separate machines. The component own-machines/ requires them.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: murmur }
      containers:
        - name: murmur
          image: murmurdb
          args: [node, $(POD_NAME), --data, /data]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
          ports:
            - { name: http, containerPort: 8101 }
            - { name: peer, containerPort: 9101 }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources:
            requests: { cpu: 250m, memory: 512Mi }
          # A large store may be copied after a disk error, before the node answers.
          startupProbe:
            httpGet: { path: /health/live, port: http, scheme: HTTPS }
            periodSeconds: 5
            failureThreshold: 720
          livenessProbe:
            httpGet: { path: /health/live, port: http, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # It chooses the pods of murmur-clients, which is a load balancer: a node that is cut off, or whose disk hangs,
          # must leave it.
          readinessProbe:
            httpGet: { path: /health/serving, port: http, scheme: HTTPS }
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            preStop:
              exec:
                # Waits until QUORUM goes on without this node, and no longer than 90 s.
                command:
                  - sh
                  - -c
                  - |
                    timeout 90 sh -c 'until murmur ok-to-stop "$POD_NAME" --token-file /etc/murmur/metrics.token; do sleep 2; done' || true
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: settings, mountPath: /etc/murmur, readOnly: true }
            # Commands in the pod, such as a large import, write temporary files.
            - { name: tmp, mountPath: /tmp }
      volumes:
        - { name: tmp, emptyDir: {} }
        - name: settings
          secret:
            secretName: murmur
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          # Set this before the first apply. Kubernetes refuses a later change here: see docs/kubernetes.md.
          requests: { storage: 10Gi }

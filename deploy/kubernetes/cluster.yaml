# Three recorders that replicate the same rows, each on its own machine and disk. docs/guides/deploy.md explains how to start them,
# and how to replace a disk. groups.sh adds further replica groups.
#
# Add or revoke a token in any one pod. The change is replicated:
#   kubectl exec tidewire-0 -- tidewire token add telegraf --write
apiVersion: v1
kind: Service
metadata:
  name: tidewire # gives each pod a name: tidewire-0.tidewire
  labels: {app: tidewire}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # they have to find each other before they are ready
  selector: {app: tidewire}
  ports:
    - {name: http, port: 8080}
    - {name: cluster, port: 9001}
---
apiVersion: v1
kind: Service
metadata:
  name: tidewire-http # for writes and queries: any recorder that is ready
  labels: {app: tidewire}
spec:
  selector: {app: tidewire}
  ports:
    - {name: http, port: 8080}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tidewire
spec:
  maxUnavailable: 1 # a quorum is two of three
  selector:
    matchLabels: {app: tidewire}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tidewire
  labels: {app: tidewire}
spec:
  serviceName: tidewire
  replicas: 3
  podManagementPolicy: Parallel # after a power cut no pod waits for another
  minReadySeconds: 30 # time to catch up before an update stops the next one
  selector:
    matchLabels: {app: tidewire}
  template:
    metadata:
      labels: {app: tidewire}
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: tidewire}
      securityContext:
        runAsNonRoot: true
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: tidewire
          image: tidewire # yours, made with deploy/Containerfile
          args: [serve] # with --cluster-tls, traffic between the pods is encrypted
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            # Its address changes with each start, its name does not.
            - name: TIDEWIRE_RAFT_ADDRESS
              value: $(POD_NAME).tidewire:9001
            # All members, including itself: tidewire-0 was bootstrapped under another address and must announce its new one.
            - name: TIDEWIRE_JOIN_ADDRESS
              value: tidewire-0.tidewire:9001,tidewire-1.tidewire:9001,tidewire-2.tidewire:9001
            - name: TIDEWIRE_CLUSTER_SECRET
              valueFrom:
                secretKeyRef: {name: tidewire, key: cluster}
          ports:
            - {name: http, containerPort: 8080}
            - {name: cluster, containerPort: 9001}
          readinessProbe:
            # Fails if the pod cannot write, which includes a lost quorum. To query then, address a pod by its own name.
            httpGet: {path: /health, port: http}
            timeoutSeconds: 5
          lifecycle:
            # The Service sends requests to a pod for a moment after it was told to stop.
            preStop: {exec: {command: [sleep, "5"]}}
          resources:
            requests: {cpu: 500m, memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 100Gi}

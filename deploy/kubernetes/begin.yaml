# Bootstraps a cluster on the disk of the pod tidewire-0. Apply it once, before cluster.yaml.
#
# The pods of cluster.yaml never bootstrap: a pod that has lost its disk could not know that a cluster already exists.
# Keep the finished job. While it exists, applying this file again does nothing.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-tidewire-0 # the name that cluster.yaml gives to the disk of its first pod
  labels: {app: tidewire}
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 100Gi} # as in cluster.yaml
---
apiVersion: batch/v1
kind: Job
metadata:
  name: tidewire-begin
spec:
  template:
    spec:
      restartPolicy: OnFailure
      securityContext:
        runAsNonRoot: true
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: begin
          image: tidewire # as in cluster.yaml
          # This address is temporary. The pod announces its own when it starts.
          args: [serve, --http, "127.0.0.1:8080", --cluster, "127.0.0.1:9001", --for, 2s]
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data-tidewire-0}

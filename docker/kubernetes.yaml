# Three independent masters for redlock, one per zone. Create the secret, then apply the manifest:
#
#   PASSWORD=$(openssl rand -hex 32)
#   kubectl create secret generic redlock --from-literal=password="$PASSWORD" --from-literal=users.acl="
#   user default off ~* +@all
#   user probe on nopass resetchannels +ping
#   user locks on #$(printf %s "$PASSWORD" | sha256sum | cut -d' ' -f1) resetchannels ~lock:* ~redlock:* &redlock:* +info +eval +evalsha +set +get +del +pttl +pexpire +time +zadd +zscore +zrevrange +zrangebyscore +zrem +exists +scan +publish +subscribe +acl|dryrun
#   "
#   kubectl apply -f docker/kubernetes.yaml
#
# These commands avoid writing the password to a file, and the server stores only its hash. The ACL requires lock keys
# to start with "lock:", so configure clients with WithKeyPrefix("lock:"). The probe user accepts any password, and can
# run only PING.
#
# The default user is disabled, but must keep its permissions. Otherwise many server versions lose their locks in a
# restart (see docs/servers.md#the-default-user). "redlock doctor" needs +acl|dryrun to check this.
#
# Configure clients with all three pod hostnames. Never use the Service name, which resolves to all three masters.
#
#   redis://locks:$PASSWORD@redlock-0.redlock:6379
#   redis://locks:$PASSWORD@redlock-1.redlock:6379
#   redis://locks:$PASSWORD@redlock-2.redlock:6379
#
# The masters are independent: they use no replication, Sentinel or Redis Cluster. Clients determine the quorum. The
# number of masters is part of every client's configuration, so release all locks before scaling the StatefulSet (see
# docs/operations.md#changing-nodes).
#
# With five zones, set replicas to 5. With fewer than three zones, set topologyKey to kubernetes.io/hostname. Locks then
# survive the loss of a machine, but not of a zone.
#
# Applying a changed pod template, such as a new image, does not restart the masters. Evict them with the following
# commands. The disruption budget refuses to evict a ready master until all the others are ready, so expect the loop to
# print TooManyRequests errors for about a minute per master. The loop never gives up: interrupt it if another error
# repeats, or if "kubectl get pods" shows a master that does not become ready.
#
#   namespace=$(kubectl get statefulset redlock -o jsonpath='{.metadata.namespace}')
#   for pod in $(kubectl get pods -l app.kubernetes.io/name=redlock -o jsonpath='{.items[*].metadata.name}'); do
#     eviction='{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "'$pod'"}}'
#     until echo "$eviction" | kubectl create --raw "/api/v1/namespaces/$namespace/pods/$pod/eviction" -f -; do
#       sleep 5
#     done
#   done
#
# The last master is still restarting when the loop ends, so wait until it is ready before any other maintenance.
# "kubectl delete pod" ignores the budget, so use it only for a master that cannot start with its old template.
apiVersion: v1
kind: Service
metadata:
  name: redlock
  labels: {app.kubernetes.io/name: redlock}
spec:
  clusterIP: None
  # Clients must be able to reach a master before it is ready, because its quarantine starts only when a client
  # connects.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: redlock}
  ports:
    - {name: redis, port: 6379, targetPort: redis}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: redlock
  labels: {app.kubernetes.io/name: redlock}
spec:
  serviceName: redlock
  replicas: 3
  # OrderedReady would not replace a lost pod while a pod with a lower ordinal is down. The quorum would then be lost
  # for as long as that pod's zone is unavailable.
  podManagementPolicy: Parallel
  # Rolling updates ignore the disruption budget. With Parallel, they stop a ready master while one with a lower ordinal
  # is down, unless the MaxUnavailableStatefulSet feature gate is enabled (the default since Kubernetes 1.37).
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {app.kubernetes.io/name: redlock}
  template:
    metadata:
      labels: {app.kubernetes.io/name: redlock}
    spec:
      affinity:
        podAntiAffinity:
          # Anti-affinity is required because losing a zone with two masters would mean losing the quorum. If no zone is
          # available, the pod remains Pending and reports the reason.
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: topology.kubernetes.io/zone
              labelSelector:
                matchLabels: {app.kubernetes.io/name: redlock}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 999 # the server user in the official Redis and Valkey images
        runAsGroup: 999
        fsGroup: 999
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: redis
          image: redis:7.4
          command: [redis-server]
          args:
            # A master is quarantined whenever it evicts a key. With noeviction, a master that runs out of memory keeps
            # its existing locks and rejects new locks only until memory is available again.
            - --maxmemory
            - 256mb
            - --maxmemory-policy
            - noeviction
            # Persistence preserves held locks and fencing token counters when a majority of the masters restart.
            # Restart safety comes from the restart guard, which prevents a restarted master from voting until the
            # MaxTTL has elapsed (for longer TTLs, see docs/safety.md#long-locks). With "everysec", a machine failure
            # may lose the last second or two of writes; use "always" if token order must not depend on clocks. If you
            # set appendonly to "no", the data volume can be an emptyDir.
            - --appendonly
            - "yes"
            - --appendfsync
            - everysec
            - --save
            - ""
            - --dir
            - /data
            - --aclfile
            - /etc/redis/users.acl
          ports:
            - {name: redis, containerPort: 6379}
          # The memory limit leaves room for copy-on-write during AOF rewrites. There is no CPU limit, because a
          # throttled master may respond too late for its vote to count.
          resources:
            requests: {cpu: 100m, memory: 512Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          # With -e, an error reply such as LOADING fails the probe.
          startupProbe:
            exec: {command: [redis-cli, --user, probe, --pass, unused, --no-auth-warning, -e, ping]}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 60
          # Delay readiness until the quarantine has elapsed, so that the next master is not evicted before this master
          # can vote. The delay covers 30 s of DNS caching, the MaxTTL (10 s by default) and a margin. Increase it if
          # you raise the MaxTTL (see docs/servers.md#kubernetes).
          readinessProbe:
            exec: {command: [redis-cli, --user, probe, --pass, unused, --no-auth-warning, -e, ping]}
            initialDelaySeconds: 50
            periodSeconds: 5
            timeoutSeconds: 2
          # The liveness probe is lenient because every restart triggers a quarantine, and clients already skip
          # unresponsive masters.
          livenessProbe:
            exec: {command: [redis-cli, --user, probe, --pass, unused, --no-auth-warning, -e, ping]}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: acl, mountPath: /etc/redis, readOnly: true}
      volumes:
        - name: acl
          secret:
            secretName: redlock
            defaultMode: 0440
            items:
              - {key: users.acl, path: users.acl}
  # A volume pins its master to a zone, so the storage class should delay binding until the pod is scheduled
  # (WaitForFirstConsumer).
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}
---
# Evict one master at a time, both for updates and while Kubernetes nodes are drained.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: redlock
  labels: {app.kubernetes.io/name: redlock}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: redlock}
---
# Allow ingress only from pods labelled redlock-client: "true", and deny all egress.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: redlock
  labels: {app.kubernetes.io/name: redlock}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: redlock}
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {redlock-client: "true"}
      ports:
        - {protocol: TCP, port: redis}

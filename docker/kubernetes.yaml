# Three independent masters for redlock, one for each zone. Before it is applied:
#
#   PASSWORD=$(openssl rand -hex 32)
#   kubectl create secret generic redlock --from-literal=password="$PASSWORD" --from-literal=users.acl="
#   user default on nopass resetkeys resetchannels -@all +ping
#   user locks on #$(printf %s "$PASSWORD" | sha256sum | cut -d' ' -f1) ~lock:* ~redlock:* &redlock:* +info +eval +evalsha +set +get +del +pttl +pexpire +time +zadd +zscore +zrevrange +zrangebyscore +zrem +exists +scan +publish +subscribe
#   "
#   kubectl apply -f docker/kubernetes.yaml
#
# So the password is in no file. The server keeps a hash of it; the anonymous
# user may ping, for the probes, and nothing else. Names of locks begin with
# "lock:" here: WithKeyPrefix("lock:") puts that before each.
#
# Clients are given all three, each by its own name, and never the service as a
# whole, which would be one name for three masters:
#
#   redis://locks:$PASSWORD@redlock-0.redlock:6379
#   redis://locks:$PASSWORD@redlock-1.redlock:6379
#   redis://locks:$PASSWORD@redlock-2.redlock:6379
#
# No master knows of another: no replicas, no Sentinel, no Cluster. The majority
# is the clients' affair. Their number is part of every client's configuration:
# to scale the set is to change N, and for that all locks have to be released
# first.
#
# With five zones take 5 replicas and minAvailable 3. With fewer than three zones
# take kubernetes.io/hostname for the topologyKey: locks then outlive a machine,
# and not a zone.
apiVersion: v1
kind: Service
metadata:
  name: redlock
  labels: {app.kubernetes.io/name: redlock}
spec:
  clusterIP: None
  # A master that is not ready is in quarantine, which only begins when a client
  # has reached it.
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
  # They do not wait for each other when they start; updates go one by one, the
  # next when the last is ready.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels: {app.kubernetes.io/name: redlock}
  template:
    metadata:
      labels: {app.kubernetes.io/name: redlock}
    spec:
      affinity:
        podAntiAffinity:
          # Required, not preferred: two masters in one zone would make it a
          # majority. A pod that finds no zone stays pending, and says so.
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: topology.kubernetes.io/zone
              labelSelector:
                matchLabels: {app.kubernetes.io/name: redlock}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 999 # redis in the official images, of Valkey too
        runAsGroup: 999
        fsGroup: 999
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: redis
          image: redis:7.4
          command: [redis-server]
          args:
            # A master that evicts a key sits out a quarantine. Without eviction a full
            # master keeps its locks, and refuses new ones only until it has room again.
            - --maxmemory
            - 256mb
            - --maxmemory-policy
            - noeviction
            # Persistence does not make a restart safe, and need not: a restarted
            # master does not vote until the longest TTL in use has passed (the
            # restart guard). What it is for: locks that are held go on when
            # a majority restarts, and the counters behind fencing tokens
            # survive. everysec may lose the last second or two with the machine;
            # "always" is for clocks that cannot be trusted. Without persistence
            # ("no") the volume below can be an emptyDir.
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
          # Memory for the data, twice in part while the log is rewritten. No
          # limit of CPU: a throttled master is a slow one, which costs its vote.
          resources:
            requests: {cpu: 100m, memory: 512Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          # -e makes an error reply, such as LOADING, a failure.
          startupProbe:
            exec: {command: [redis-cli, -e, ping]}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 60
          # Ready when its quarantine is over: 30 s until DNS caches have its new
          # address, the MaxTTL (10 s by default), and some seconds. Updates and
          # evictions wait for that, or they would go on to the next master while
          # this one has no vote yet. Raise it with the MaxTTL of the fleet.
          readinessProbe:
            exec: {command: [redis-cli, -e, ping]}
            initialDelaySeconds: 50
            periodSeconds: 5
            timeoutSeconds: 2
          # Slow to kill: a restart costs a quarantine, and clients leave out a
          # silent master by themselves.
          livenessProbe:
            exec: {command: [redis-cli, -e, ping]}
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
  # The volume ties a master to its zone: the storage class should bind when the
  # pod is placed (WaitForFirstConsumer).
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}
---
# Drains and upgrades of machines leave a majority that votes.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: redlock
  labels: {app.kubernetes.io/name: redlock}
spec:
  minAvailable: 2
  selector:
    matchLabels: {app.kubernetes.io/name: redlock}
---
# Only pods with the label redlock-client: "true" reach the masters, and these
# reach nobody.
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

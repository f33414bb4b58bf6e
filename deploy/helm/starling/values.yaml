# deploy/manual/operations/kubernetes.md explains how to use these values.

kind: StatefulSet      # Or DaemonSet, for one node on each host.
replicas: 3            # Of a StatefulSet.

image:
  repository: starling
  tag: ""              # By default, the version of the chart.
  pullPolicy: IfNotPresent
helperImage: busybox:1.37  # Runs the chart's scripts, because Starling's image has no shell.
imagePullSecrets: []

# The daemon's memory budget, in MiB or GiB. The container's request and limit follow from it.
memory: 96MiB
resources: {}          # Overrides single requests and limits.

storage:
  size: 1Gi            # Of each volume of a StatefulSet.
  className: ""
  hostPath: ""         # Of a DaemonSet. By default, /var/lib/starling-NAMESPACE/RELEASE.

# The nodes that may found the cluster. With "auto", the first install chooses them, and withdraws them
# when the cluster exists. Otherwise list the first three pods (for a DaemonSet, hosts), and later set [].
founders: auto

# Founds no cluster. The first pod waits until you have restored a backup through its container "restore".
restore: false

token:
  existingSecret: ""   # Key: token. By default, the chart generates RELEASE-token.

# The contents of starling.toml, such as {keep_deletes: 7d, resp: {ack: durable}}.
# peers.forget_after defaults to 3d, or to 30d if the peer port is exposed.
settings: {}

# With containers here, the node is their sidecar, and serves only them, at 127.0.0.1:7379.
application:
  containers: []
  volumes: []

# Otherwise, clients connect to the Service RELEASE, with a password and TLS.
clients:
  passwordSecret: ""   # Key: password. By default, the chart generates RELEASE-password.
  tls: true
  tlsSecret: ""        # Keys: tls.crt, tls.key. By default, the chart generates RELEASE-tls.
  usersSecret: ""      # Key: users.acl. Replaces the chart's single user, also for a sidecar.

# Exposes the peer port to members outside Kubernetes.
peers:
  hostPort: 0          # A port on the host of each pod.
  service:
    type: ""           # LoadBalancer, NodePort, or ClusterIP behind a TCP relay: creates RELEASE-external.
    nodePort: 0
    annotations: {}
  advertise: ""        # HOST:PORT at which all members reach one pod. May contain $(POD_NAME) and $(HOST_IP).

monitoring:
  podMonitor: false    # These two need the Prometheus Operator.
  alerts: false        # The rules cover all releases, so enable them in only one.
  labels: {}           # The labels by which your Prometheus selects both.
  hosts: []            # Further names under which /metrics is requested, such as that of the API server.

nodeSelector: {}
tolerations: []
affinity: {}
podAnnotations: {}
priorityClassName: ""
terminationGracePeriodSeconds: 60  # The application stops first. Then the node needs up to 20 seconds.
clusterDomain: cluster.local

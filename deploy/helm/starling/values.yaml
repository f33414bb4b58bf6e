# deploy/manual/operations/kubernetes.md explains how to use these values.

kind: StatefulSet      # Or DaemonSet, for one node on each host.
replicas: 3            # Number of pods (StatefulSet only).

image:
  repository: starling
  tag: ""              # Defaults to the chart's appVersion.
  pullPolicy: IfNotPresent
helperImage: busybox:1.37  # Runs the chart's scripts, because Starling's image has no shell.
imagePullSecrets: []

# The daemon's memory budget, in MiB or GiB. The container's request and limit are derived from it.
memory: 96MiB
resources: {}          # Overrides individual requests and limits.

storage:
  size: 1Gi            # Size of each volume (StatefulSet only).
  className: ""
  hostPath: ""         # Data directory (DaemonSet only). Defaults to /var/lib/starling-NAMESPACE/RELEASE.

# The nodes that may create the cluster. With "auto", the chart chooses them on first install and clears the list once
# the cluster exists. Otherwise, list the first three pods (hosts, for a DaemonSet), and set this to [] once they are ready.
founders: auto

# If true, no cluster is created. The first pod waits for you to restore a backup through its "restore" container.
restore: false

token:
  existingSecret: ""   # Key: token. By default, the chart generates RELEASE-token.

# Makes each pod a satellite of another cluster, instead of a member. The pods then need neither founders nor a token.
satellite:
  invitationSecret: "" # Key: invitation. The output of `starling satellites invite`.

# The contents of starling.toml, such as {keep_deletes: 7d, resp: {ack: durable}}.
# peers.forget_after defaults to 3d, or to 30d if the peer port is exposed.
# Anyone who may list pods can read these, so the chart refuses secret settings here.
settings: {}

# If you list containers here, Starling runs as their sidecar and only accepts clients on 127.0.0.1:7379.
application:
  containers: []
  volumes: []

# Otherwise, clients connect to the Service RELEASE, with a password and TLS.
clients:
  passwordSecret: ""   # Key: password. By default, the chart generates RELEASE-password.
  tls: true
  tlsSecret: ""        # Keys: tls.crt, tls.key. By default, the chart generates RELEASE-tls.
  usersSecret: ""      # Key: users.acl. Replaces the chart's default user, including in sidecar mode.

# Exposes the peer port to members outside Kubernetes.
peers:
  hostPort: 0          # The port to open on each pod's host.
  service:
    type: ""           # LoadBalancer, NodePort, or ClusterIP behind a TCP relay: creates RELEASE-external.
    nodePort: 0
    annotations: {}
  advertise: ""        # HOST:PORT at which all members reach one pod. May contain $(POD_NAME) and $(HOST_IP).
  proxySecret: ""      # Key: proxy. The URL of an HTTP proxy through which the pods reach those members.

monitoring:
  podMonitor: false    # podMonitor and alerts require the Prometheus Operator.
  alerts: false        # The rules cover all releases, so enable them in only one.
  labels: {}           # Labels that your Prometheus uses to select the PodMonitor and the rules.
  hosts: []            # Additional host names allowed in requests for /metrics, such as the API server's.

nodeSelector: {}
tolerations: []
affinity: {}
podAnnotations: {}
priorityClassName: ""
terminationGracePeriodSeconds: 60  # The application stops first. Then the node needs up to 20 seconds.
clusterDomain: cluster.local

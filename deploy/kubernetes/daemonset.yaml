# One Starling node on each host that has the label starling=yes. The applications of a host share it.
# README.md says how the first host starts a cluster, how more hosts join it, and how applications reach their node.
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: starling}
spec:
  selector: {matchLabels: {app: starling}}
  template:
    metadata: {labels: {app: starling}}
    spec:
      nodeSelector: {starling: "yes"}
      hostNetwork: true                   # Addresses of hosts stay, those of Pods do not.
      terminationGracePeriodSeconds: 20   # The node needs up to 18.
      automountServiceAccountToken: false
      enableServiceLinks: false           # Else a Service "starling-peers" would look like a setting.
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        seccompProfile: {type: RuntimeDefault}

      initContainers:
        # New directories on a host belong to root. This container gives them to the node, and can do nothing else.
        - name: owner
          image: starling:dev
          command: [sh, -c, 'chown 10001:10001 /var/lib/starling /run/starling && chmod 700 /var/lib/starling']
          resources: &small
            requests: {cpu: 50m, memory: 128Mi}
            limits: {memory: 192Mi}       # Twice STARLING_MEMORY.
          securityContext:
            runAsNonRoot: false
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL], add: [CHOWN, FOWNER]}
          volumeMounts: &directories
            - {name: data, mountPath: /var/lib/starling}
            - {name: socket, mountPath: /run/starling}

      containers:
        - name: starling
          image: starling:dev
          env:
            - {name: HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
            - {name: STARLING_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: STARLING_MEMORY, value: 96MiB}
            # Probes and Prometheus use the address of the host. Everyone who reaches it can read status and metrics.
            - {name: STARLING_ADMIN_LISTEN, value: "0.0.0.0:7380"}
            - {name: STARLING_ADMIN_HOSTS, value: $(HOST_IP)}
            - {name: STARLING_PEERS_ADVERTISE, value: "$(HOST_IP):7381"}
            # Used once, while the node is not a member yet.
            - {name: STARLING_PEERS_JOIN, valueFrom: {secretKeyRef: {name: starling, key: join, optional: true}}}
          ports:
            - {name: starling, containerPort: 7380}
            - {name: peers, containerPort: 7381}
            - {name: peers-udp, containerPort: 7381, protocol: UDP}
          # A node that joins waits for the member that invited it. Its first sync delays only the readiness probe.
          startupProbe: {httpGet: {path: /livez, port: starling}, periodSeconds: 1, failureThreshold: 600}
          readinessProbe: {httpGet: {path: /readyz, port: starling}, periodSeconds: 5, timeoutSeconds: 3}
          livenessProbe: {httpGet: {path: /livez, port: starling}, periodSeconds: 10, timeoutSeconds: 5}
          resources: *small
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/starling}
            - {name: socket, mountPath: /run/starling}
            - {name: scratch, mountPath: /tmp}

      volumes:
        # The data and the identity of the node.
        - {name: data, hostPath: {path: /var/lib/starling, type: DirectoryOrCreate}}
        - {name: socket, hostPath: {path: /run/starling, type: DirectoryOrCreate}}
        - {name: scratch, emptyDir: {medium: Memory}}

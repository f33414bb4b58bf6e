# Generated from the Helm chart by tools/manual/manifests.py (95392885d72741d2). README.md says how to use it.
---
# Source: starling/templates/config.yaml
# Manually listed founders. They are kept out of the pod template so that removing them does not restart any pods.
apiVersion: v1
kind: ConfigMap
metadata:
  name: starling
  labels:
    app.kubernetes.io/name: starling
    app.kubernetes.io/instance: "starling"

---
# Source: starling/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: starling-peers
  labels:
    app.kubernetes.io/name: starling
    app.kubernetes.io/instance: "starling"
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # Nodes must find each other before they are ready.
  selector:
    app.kubernetes.io/name: starling
    app.kubernetes.io/instance: "starling"
    app.kubernetes.io/component: node
  ports: [{name: peers, port: 7381}]
---
# Source: starling/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: starling
  labels:
    app.kubernetes.io/name: starling
    app.kubernetes.io/instance: "starling"
spec:
  # A client must stay with one node to read its own writes.
  internalTrafficPolicy: Local
  selector:
    app.kubernetes.io/name: starling
    app.kubernetes.io/instance: "starling"
    app.kubernetes.io/component: node
  ports: [{name: redis, port: 7379}]

---
# Source: starling/templates/workload.yaml
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: starling
  labels:
    app.kubernetes.io/name: starling
    app.kubernetes.io/instance: "starling"
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: starling
      app.kubernetes.io/instance: "starling"
      app.kubernetes.io/component: node
  template:
    metadata:
      labels:
        app.kubernetes.io/name: starling
        app.kubernetes.io/instance: "starling"
        app.kubernetes.io/component: node
      annotations:
        # Each pod has its own copy of the settings. In a ConfigMap, a mistake would reach all pods at once.
        starling/settings: |
          data_dir = "/var/lib/starling/data"
          memory = "96MiB"
          [admin]
          listen = "0.0.0.0:7380"
          [peers]
          forget_after = "3d"
          role = "hub"
          token_file = "/etc/starling/token"
          [resp]
          acl_file = "/etc/starling/users.acl"
          listen = ["0.0.0.0:7379"]
          password_file = "/etc/starling/password"
          tls = true
          tls_certificate = "/etc/starling/tls.crt"
          tls_key = "/etc/starling/tls.key"
        starling/users: |
          user default on ~* &* +@all -@admin +config|get +client|list
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: starling-socket,starling-tmp
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false  # Variables such as STARLING_PEERS_PORT would look like settings.
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      terminationGracePeriodSeconds: 60
      initContainers:
        # A new directory on a host belongs to root, and fsGroup does not apply to it.
        - name: owner
          image: busybox:1.37
          command: [chown, "10001:10001", /var/lib/starling]
          resources: {requests: {cpu: 10m, memory: 16Mi}, limits: {memory: 64Mi}}
          securityContext:
            runAsNonRoot: false
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL], add: [CHOWN]}
          volumeMounts: [{name: data, mountPath: /var/lib/starling}]
      containers:
        - name: starling
          image: starling:dev
          imagePullPolicy: IfNotPresent
          args: [--config, /etc/starling/starling.toml]
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
            - {name: STARLING_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: STARLING_PEERS_ADVERTISE, value: "$(POD_IP):7381"}
            - {name: STARLING_PEERS_SEEDS, value: "starling-peers.$(POD_NAMESPACE).svc.cluster.local:7381"}
            - name: STARLING_ADMIN_HOSTS
              value: "$(POD_IP),$(KUBERNETES_SERVICE_HOST),kubernetes.default.svc,$(POD_NAME).starling-peers,$(POD_NAME).starling-peers.$(POD_NAMESPACE),$(POD_NAME).starling-peers.$(POD_NAMESPACE).svc,$(POD_NAME).starling-peers.$(POD_NAMESPACE).svc.cluster.local"
            - name: STARLING_PEERS_FOUNDERS
              valueFrom: {configMapKeyRef: {name: starling, key: founders, optional: true}}
          ports:
            - {name: redis, containerPort: 7379}
            - {name: starling, containerPort: 7380}
            - {name: peers, containerPort: 7381}
            - {name: peers-udp, containerPort: 7381, protocol: UDP}
          # A node passes /livez during its first sync, however long that takes.
          startupProbe: {httpGet: {path: /livez, port: starling}, periodSeconds: 1, timeoutSeconds: 3, failureThreshold: 3600}
          readinessProbe: {httpGet: {path: /readyz, port: starling}, periodSeconds: 2, timeoutSeconds: 3}
          livenessProbe: {httpGet: {path: /livez, port: starling}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 128Mi
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: data, mountPath: /var/lib/starling}
            - {name: starling-config, mountPath: /etc/starling, readOnly: true}
            - {name: starling-socket, mountPath: /run/starling}
            - {name: starling-tmp, mountPath: /tmp}
      volumes:
        - name: data
          hostPath:
            path: /var/lib/starling-kubernetes
            type: DirectoryOrCreate
        - name: starling-config  # Kubernetes updates these files, so a changed Secret needs no restart.
          projected:
            defaultMode: 0440
            sources:
              - downwardAPI:
                  items:
                    - {path: starling.toml, fieldRef: {fieldPath: "metadata.annotations['starling/settings']"}}
                    - {path: users.acl, fieldRef: {fieldPath: "metadata.annotations['starling/users']"}}
              - secret: {name: starling-token, items: [{key: token, path: token}]}
              - secret: {name: starling-password, items: [{key: password, path: password}]}
              - secret: {name: starling-tls, items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]}
        - {name: starling-socket, emptyDir: {}}  # Do not share this volume: the socket grants operator permissions.
        - {name: starling-tmp, emptyDir: {}}

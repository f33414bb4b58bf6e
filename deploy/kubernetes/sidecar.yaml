# Generated from the Helm chart by tools/manual/manifests.py (980c845fe17e44ef). README.md says how to use it.
---
# Source: starling/templates/workload.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop
  labels:
    app.kubernetes.io/name: starling
    app.kubernetes.io/instance: "shop"
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: starling
      app.kubernetes.io/instance: "shop"
      app.kubernetes.io/component: node

---
# Source: starling/templates/config.yaml
# Manually listed founders. They are kept out of the pod template so that removing them does not restart any pods.
apiVersion: v1
kind: ConfigMap
metadata:
  name: shop
  labels:
    app.kubernetes.io/name: starling
    app.kubernetes.io/instance: "shop"

---
# Source: starling/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: shop-peers
  labels:
    app.kubernetes.io/name: starling
    app.kubernetes.io/instance: "shop"
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # Nodes must find each other before they are ready.
  selector:
    app.kubernetes.io/name: starling
    app.kubernetes.io/instance: "shop"
    app.kubernetes.io/component: node
  ports: [{name: peers, port: 7381}]

---
# Source: starling/templates/workload.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: shop
  labels:
    app.kubernetes.io/name: starling
    app.kubernetes.io/instance: "shop"
spec:
  replicas: 3
  serviceName: shop-peers
  podManagementPolicy: Parallel  # A pod may need the others to become ready.
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 1Gi}}
  selector:
    matchLabels:
      app.kubernetes.io/name: starling
      app.kubernetes.io/instance: "shop"
      app.kubernetes.io/component: node
  template:
    metadata:
      labels:
        app.kubernetes.io/name: starling
        app.kubernetes.io/instance: "shop"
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
        starling/users: |
          user default on nopass ~* &* +@all -@admin +config|get +client|list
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
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: starling
              app.kubernetes.io/instance: "shop"
              app.kubernetes.io/component: node
      initContainers:
        - name: starling
          image: starling:dev
          imagePullPolicy: IfNotPresent
          args: [--config, /etc/starling/starling.toml]
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
            - {name: STARLING_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: STARLING_PEERS_ADVERTISE, value: "$(POD_NAME).shop-peers.$(POD_NAMESPACE).svc.cluster.local:7381"}
            - {name: STARLING_PEERS_SEEDS, value: "shop-peers.$(POD_NAMESPACE).svc.cluster.local:7381"}
            - name: STARLING_ADMIN_HOSTS
              value: "$(POD_IP),$(KUBERNETES_SERVICE_HOST),kubernetes.default.svc,$(POD_NAME).shop-peers,$(POD_NAME).shop-peers.$(POD_NAMESPACE),$(POD_NAME).shop-peers.$(POD_NAMESPACE).svc,$(POD_NAME).shop-peers.$(POD_NAMESPACE).svc.cluster.local"
            - name: STARLING_PEERS_FOUNDERS
              valueFrom: {configMapKeyRef: {name: shop, key: founders, optional: true}}
          ports:
            - {name: starling, containerPort: 7380}
            - {name: peers, containerPort: 7381}
            - {name: peers-udp, containerPort: 7381, protocol: UDP}
          restartPolicy: Always  # A sidecar starts before the application, and stops after it.
          # The application starts when this probe succeeds. It never gives up, because a first sync can take hours.
          startupProbe: {httpGet: {path: /readyz, port: starling}, periodSeconds: 1, timeoutSeconds: 3, failureThreshold: 2147483647}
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
      containers:
        - command:
          - sh
          - -c
          - trap exit TERM; while true; do redis-cli -p 7379 set "greeting:$HOSTNAME" hello;
            sleep 10 & wait; done
          image: redis:8
          name: application
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
      volumes:
        - name: starling-config  # Kubernetes updates these files, so a changed Secret needs no restart.
          projected:
            defaultMode: 0440
            sources:
              - downwardAPI:
                  items:
                    - {path: starling.toml, fieldRef: {fieldPath: "metadata.annotations['starling/settings']"}}
                    - {path: users.acl, fieldRef: {fieldPath: "metadata.annotations['starling/users']"}}
              - secret: {name: shop-token, items: [{key: token, path: token}]}
        - {name: starling-socket, emptyDir: {}}  # Do not share this volume: the socket grants operator permissions.
        - {name: starling-tmp, emptyDir: {}}

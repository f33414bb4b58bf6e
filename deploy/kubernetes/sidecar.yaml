# An application with a Starling node of its own in each Pod. All Pods hold the same data.
# README.md says how the first Pod starts a cluster, and how more Pods join it.
apiVersion: v1
kind: Service
metadata: {name: shop}
spec:
  clusterIP: None                  # Gives each Pod a name that stays: shop-0.shop, shop-1.shop, …
  publishNotReadyAddresses: true   # Nodes have to find each other before they are ready.
  selector: {app: shop}
  ports: [{name: peers, port: 7381}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: shop}
spec:
  # The number of Pods is not set here: `kubectl scale` changes it, and `kubectl apply` leaves it alone.
  serviceName: shop
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec:
      terminationGracePeriodSeconds: 20   # For the application and then the node, which needs up to 18.
      automountServiceAccountToken: false
      enableServiceLinks: false           # Else a Service "starling-peers" would look like a setting.
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001                    # Gives the volumes, and the application, the group of the socket.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}

      initContainers:
        - name: starling
          image: starling:dev
          restartPolicy: Always           # A sidecar: it starts before the application and stops after it.
          env:
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: STARLING_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: STARLING_MEMORY, value: 96MiB}
            # Probes and Prometheus use the address of the Pod, `kubectl port-forward` uses loopback.
            - {name: STARLING_ADMIN_LISTEN, value: "0.0.0.0:7380"}
            - {name: STARLING_ADMIN_HOSTS, value: $(POD_IP)}
            - {name: STARLING_PEERS_ADVERTISE, value: "$(STARLING_NAME).shop:7381"}
            # Used once, while the node is not a member yet.
            - {name: STARLING_PEERS_JOIN, valueFrom: {secretKeyRef: {name: starling, key: join, optional: true}}}
          ports:
            - {name: starling, containerPort: 7380}
            - {name: peers, containerPort: 7381}
            - {name: peers-udp, containerPort: 7381, protocol: UDP}
          # The application starts when this succeeds. It never gives up, because a first sync can take hours.
          startupProbe: {httpGet: {path: /readyz, port: starling}, periodSeconds: 1, failureThreshold: 2147483647}
          readinessProbe: {httpGet: {path: /readyz, port: starling}, periodSeconds: 5, timeoutSeconds: 3}
          livenessProbe: {httpGet: {path: /livez, port: starling}, periodSeconds: 10, timeoutSeconds: 5}
          resources:
            requests: {cpu: 50m, memory: 128Mi}
            limits: {memory: 192Mi}       # Twice STARLING_MEMORY.
          securityContext: &locked
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/starling}
            - {name: socket, mountPath: /run/starling}
            - {name: scratch, mountPath: /tmp}

      containers:
        # Replace this by your application. It reaches the node at 127.0.0.1:7379, or by the socket, which is faster.
        - name: application
          image: redis:8
          command: [sh, -c, 'trap exit TERM; while redis-cli -p 7379 set "greeting:$HOSTNAME" hello; do sleep 10 & wait; done']
          securityContext: *locked
          volumeMounts:
            - {name: socket, mountPath: /run/starling}   # redis-cli -s /run/starling/resp.sock

      volumes:
        - {name: socket, emptyDir: {medium: Memory}}
        - {name: scratch, emptyDir: {medium: Memory}}
  # The volume holds the data and the identity of the node. It stays when the Pod is deleted.
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 1Gi}}

# An example client. It can run in any namespace that has the Secret starling-client,
# and meets the Pod Security Standard `restricted`.
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  securityContext: {runAsNonRoot: true, runAsUser: 1000, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: client
      image: redis:8
      command: [sh, -c, 'trap exit TERM; sleep infinity & wait']
      env: [{name: REDISCLI_AUTH, valueFrom: {secretKeyRef: {name: starling-client, key: password}}}]
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts: [{name: starling, mountPath: /starling}]
  volumes: [{name: starling, secret: {secretName: starling-client}}]

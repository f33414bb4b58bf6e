# Values for the chart: an application with a Starling node in each of its pods. Replace this container with your own.
application:
  containers:
    - name: application
      image: redis:8
      command: [sh, -c, 'trap exit TERM; while true; do redis-cli -p 7379 set "greeting:$HOSTNAME" hello; sleep 10 & wait; done']
      securityContext: {readOnlyRootFilesystem: true}

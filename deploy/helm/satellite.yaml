# Values for the chart: an application with a satellite in each of its pods. Replace this container with your own.
satellite:
  invitationSecret: tills-invitation
application:
  containers:
    - name: application
      image: redis:8
      command: [sh, -c, 'trap exit TERM; while true; do redis-cli -p 7379 get price:1; sleep 10 & wait; done']
      securityContext: {readOnlyRootFilesystem: true}

apiVersion: v2
name: starling
description: A leaderless replicated key-value store that speaks the Redis protocol
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.29.0-0"  # The first version with sidecar containers.

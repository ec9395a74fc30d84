apiVersion: v2
name: lockstep
description: A replicated, linearizable key-value store that serves etcd's v3 API
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.25.0-0"

# docs/operate/kubernetes.md has the procedures.

image:
  # Required: where you pushed the image that server/packaging/Containerfile builds.
  repository: ""
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets.
  pullSecrets: []

# Number of members. Remove a member from the cluster before you lower it.
replicas: 3

# Lockstep's cluster-name. It changes only with a restore or a recovery. Default: the name of the StatefulSet.
clusterName: ""

# Lets pods start on volumes that were last used under another namespace, name or domain. Set it for one installation,
# and only if the pods that used them are gone.
allowMove: false

# Name of the StatefulSet and of the client Service. Default: the name of the release.
fullnameOverride: ""

# DNS domain of the Kubernetes cluster.
clusterDomain: cluster.local

# Names of Secrets with tls.crt, tls.key and ca.crt. Each of the three needs the ones above it.
tls:
  # Mutual TLS between members. Its CA must not sign clients' certificates.
  peerSecret: ""
  # TLS on the client port.
  serverSecret: ""
  # Mutual TLS on the client port: clients need a certificate of its ca.crt. lockstepctl in the pods presents its tls.crt.
  clientSecret: ""

# Without tls.peerSecret, a pod with an empty volume joins by a secret that the chart generates. `helm template` generates
# another each time, so with it, name a Secret whose key `secret` has at least 32 random characters.
existingJoinSecret: ""

# A NetworkPolicy that admits only the members to the peer port, and everybody to the other ports. auto: only if Helm
# sees that the namespace has no other policy, because this one would widen it. always, or never.
networkPolicy: auto

# Claims cannot be added to a StatefulSet, removed or changed: to change `storage` or `backup.storage`, uninstall the
# release and install it again. Existing claims are kept as they are.
storage:
  size: 8Gi
  # Default: the cluster's default class.
  className: ""

backup:
  enabled: true
  interval: 1h
  keep: 24
  # A claim for each pod, with space for keep + 1 snapshots.
  storage:
    size: 20Gi
    className: ""
  # Instead, one ReadWriteMany claim for all pods.
  existingClaim: ""

# While restore.snapshot or recover.pod is set, the StatefulSet has no pods and a Job prepares one data volume.
# Set them with --set, not in a file of values. Both need a new clusterName.
restore:
  # A file in /backup/snapshots. It is restored to a new volume of pod 0.
  snapshot: ""
  # The claim that has the file. Default: the backup claim of pod 0.
  claim: ""
  # Further flags of `lockstepctl snapshot restore`, such as --revision=17.
  flags: []
recover:
  # Name of the pod whose data starts a new cluster after a permanent loss of quorum.
  pod: ""
  # Further flags of `lockstepctl recover`, such as --salvage.
  flags: []

# Further settings of lockstepd, such as `election-timeout-ms: 2s`. The schema refuses those that the chart sets.
settings: {}

# lockstepd's shutdown timeout. Pods get 10 seconds more to terminate.
shutdownTimeoutSeconds: 10

# Pause between the pods of a rolling update. Keep it at least as long as the cluster's DNS caches a pod's old
# address, or the next pod stops before all members reach the last one.
minReadySeconds: 30

# lockstepd sizes its caches and queues by the memory limit.
resources:
  requests:
    cpu: 250m
    memory: 1Gi
  limits:
    memory: 1Gi

# required: at most one member on a node. preferred: members may share a node, and then fail together.
antiAffinity: required
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}

# Set the three IDs to null where the platform assigns them.
podSecurityContext:
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  runAsNonRoot: true
  seccompProfile:
    type: RuntimeDefault

# For files that `settings` name, such as a JWT key.
extraVolumes: []
extraVolumeMounts: []

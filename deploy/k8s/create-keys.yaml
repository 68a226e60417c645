# During an upgrade, the installed default-deny policy already applies to the Job.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: api-server-create-keys
  namespace: envoy-control
  labels:
    app: api-server
    app.kubernetes.io/name: envoy-control
    app.kubernetes.io/instance: envoy-control
    app.kubernetes.io/component: create-keys
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-2"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: envoy-control
      app.kubernetes.io/instance: envoy-control
      app.kubernetes.io/component: create-keys
  policyTypes: [Ingress, Egress]
  egress:
    - ports:
        - {protocol: TCP, port: 443}
        - {protocol: TCP, port: 6443}
    - to:
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}
        - ipBlock: {cidr: 169.254.20.10/32}
        - ipBlock: {cidr: 169.254.10.10/31}
        - ipBlock: {cidr: 169.254.169.254/32}
      ports:
        - {protocol: UDP, port: 53}
        - {protocol: TCP, port: 53}
    - to:
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: openshift-dns}}
      ports:
        - {protocol: UDP, port: dns}
        - {protocol: TCP, port: dns-tcp}
---
# A Job creates the keys, because tools that render the chart without a cluster would replace
# rendered keys with every sync. Helm removes its permissions after the hooks have run.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: api-server-create-keys
  namespace: envoy-control
  labels:
    app: api-server
    app.kubernetes.io/name: envoy-control
    app.kubernetes.io/instance: envoy-control
    app.kubernetes.io/component: create-keys
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-2"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: api-server-create-keys
  namespace: envoy-control
  labels:
    app: api-server
    app.kubernetes.io/name: envoy-control
    app.kubernetes.io/instance: envoy-control
    app.kubernetes.io/component: create-keys
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-2"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
rules:
  # Kubernetes cannot restrict "create" to names.
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get]
    resourceNames:
      - api-server-enrolment
      - api-server-gossip
      - api-server-keys
      - api-server-nodes
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get], resourceNames: [data-api-server-0]}
  - {apiGroups: [""], resources: [pods], verbs: [get], resourceNames: [api-server-0]}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [api-server]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: api-server-create-keys
  namespace: envoy-control
  labels:
    app: api-server
    app.kubernetes.io/name: envoy-control
    app.kubernetes.io/instance: envoy-control
    app.kubernetes.io/component: create-keys
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-2"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: api-server-create-keys}
subjects:
  - {kind: ServiceAccount, name: api-server-create-keys, namespace: "envoy-control"}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: api-server-create-keys
  namespace: envoy-control
  labels:
    app: api-server
    app.kubernetes.io/name: envoy-control
    app.kubernetes.io/instance: envoy-control
    app.kubernetes.io/component: create-keys
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    # Before the voters hook, which needs the keys.
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 3
  activeDeadlineSeconds: 240
  # "kubectl apply" can neither change a finished Job nor run it again.
  ttlSecondsAfterFinished: 600
  # Exit code 2 is a refusal, which another attempt would repeat.
  podFailurePolicy:
    rules:
      - action: FailJob
        onExitCodes: {operator: In, values: [2]}
  template:
    metadata:
      labels:
        app: api-server
        app.kubernetes.io/name: envoy-control
        app.kubernetes.io/instance: envoy-control
        app.kubernetes.io/component: create-keys
    spec:
      restartPolicy: Never
      serviceAccountName: api-server-create-keys
      automountServiceAccountToken: true
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: create-keys
          args:
            - create-keys
            - --namespace=envoy-control
            - --name=api-server
            - --secrets=enrolment,gossip,keys,nodes
            - --trust-domain=ecp.internal
            - --peer-tls=only
            - --self-issued
          image: envoy-control-plane:0.1.0
          imagePullPolicy: IfNotPresent
          resources:
            requests: {cpu: 10m, memory: 32Mi, ephemeral-storage: 16Mi}
            limits: {memory: 128Mi, ephemeral-storage: 64Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]

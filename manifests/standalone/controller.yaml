# The controller, which runs the clusters of admitted Etcds.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: etcd-warden-controller
  namespace: etcd-warden
  labels:
    app.kubernetes.io/name: etcd-warden
    app.kubernetes.io/component: controller
spec:
  # One works; the other takes over within seconds of its end. Etcd clusters serve on without either.
  replicas: 2
  revisionHistoryLimit: 3
  selector:
    matchLabels:
      app.kubernetes.io/name: etcd-warden
      app.kubernetes.io/component: controller
  template:
    metadata:
      labels:
        app.kubernetes.io/name: etcd-warden
        app.kubernetes.io/component: controller
      annotations:
        kubectl.kubernetes.io/default-container: controller
    spec:
      serviceAccountName: etcd-warden-controller
      automountServiceAccountToken: true
      # A Service of this name would put ETCD_WARDEN_PORT and the like next to the variables of our flags.
      enableServiceLinks: false
      # Lost members are replaced by it.
      priorityClassName: system-cluster-critical
      # Prefers nodes of their own, and still runs where there is but one node.
      topologySpreadConstraints:
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        matchLabelKeys: [pod-template-hash]
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: etcd-warden
            app.kubernetes.io/component: controller
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: controller
        image: etcd-warden:0.8.0
        imagePullPolicy: IfNotPresent
        args: [controller]
        # Flags are variables here: an argument would override the variable that an overlay or Helm sets.
        env:
        # All addresses of the pod, of either family. Change `ports` along with it.
        - name: ETCD_WARDEN_PROBES_LISTEN
          value: "[::]:8080"
        - name: ETCD_WARDEN_LOG_FORMAT
          value: json
        - name: ETCD_WARDEN_NAMESPACE
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.namespace
        # The controller's own image: members copy their agent from it. Whoever gives the controller another gives it here,
        # too.
        - name: ETCD_WARDEN_AGENT_IMAGE
          value: etcd-warden:0.8.0
        # For Etcds that name none in spec.etcd.image: etcd's own image. A change restarts their members, one at a time.
        - name: ETCD_WARDEN_ETCD_IMAGE
          value: gcr.io/etcd-development/etcd:v3.6.18
        ports:
        - name: probes
          containerPort: 8080
        # Says nothing of the API server: a restart doesn't bring it back.
        livenessProbe:
          httpGet:
            path: /livez
            port: probes
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 3
        readinessProbe:
          httpGet:
            path: /readyz
            port: probes
          periodSeconds: 5
          timeoutSeconds: 2
          failureThreshold: 2
        resources:
          requests:
            cpu: 50m
            memory: 64Mi
          limits:
            memory: 512Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]

apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: etcd-warden
  namespace: etcd-warden
  labels:
    app.kubernetes.io/name: etcd-warden
spec:
  groups:
  - name: etcd-warden
    rules:
    - alert: EtcdWardenDown
      expr: (sum(etcd_warden_ready{job="etcd-warden"}) or vector(0)) == 0
      for: 2m
      labels:
        severity: critical
      annotations:
        summary: No etcd-warden server is ready.
        description: >-
          Etcds can't be created, changed or deleted until one is ready. Run kubectl -n etcd-warden get pods, and look
          at /readyz?verbose of a pod. If writes must work now, docs/troubleshooting.md says how to switch the checks
          off.
    - alert: EtcdWardenNotRedundant
      expr: sum(etcd_warden_ready{job="etcd-warden"}) == 1
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: Only one etcd-warden server is ready.
        description: >-
          If it fails too, Etcds can't be changed. Look at the other pods: kubectl -n etcd-warden get pods.
    # Renewal starts when a third of the lifetime is left: hours for the server's own certificates, weeks for those of
    # cert-manager. With one hour left, it has failed in both cases.
    - alert: EtcdWardenCertificateExpires
      expr: etcd_warden_certificate_not_after_seconds{job="etcd-warden"} - time() < 3600
      for: 5m
      labels:
        severity: critical
      annotations:
        summary: The serving certificate of {{ $labels.pod }} expires in {{ $value | humanizeDuration }}.
        description: >-
          It should have been renewed by now. After it has expired, the API server rejects changes of Etcds. The
          server's log says what failed; see docs/certificates.md.
    - alert: EtcdWardenCertificateUnreadable
      expr: increase(certwatcher_read_certificate_errors_total{job="etcd-warden"}[15m]) > 0
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: "{{ $labels.pod }} can't use the certificate files that it finds."
        description: >-
          It continues with the last good pair, but would not start with this one. The log names the file, and what is
          wrong with it.
    # For example because a right or a webhook configuration is missing.
    - alert: EtcdWardenCertificatesNeedAttention
      expr: sum by (pod) (increase(etcd_warden_ca_errors_total{job="etcd-warden"}[5m])) > 0
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: "{{ $labels.pod }} can't renew its certificate, the CA or caBundle."
        description: >-
          Nothing fails yet. /readyz?verbose and the log name what is missing.
    - alert: EtcdWardenNoLeader
      expr: sum(etcd_warden_leader{job="etcd-warden"}) == 0
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: No etcd-warden server holds the lease.
        description: >-
          Until one does, the CA isn't rotated and caBundle isn't repaired. The log says what is wrong with the Lease.
    - alert: EtcdWardenCABundleFought
      expr: sum(increase(etcd_warden_ca_bundle_repairs_total{job="etcd-warden"}[30m])) > 3
      labels:
        severity: critical
      annotations:
        summary: Something keeps overwriting caBundle in etcd-warden's webhook configurations.
        description: >-
          Etcds can't be changed until the server has repaired it, and each repair comes later than the last. The
          event CABundleOverwritten in namespace default names the field manager. docs/certificates.md says how to
          make it leave the field alone.
    # A review of etcds/scale doesn't contain the Etcd, so the server needs to have seen it.
    - alert: EtcdWardenEtcdsUnseen
      expr: sum by (pod) (increase(etcd_warden_cache_errors_total{job="etcd-warden"}[5m])) > 0
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: "{{ $labels.pod }} can't watch Etcds."
        description: >-
          It checks kubectl scale by the Etcds that it saw last, or rejects it. /readyz?verbose and the log say why.
    # The API server tries again, and rejects the write if that fails too.
    - alert: EtcdWardenOverloaded
      expr: >-
        sum(rate(etcd_warden_shed_total{job="etcd-warden"}[5m]))
        + sum(rate(etcd_warden_deadline_exceeded_total{job="etcd-warden"}[5m])) > 0
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: etcd-warden can't answer all reviews in time.
        description: >-
          Add replicas, or find out in the API server's audit log who writes so many Etcds.
    # A panic is always a bug in etcd-warden.
    - alert: EtcdWardenPanics
      expr: increase(controller_runtime_webhook_panics_total{job="etcd-warden"}[15m]) > 0
      labels:
        severity: warning
      annotations:
        summary: "{{ $labels.pod }} panicked while it checked a manifest."
        description: >-
          The API server rejected the change. Please report this, with the log and the manifest.
    - alert: EtcdWardenAuditLost
      expr: increase(etcd_warden_audit_records_failed_total{job="etcd-warden"}[15m]) > 0
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: "{{ $labels.pod }} loses records of its audit log."
        description: >-
          Its disk is full, slow or missing. /readyz?verbose and the log say which.
    # An API server only sends AdmissionReviews.
    - alert: EtcdWardenMalformedReviews
      expr: sum(increase(etcd_warden_malformed_total{job="etcd-warden"}[15m])) > 0
      for: 15m
      labels:
        severity: info
      annotations:
        summary: Something sends requests to etcd-warden that are no AdmissionReviews.
        description: >-
          etcd-warden doesn't log the sender. To accept only the API server, use --client-ca.
    # The API server counts calls that it couldn't make, or whose answer it didn't understand.
    - alert: EtcdWardenCallsFail
      expr: >-
        sum(increase(apiserver_admission_webhook_rejection_count{name="validate.etcd-warden.dev",error_type!="no_error"}[10m]))
        > 0
      for: 5m
      labels:
        severity: critical
      annotations:
        summary: The API server can't get an answer from etcd-warden, and rejects writes of Etcds.
        description: >-
          The cause is caBundle, the Service, the network or the server. docs/errors.md shows how to find it,
          and how to switch the checks off meanwhile.
    # The next three are about Etcds of this controller.
    - alert: EtcdWardenQuorumLost
      expr: max(etcd_warden_etcds_without_quorum{job="etcd-warden"}) > 0
      for: 3m
      labels:
        severity: critical
      annotations:
        summary: "etcd clusters without a quorum: {{ $value }}"
        description: >-
          Run kubectl get etcds -A, and look for False under QUORATE. Then etcd-warden status NAME -n NAMESPACE says
          what each member waits for. docs/troubleshooting.md says what to do.
    # Reads still work, so only clients that write notice it.
    - alert: EtcdWardenWritesRejected
      expr: max(etcd_warden_etcds_not_writable{job="etcd-warden"}) > 0
      for: 3m
      labels:
        severity: critical
      annotations:
        summary: "etcd clusters that reject every write: {{ $value }}"
        description: >-
          Run kubectl get etcds -A, and look for False under WRITABLE. The condition Writable of that Etcd names the
          etcd alarm, and says how to end it.
    - alert: EtcdWardenMemberMissing
      expr: max(etcd_warden_etcds_incomplete{job="etcd-warden"}) > 0
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: "etcd clusters with a member that isn't ready: {{ $value }}"
        description: >-
          They survive fewer further failures. Run kubectl get etcds -A, and look for False under ALL MEMBERS READY. The condition
          AllMembersReady of that Etcd says which member it is, and what it waits for.
    - alert: EtcdWardenBackupFails
      expr: max(etcd_warden_etcds_not_backed_up{job="etcd-warden"}) > 0
      for: 10m
      labels:
        severity: critical
      annotations:
        summary: "etcd clusters whose newest moments can't be recovered: {{ $value }}"
        description: >-
          If such a cluster is lost, so is everything since its last backup. Run kubectl get etcds -A, and look for False under
          BACKUP READY. The condition BackupReady of that Etcd says why.
    - alert: EtcdWardenBackupUnproved
      expr: max(etcd_warden_etcds_backup_not_verified{job="etcd-warden"}) > 0
      for: 1h
      labels:
        severity: warning
      annotations:
        summary: "etcd clusters whose backups are no longer proved: {{ $value }}"
        description: >-
          The job that recovers their backups and compares them has failed, or has not run for eight days. The condition BackupVerified of
          each Etcd says which: kubectl get etcds -A -o yaml.
    - alert: EtcdWardenAutoscalingLimited
      expr: max(etcd_warden_etcds_autoscaling_limited{job="etcd-warden"}) > 0
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: "etcd clusters that need more than autoscaling can give them: {{ $value }}"
        description: >-
          They are at an upper bound, or their volumes don't grow. The condition Autoscaling of each Etcd says what to do:
          kubectl get etcds -A -o yaml.
    - alert: EtcdWardenUpgradeStalled
      expr: max(etcd_warden_etcds_upgrade_stalled{job="etcd-warden"}) > 0
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: "etcd clusters with a member that hasn't returned from an upgrade of etcd-warden: {{ $value }}"
        description: >-
          No other cluster begins its upgrade meanwhile. status.upgrade of each Etcd names the member. Repair it, or go back
          to the former release.
    # The metric is a number of Etcds: this also fires if different Etcds are in the phase one after the other.
    - alert: EtcdWardenEtcdStuck
      expr: max by (phase) (etcd_warden_etcds{job="etcd-warden",phase=~"Bootstrapping|Joining|Scaling|Updating|Deleting|TakingOver|HandingBack"}) > 0
      for: 1h
      labels:
        severity: warning
      annotations:
        summary: An Etcd has been in phase {{ $labels.phase }} for over an hour.
        description: >-
          It may need your help. kubectl get etcds -A shows which Etcd it is, and etcd-warden status NAME -n NAMESPACE
          what it waits for. docs/join.md says what to do for each reason.
    # The next four are about the controller. They don't fire where none runs. Running clusters continue without it, but
    # joins and deletions wait.
    - alert: EtcdWardenControllerNoLeader
      # If no controller runs, it has no metrics either. So this also fires if there was one yesterday.
      expr: >-
        (sum(etcd_warden_controller_leader{job="etcd-warden"})
        or 0 * sum(last_over_time(etcd_warden_controller_leader{job="etcd-warden"}[1d]))) == 0
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: No etcd-warden controller is active.
        description: >-
          Changes of Etcds have no effect until one is; running clusters continue. Run kubectl -n etcd-warden get
          pods. The controllers' log says what is wrong with the Lease etcd-warden-loop.
    # The controller reconciles each Etcd at least every ten minutes.
    - alert: EtcdWardenControllerIdle
      expr: >-
        sum(increase(etcd_warden_reconciles_total{job="etcd-warden"}[30m])) == 0
        and max(etcd_warden_cache_objects{job="etcd-warden"}) > 0
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: etcd-warden's controller has reconciled no Etcd for half an hour.
        description: >-
          There are Etcds, but it can't watch them, or fails with each. /readyz?verbose and the log say why.
    - alert: EtcdWardenControllerFails
      expr: sum(increase(etcd_warden_reconcile_failures_total{job="etcd-warden"}[10m])) > 0
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: etcd-warden's controller keeps failing to reconcile an Etcd.
        description: >-
          status.lastErrors says why: kubectl get etcds -A -o
          custom-columns=N:.metadata.namespace,E:.metadata.name,W:.status.lastErrors[*].description
    # A join of five members causes some hundred writes within minutes, and then none.
    - alert: EtcdWardenControllerOverwritten
      expr: sum(rate(etcd_warden_reconcile_writes_total{job="etcd-warden"}[15m])) > 0.5
      for: 1h
      labels:
        severity: warning
      annotations:
        summary: Something keeps overwriting what etcd-warden's controller writes.
        description: >-
          Another controller or a tool changes the same objects. The API server's audit log names it.
  # About the members themselves, by etcd's own metrics.
  - name: etcd
    rules:
    - alert: EtcdNoLeader
      expr: etcd_server_has_leader{job="etcd"} == 0
      for: 1m
      labels:
        severity: critical
      annotations:
        summary: "{{ $labels.pod }} in {{ $labels.namespace }} knows no leader."
        description: >-
          It answers no reads and no writes. If all members of the cluster are affected, it has no quorum: etcd-warden
          status {{ $labels.etcd }} -n {{ $labels.namespace }} says what each member waits for.
    - alert: EtcdDatabaseNearlyFull
      expr: >-
        max by (namespace, etcd) (etcd_mvcc_db_total_size_in_bytes{job="etcd"}
        / etcd_server_quota_backend_bytes{job="etcd"}) > 0.8
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: "{{ $labels.etcd }} in {{ $labels.namespace }} uses {{ $value | humanizePercentage }} of its quota."
        description: >-
          At 100 % it rejects every write. Run etcd-warden defragment {{ $labels.etcd }} -n {{ $labels.namespace }}. If
          that isn't enough, raise spec.etcd.quota. etcd-warden top {{ $labels.etcd }} -n {{ $labels.namespace }} shows
          what fills it.
    - alert: EtcdDiskSlow
      expr: >-
        histogram_quantile(0.99, sum by (namespace, etcd, pod, le)
        (rate(etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd"}[5m]))) > 0.5
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: "The disk of {{ $labels.pod }} in {{ $labels.namespace }} takes {{ $value | humanizeDuration }} to store an entry."
        description: >-
          Every write waits for the disks of a majority, and a slow leader loses its leadership. Look for other work on the
          same disk, or choose a faster storage class.
    - alert: EtcdLeaderUnstable
      expr: max by (namespace, etcd) (increase(etcd_server_leader_changes_seen_total{job="etcd"}[15m])) > 3
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: "{{ $labels.etcd }} in {{ $labels.namespace }} keeps changing its leader."
        description: >-
          No write succeeds during an election. The cause is mostly a slow disk, a busy node or the network between the
          members.
    - alert: EtcdProposalsFail
      expr: max by (namespace, etcd) (increase(etcd_server_proposals_failed_total{job="etcd"}[15m])) > 5
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: "{{ $labels.etcd }} in {{ $labels.namespace }} fails to decide on writes."
        description: >-
          A majority of its members doesn't answer in time. Look at EtcdNoLeader, EtcdLeaderUnstable and EtcdDiskSlow
          first.
    - alert: EtcdLearnerStuck
      expr: etcd_server_is_learner{job="etcd"} == 1
      for: 1h
      labels:
        severity: warning
      annotations:
        summary: "{{ $labels.pod }} in {{ $labels.namespace }} has been a learner for an hour."
        description: >-
          It has no vote yet, and no other member can join. etcd-warden status {{ $labels.etcd }} -n
          {{ $labels.namespace }} says what its promotion waits for.

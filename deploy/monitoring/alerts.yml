# Prometheus alert rules. Each replica set needs its own job, with a name that starts with "quire".
# A runbook_url starts with the external label quire_docs: the address at which you serve Quire's documentation site.
groups:
  - name: quire
    rules:
      - alert: QuireMemberDown
        expr: up{job=~"quire.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not respond."
          runbook_url: "{{ $externalLabels.quire_docs }}/operations/members.html#replace-a-member"
      - alert: QuireNoPrimary
        expr: max by (job) (quire_replica_set_is_writable or 0 * up{job=~"quire.*"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has no writable primary."
          runbook_url: "{{ $externalLabels.quire_docs }}/operations/failures.html#lost-quorum"
      - alert: QuireMemberUnhealthy
        expr: quire_healthy == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is stalled, or its Raft log has failed."
          runbook_url: "{{ $externalLabels.quire_docs }}/operations/monitoring.html#a-member-is-stalled"
      - alert: QuireMemberNotServing
        expr: quire_replica_set_state != 1 != 2 != 7
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is neither PRIMARY nor SECONDARY."
          runbook_url: "{{ $externalLabels.quire_docs }}/operations/failures.html#a-log-entry-cannot-be-applied"
      - alert: QuireReplicationLag
        expr: quire_replica_set_member_lag_seconds > 60 and on (job, instance) quire_replica_set_is_primary == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} is {{ $value }} s behind the primary."
          runbook_url: "{{ $externalLabels.quire_docs }}/operations/monitoring.html#a-member-is-overloaded"
      - alert: QuireFrequentElections
        expr: max by (job) (changes(quire_replica_set_term[30m])) > 5
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} keeps changing its primary."
          runbook_url: "{{ $externalLabels.quire_docs }}/operations/monitoring.html#a-member-is-overloaded"
      - alert: QuireWritesStalled
        expr: avg_over_time(quire_storage_write_stalled[5m]) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Compactions on {{ $labels.instance }} cannot keep up with the writes."
          runbook_url: "{{ $externalLabels.quire_docs }}/operations/monitoring.html#a-member-is-overloaded"
      - alert: QuireCpuStall
        expr: increase(quire_cpu_stalls_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Work on {{ $labels.instance }} has blocked a thread without yielding."
          runbook_url: "{{ $externalLabels.quire_docs }}/operations/memory.html#cpu-stalls"
      - alert: QuireRequestMemoryExhausted
        expr: rate(quire_request_memory_refused_total[5m]) > 0 or rate(quire_memory_cancellations_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is short of memory for requests."
          runbook_url: "{{ $externalLabels.quire_docs }}/operations/monitoring.html#a-member-is-overloaded"
      - alert: QuireDiskAlmostFull
        expr: quire_disk_free_bytes / quire_disk_total_bytes < 0.1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its disk left."
          runbook_url: "{{ $externalLabels.quire_docs }}/operations/failures.html#disk-full"
      - alert: QuireTaskFailing
        expr: quire_task_consecutive_failures > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The task {{ $labels.task }} keeps failing on {{ $labels.instance }}."
          runbook_url: "{{ $externalLabels.quire_docs }}/operations/monitoring.html#a-background-task-is-failing"
      - alert: QuireTaskStuck
        expr: quire_task_running_seconds > 3600
        labels: {severity: warning}
        annotations:
          summary: "The task {{ $labels.task }} has not completed a round for an hour on {{ $labels.instance }}."
          runbook_url: "{{ $externalLabels.quire_docs }}/operations/monitoring.html#a-background-task-is-failing"
      - alert: QuirePanic
        expr: increase(quire_panics_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} had an internal error."
          runbook_url: "{{ $externalLabels.quire_docs }}/operations/monitoring.html#a-background-task-is-failing"
      - alert: QuireCertificateExpires
        expr: quire_tls_certificate_expiry_seconds - time() < 14 * 86400
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires within two weeks."
          runbook_url: "{{ $externalLabels.quire_docs }}/security/tls.html#rotate-certificates"
      - alert: QuireBackupFailing
        expr: quire_backup_healthy == 0 or quire_backup_archive_lag_seconds > 60
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reports that writes are not backed up."
          runbook_url: "{{ $externalLabels.quire_docs }}/operations/backup.html#verify-and-monitor-the-backup"
      - alert: QuireBackupGap
        expr: delta(quire_backup_gaps[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The backup of {{ $labels.job }} has a new period that cannot be restored."
          runbook_url: "{{ $externalLabels.quire_docs }}/operations/backup.html#the-destination-is-unreachable-or-full"
      - alert: QuireBackupDamaged
        expr: quire_backup_damaged_objects > 0 or quire_backup_verification_failed == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The backup of {{ $labels.job }} is damaged."
          runbook_url: "{{ $externalLabels.quire_docs }}/operations/backup.html#an-object-is-missing-or-corrupt"
      - alert: QuireSearchIndexFailed
        expr: quire_search_failed_indexes > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a failed search index."
          runbook_url: "{{ $externalLabels.quire_docs }}/getting-started/search.html#a-search-index-has-failed"
      - alert: QuireBucketUnreachable
        expr: quire_bucket_available == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot read cold data."
          runbook_url: "{{ $externalLabels.quire_docs }}/operations/object-storage.html#the-bucket-is-unreachable"
      - alert: QuireBucketUploadsBehind
        expr: quire_bucket_pending_bytes > quire_bucket_capacity_bytes / 2
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} writes faster than it uploads."
          runbook_url: "{{ $externalLabels.quire_docs }}/operations/object-storage.html#the-bucket-is-unreachable"
      - alert: QuireBucketDamaged
        expr: max_over_time(quire_bucket_damaged_tables[15m]) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has found a missing or corrupt object."
          runbook_url: "{{ $externalLabels.quire_docs }}/operations/object-storage.html#a-table-object-is-damaged"

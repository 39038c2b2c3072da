# Prometheus alert rules. Add this file to `rule_files`, and scrape every node in a job whose name
# contains "raftwerk". Runbook links are relative to the repository, or to /usr/share/doc/raftwerk.
# The deployment guide (docs/operate/deploy.md) turns them into URLs.
groups:
  - name: raftwerk
    rules:
      - alert: RaftwerkNodeDown
        expr: up{job=~".*raftwerk.*"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is down or cannot be scraped."
          runbook_url: "docs/operate/runbook.md#raftwerknodedown"

      - alert: RaftwerkNoLeader
        expr: raftwerk_leader == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has no leader."
          runbook_url: "docs/operate/runbook.md#raftwerknoleader"

      - alert: RaftwerkRangeNoLeader
        expr: raftwerk_range_leader == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} sees no leader for range {{ $labels.range }}."
          runbook_url: "docs/operate/runbook.md#raftwerkrangenoleader"

      - alert: RaftwerkStopped
        expr: raftwerk_fenced == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has halted to protect its data."
          runbook_url: "docs/operate/runbook.md#raftwerkstopped"

      - alert: RaftwerkDiskFull
        expr: raftwerk_disk_low == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has a full disk and is using its reserve."
          runbook_url: "docs/operate/runbook.md#raftwerkdiskfull"

      - alert: RaftwerkMemoryFull
        expr: raftwerk_memory_full == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is near its memory limit. The cluster rejects new data."
          runbook_url: "docs/operate/runbook.md#raftwerkmemoryfull"

      - alert: RaftwerkAlarm
        expr: raftwerk_alarms > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} reports a NOSPACE or CORRUPT alarm."
          runbook_url: "docs/operate/runbook.md#raftwerkalarm"

      - alert: RaftwerkReplicaDiverged
        expr: raftwerk_replica_diverged > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} reports a replica whose data differs from the others."
          runbook_url: "docs/operate/runbook.md#raftwerkreplicadiverged"

      - alert: RaftwerkDiskStalled
        expr: raftwerk_disk_stalled == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has an fsync that fails or does not complete."
          runbook_url: "docs/operate/runbook.md#raftwerkdiskstalled"

      - alert: RaftwerkTaskFailed
        expr: raftwerk_task_failed == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has a task that panicked or stopped."
          runbook_url: "docs/operate/runbook.md#raftwerktaskfailed"

      - alert: RaftwerkCriticalProblem
        expr: raftwerk_problems_critical > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} reports a problem that makes requests fail or return wrong data."
          runbook_url: "docs/operate/runbook.md#raftwerkcriticalproblem"

      - alert: RaftwerkDegraded
        expr: raftwerk_problems_degraded > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} reports a problem that reduces fault tolerance."
          runbook_url: "docs/operate/runbook.md#raftwerkdegraded"

      - alert: RaftwerkWarning
        expr: raftwerk_problems_warning > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} reports a problem that needs action soon."
          runbook_url: "docs/operate/runbook.md#raftwerkwarning"

      - alert: RaftwerkMemoryHigh
        expr: raftwerk_memory_high == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses over 70% of its memory limit."
          runbook_url: "docs/operate/runbook.md#raftwerkmemoryhigh"

      - alert: RaftwerkWatchesRefused
        expr: increase(raftwerk_limit_rejections_total{limit=~"watches|watch_connections"}[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has refused watches."
          runbook_url: "docs/operate/runbook.md#raftwerkwatchesrefused"

      - alert: RaftwerkCertificateRejected
        expr: raftwerk_certificate_rejected == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has rejected its changed certificate files."
          runbook_url: "docs/operate/runbook.md#raftwerkcertificaterejected"

      - alert: RaftwerkInvalidDnsRecord
        expr: raftwerk_dns_record_invalid == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} skips invalid DNS records."
          runbook_url: "docs/operate/runbook.md#raftwerkinvaliddnsrecord"

      # Only nodes with --backup-dir have this metric. Adjust the threshold to --backup-interval.
      - alert: RaftwerkOldBackup
        expr: raftwerk_backup_age_seconds > 3 * 3600
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has not written a backup for three hours."
          runbook_url: "docs/operate/runbook.md#raftwerkoldbackup"

      - alert: RaftwerkDamagedCommand
        expr: increase(raftwerk_damaged_total[1h]) > 0 or increase(raftwerk_range_damaged_total[1h]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} detected a corrupted command, which may indicate faulty RAM."
          runbook_url: "docs/operate/runbook.md#raftwerkdamagedcommand"

      - alert: RaftwerkCertificateEnds
        expr: raftwerk_certificate_seconds_left < 3 * 86400 and raftwerk_certificates_expiring > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has a certificate that expires within three days."
          runbook_url: "docs/operate/runbook.md#raftwerkcertificateends"

      - alert: RaftwerkCertificateExpiring
        expr: raftwerk_certificates_expiring > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has a certificate that is due for renewal."
          runbook_url: "docs/operate/runbook.md#raftwerkcertificateexpiring"

      - alert: RaftwerkDamagedLog
        expr: raftwerk_suspect == 1 or raftwerk_range_suspect == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has a corrupted WAL and cannot vote until it is repaired."
          runbook_url: "docs/operate/runbook.md#raftwerkdamagedlog"

      - alert: RaftwerkMemberUnreachable
        expr: raftwerk_peers_connected < raftwerk_members - 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot reach every member."
          runbook_url: "docs/operate/runbook.md#raftwerkmemberunreachable"

      - alert: RaftwerkLeaderChanges
        expr: increase(raftwerk_leader_changes_total[15m]) > 4
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} saw more than four leader changes in 15 minutes."
          runbook_url: "docs/operate/runbook.md#raftwerkleaderchanges"

      - alert: RaftwerkSlowDisk
        expr: histogram_quantile(0.99, rate(raftwerk_log_sync_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has a p99 fsync latency above 100 ms."
          runbook_url: "docs/operate/runbook.md#raftwerkslowdisk"

      - alert: RaftwerkSnapshotFailed
        expr: increase(raftwerk_snapshots_failed_total[1h]) > 0 or increase(raftwerk_range_snapshots_failed_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} failed to write a snapshot."
          runbook_url: "docs/operate/runbook.md#raftwerksnapshotfailed"

      - alert: RaftwerkRequestsWait
        expr: raftwerk_open_requests > 800 or raftwerk_range_open_requests > 800
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has more than 800 pending requests."
          runbook_url: "docs/operate/runbook.md#raftwerkrequestswait"

      - alert: RaftwerkHistoryShort
        expr: increase(raftwerk_compactions_forced_total[10m]) > 0 or increase(raftwerk_range_compactions_forced_total[10m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is compacting history early because of its size limit."
          runbook_url: "docs/operate/runbook.md#raftwerkhistoryshort"

      - alert: RaftwerkQuotaNear
        expr: >-
          etcd_mvcc_db_total_size_in_bytes{job=~".*raftwerk.*"} > 0.8 * etcd_server_quota_backend_bytes
          or raftwerk_range_store_bytes > on (job, instance) group_left () (0.8 * etcd_server_quota_backend_bytes)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses over 80% of the quota for {{ or $labels.range \"main\" }}."
          runbook_url: "docs/operate/runbook.md#raftwerkquotanear"

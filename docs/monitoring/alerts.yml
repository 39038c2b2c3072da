# Alerts for Prometheus: name this file in `rule_files`, and scrape every node in a job whose name
# contains "raftwerk".
groups:
  - name: raftwerk
    rules:
      - alert: RaftwerkNodeDown
        expr: up{job=~".*raftwerk.*"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer. Read its log and restart it."

      - alert: RaftwerkNoLeader
        expr: raftwerk_leader == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has no leader. `raftwerk status` shows which members are missing."

      - alert: RaftwerkRangeNoLeader
        expr: raftwerk_range_leader == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} hears no leader of range {{ $labels.range }}. `raftwerk status` names the remedy."

      - alert: RaftwerkStopped
        expr: raftwerk_fenced == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has stopped for good. Its log says why."

      - alert: RaftwerkDiskFull
        expr: raftwerk_disk_low == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has a full disk and uses its reserve. Free some space."

      - alert: RaftwerkMemoryFull
        expr: raftwerk_memory_full == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has no memory for more data. Delete keys and compact, or give it more."

      - alert: RaftwerkAlarm
        expr: raftwerk_alarms > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} reports an alarm. See `etcdctl alarm list`."

      # Only nodes with --backup-dir have this metric. Adapt the limit to --backup-interval.
      - alert: RaftwerkOldBackup
        expr: raftwerk_backup_age_seconds > 3 * 3600
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has written no backup for three hours. Its log says why."

      - alert: RaftwerkDamagedCommand
        expr: increase(raftwerk_damaged_total[1h]) > 0 or increase(raftwerk_range_damaged_total[1h]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} refused a damaged command. Test the memory of the machines."

      - alert: RaftwerkCertificateEnds
        expr: raftwerk_certificate_seconds_left < 3 * 86400 and raftwerk_certificates_expiring > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has a certificate that ends within three days, and its connections with it. Renew it now."

      - alert: RaftwerkCertificateExpiring
        expr: raftwerk_certificates_expiring > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has a certificate that has to be renewed. `raftwerk status` names the file."

      - alert: RaftwerkDamagedLog
        expr: raftwerk_suspect == 1 or raftwerk_range_suspect == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} lost entries and does not vote until it has them again. Check its disk."

      - alert: RaftwerkMemberUnreachable
        expr: raftwerk_peers_connected < raftwerk_members - 1 and raftwerk_role == 3
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} leads and cannot reach every member. See `raftwerk status`."

      - alert: RaftwerkLeaderChanges
        expr: increase(raftwerk_leader_changes_total[15m]) > 4
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} sees many new leaders. Check disks and network, or raise --election-ms-min."

      - alert: RaftwerkSlowDisk
        expr: histogram_quantile(0.99, rate(raftwerk_log_sync_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} needs over 100 ms for one sync in a hundred. Give it a disk of its own."

      - alert: RaftwerkSnapshotFailed
        expr: increase(raftwerk_snapshots_failed_total[1h]) > 0 or increase(raftwerk_range_snapshots_failed_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} could not write a snapshot, so its log grows. Check its disk."

      - alert: RaftwerkRequestsWait
        expr: raftwerk_open_requests > 800 or raftwerk_range_open_requests > 800
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is close to its limit of pending requests. Reduce the load."

      - alert: RaftwerkHistoryShort
        expr: increase(raftwerk_compactions_forced_total[10m]) > 0 or increase(raftwerk_range_compactions_forced_total[10m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} compacts revisions before their time. Raise --history-bytes, or make room if the store is nearly full."

      - alert: RaftwerkQuotaNear
        expr: >-
          etcd_mvcc_db_total_size_in_bytes{job=~".*raftwerk.*"} > 0.8 * etcd_server_quota_backend_bytes
          or raftwerk_range_store_bytes > on (job, instance) group_left () (0.8 * etcd_server_quota_backend_bytes)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses over 80 % of --quota-bytes for {{ or $labels.range \"main\" }}. Delete and compact, split it, or raise the quota."

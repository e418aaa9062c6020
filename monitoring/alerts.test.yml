# promtool test rules monitoring/alerts.test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - name: a node is down, and another does not become ready
    interval: 1m
    input_series:
      - { series: 'up{job="murmur", instance="n1"}', values: '1x5 0x10' }
      - { series: 'up{job="murmur", instance="n2"}', values: '1x15' }
      - { series: 'up{job="other", instance="n1"}', values: '0x15' }
      - { series: 'murmur_ready{job="murmur", instance="n2"}', values: '0x15' }
      - { series: 'murmur_ready{job="murmur", instance="n3"}', values: '0x5 1x10' }
    alert_rule_test:
      - { alertname: MurmurNodeDown, eval_time: 7m, exp_alerts: [] }
      - alertname: MurmurNodeDown
        eval_time: 8m
        exp_alerts:
          - exp_labels: { severity: critical, job: murmur, instance: n1 }
            exp_annotations:
              summary: n1 does not answer
              description: Read the end of its log, then start it again. `murmur ok-to-stop` says whether one more node may fail.
      - { alertname: MurmurNodeNotReady, eval_time: 9m, exp_alerts: [] }
      - alertname: MurmurNodeNotReady
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: murmur, instance: n2 }
            exp_annotations:
              summary: n2 has not been ready for 10 minutes
              description: 'Open http://n2/health/ready: `waitsFor` says what is missing, such as a node to start.'

  - name: requests fail, but mistakes of clients and keys without a value are no failures
    interval: 1m
    input_series:
      - { series: 'murmur_reads_total{job="murmur", instance="n1", level="QUORUM", result="ok"}', values: '0+90x15' }
      - { series: 'murmur_reads_total{job="murmur", instance="n1", level="QUORUM", result="timeout"}', values: '0+10x15' }
      - { series: 'murmur_reads_total{job="murmur", instance="n2", level="QUORUM", result="not-found"}', values: '0+90x15' }
      - { series: 'murmur_writes_total{job="murmur", instance="n1", level="ONE", result="ok"}', values: '0+50x15' }
      - { series: 'murmur_writes_total{job="murmur", instance="n1", level="ALL", result="unavailable"}', values: '0+50x15' }
      - { series: 'murmur_writes_total{job="murmur", instance="n2", level="ONE", result="type-mismatch"}', values: '0+90x15' }
      - { series: 'murmur_request_seconds_count{job="murmur", instance="n1", operation="read"}', values: '0+100x15' }
      - { series: 'murmur_request_seconds_count{job="murmur", instance="n2", operation="read"}', values: '0+100x15' }
      - { series: 'murmur_requests_refused_total{job="murmur", instance="n1", code="overloaded"}', values: '0+20x15' }
      - { series: 'murmur_requests_refused_total{job="murmur", instance="n2", code="bad-request"}', values: '0+20x15' }
    alert_rule_test:
      - alertname: MurmurReadsFail
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: critical, job: murmur, instance: n1 }
            exp_annotations:
              summary: 10% of the reads through n1 fail
              description: Run `murmur status` and start the nodes that are down; docs/reference/http.md explains each `result` of murmur_reads_total.
      - alertname: MurmurWritesFail
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: critical, job: murmur, instance: n1 }
            exp_annotations:
              summary: 50% of the writes through n1 fail
              description: Run `murmur status` and start the nodes that are down; docs/reference/http.md explains each `result` of murmur_writes_total.
      - alertname: MurmurRequestsRefused
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: murmur, instance: n1 }
            exp_annotations:
              summary: n1 refuses requests before it begins them
              description: 'If the `code` of murmur_requests_refused_total is overloaded, send less or add CPU: `murmur top` shows the hottest keys.'

  - name: one bucket is slow among fast ones, and large batches are no alert
    interval: 1m
    input_series:
      - { series: 'murmur_bucket_request_seconds_bucket{job="murmur", instance="n1", bucket="users", operation="read", le="0.01"}', values: '0+600x30' }
      - { series: 'murmur_bucket_request_seconds_bucket{job="murmur", instance="n1", bucket="users", operation="read", le="+Inf"}', values: '0+600x30' }
      - { series: 'murmur_bucket_request_seconds_bucket{job="murmur", instance="n1", bucket="carts", operation="read", le="0.5"}', values: '0+45x30' }
      - { series: 'murmur_bucket_request_seconds_bucket{job="murmur", instance="n1", bucket="carts", operation="read", le="1"}', values: '0+60x30' }
      - { series: 'murmur_bucket_request_seconds_bucket{job="murmur", instance="n1", bucket="carts", operation="read", le="+Inf"}', values: '0+60x30' }
      - { series: 'murmur_bucket_request_seconds_bucket{job="murmur", instance="n1", bucket="users", operation="batch", le="1"}', values: '0+0x30' }
      - { series: 'murmur_bucket_request_seconds_bucket{job="murmur", instance="n1", bucket="users", operation="batch", le="+Inf"}', values: '0+60x30' }
    alert_rule_test:
      - { alertname: MurmurBucketSlow, eval_time: 5m, exp_alerts: [] }
      - alertname: MurmurBucketSlow
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: murmur, bucket: carts, operation: read }
            exp_annotations:
              summary: One read in 20 of the bucket carts takes longer than 900ms
              description: 'Compare it with the other buckets: murmur_bucket_request_seconds. `murmur top` shows hot keys, and `murmur latency` a slow node.'

  - name: hints wait for a replica for an hour, while another gets its own soon
    interval: 1m
    input_series:
      - { series: 'murmur_hints_pending{job="murmur", instance="n1", target="n3"}', values: '5x70' }
      - { series: 'murmur_hints_pending{job="murmur", instance="n2", target="n3"}', values: '2x70' }
      - { series: 'murmur_hints_pending{job="murmur", instance="n1", target="n2"}', values: '5x30 0x40' }
    alert_rule_test:
      - { alertname: MurmurReplicaBehind, eval_time: 59m, exp_alerts: [] }
      - alertname: MurmurReplicaBehind
        eval_time: 60m
        exp_alerts:
          - exp_labels: { severity: warning, job: murmur, target: n3 }
            exp_annotations:
              summary: 7 rows have waited for n3 for an hour
              description: Start n3 if it is down; if it runs, `murmur hints` and its log say why it does not take them.

  - name: a datacenter is cut off for a quarter of an hour and catches up, while another is always some seconds behind
    interval: 1m
    input_series:
      - { series: 'murmur_datacenter_lag_seconds{job="murmur", instance="us1", datacenter="eu"}', values: '0+60x15 3x5' }
      - { series: 'murmur_datacenter_lag_seconds{job="murmur", instance="ap1", datacenter="eu"}', values: '0x20' }
      - { series: 'murmur_datacenter_lag_seconds{job="murmur", instance="us1", datacenter="ap"}', values: '4x20' }
    alert_rule_test:
      - { alertname: MurmurDatacenterBehind, eval_time: 7m, exp_alerts: [] }
      - alertname: MurmurDatacenterBehind
        eval_time: 8m
        exp_alerts:
          - exp_labels: { severity: warning, job: murmur, datacenter: eu }
            exp_annotations:
              summary: The datacenter eu may lack the writes of the last 8m 0s
              description: '`murmur status` says whether it is down or cut off, and whom that affects. Move no users there until it has caught up.'
      - { alertname: MurmurDatacenterBehind, eval_time: 16m, exp_alerts: [] }

  - name: a disk fills up, and is full
    interval: 10m
    input_series:
      - { series: 'murmur_disk_free_bytes{job="murmur", instance="n1"}', values: '36000-500x60' }
      - { series: 'murmur_disk_free_bytes{job="murmur", instance="n2"}', values: '360000-500x60' }
      - { series: 'murmur_disk_refusals_total{job="murmur", instance="n1"}', values: '0x60' }
    alert_rule_test:
      - alertname: MurmurDiskFillsUp
        eval_time: 2h
        exp_alerts:
          - exp_labels: { severity: warning, job: murmur, instance: n1 }
            exp_annotations:
              summary: The disk of n1 will be full within a day
              description: 'Delete rows, remove other files, or move the data directory to a larger disk: docs/disks.md.'
      - { alertname: MurmurDiskFull, eval_time: 2h, exp_alerts: [] }

  - name: the first event of a rare kind is enough
    interval: 1m
    input_series:
      - { series: 'murmur_damaged_rows_total{job="murmur", instance="n1"}', values: '0x5 1x10' }
      - { series: 'murmur_scrub_found_total{job="murmur", instance="n1", kind="row"}', values: '0x15' }
      - { series: 'murmur_damaged_rows_total{job="murmur", instance="n2"}', values: '0x15' }
      - { series: 'murmur_scrub_found_total{job="murmur", instance="n2", kind="row"}', values: '0x15' }
      - { series: 'murmur_partitions_lost{job="murmur", instance="n1", owners="majority"}', values: '0x5 7x10' }
      - { series: 'murmur_partitions_lost{job="murmur", instance="n2", owners="majority"}', values: '0x5 7x10' }
      - { series: 'murmur_clock_verdicts_total{job="murmur", instance="n1", verdict="off"}', values: '0x5 1x10' }
      - { series: 'murmur_clock_verdicts_total{job="murmur", instance="n2", verdict="right"}', values: '0x5 1x10' }
      - { series: 'murmur_certificate_expires_seconds{job="murmur", instance="n1"}', values: '1814700x20' }
      - { series: 'murmur_certificate_expires_seconds{job="murmur", instance="n2"}', values: '0x20' }
      - { series: 'murmur_authority_expires_seconds{job="murmur", instance="n1"}', values: '5184300x20' }
      - { series: 'murmur_authority_expires_seconds{job="murmur", instance="n2"}', values: '0x20' }
      - { series: 'murmur_connections_refused_total{job="murmur", instance="n1"}', values: '0x5 1x10' }
      - { series: 'murmur_disk_refusals_total{job="murmur", instance="n1"}', values: '0x5 1x10' }
    alert_rule_test:
      - { alertname: MurmurDamagedRows, eval_time: 5m, exp_alerts: [] }
      - { alertname: MurmurWritesLost, eval_time: 5m, exp_alerts: [] }
      - { alertname: MurmurClockOff, eval_time: 5m, exp_alerts: [] }
      - { alertname: MurmurCertificateEnds, eval_time: 5m, exp_alerts: [] }
      - { alertname: MurmurAuthorityEnds, eval_time: 5m, exp_alerts: [] }
      - { alertname: MurmurDiskFull, eval_time: 5m, exp_alerts: [] }
      - { alertname: MurmurConnectionsRefused, eval_time: 5m, exp_alerts: [] }
      - alertname: MurmurDamagedRows
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: warning, job: murmur, instance: n1 }
            exp_annotations:
              summary: n1 found damage in its store
              description: 'Other replicas repair the rows; check the disk, and replace it if this comes again: docs/disks.md.'
      - alertname: MurmurWritesLost
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: critical, job: murmur }
            exp_annotations:
              summary: Writes may be lost in 7 partitions, because too many disks were replaced or corrupt at once
              description: 'Write again what a backup still has, then run `murmur accept-data-loss`: docs/disks.md.'
      - alertname: MurmurDiskFull
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: critical, job: murmur, instance: n1 }
            exp_annotations:
              summary: 'The disk of n1 is full, or refuses writes'
              description: '`murmur status` names the cause. If the disk is full, delete rows, remove other files, or move the data directory to a larger disk: docs/disks.md.'
      - alertname: MurmurClockOff
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: warning, job: murmur, instance: n1, verdict: "off" }
            exp_annotations:
              summary: The clock of n1 is off
              description: Set the clock of that machine and let NTP keep it right; until then the node refuses requests.
      - alertname: MurmurCertificateEnds
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: warning, job: murmur, instance: n1 }
            exp_annotations:
              summary: The certificate of n1 ends within three weeks
              description: 'Run `murmur certs` where ca.key is, and copy the folders that it names. If it says that the authority ends, begin with `murmur certs --new-ca`: docs/deployment.md.'
      - alertname: MurmurAuthorityEnds
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: warning, job: murmur }
            exp_annotations:
              summary: The authority of the certificates ends within 60 days
              description: 'Renewing certificates does not help. Replace the authority with `murmur certs --new-ca`, and give all clients the new ca.crt: docs/deployment.md.'
      - alertname: MurmurConnectionsRefused
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: warning, job: murmur, instance: n1 }
            exp_annotations:
              summary: n1 refuses connections, because connectionsMax are open
              description: 'Let clients keep and share connections, or raise `connectionsMax` in the cluster file: docs/reference/limits.md.'

  - name: Redis, feeds, indexes, transactions and jobs are in trouble at n1, and in order at n2
    interval: 1m
    input_series:
      - { series: 'murmur_redis_errors_total{job="murmur", instance="n1", code="TRYAGAIN"}', values: '0+50x30' }
      - { series: 'murmur_redis_errors_total{job="murmur", instance="n2", code="TRYAGAIN"}', values: '0+1x30' }
      - { series: 'murmur_redis_errors_total{job="murmur", instance="n1", code="NOSCRIPT"}', values: '0x30' }
      - { series: 'murmur_redis_errors_total{job="murmur", instance="n2", code="NOSCRIPT"}', values: '0+500x30' }
      - { series: 'murmur_redis_commands_total{job="murmur", instance="n1"}', values: '0+1000x30' }
      - { series: 'murmur_redis_commands_total{job="murmur", instance="n2"}', values: '0+1000x30' }
      - { series: 'murmur_redis_errors_total{job="murmur", instance="n1", code="UNSUPPORTED"}', values: '0+100x30' }
      - { series: 'murmur_redis_errors_total{job="murmur", instance="n2", code="UNSUPPORTED"}', values: '0+1x30' }
      - { series: 'murmur_feed_pages_total{job="murmur", instance="n1", result="failed"}', values: '0+20x30' }
      - { series: 'murmur_feed_pages_total{job="murmur", instance="n2", result="failed"}', values: '0+1x30' }
      - { series: 'murmur_feed_pages_total{job="murmur", instance="n1", result="ok"}', values: '0+100x30' }
      - { series: 'murmur_feed_pages_total{job="murmur", instance="n2", result="ok"}', values: '0+100x30' }
      - { series: 'murmur_feed_pages_total{job="murmur", instance="n1", result="cursor-expired"}', values: '0x10 1x20' }
      # An old expiry, and a scrape that has failed 15 minutes before the rule is tried.
      - { series: 'murmur_feed_pages_total{job="murmur", instance="n2", result="cursor-expired"}', values: '1x4 stale 1x24' }
      - { series: 'murmur_pages_total{job="murmur", instance="n1", operation="find", result="timeout"}', values: '0+5x30' }
      - { series: 'murmur_pages_total{job="murmur", instance="n2", operation="find", result="timeout"}', values: '0x30' }
      - { series: 'murmur_pages_total{job="murmur", instance="n1", operation="find", result="ok"}', values: '0+100x30' }
      - { series: 'murmur_pages_total{job="murmur", instance="n2", operation="find", result="ok"}', values: '0+100x30' }
      - { series: 'murmur_indexes_building{job="murmur", instance="n1"}', values: '1x130' }
      - { series: 'murmur_indexes_building{job="murmur", instance="n2"}', values: '1x60 0x70' }
      - { series: 'murmur_unindexed_values_total{job="murmur", instance="n1", bucket="orders", index="byDay", reason="not-json"}', values: '0+5x30' }
      - { series: 'murmur_unindexed_values_total{job="murmur", instance="n2", bucket="orders", index="byDay", reason="not-json"}', values: '3x30' }
      - { series: 'murmur_unindexed_values_total{job="murmur", instance="n1", bucket="orders", index="byDay", reason="missing-field"}', values: '0x30' }
      - { series: 'murmur_unindexed_values_total{job="murmur", instance="n2", bucket="orders", index="byDay", reason="missing-field"}', values: '0+5x30' }
      - { series: 'murmur_transaction_conflicts_total{job="murmur", instance="n1", outcome="retried"}', values: '0+600x30' }
      - { series: 'murmur_transaction_conflicts_total{job="murmur", instance="n2", outcome="retried"}', values: '0+600x30' }
      - { series: 'murmur_transaction_commits_total{job="murmur", instance="n1"}', values: '0+100x30' }
      - { series: 'murmur_transaction_commits_total{job="murmur", instance="n2"}', values: '0+1000x30' }
      - { series: 'murmur_job_blocked{job="murmur", instance="n1", name="purge"}', values: '1x70' }
      - { series: 'murmur_job_blocked{job="murmur", instance="n2", name="purge"}', values: '1x30 0x40' }
    alert_rule_test:
      - alertname: MurmurRedisCommandsFail
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, job: murmur, instance: n1 }
            exp_annotations:
              summary: 'Redis commands fail at n1'
              description: 'Run `murmur status`, and `murmur slow` for the keys; docs/redis.md explains each `code` of murmur_redis_errors_total.'
      - alertname: MurmurRedisCommandsRefused
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: murmur, instance: n1 }
            exp_annotations:
              summary: 'n1 refuses the commands of a Redis program'
              description: 'The errors that the program gets name the remedy, such as a token or an agreed bucket: docs/redis.md.'
      - alertname: MurmurFeedReadsFail
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: murmur, instance: n1 }
            exp_annotations:
              summary: 'Readers of feeds fail at n1'
              description: 'Run `murmur status`. If the `result` of murmur_feed_pages_total is too-many-readers, let programs share readers: docs/feed.md.'
      - alertname: MurmurFeedCursorExpired
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: murmur, instance: n1, result: cursor-expired }
            exp_annotations:
              summary: 'A reader at n1 has lost its place in a feed'
              description: 'It has to read the bucket anew. Let it read more often, or keep changes for longer: docs/feed.md.'
      - alertname: MurmurIndexQueriesFail
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: murmur, instance: n1 }
            exp_annotations:
              summary: 'Queries of indexes fail at n1'
              description: 'A query needs its level in every partition: run `murmur status`, and `murmur slow` for the late replicas.'
      - alertname: MurmurIndexNotBuilt
        eval_time: 125m
        exp_alerts:
          - exp_labels: { severity: warning, job: murmur, instance: n1 }
            exp_annotations:
              summary: 'n1 has been building an index for two hours'
              description: '`murmur jobs` shows how far index-walk has come, and what it waits for.'
      - alertname: MurmurValuesNotIndexed
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: murmur, bucket: orders, index: byDay, reason: not-json }
            exp_annotations:
              summary: 'The index byDay of orders misses new values: not-json'
              description: 'Queries do not find them. Write them as application/json, with fields that the index can take: docs/indexes.md.'
      - alertname: MurmurTransactionsConflict
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: murmur, instance: n1 }
            exp_annotations:
              summary: 'Most attempts of transactions at n1 meet a conflict'
              description: '`murmur top` shows the keys that they compete for: docs/transactions.md.'
      - alertname: MurmurJobBlocked
        eval_time: 65m
        exp_alerts:
          - exp_labels: { severity: warning, job: murmur, instance: n1, name: purge }
            exp_annotations:
              summary: 'The job purge of n1 has been blocked for an hour'
              description: '`murmur jobs` says what it waits for: docs/operations.md.'

  - name: a backup is too old and an archive fails, but a daily backup and a short delay are in order
    interval: 1m
    input_series:
      - { series: 'murmur_backup_age_seconds{instance="n1"}', values: '107400+60x20' }
      - { series: 'murmur_backup_age_seconds{instance="n2"}', values: '86400+60x20' }
      - { series: 'murmur_archive_lag_seconds{instance="n1"}', values: '5+60x20' }
      - { series: 'murmur_archive_lag_seconds{instance="n2"}', values: '5x19 65' }
      - { series: 'murmur_archive_backup_failing{instance="n1"}', values: '1x20' }
      - { series: 'murmur_archive_backup_failing{instance="n2"}', values: '0x10 1x10' }
      - { series: 'murmur_archive_needs_backup{instance="n1"}', values: '1x20' }
      - { series: 'murmur_archive_needs_backup{instance="n2"}', values: '0x10 1x10' }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing", instance!=""})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="MurmurBackupTooOld", instance="n1"}', value: 1 }
          - { labels: '{alertname="MurmurArchiveLags", instance="n1"}', value: 1 }
          - { labels: '{alertname="MurmurArchiveBackupFails", instance="n1"}', value: 1 }
          - { labels: '{alertname="MurmurArchiveNeedsBackup", instance="n1"}', value: 1 }

  - name: a pod leaves service discovery, and later all have
    interval: 1m
    input_series:
      - { series: 'up{job="murmur", instance="n1"}', values: '1x10 stale' }
      - { series: 'up{job="murmur", instance="n2"}', values: '1 1 0 stale' }
      - { series: 'murmur_member_unreachable{job="murmur", instance="n1", peer="n2"}', values: '0 0 1x8 stale' }
    alert_rule_test:
      - { alertname: MurmurNodeDown, eval_time: 5m, exp_alerts: [] }
      - alertname: MurmurMemberUnreachable
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: critical, job: murmur, peer: n2 }
            exp_annotations:
              summary: 'n2 is down, or cut off from another node'
              description: '`murmur status` says which. Start it, or check the network between the peer ports, and stop no other node meanwhile.'
      - { alertname: MurmurNodesMissing, eval_time: 10m, exp_alerts: [] }
      - alertname: MurmurNodesMissing
        eval_time: 13m
        exp_alerts:
          - exp_labels: { severity: critical, job: murmur }
            exp_annotations:
              summary: 'Prometheus finds no node'
              description: 'Start the nodes or pods, or correct the targets of the job murmur: docs/monitoring.md.'

  - name: a rolling restart fires nothing, but a node that answers and is cut off does
    interval: 1m
    input_series:
      - { series: 'up{job="murmur", instance="n3"}', values: '1x10' }
      - { series: 'murmur_member_unreachable{job="murmur", instance="n1", peer="n2"}', values: '1 1 0x8' }
      - { series: 'murmur_member_unreachable{job="murmur", instance="n1", peer="n3"}', values: '0 0 1 1 0 1x5' }
    alert_rule_test:
      - { alertname: MurmurMemberUnreachable, eval_time: 3m, exp_alerts: [] }
      - alertname: MurmurMemberUnreachable
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: critical, job: murmur, peer: n3 }
            exp_annotations:
              summary: 'n3 is down, or cut off from another node'
              description: '`murmur status` says which. Start it, or check the network between the peer ports, and stop no other node meanwhile.'

  - name: a link that keeps breaking fires, and two crashes do not
    interval: 1m
    input_series:
      - { series: 'murmur_link_breaks_total{job="murmur", instance="n1", peer="n2"}', values: '0 0 1 1 2x10' }
      - { series: 'murmur_link_breaks_total{job="murmur", instance="n1", peer="n3"}', values: '0+1x14' }
    alert_rule_test:
      - alertname: MurmurLinkKeepsBreaking
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: murmur, peer: n3 }
            exp_annotations:
              summary: 'A link to n3 keeps breaking'
              description: 'Check the network between the peer ports for lost packets and a wrong MTU, and the logs of both nodes for crashes and pauses: docs/troubleshooting.md.'

  - name: four breaks of a link do not fire, although Prometheus extrapolates them
    interval: 1m
    input_series:
      - { series: 'murmur_link_breaks_total{job="murmur", instance="n1", peer="n2"}', values: '1x10 2 3 4 5x10' }
    alert_rule_test:
      - alertname: MurmurLinkKeepsBreaking
        eval_time: 20m30s
        exp_alerts: []

  - name: one disk is slow, one hangs, and one was slow for a moment
    interval: 1m
    input_series:
      - { series: 'murmur_disk_slow_sync_seconds{job="murmur", instance="n1"}', values: '0.5 0 0.5 0.5 0 0.5 0.5' }
      - { series: 'murmur_disk_slow_sync_seconds{job="murmur", instance="n2"}', values: '0 6+60x5' }
      - { series: 'murmur_disk_slow_sync_seconds{job="murmur", instance="n3"}', values: '0.3 0x5' }
    alert_rule_test:
      - alertname: MurmurDiskHangs
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: critical, job: murmur, instance: n2 }
            exp_annotations:
              summary: 'The disk of n2 hangs: it stores no writes'
              description: 'Check the device. `murmur ok-to-stop` says whether the node may be stopped for that: docs/disks.md.'
      - { alertname: MurmurDiskSlow, eval_time: 4m, exp_alerts: [] }
      - alertname: MurmurDiskSlow
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: murmur, instance: n1 }
            exp_annotations:
              summary: 'The disk of n1 is slow'
              description: 'Check the device, and what else uses it: docs/disks.md.'

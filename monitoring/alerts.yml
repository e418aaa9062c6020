# Alert rules for Prometheus. They expect a job named murmur that scrapes the nodes: docs/monitoring.md.
groups:
  - name: murmurdb
    rules:
      - alert: MurmurNodeDown
        expr: up{job="murmur"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} does not answer'
          description: 'Read the end of its log, then start it again. `murmur ok-to-stop` says whether one more node may fail.'

      # A node that has left service discovery has no series `up`, and one that is cut off still answers. The wait is counted
      # for each member, so that a rolling restart fires nothing.
      - alert: MurmurMemberUnreachable
        expr: max by (job, peer) (murmur_member_unreachable) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.peer }} is down, or cut off from another node'
          description: '`murmur status` says which. Start it, or check the network between the peer ports, and stop no other node meanwhile.'

      # A restart counts once at most, and an announced one not at all. This also sees breaks that are minutes apart.
      # Prometheus extrapolates, so that four breaks give a little more than 4.
      - alert: MurmurLinkKeepsBreaking
        expr: max by (job, peer) (increase(murmur_link_breaks_total[15m])) > 4.5
        labels: { severity: warning }
        annotations:
          summary: 'A link to {{ $labels.peer }} keeps breaking'
          description: 'Check the network between the peer ports for lost packets and a wrong MTU, and the logs of both nodes for crashes and pauses: docs/troubleshooting.md.'

      - alert: MurmurNodesMissing
        expr: absent(up{job="murmur"})
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: 'Prometheus finds no node'
          description: 'Start the nodes or pods, or correct the targets of the job murmur: docs/monitoring.md.'

      - alert: MurmurNodeNotReady
        expr: murmur_ready == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has not been ready for 10 minutes'
          description: 'Open http://{{ $labels.instance }}/health/ready: `waitsFor` says what is missing, such as a node to start.'

      # The results are the codes that are no fault of the client. A node that stops answers `draining`, and clients go on elsewhere.
      - alert: MurmurReadsFail
        expr: |
          sum by (job, instance) (rate(murmur_reads_total{result=~"internal|unavailable|behind|failed|data-lost|overloaded|clock-skew|timeout|disk-full"}[5m]))
            / sum by (job, instance) (rate(murmur_reads_total[5m])) > 0.01
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the reads through {{ $labels.instance }} fail'
          description: 'Run `murmur status` and start the nodes that are down; docs/reference/http.md explains each `result` of murmur_reads_total.'

      - alert: MurmurWritesFail
        expr: |
          sum by (job, instance) (rate(murmur_writes_total{result=~"internal|unavailable|behind|failed|data-lost|overloaded|clock-skew|timeout|disk-full"}[5m]))
            / sum by (job, instance) (rate(murmur_writes_total[5m])) > 0.01
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the writes through {{ $labels.instance }} fail'
          description: 'Run `murmur status` and start the nodes that are down; docs/reference/http.md explains each `result` of murmur_writes_total.'

      - alert: MurmurRequestsRefused
        expr: |
          sum by (job, instance) (rate(murmur_requests_refused_total{code=~"internal|unavailable|behind|failed|data-lost|overloaded|clock-skew|timeout|disk-full"}[5m]))
            / sum by (job, instance) (rate(murmur_request_seconds_count[5m])) > 0.01
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} refuses requests before it begins them'
          description: 'If the `code` of murmur_requests_refused_total is overloaded, send less or add CPU: `murmur top` shows the hottest keys.'

      # Without batches and listings, which take as long as they are large.
      - alert: MurmurBucketSlow
        expr: |
          histogram_quantile(0.95, sum by (job, bucket, operation, le) (rate(murmur_bucket_request_seconds_bucket{operation=~"read|write"}[10m]))) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'One {{ $labels.operation }} in 20 of the bucket {{ $labels.bucket }} takes longer than {{ $value | humanizeDuration }}'
          description: 'Compare it with the other buckets: murmur_bucket_request_seconds. `murmur top` shows hot keys, and `murmur latency` a slow node.'

      - alert: MurmurReplicaBehind
        expr: sum by (job, target) (murmur_hints_pending) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} rows have waited for {{ $labels.target }} for an hour'
          description: 'Start {{ $labels.target }} if it is down; if it runs, `murmur hints` and its log say why it does not take them.'

      # Each node reports on the other datacenters, so a datacenter is covered even if Prometheus does not reach it.
      - alert: MurmurDatacenterBehind
        expr: max by (job, datacenter) (murmur_datacenter_lag_seconds) > 300
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'The datacenter {{ $labels.datacenter }} may lack the writes of the last {{ $value | humanizeDuration }}'
          description: '`murmur status` says whether it is down or cut off, and whom that affects. Move no users there until it has caught up.'

      - alert: MurmurDiskFillsUp
        expr: predict_linear(murmur_disk_free_bytes[6h], 86400) < 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: 'The disk of {{ $labels.instance }} will be full within a day'
          description: 'Delete rows, remove other files, or move the data directory to a larger disk: docs/disks.md.'

      - alert: MurmurDiskFull
        expr: increase(murmur_disk_refusals_total[5m]) > 0
        labels: { severity: critical }
        annotations:
          summary: 'The disk of {{ $labels.instance }} is full, or refuses writes'
          description: '`murmur status` names the cause. If the disk is full, delete rows, remove other files, or move the data directory to a larger disk: docs/disks.md.'

      # The gauge returns to 0 between rare writes.
      - alert: MurmurDiskSlow
        expr: max_over_time(murmur_disk_slow_sync_seconds[2m]) > 0 unless murmur_disk_slow_sync_seconds > 5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The disk of {{ $labels.instance }} is slow'
          description: 'Check the device, and what else uses it: docs/disks.md.'

      - alert: MurmurDiskHangs
        expr: murmur_disk_slow_sync_seconds > 5
        labels: { severity: critical }
        annotations:
          summary: 'The disk of {{ $labels.instance }} hangs: it stores no writes'
          description: 'Check the device. `murmur ok-to-stop` says whether the node may be stopped for that: docs/disks.md.'

      - alert: MurmurDamagedRows
        expr: |
          increase(murmur_damaged_rows_total[1h])
            + on (job, instance) sum by (job, instance) (increase(murmur_scrub_found_total[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} found damage in its store'
          description: 'Other replicas repair the rows; check the disk, and replace it if this comes again: docs/disks.md.'

      - alert: MurmurWritesLost
        expr: max by (job) (murmur_partitions_lost{owners="majority"}) > 0
        labels: { severity: critical }
        annotations:
          summary: 'Writes may be lost in {{ $value }} partitions, because too many disks were replaced or corrupt at once'
          description: 'Write again what a backup still has, then run `murmur accept-data-loss`: docs/disks.md.'

      - alert: MurmurClockOff
        expr: increase(murmur_clock_verdicts_total{verdict="off"}[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: 'The clock of {{ $labels.instance }} is off'
          description: 'Set the clock of that machine and let NTP keep it right; until then the node refuses requests.'

      - alert: MurmurCertificateEnds
        expr: murmur_certificate_expires_seconds > 0 < time() + 21 * 86400
        labels: { severity: warning }
        annotations:
          summary: 'The certificate of {{ $labels.instance }} ends within three weeks'
          description: 'Run `murmur certs` where ca.key is, and copy the folders that it names. If it says that the authority ends, begin with `murmur certs --new-ca`: docs/deployment.md.'

      # Earlier than for a certificate, because every client needs the new authority.
      - alert: MurmurAuthorityEnds
        expr: min by (job) (murmur_authority_expires_seconds > 0) < time() + 60 * 86400
        labels: { severity: warning }
        annotations:
          summary: 'The authority of the certificates ends within 60 days'
          description: 'Renewing certificates does not help. Replace the authority with `murmur certs --new-ca`, and give all clients the new ca.crt: docs/deployment.md.'

      - alert: MurmurConnectionsRefused
        expr: increase(murmur_connections_refused_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} refuses connections, because connectionsMax are open'
          description: 'Let clients keep and share connections, or raise `connectionsMax` in the cluster file: docs/reference/limits.md.'

      - alert: MurmurDeadRecordsGrow
        expr: murmur_dead_records_growing > 0
        labels: { severity: warning }
        annotations:
          summary: 'Tombstones and expired values have grown for a day at {{ $labels.instance }}; the cause is {{ $labels.cause }}'
          description: '`murmur status` says what holds up their collection, and what helps: docs/operations.md.'

      - alert: MurmurRecordsShelved
        expr: murmur_shelved_records > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has records on its shelf, which no request can read'
          description: '`murmur shelf list` shows their buckets. Export what you need, and discard the rest: docs/shelf.md.'

      - alert: MurmurBackupTooOld
        expr: murmur_backup_age_seconds > 30 * 3600
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has not been backed up for 30 hours'
          description: 'Run `murmur backup` on its host, and check the timer that should do so: docs/backup.md.'

      - alert: MurmurArchiveLags
        expr: murmur_archive_lag_seconds > 60
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} does not write its archive'
          description: '`murmur status` says why. The folder may be full, missing or hung, and a new one needs `murmur archive init`: docs/point-in-time.md.'

      - alert: MurmurArchiveNeedsBackup
        expr: murmur_archive_needs_backup > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'The archive of {{ $labels.instance }} is new or had a gap, and is of no use until the next backup'
          description: '`murmur status` says why the node does not back itself up: docs/point-in-time.md.'

      - alert: MurmurArchiveBackupFails
        expr: murmur_archive_backup_failing > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} fails to back itself up, so its archive keeps growing'
          description: '`murmur status` says why, and how much room is lacking, if any: docs/point-in-time.md.'

      - alert: MurmurBucketMisconfigured
        expr: murmur_misconfigured_buckets > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} refuses requests for a bucket, because its cluster file contradicts the data'
          description: '`murmur status` names both definitions and the remedy: docs/buckets.md.'

      # Programs expect some errors, such as NOSCRIPT. These codes are no fault of theirs.
      - alert: MurmurRedisCommandsFail
        expr: |
          sum by (job, instance) (rate(murmur_redis_errors_total{code=~"TRYAGAIN|NOREPLICAS|MISCONF|INCOMPLETE|timeout"}[5m]))
            / sum by (job, instance) (rate(murmur_redis_commands_total[5m])) > 0.01
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: 'Redis commands fail at {{ $labels.instance }}'
          description: 'Run `murmur status`, and `murmur slow` for the keys; docs/redis.md explains each `code` of murmur_redis_errors_total.'

      - alert: MurmurRedisCommandsRefused
        expr: |
          sum by (job, instance) (rate(murmur_redis_errors_total{code=~"ERR|UNSUPPORTED|CROSSSLOT|WRONGTYPE|NOAUTH|NOPERM|WRONGPASS"}[5m]))
            / sum by (job, instance) (rate(murmur_redis_commands_total[5m])) > 0.05
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} refuses the commands of a Redis program'
          description: 'The errors that the program gets name the remedy, such as a token or an agreed bucket: docs/redis.md.'

      - alert: MurmurFeedReadsFail
        expr: |
          sum by (job, instance) (rate(murmur_feed_pages_total{result=~"failed|too-many-readers"}[5m]))
            / sum by (job, instance) (rate(murmur_feed_pages_total[5m])) > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Readers of feeds fail at {{ $labels.instance }}'
          description: 'Run `murmur status`. If the `result` of murmur_feed_pages_total is too-many-readers, let programs share readers: docs/feed.md.'

      - alert: MurmurFeedCursorExpired
        expr: increase(murmur_feed_pages_total{result="cursor-expired"}[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: 'A reader at {{ $labels.instance }} has lost its place in a feed'
          description: 'It has to read the bucket anew. Let it read more often, or keep changes for longer: docs/feed.md.'

      - alert: MurmurIndexQueriesFail
        expr: |
          sum by (job, instance) (rate(murmur_pages_total{operation="find", result=~"internal|unavailable|behind|failed|data-lost|overloaded|clock-skew|timeout|disk-full"}[5m]))
            / sum by (job, instance) (rate(murmur_pages_total{operation="find"}[5m])) > 0.01
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Queries of indexes fail at {{ $labels.instance }}'
          description: 'A query needs its level in every partition: run `murmur status`, and `murmur slow` for the late replicas.'

      - alert: MurmurIndexNotBuilt
        expr: murmur_indexes_building > 0
        for: 2h
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has been building an index for two hours'
          description: '`murmur jobs` shows how far index-walk has come, and what it waits for.'

      # A missing field is left out, because a sparse index is often meant.
      - alert: MurmurValuesNotIndexed
        expr: sum by (job, bucket, index, reason) (rate(murmur_unindexed_values_total{reason!="missing-field"}[10m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'The index {{ $labels.index }} of {{ $labels.bucket }} misses new values: {{ $labels.reason }}'
          description: 'Queries do not find them. Write them as application/json, with fields that the index can take: docs/indexes.md.'

      - alert: MurmurTransactionsConflict
        expr: |
          sum by (job, instance) (rate(murmur_transaction_conflicts_total[5m])) > 1
            > 2 * sum by (job, instance) (rate(murmur_transaction_commits_total[5m]))
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'Most attempts of transactions at {{ $labels.instance }} meet a conflict'
          description: '`murmur top` shows the keys that they compete for: docs/transactions.md.'

      - alert: MurmurJobBlocked
        expr: murmur_job_blocked > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: 'The job {{ $labels.name }} of {{ $labels.instance }} has been blocked for an hour'
          description: '`murmur jobs` says what it waits for: docs/operations.md.'

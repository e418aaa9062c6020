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
              description: Run `murmur status` and start the nodes that are down; docs/http.md explains each `result` of murmur_reads_total.
      - alertname: MurmurWritesFail
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: critical, job: murmur, instance: n1 }
            exp_annotations:
              summary: 50% of the writes through n1 fail
              description: Run `murmur status` and start the nodes that are down; docs/http.md explains each `result` of murmur_writes_total.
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
              summary: Writes may be lost in 7 partitions, because too many disks were replaced at once
              description: 'Write again what a backup still has, then run `murmur accept-data-loss`: docs/disks.md.'
      - alertname: MurmurDiskFull
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: critical, job: murmur, instance: n1 }
            exp_annotations:
              summary: 'The disk of n1 is full: it takes only deletes'
              description: 'Delete rows, remove other files, or move the data directory to a larger disk: docs/disks.md.'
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
              description: 'Let clients keep and share connections, or raise `connectionsMax` in the cluster file: docs/limits.md.'

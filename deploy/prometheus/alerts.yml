# Alert rules for Prometheus: see docs/guides/monitor.md.
groups:
  - name: tidewire
    rules:
      - alert: TidewireDown
        expr: up{job="tidewire"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not respond"

      - alert: TidewireRefusesWrites
        expr: tidewire_refusing == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} accepts no writes. Its /health says why"

      - alert: TidewireGroupUnavailable
        expr: max by (group) (tidewire_cluster_group_up) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Group {{ $labels.group }} has no quorum. Writes and queries that need it fail"

      - alert: TidewireReplicaUnreachable
        expr: tidewire_cluster_reachable_voters < tidewire_cluster_voters
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach all recorders of its group. See tidewire cluster status"

      - alert: TidewireReplicaLags
        expr: tidewire_cluster_entries_behind > 1000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} log entries behind its group"

      - alert: TidewireLeaderChangesOften
        expr: increase(tidewire_work_seconds_count{work="election"}[15m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "The group of {{ $labels.instance }} keeps electing leaders. Check its network and disks"

      - alert: TidewireDamagedFiles
        expr: tidewire_damaged_files > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has damaged files. Run tidewire verify"

      - alert: TidewireBackgroundWorkFails
        expr: tidewire_work_failing == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.work }} fails on {{ $labels.instance }}. Its /health says why"

      - alert: TidewireDiskFillsUp
        expr: predict_linear(tidewire_disk_free_bytes[6h], 24 * 3600) < 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "At this rate the disk of {{ $labels.instance }} is full within a day"

      - alert: TidewireSlowDisk
        expr: histogram_quantile(0.99, rate(tidewire_work_seconds_bucket{work=~".*_sync"}[5m])) > 0.3
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Syncs on {{ $labels.instance }} are slow, and so are its writes"

      - alert: TidewireLosesSamples
        expr: increase(tidewire_topic_lost_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} misses samples of {{ $labels.topic }}"

      - alert: TidewireRobotAway
        expr: tidewire_robot_silent_seconds > 600
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.robot }} has not been heard for ten minutes"

      - alert: TidewireRobotDiskFull
        expr: tidewire_robot_free_bytes < 500e6
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.robot }} has less than 500 MB free"

      - alert: TidewireRobotNameInUse
        expr: tidewire_robot_twins > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A second robot calls itself {{ $labels.robot }}, and is refused"

      # These two cover all that /health and the Overview list, except for the kinds that have a rule above.
      - alert: TidewireProblem
        expr: tidewire_problems{severity="warn", kind!~"damage|background_work|lost_samples"} > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a problem of the kind {{ $labels.kind }}. Its /health says what"

      - alert: TidewireNotice
        expr: tidewire_problems{severity="notice", kind!="robot"} > 0
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} reports {{ $labels.kind }}. Its /health says what"

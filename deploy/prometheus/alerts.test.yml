# promtool test rules deploy/prometheus/alerts.test.yml
rule_files: [alerts.yml]
tests:
  - interval: 1m
    input_series:
      # One recorder is cut off from the group south, but none reaches west.
      - {series: 'tidewire_cluster_group_up{instance="a", group="south"}', values: 0+0x20}
      - {series: 'tidewire_cluster_group_up{instance="b", group="south"}', values: 1+0x20}
      - {series: 'tidewire_cluster_group_up{instance="a", group="west"}', values: 0+0x20}
      - {series: 'tidewire_cluster_group_up{instance="b", group="west"}', values: 0+0x20}
      - {series: 'tidewire_cluster_voters{instance="a"}', values: 3+0x20}
      - {series: 'tidewire_cluster_reachable_voters{instance="a"}', values: 3+0x5 2+0x14}
    alert_rule_test:
      - eval_time: 2m
        alertname: TidewireGroupUnavailable
        exp_alerts:
          - exp_labels: {severity: critical, group: west}
            exp_annotations: {summary: Group west has no quorum. Writes and queries that need it fail}
      - {eval_time: 8m, alertname: TidewireReplicaUnreachable, exp_alerts: []}
      - eval_time: 12m
        alertname: TidewireReplicaUnreachable
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {summary: a cannot reach all recorders of its group. See tidewire cluster status}

  - interval: 1m
    input_series:
      - {series: 'tidewire_problems{instance="a", kind="broker", severity="warn"}', values: 0 1+0x10}
      - {series: 'tidewire_problems{instance="a", kind="backup", severity="warn"}', values: 0+0x10}
      - {series: 'tidewire_problems{instance="a", kind="firing_alert", severity="notice"}', values: 2+0x10}
    alert_rule_test:
      - eval_time: 4m
        alertname: TidewireProblem
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, kind: broker}
            exp_annotations: {summary: a has a problem of the kind broker. Its /health says what}
      - eval_time: 4m
        alertname: TidewireNotice
        exp_alerts:
          - exp_labels: {severity: info, instance: a, kind: firing_alert}
            exp_annotations: {summary: a reports firing_alert. Its /health says what}

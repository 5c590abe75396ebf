# promtool test rules alerts.test.yml
rule_files:
  - alerts.yml

tests:
  - interval: 1m
    input_series:
      - series: up{job="ringhold", instance="a"}
        values: 1 1 0x40
      - series: up{job="ringhold", instance="b"}
        values: 1x42
      - series: ringhold_node_info{status="alive", ring="r1", instance="b"}
        values: 1x42
      - series: ringhold_node_info{status="alive", ring="r2", instance="c"}
        values: _x9 1x10
      - series: ringhold_under_replicated_tokens{instance="b"}
        values: 0 5x3 0x38
      - series: ringhold_deaths_total{instance="b"}
        values: 0x4 1x38
    alert_rule_test:
      - alertname: RingholdNodeDown
        eval_time: 2m
        exp_alerts: []
      - alertname: RingholdNodeDown
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: critical, job: ringhold, instance: a }
            exp_annotations:
              summary: a is down
              description: Restart the node or replace it. Other nodes hold copies of its entries.
      - alertname: RingholdRingsDiffer
        eval_time: 9m
        exp_alerts: []
      - alertname: RingholdRingsDiffer
        eval_time: 14m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: The nodes do not agree on one ring
              description: Check that the nodes can reach each other on their peer ports. Run `ringhold members`.
      # Under-replication that is repaired within minutes must not fire an alert.
      - alertname: RingholdCopiesMissing
        eval_time: 6m
        exp_alerts: []
      - alertname: RingholdNodesLost
        eval_time: 30m
        exp_alerts: []

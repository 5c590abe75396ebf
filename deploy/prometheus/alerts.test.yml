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
      - series: ringhold_node_info{fleet="shop", status="alive", ring="r1", instance="b"}
        values: 1x42
      - series: ringhold_node_info{fleet="shop", status="alive", ring="r2", instance="c"}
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
          - exp_labels: { severity: critical, fleet: shop }
            exp_annotations:
              summary: The nodes of the fleet shop do not agree on one ring
              description: Check that the nodes can reach each other on their peer ports. Run `ringhold members`.
      # Under-replication that is repaired within minutes must not fire an alert.
      - alertname: RingholdCopiesMissing
        eval_time: 6m
        exp_alerts: []
      - alertname: RingholdNodesLost
        eval_time: 30m
        exp_alerts: []

  # Healthy fleets raise no alert, even if fleets in different jobs or namespaces have the same name.
  - interval: 1m
    input_series:
      - series: ringhold_node_info{instance="a", fleet="shop", status="alive", ring="r1"}
        values: 1x60
      - series: ringhold_node_info{instance="b", fleet="shop", status="alive", ring="r1"}
        values: 1x60
      - series: ringhold_node_info{instance="c", fleet="blog", status="alive", ring="r2"}
        values: 1x60
      - series: ringhold_node_info{instance="a", fleet="shop", status="alive", ring="r3", namespace="test"}
        values: 1x60
      - series: ringhold_node_info{instance="a", fleet="shop", status="alive", ring="r4", job="other"}
        values: 1x60
      - series: ringhold_under_replicated_tokens{instance="a"}
        values: 0x60
    promql_expr_test:
      - expr: count by (alertname, fleet, instance) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples: []

  # Two fleets that rebalance one after the other do not add up to one long under-replication.
  - interval: 1m
    input_series:
      - series: ringhold_node_info{instance="a", fleet="shop", status="alive", ring="r1"}
        values: 1x60
      - series: ringhold_node_info{instance="c", fleet="blog", status="alive", ring="r2"}
        values: 1x60
      - series: ringhold_under_replicated_tokens{instance="a"}
        values: 5x3 0x10
      - series: ringhold_under_replicated_tokens{instance="c"}
        values: 0x3 5x3 0x6
    promql_expr_test:
      - expr: count by (alertname, fleet, instance) (ALERTS{alertstate="firing"})
        eval_time: 7m
        exp_samples: []

  # Each alert names the fleet that has the problem.
  - interval: 1m
    input_series:
      - series: ringhold_node_info{instance="a", fleet="shop", status="alive", ring="r1"}
        values: 1x60
      - series: ringhold_node_info{instance="b", fleet="shop", status="alive", ring="r2"}
        values: 1x60
      - series: ringhold_node_info{instance="c", fleet="blog", status="alive", ring="r3"}
        values: 1x60
      - series: ringhold_under_replicated_tokens{instance="a"}
        values: 5x60
      - series: ringhold_under_replicated_tokens{instance="c"}
        values: 0x60
      - series: ringhold_misses_total{instance="a", reason="evicted"}
        values: 0+1x60
      - series: ringhold_evictions_total{instance="a"}
        values: 0+1x60
      - series: ringhold_event_loop_busy_seconds_total{instance="a"}
        values: 0+59x60
      - series: ringhold_event_loop_delay_seconds_bucket{instance="a", le="0.25"}
        values: 0x60
      - series: ringhold_event_loop_delay_seconds_bucket{instance="a", le="1"}
        values: 0+9x60
      - series: ringhold_event_loop_delay_seconds_bucket{instance="a", le="+Inf"}
        values: 0+9x60
      - series: ringhold_deaths_total{instance="a"}
        values: 0+1x60
      - series: ringhold_pubsub_closed_subscribers_total{instance="a"}
        values: 0+1x60
    promql_expr_test:
      - expr: count by (alertname, fleet, instance) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples:
          - { labels: '{alertname="RingholdRingsDiffer", fleet="shop"}', value: 1 }
          - { labels: '{alertname="RingholdCopiesMissing", fleet="shop"}', value: 1 }
          - { labels: '{alertname="RingholdMemoryTooSmall", fleet="shop", instance="a"}', value: 1 }
          - { labels: '{alertname="RingholdOverloaded", fleet="shop", instance="a"}', value: 1 }
          - { labels: '{alertname="RingholdStalls", fleet="shop", instance="a"}', value: 1 }
          - { labels: '{alertname="RingholdSlowSubscribers", fleet="shop", instance="a"}', value: 1 }
          - { labels: '{alertname="RingholdNodesLost", fleet="shop", instance="a"}', value: 1 }

  # The clock starts at 0. The certificate of a has 14 days left after 10 minutes, and that of b expires after 20
  # minutes. The CA of c has 30 days left after 10 minutes.
  - interval: 1m
    input_series:
      - series: ringhold_node_info{instance="a", fleet="shop", status="alive", ring="r1"}
        values: 1x60
      - series: ringhold_node_info{instance="b", fleet="shop", status="alive", ring="r1"}
        values: 1x60
      - series: ringhold_node_info{instance="c", fleet="blog", status="alive", ring="r2"}
        values: 1x60
      - series: ringhold_tls_certificate_expiry_timestamp_seconds{instance="a"}
        values: 1210200x60
      - series: ringhold_tls_certificate_expiry_timestamp_seconds{instance="b"}
        values: 1200x60
      - series: ringhold_tls_certificate_expiry_timestamp_seconds{instance="c"}
        values: 9000000x60
      - series: ringhold_tls_ca_expiry_timestamp_seconds{instance="c"}
        values: 2592600x60
      - series: ringhold_tls_files_rejected{instance="c"}
        values: 0x7 1x52
    promql_expr_test:
      - expr: count by (alertname, fleet, instance) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="RingholdCertificateExpiring", fleet="shop", instance="b"}', value: 1 }
      - expr: count by (alertname, fleet, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="RingholdCertificateExpiring", fleet="shop", instance="a"}', value: 1 }
          - { labels: '{alertname="RingholdCertificateExpiring", fleet="shop", instance="b"}', value: 1 }
          - { labels: '{alertname="RingholdCertificateExpired", fleet="shop", instance="b"}', value: 1 }
          - { labels: '{alertname="RingholdCaExpiring", fleet="blog"}', value: 1 }
          - { labels: '{alertname="RingholdTlsFilesRejected", fleet="blog", instance="c"}', value: 1 }

  # A single event after 20 minutes fires each alert, which ends by itself. Counts from before the first scrape do not.
  - interval: 1m
    input_series:
      - series: ringhold_node_info{instance="a", fleet="shop", status="alive", ring="r1"}
        values: 1x60
      - series: process_start_time_seconds{instance="a"}
        values: -9000x60
      - series: ringhold_resp_commands_total{instance="a"}
        values: 0+9x60
      - series: ringhold_resp_refused_commands_total{instance="a", command="lpush"}
        values: _x20 1x40
      - series: ringhold_resp_refused_commands_total{instance="a", command="watch"}
        values: 7x19 8x40
      - series: ringhold_resp_refused_commands_total{instance="a", command="xadd"}
        values: 3x60
      - series: ringhold_oversized_writes_total{instance="a"}
        values: 4x19 5x40
      - series: ringhold_throttled_requests_total{instance="a"}
        values: 4x19 5x40
      - series: ringhold_pubsub_gaps_total{instance="a"}
        values: 4x19 5x40
      - series: ringhold_account_long_waits_total{instance="a", account="replication"}
        values: 0x19 1x40
      - series: ringhold_account_long_waits_total{instance="a", account="input"}
        values: 2x60
      - series: ringhold_fullest_collection_ratio{instance="a"}
        values: 0.8x19 0.81x3 0x36
    promql_expr_test:
      - expr: count by (alertname, fleet, command, account) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples: []
      - expr: count by (alertname, fleet, command, account) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: []
      - expr: count by (alertname, fleet, command, account) (ALERTS{alertstate="firing"})
        eval_time: 23m
        exp_samples:
          - { labels: '{alertname="RingholdCommandsRefused", fleet="shop", command="lpush"}', value: 1 }
          - { labels: '{alertname="RingholdCommandsRefused", fleet="shop", command="watch"}', value: 1 }
          - { labels: '{alertname="RingholdOversizedWrites", fleet="shop"}', value: 1 }
          - { labels: '{alertname="RingholdRateLimitReached", fleet="shop"}', value: 1 }
          - { labels: '{alertname="RingholdCollectionNearlyFull", fleet="shop"}', value: 1 }
          - { labels: '{alertname="RingholdPubSubGaps", fleet="shop"}', value: 1 }
          - { labels: '{alertname="RingholdMemoryWaits", fleet="shop", account="replication"}', value: 1 }
      - expr: count by (alertname, fleet, command, account) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples: []

  # A node restarts after 20 minutes, and has the same counts as before by its first scrape.
  - interval: 1m
    input_series:
      - series: ringhold_node_info{instance="a", fleet="shop", status="alive", ring="r1"}
        values: 1x60
      - series: process_start_time_seconds{instance="a"}
        values: -9000x19 1190x40
      - series: ringhold_resp_commands_total{instance="a"}
        values: 0+9x60
      - series: ringhold_resp_refused_commands_total{instance="a", command="lpush"}
        values: 1x60
      - series: ringhold_oversized_writes_total{instance="a"}
        values: 1x60
      - series: ringhold_throttled_requests_total{instance="a"}
        values: 1x60
      - series: ringhold_account_long_waits_total{instance="a", account="input"}
        values: 1x60
    promql_expr_test:
      - expr: count by (alertname, fleet, command, account) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: []
      - expr: count by (alertname, fleet, command, account) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="RingholdCommandsRefused", fleet="shop", command="lpush"}', value: 1 }
          - { labels: '{alertname="RingholdOversizedWrites", fleet="shop"}', value: 1 }
          - { labels: '{alertname="RingholdRateLimitReached", fleet="shop"}', value: 1 }
          - { labels: '{alertname="RingholdMemoryWaits", fleet="shop", account="input"}', value: 1 }
      - expr: count by (alertname, fleet, command, account) (ALERTS{alertstate="firing"})
        eval_time: 31m
        exp_samples: []

  # A planned restart resets old counts, and causes gaps and waits for replicas. Node a restarts between two scrapes, and
  # is scraped a minute after b. The fleet blog loses a node by plan. Only the fleet wiki, which is unchanged, has a fault.
  - interval: 1m
    input_series:
      - series: ringhold_node_info{instance="a", fleet="shop", status="alive", ring="r1"}
        values: 1x60
      - series: ringhold_node_info{instance="b", fleet="shop", status="alive", ring="r1"}
        values: 1x60
      - series: ringhold_node_info{instance="c", fleet="blog", status="alive", ring="r1"}
        values: 1x60
      - series: ringhold_node_info{instance="d", fleet="wiki", status="alive", ring="r1"}
        values: 1x60
      - series: process_start_time_seconds{instance="a"}
        values: -9000x20 1190x39
      - series: process_start_time_seconds{instance="b"}
        values: -9000x60
      - series: process_start_time_seconds{instance="c"}
        values: -9000x60
      - series: process_start_time_seconds{instance="d"}
        values: -9000x60
      - series: ringhold_resp_commands_total{instance="a"}
        values: 0+9x20 0+9x39
      - series: ringhold_resp_refused_commands_total{instance="a", command="lpush"}
        values: 5x20 stale
      - series: ringhold_oversized_writes_total{instance="a"}
        values: 5x20 0x39
      - series: ringhold_throttled_requests_total{instance="a"}
        values: 5x20 0x39
      - series: ringhold_account_long_waits_total{instance="a", account="input"}
        values: 5x20 0x39
      - series: ringhold_account_long_waits_total{instance="b", account="replication"}
        values: 0x20 1x39
      - series: ringhold_pubsub_gaps_total{instance="a"}
        values: 0x20 2x39
      - series: ringhold_pubsub_gaps_total{instance="b"}
        values: 0x19 3x40
      - series: ringhold_members{instance="c", status="alive"}
        values: 3x19 2x40
      - series: ringhold_pubsub_gaps_total{instance="c"}
        values: 0x19 3x40
      - series: ringhold_pubsub_gaps_total{instance="d"}
        values: 0x19 3x40
    promql_expr_test:
      - expr: count by (alertname, fleet, command, account) (ALERTS{alertstate="firing"})
        eval_time: 21m
        exp_samples: []
      - expr: count by (alertname, fleet, command, account) (ALERTS{alertstate="firing"})
        eval_time: 23m
        exp_samples:
          - { labels: '{alertname="RingholdPubSubGaps", fleet="wiki"}', value: 1 }
      - expr: count by (alertname, fleet, command, account) (ALERTS{alertstate="firing"})
        eval_time: 31m
        exp_samples: []
      - expr: count by (alertname, fleet, command, account) (ALERTS{alertstate="firing"})
        eval_time: 36m
        exp_samples: []

  # A node that crashes or stalls causes an alert for its gaps, although the members change too.
  - interval: 1m
    input_series:
      - series: ringhold_node_info{instance="a", fleet="shop", status="alive", ring="r1"}
        values: 1x60
      - series: ringhold_node_info{instance="c", fleet="blog", status="alive", ring="r1"}
        values: 1x60
      - series: ringhold_members{instance="a", status="alive"}
        values: 3x19 2 3x39
      - series: ringhold_deaths_total{instance="a"}
        values: 0x19 1x40
      - series: ringhold_pubsub_gaps_total{instance="a"}
        values: 0x19 1x40
      - series: ringhold_members{instance="c", status="alive"}
        values: 3x19 2 3x39
      - series: ringhold_suspicions_total{instance="c"}
        values: 0x19 1x40
      - series: ringhold_pubsub_gaps_total{instance="c"}
        values: 0x19 1x40
    promql_expr_test:
      - expr: count by (alertname, fleet, command, account) (ALERTS{alertstate="firing"})
        eval_time: 23m
        exp_samples:
          - { labels: '{alertname="RingholdNodesLost", fleet="shop"}', value: 1 }
          - { labels: '{alertname="RingholdPubSubGaps", fleet="shop"}', value: 1 }
          - { labels: '{alertname="RingholdPubSubGaps", fleet="blog"}', value: 1 }

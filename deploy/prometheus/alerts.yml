# Alerting rules for Ringhold. docs/operations.md explains how to respond, and `npx ringhold doctor` diagnoses a fleet.
groups:
  - name: ringhold
    rules:
      - alert: RingholdNodeDown
        expr: up{job="ringhold"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} is down'
          description: Restart the node or replace it. Other nodes hold copies of its entries.
      - alert: RingholdRingsDiffer
        expr: count(count by (ring) (ringhold_node_info{status="alive"})) > 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The nodes do not agree on one ring
          description: Check that the nodes can reach each other on their peer ports. Run `ringhold members`.
      - alert: RingholdCopiesMissing
        expr: max(ringhold_under_replicated_tokens) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Some keys are under-replicated
          description: Do not stop any node until this clears. If it persists, the nodes may have too little memory.
      - alert: RingholdMemoryTooSmall
        expr: rate(ringhold_misses_total{reason="evicted"}[10m]) > 0 and rate(ringhold_evictions_total[10m]) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is evicting keys that clients still read'
          description: Raise RINGHOLD_MEMORY, add a node, or use shorter TTLs.
      - alert: RingholdOverloaded
        expr: rate(ringhold_event_loop_busy_seconds_total[5m]) > 0.9
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is overloaded'
          description: Add nodes. If only this node is overloaded, look for hot keys with `ringhold top`.
      - alert: RingholdStalls
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(ringhold_event_loop_delay_seconds_bucket[5m]))) > 0.25
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has frequent event-loop stalls'
          description: The node is short of CPU, or its machine is swapping.
      - alert: RingholdNodesLost
        expr: increase(ringhold_deaths_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} reports that a node was declared dead'
          description: If that node is still running, check the network between the nodes.

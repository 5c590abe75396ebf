# Alerting rules for Ringhold. docs/monitoring.md explains how to respond, and `ringhold doctor` diagnoses a fleet.
#
# The labels `job`, `namespace` and `fleet` identify a fleet. Only ringhold_node_info has the label `fleet`, so the
# rules copy it from there by multiplying with that metric, whose value is 1.
groups:
  - name: ringhold
    rules:
      # A node with a long handover closes its client port before it exits, so its peers must report its leave.
      - alert: RingholdNodeDown
        expr: |
          up{job="ringhold"} == 0 unless on (job, namespace, instance) (
            label_replace(last_over_time(ringhold_node_info[15m]), "member", "$1", "node", "(.*)")
              and on (job, namespace, fleet, member) ringhold_member_leaving
                * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
          )
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} is down'
          description: Restart the node or replace it. Other nodes hold copies of its entries.
      - alert: RingholdRingsDiffer
        expr: |
          count by (job, namespace, fleet) (count by (job, namespace, fleet, ring) (ringhold_node_info{status="alive"})) > 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'The nodes of the fleet {{ $labels.fleet }} do not agree on one ring'
          description: Check that the nodes can reach each other on their peer ports. Run `ringhold members`.
      - alert: RingholdCopiesMissing
        expr: |
          max by (job, namespace, fleet) (
            ringhold_under_replicated_tokens
              * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
          ) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Some keys of the fleet {{ $labels.fleet }} are under-replicated'
          description: Do not stop any node until this clears. If it persists, run `ringhold doctor`.
      - alert: RingholdMemoryTooSmall
        expr: |
          (rate(ringhold_misses_total{reason="evicted"}[10m]) > 0 and ignoring (reason) rate(ringhold_evictions_total[10m]) > 0)
            * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is evicting keys that clients still read'
          description: Raise RINGHOLD_MEMORY, add a node, or use shorter TTLs.
      - alert: RingholdOverloaded
        expr: |
          (rate(ringhold_event_loop_busy_seconds_total[5m]) > 0.9)
            * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is overloaded'
          description: Add nodes. If only this node is overloaded, look for hot keys with `ringhold top`.
      - alert: RingholdStalls
        expr: |
          (histogram_quantile(0.99, rate(ringhold_event_loop_delay_seconds_bucket[5m])) > 0.25)
            * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has frequent event-loop stalls'
          description: The node is short of CPU, or its machine is swapping.
      - alert: RingholdSlowSubscribers
        expr: |
          (rate(ringhold_pubsub_closed_subscribers_total[5m]) > 0)
            * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} keeps disconnecting subscribers that read too slowly'
          description: They miss messages. Find them with `ringhold clients --sort unread`.
      - alert: RingholdNodesLost
        expr: |
          (increase(ringhold_deaths_total[10m]) > 0)
            * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} reports that a node was declared dead'
          description: If that node is still running, check the network between the nodes.
      # If your certificates are valid for less than two months, choose a time below their renewal interval.
      - alert: RingholdCertificateExpiring
        expr: |
          (ringhold_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400)
            * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The TLS certificate of {{ $labels.instance }} expires within 14 days'
          description: Renew the certificate. The node reloads it without a restart.
      - alert: RingholdCertificateExpired
        expr: |
          (ringhold_tls_certificate_expiry_timestamp_seconds <= time())
            * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
        labels: { severity: critical }
        annotations:
          summary: 'The TLS certificate of {{ $labels.instance }} has expired'
          description: Renew the certificate. Clients and other nodes cannot open new connections to this node.
      - alert: RingholdCaExpiring
        expr: |
          min by (job, namespace, fleet) (
            ringhold_tls_ca_expiry_timestamp_seconds
              * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
          ) - time() < 30 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The CA of the fleet {{ $labels.fleet }} expires within 30 days'
          description: Replace the CA, as docs/access.md describes.
      - alert: RingholdTlsFilesRejected
        expr: |
          (ringhold_tls_files_rejected > 0)
            * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} cannot use its changed TLS files'
          description: The node keeps its previous files until it restarts. Its log says what to correct.
  # These alerts fire on a single event, because applications often hide the error, and end 10 minutes after the last one.
  # `increase` misses events before the first scrape of a process, so every count of a new process is taken as recent.
  - name: ringhold-applications
    rules:
      # Present for 15 minutes after a node of the fleet has started or stopped, unless a node has failed.
      - record: fleet:ringhold_planned_change:present
        expr: |
          group by (job, namespace, fleet) (
            (changes(ringhold_members{status="alive"}[15m]) > 0 or time() - process_start_time_seconds < 900)
              * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
          )
          unless
          group by (job, namespace, fleet) (
            (increase(ringhold_deaths_total[10m]) > 0 or increase(ringhold_suspicions_total[10m]) > 0)
              * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
          )
      # A command's series begins with its first refusal. It then has fewer samples than a series that always exists.
      - alert: RingholdCommandsRefused
        expr: |
          group by (job, namespace, fleet, command) (
            (
              increase(ringhold_resp_refused_commands_total[10m]) > 0
              or ringhold_resp_refused_commands_total > 0 and on (job, namespace, instance) time() - process_start_time_seconds < 600
              or ringhold_resp_refused_commands_total > 0 and count_over_time(ringhold_resp_refused_commands_total[10m])
                < ignoring (command) group_left count_over_time(ringhold_resp_commands_total[10m])
            )
              * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
          )
        labels: { severity: warning }
        annotations:
          summary: 'The fleet {{ $labels.fleet }} has refused a Redis command or script: {{ $labels.command }}'
          description: The application may hide the error, and then fail to cache or limit. Run `ringhold doctor`.
      - alert: RingholdOversizedWrites
        expr: |
          group by (job, namespace, fleet) (
            (
              increase(ringhold_oversized_writes_total[10m]) > 0
              or ringhold_oversized_writes_total > 0 and on (job, namespace, instance) time() - process_start_time_seconds < 600
            )
              * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
          )
        labels: { severity: warning }
        annotations:
          summary: 'The fleet {{ $labels.fleet }} has refused a write as too large'
          description: Run `ringhold doctor` for the cache and the key. Store less, or raise the cache's valueBytesMax.
      - alert: RingholdRateLimitReached
        expr: |
          group by (job, namespace, fleet) (
            (
              increase(ringhold_throttled_requests_total[10m]) > 0
              or ringhold_throttled_requests_total > 0 and on (job, namespace, instance) time() - process_start_time_seconds < 600
            )
              * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
          )
        labels: { severity: warning }
        annotations:
          summary: 'An access token of the fleet {{ $labels.fleet }} has reached its rate limit'
          description: Its calls wait, fail or go to the database. The log names it, as does `ringhold doctor` with admin.
      # A restarted node learns of a collection with its next write, so the alert bridges the time until then.
      - alert: RingholdCollectionNearlyFull
        expr: |
          max by (job, namespace, fleet) (
            max_over_time(ringhold_fullest_collection_ratio[10m])
              * on (job, namespace, instance) group_left (fleet)
                max by (job, namespace, instance, fleet) (max_over_time(ringhold_node_info[10m]))
          ) > 0.8
        labels: { severity: warning }
        annotations:
          summary: 'A hash, set, sorted set or group in the fleet {{ $labels.fleet }} is more than 80% full'
          description: Writes fail when it is full. Run `ringhold doctor` for the cache and the key.
      # A planned restart can cause gaps too. The delay lets Prometheus scrape the restarted node first.
      - alert: RingholdPubSubGaps
        expr: |
          group by (job, namespace, fleet) (
            (
              increase(ringhold_pubsub_gaps_total[10m]) > 0
              or ringhold_pubsub_gaps_total > 0 and on (job, namespace, instance) time() - process_start_time_seconds < 600
            )
              * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
          )
          unless fleet:ringhold_planned_change:present
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'Subscribers of the fleet {{ $labels.fleet }} may have missed messages'
          description: Look for a failed node or network. Applications that ignore a gap may keep stale data.
      # Rebalancing competes with writes for the replicas, so waits for replication memory are expected in a planned change.
      - alert: RingholdMemoryWaits
        expr: |
          group by (job, namespace, fleet, instance, account) (
            (
              increase(ringhold_account_long_waits_total[10m]) > 0
              or ringhold_account_long_waits_total > 0 and on (job, namespace, instance) time() - process_start_time_seconds < 600
            )
              * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
          )
          unless on (job, namespace, fleet, account)
            label_replace(fleet:ringhold_planned_change:present, "account", "replication", "", "")
        labels: { severity: warning }
        annotations:
          summary: 'Requests have waited 4 s or more for {{ $labels.account }} buffer memory on {{ $labels.instance }}'
          description: Slow clients or replicas hold that memory. Run `ringhold doctor`.
  # These alerts report that entries are at risk or were lost, although every node that Prometheus scrapes responds.
  - name: ringhold-risks
    rules:
      - record: fleet:ringhold_replication_factor:max
        expr: |
          max by (job, namespace, fleet) (
            ringhold_replication_factor
              * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
          )
      - record: node:ringhold_single_zone_tokens:with_fleet
        expr: |
          ringhold_single_zone_tokens
            * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
      # A pod without an address is no target, so it has no `up`. While other fleets run, a fleet is missed for six hours.
      - alert: RingholdNoNodes
        expr: |
          (group by (job, namespace, fleet) (last_over_time(ringhold_node_info[6h])) unless group by (job, namespace, fleet) (ringhold_node_info))
          or on () absent(ringhold_node_info)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: 'No node of the fleet {{ $labels.fleet }} reports metrics'
          description: Start the nodes. In Kubernetes, look for pending or evicted pods.
      - alert: RingholdTooFewNodes
        expr: |
          fleet:ringhold_replication_factor:max unless fleet:ringhold_replication_factor:max <= max by (job, namespace, fleet) (
            sum by (job, namespace, instance) (ringhold_members{status=~"alive|suspect"})
              * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
          )
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'There are fewer nodes than copies in the fleet {{ $labels.fleet }}'
          description: Start more nodes. Until then, a crash can lose entries.
      # A node without RINGHOLD_ZONE has its machine as its zone. The zones are uneven while a node restarts.
      - alert: RingholdCopiesShareZone
        expr: |
          sum by (job, namespace, fleet, node_zone) (node:ringhold_single_zone_tokens:with_fleet) > 0
          and on (job, namespace, fleet) count by (job, namespace, fleet) (group by (job, namespace, fleet, node_zone) (node:ringhold_single_zone_tokens:with_fleet)) > 1
          and on (job, namespace, fleet) fleet:ringhold_replication_factor:max > 1
          unless on (job, namespace, fleet) fleet:ringhold_planned_change:present
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Some keys of the fleet {{ $labels.fleet }} have all their copies in {{ $labels.node_zone }}'
          description: Give all zones or machines the same total weight. `ringhold doctor` shows what a failure would cost.
      # A machine can hold all copies of a key if enough of its nodes replicate within their zone, or have different zones.
      - alert: RingholdCopiesShareMachine
        expr: |
          (
            count by (job, namespace, fleet, node_machine) (node:ringhold_single_zone_tokens:with_fleet{node_machine!=""} > 0) > 1
            or count by (job, namespace, fleet, node_machine) (
              group by (job, namespace, fleet, node_machine, node_zone) (node:ringhold_single_zone_tokens:with_fleet{node_machine!=""})
            )
          ) >= on (job, namespace, fleet) group_left () (fleet:ringhold_replication_factor:max > 1)
          and on (job, namespace, fleet) count by (job, namespace, fleet) (group by (job, namespace, fleet, node_machine) (node:ringhold_single_zone_tokens:with_fleet)) > 1
          unless on (job, namespace, fleet) fleet:ringhold_planned_change:present
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Some keys of the fleet {{ $labels.fleet }} have all their copies on {{ $labels.node_machine }}'
          description: Run `ringhold doctor`, which shows what a failure would cost and how to separate the copies.
      - alert: RingholdReplicasEvicted
        expr: |
          sum by (job, namespace, fleet) (
            ringhold_under_replicated_entries
              * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
          ) > 0.1 * sum by (job, namespace, fleet) (
            ringhold_entries{role="coordinated"}
              * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
          )
          unless fleet:ringhold_planned_change:present
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'More than 10% of the entries of the fleet {{ $labels.fleet }} lack a copy'
          description: Give all nodes the same memory, or set RINGHOLD_WEIGHT in proportion to it.
      - alert: RingholdHandoverIncomplete
        expr: |
          group by (job, namespace, fleet) (
            (
              increase(ringhold_incomplete_handovers_total[10m]) > 0
              or ringhold_incomplete_handovers_total > 0 and on (job, namespace, instance) time() - process_start_time_seconds < 600
            )
              * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
          )
        labels: { severity: critical }
        annotations:
          summary: 'A node of the fleet {{ $labels.fleet }} exited before it had handed over its entries'
          description: Pause the rollout. Raise the grace period, and RINGHOLD_LEAVE_TIMEOUT_MS if it is set.
      - alert: RingholdLinkBroken
        expr: |
          group by (job, namespace, fleet, from, to, reason) (
            ringhold_broken_link
              * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
          )
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.from }} cannot reach {{ $labels.to }} ({{ $labels.reason }})'
          description: Check RINGHOLD_PEER_URL, the firewalls and the MTU. Run `ringhold doctor`.
      - alert: RingholdSeedsLost
        expr: |
          group by (job, namespace, fleet) (
            (ringhold_seeds_lost > 0)
              * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
          )
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'The seeds of a node of the fleet {{ $labels.fleet }} lead to no member'
          description: A new node with these seeds would start a separate fleet. Update RINGHOLD_SEEDS. Run `ringhold doctor`.
      - alert: RingholdAssertionFailed
        expr: |
          (ringhold_failed_assertions_total > 0)
            * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
        labels: { severity: warning }
        annotations:
          summary: 'An internal check has failed on {{ $labels.instance }}'
          description: Report the log line "an assertion failed", and restart the node.
      - alert: RingholdFileRejected
        expr: |
          (ringhold_file_rejected{file!="tls"} > 0)
            * on (job, namespace, instance) group_left (fleet) max by (job, namespace, instance, fleet) (ringhold_node_info)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} cannot use its changed {{ $labels.file }} file'
          description: The previous contents stay in use, including revoked access tokens. The log says what to correct.

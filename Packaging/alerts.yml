# Alert rules for Prometheus. Scrape each cluster as a job of its own.
groups:
  - name: cyclades
    rules:
      - alert: CycladesNoQuorum
        expr: cyclades_server_has_quorum == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has a shard without a quorum or a leader"
          description: Commands on that shard fail. Bring a majority of its nodes back.
      - alert: CycladesNodeDown
        expr: up == 0 and on (job, instance) last_over_time(cyclades_server_groups[1d])
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped"
          description: Check that the node runs, and that Prometheus can reach it and log in.
      # Service discovery may drop the targets, and `up` with them.
      - alert: CycladesAllNodesDown
        expr: count by (job) (last_over_time(cyclades_server_groups[1d])) unless on (job) up == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} can be scraped"
          description: No node is left to report the lost quorum.
      - alert: CycladesPeerUnreachable
        expr: cyclades_network_active_peers < cyclades_network_known_peers
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach a peer"
          description: One more failure may stop writes. Do not stop another node.
      - alert: CycladesDivergence
        expr: increase(cyclades_server_divergences_total[1h]) + increase(cyclades_server_audit_ties_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} found a replica that differs from the others"
          description: Read the log of the node, and check the hardware.
      - alert: CycladesDiskStalled
        expr: cyclades_disk_stalled == 1
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has a stalled disk"
          description: The node cannot help to commit writes. Check the disk, and do not stop another node.
      - alert: CycladesDiskSlow
        expr: avg_over_time(cyclades_disk_slow[2m]) > 0.5
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} needs half a second or more for a write"
          description: Check the disk, and what else uses it.
      - alert: CycladesDiskFull
        expr: cyclades_disk_full == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has almost no disk space left"
          description: Writes may be refused. Free some space, or enlarge the disk.
      - alert: CycladesDiskFilling
        expr: cyclades_disk_free_bytes / cyclades_disk_size_bytes < 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has under 15 % of its disk free"
          description: Free some space, or enlarge the disk.
      - alert: CycladesMemoryNearLimit
        expr: cyclades_memory_used_bytes / cyclades_memory_limit_bytes > 0.9 unless on (job) cyclades_store_evicted_keys_total > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses over 90 % of max-memory"
          description: Without an eviction policy, writes are refused at the limit.
      - alert: CycladesSlowFsync
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(cyclades_disk_wal_fsync_duration_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} takes over 250 ms for some log writes"
          description: The disk is overloaded or failing.
      - alert: CycladesFrequentLeaderChanges
        expr: increase(cyclades_server_leader_changes_seen_total[15m]) / (cyclades_server_groups > 0) > 6
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} sees frequent leader changes"
          description: Look for an unstable network, a slow disk or a lack of CPU.
      - alert: CycladesFailedProposals
        expr: rate(cyclades_server_proposals_failed_total[2m]) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps failing commands"
          description: A shard is overloaded, or often has no leader.
      - alert: CycladesReplicaLagging
        expr: cyclades_server_replication_lag_entries > 1000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} trails its leader by {{ $value }} entries"
          description: Its disk or network is slower than the writes.
      - alert: CycladesClientsNearLimit
        expr: cyclades_clients_connected / cyclades_clients_limit > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses over 90 % of max-clients"
          description: New connections will be refused. Look for a connection leak.
      - alert: CycladesCertificateExpiring
        expr: cyclades_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a certificate that expires within 14 days"
          description: Replace the files. The node reloads them without a restart.
      # Needs kube-state-metrics.
      - alert: CycladesBackupOverdue
        expr: kube_cronjob_status_last_schedule_time{cronjob=~".*cyclades.*-backup"} > (kube_cronjob_status_last_successful_time or kube_cronjob_created)
        for: 12h
        labels: {severity: warning}
        annotations:
          summary: "The last run of {{ $labels.cronjob }} has not succeeded"
          description: Read the events and the log of its Job.
  - name: cyclades-actors
    rules:
      - alert: CycladesActorsUnreadable
        expr: cyclades_actors_unreadable > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot read {{ $value }} states or timers"
          description: The status names them. Deploy a release that reads them, or delete those actors.
      - alert: CycladesActorRunsDamaged
        expr: cyclades_actor_runs_damaged > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot repair {{ $value }} files of actors"
          description: Bring back another replica of their shards, or restore from a backup.
      - alert: CycladesArchiveOld
        expr: cyclades_actor_archive_age_seconds > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The archive of {{ $labels.instance }} ends {{ $value }} seconds ago"
          description: Check that the archiver runs, and that its folder or bucket has room.
      - alert: CycladesActorIndexStuck
        expr: cyclades_actor_index_fills_stuck > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot fill a new index"
          description: The status names an actor with a duplicate or unindexable value. Change or delete it.
      - alert: CycladesActorTypeUnknown
        expr: cyclades_actor_types_unknown > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} stores actors of a type that it does not know"
          description: The status names it. List it in actors, keep its typeName, or add it to retiredTypes.
      - alert: CycladesMessagesSetAside
        expr: cyclades_actor_messages_set_aside > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} set-aside messages"
          description: Call retryMessage or discardMessage.
      - alert: CycladesMailboxStuck
        expr: cyclades_actor_oldest_message_age_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A message on {{ $labels.instance }} has waited for {{ $value }} seconds"
          description: The status names its actor. Look for a method that fails or is slow.

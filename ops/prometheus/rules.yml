# What to be woken for (severity: page), what to look at by day (severity: warning), and what leaves the cluster
# healthy (severity: info).
# Expressions expect the job to be called `banyan`, as in prometheus.yml beside this file.
groups:
  - name: banyan
    rules:
      - alert: BanyanNoQuorum
        expr: sum by (job) (banyan_ready{job="banyan"}) == 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: No node serves writes
          description: >-
            No node of the cluster is in touch with a quorum: writes and linearizable reads are refused everywhere, local reads
            still work. Bring back nodes until a majority of the voters runs; `banyanctl status` names them.

      - alert: BanyanNodeDown
        expr: up{job="banyan"} == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: >-
            The node cannot be scraped. Its clients are served by the others, and it catches up when it is back. If its disk is
            lost, it is replaced under a new id. If it refuses the token of Prometheus, its target has the error 401 or 403.

      - alert: BanyanNoMoreFailures
        expr: >-
          sum by (job) (up{job="banyan"}) < floor(max by (job) (banyan_raft_members{job="banyan", role="voter"}) / 2) + 2
          and max by (job) (banyan_raft_members{job="banyan", role="voter"}) > 1
        for: 5m
        labels: { severity: page }
        annotations:
          summary: One more node lost stops the cluster
          description: Only as many nodes answer as make a quorum. Bring back or replace those that do not, before anything else.

      - alert: BanyanNotReady
        expr: banyan_ready{job="banyan"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} runs and does not serve"
          description: "It is out of touch with the cluster or lags; `curl http://{{ $labels.instance }}/health/ready` says which."

      - alert: BanyanWritesRefused
        expr: max by (job) (banyan_alarm{job="banyan", alarm="writes-refused"}) == 1
        labels: { severity: page }
        annotations:
          summary: Writes are refused for want of disk space
          description: Fewer voters than a quorum have room. Make room on the disks that `banyanctl health` names; deletes are served.

      - alert: BanyanDivergence
        expr: max by (job) (banyan_alarm{job="banyan", alarm="divergence"}) == 1
        labels: { severity: page }
        annotations:
          summary: The states of members differ
          description: The members in the minority have stopped. Replace them as `banyanctl health` says, and look at their disks and memory.

      - alert: BanyanAlarm
        expr: max by (job, alarm) (banyan_alarm{job="banyan", alarm!~"writes-refused|divergence|dead-letters|messages-dropped|settings-differ"}) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Alarm: {{ $labels.alarm }}"
          description: "`banyanctl health` says what it is about, what it means, and what ends it."

      - alert: BanyanNotice
        expr: max by (job, alarm) (banyan_alarm{job="banyan", alarm=~"dead-letters|messages-dropped|settings-differ"}) == 1
        for: 1m
        labels: { severity: info }
        annotations:
          summary: "Notice: {{ $labels.alarm }}"
          description: "The cluster is healthy. `banyanctl health` has the details and the remedy."

      - alert: BanyanLeaderUnsteady
        expr: max by (job) (increase(banyan_raft_leader_changes_total{job="banyan"}[15m])) > 3
        labels: { severity: warning }
        annotations:
          summary: The leader changes again and again
          description: >-
            Each change holds up writes for about a second. Look for a slow disk (BanyanLogSyncSlow), a network that loses
            packets, or processors that are busy for longer than the election timeout.

      - alert: BanyanWritesFail
        expr: sum by (job) (rate(banyan_writes_total{job="banyan", outcome=~"unavailable|unknown"}[5m])) > 0.1
        for: 5m
        labels: { severity: page }
        annotations:
          summary: Writes fail
          description: >-
            Commands are refused as no leader took them in time (unavailable), or given up without their outcome being known
            (unknown). During a change of leader some are normal.

      - alert: BanyanWritesSlow
        expr: histogram_quantile(0.99, sum by (job, le) (rate(banyan_write_seconds_bucket{job="banyan", service!="session"}[5m]))) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: One write in a hundred takes more than a second
          description: Compare log sync, apply and commands in flight on the dashboard to see where the time goes.

      - alert: BanyanLogSyncSlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(banyan_log_fsync_seconds_bucket{job="banyan"}[5m]))) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} is slow"
          description: >-
            One sync of the log in a hundred takes more than 100 ms. On a follower it costs redundancy in time, on the leader
            every write waits for it.

      - alert: BanyanFollowerSilent
        expr: max by (job, peer) (banyan_raft_follower_silence_seconds{job="banyan"}) > 10
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.peer }} does not answer the leader"
          description: The leader has not heard of it for more than 10 s. Is it down, or the network between them?

      - alert: BanyanFollowerLags
        expr: max by (job, peer) (banyan_raft_follower_lag_entries{job="banyan"}) > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.peer }} lags"
          description: >-
            It is more than 10,000 log entries behind for five minutes: it is catching up, or too slow for the load. Beyond what
            the log keeps, it needs a snapshot.

      - alert: BanyanSnapshotsAgainAndAgain
        expr: sum by (job) (increase(banyan_raft_snapshots_installed_total{job="banyan"}[1h])) > 5
        labels: { severity: warning }
        annotations:
          summary: Nodes fall behind what the log keeps
          description: A node that needs snapshot after snapshot cannot keep up. Raise `log_keep_bytes`, or give it a faster disk.

      - alert: BanyanDispatchLags
        expr: max by (job, instance) (banyan_dispatch_lag_revisions{job="banyan"}) > 100000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} delivers late"
          description: Changes are applied faster than they are handed to its subscribers. Move clients to other nodes.

      - alert: BanyanMessagesDropped
        expr: sum by (job, instance) (rate(banyan_deliveries_dropped_total{job="banyan"}[5m])) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Clients of {{ $labels.instance }} read too slowly"
          description: QoS 0 messages are dropped for connections that do not take what they are sent.

      - alert: BanyanSessionsMissMessages
        expr: sum by (job) (increase(banyan_session_gaps_total{job="banyan"}[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: Sessions were away for longer than messages are kept
          description: >-
            A session was told by `$SYS/gap/CLIENT_ID` that messages are gone. `message_keep_bytes` and `message_keep_s` say how
            much is kept.

      - alert: BanyanIssuerKeysOutdated
        expr: sum by (job) (increase(banyan_issuer_fetch_failures_total{job="banyan"}[10m]) + increase(banyan_issuer_unknown_keys_total{job="banyan"}[10m])) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: The keys of an identity provider cannot be fetched, or tokens name unknown keys
          description: >-
            Logins fail once the provider signs with a new key. The log of the leader and `banyanctl security refusals` name the issuer and the cause.

      - alert: BanyanLoginsFail
        expr: sum by (job) (rate(banyan_login_failures_total{job="banyan"}[10m])) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Many logins have wrong credentials
          description: >-
            A program has an old password or token, or an attacker guesses passwords. `banyanctl security refusals` shows clients and addresses.

      - alert: BanyanDiskFills
        expr: >-
          banyan_disk_free_bytes{job="banyan"} / banyan_disk_size_bytes{job="banyan"} < 0.1
          or predict_linear(banyan_disk_free_bytes{job="banyan"}[1h], 4 * 3600) < 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "The disk of {{ $labels.instance }} fills"
          description: Less than a tenth is free, or it will be full within four hours at the present pace.

      - alert: BanyanFewFilesLeft
        expr: process_open_fds{job="banyan"} / process_max_fds{job="banyan"} > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} runs out of file descriptors"
          description: Each connection needs one. Raise the limit (`LimitNOFILE=` of the unit), or set `connections_max`.

      - alert: BanyanRestarts
        expr: changes(process_start_time_seconds{job="banyan"}[15m]) > 2
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} restarts again and again"
          description: Its log says why it ends; exit code 3 is storage.

      - alert: BanyanCertificateExpires
        expr: >-
          (banyan_expiry_timestamp_seconds{job="banyan", kind!~"token|client_certificate"} > 0) - time() < 3 * 86400
          and on (job, instance) banyan_alarm{job="banyan", alarm="expiring"} == 1
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "The {{ $labels.kind }} of {{ $labels.instance }} has less than three days left"
          description: "New connections fail once it has expired. `banyanctl health` names it."

      - alert: BanyanBackupOld
        expr: time() - max by (job) (max_over_time(banyan_backup_timestamp_seconds{job="banyan"}[2d])) > 2 * 86400
        for: 1d
        labels: { severity: warning }
        annotations:
          summary: The cluster has no recent backup
          description: No node has sent a complete one for three days, or ever. Check the schedule of `banyanctl snapshot save`.

      - alert: BanyanSyncBehind
        expr: >-
          min without (instance) (banyan_sync_lag_seconds{job="banyan"}) > 300
          or min without (instance) (banyan_sync_waiting{job="banyan"}) == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The link {{ $labels.link }} is down or behind"
          description: Both sides keep working. `banyanctl sync status` shows the error and what waits.

      - alert: BanyanSyncDiffers
        expr: >-
          max without (instance, direction) (banyan_sync_refused{job="banyan"}) > 0
          or max without (instance) (banyan_sync_equal{job="banyan"}) == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The sides of the link {{ $labels.link }} differ"
          description: "`banyanctl sync job show` lists refused documents. A link with one direction also differs if its target is written."

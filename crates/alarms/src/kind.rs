//! The kinds of alarms, with their meaning and remedy.

use strum::{VariantArray, VariantNames};

use self::AlarmKind::{
    AlertBehind, AlertUnknown, ClockSkew, Damaged, DeadLetters, DiskSlow, DiskSpace, Divergence, Expiring, GroupStuck,
    HistoryShort, InsecurePeers, Lagging, LateWrites, LinkDisplaced, LinkLoop, LoginDefault, LoginService,
    MembersDiffer, MessagesDropped, Misspelled, NetworkSlow, NoQuorum, NotKept, OtherCluster, PausedByRestore,
    Repaired, RulesUnenforced, RunningOut, SettingsDiffer, SinkBehind, SinkGap, SinkProxy, SourceFailing, SourceGap,
    SyncFailing, Takeovers, TimeAhead, Unreachable, ViewBehind, WritesDropped, WritesRefused,
};

/// A kind of alarm, ordered by severity, the most severe first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, VariantArray, VariantNames)]
#[strum(serialize_all = "kebab-case")]
pub enum AlarmKind {
    /// A node is in contact with nodes of another founding, and one side takes the other for a member.
    OtherCluster,
    /// A node has no contact with a leader that has a quorum.
    NoQuorum,
    /// Client writes are refused because too few voters have free disk space.
    WritesRefused,
    /// A node's state differs from that of the others at the same log index.
    Divergence,
    /// A node serves no clients, because bytes on its disk are wrong or unreadable.
    Damaged,
    /// A node's disk is nearly full.
    DiskSpace,
    /// A node has nearly used up its memory, open files or inodes.
    RunningOut,
    /// A node's disk takes long to sync the log.
    DiskSlow,
    /// The round trip between a node and a quorum is longer than the heartbeat and election timeouts allow.
    NetworkSlow,
    /// The cluster's time is ahead of the clocks of its machines.
    TimeAhead,
    /// A node's clock differs from those of the others.
    ClockSkew,
    /// A node has not applied entries that were committed several seconds ago.
    Lagging,
    /// A member does not answer.
    Unreachable,
    /// The members have differed from a node's list of nodes for some time.
    MembersDiffer,
    /// The cluster has rules for clients, and a node accepts any other node.
    InsecurePeers,
    /// The cluster has users, and no administrator has chosen whether their rules apply.
    RulesUnenforced,
    /// A stored access rule or definition has a filter or topic that cannot work.
    Misspelled,
    /// The default login service belongs to a tenant.
    LoginDefault,
    /// A sink sends plain HTTP through a proxy that its settings do not name.
    SinkProxy,
    /// A node has another value than most members for a setting that must be equal.
    SettingsDiffer,
    /// A call of an issuer's login service has failed in the last minute.
    LoginService,
    /// A certificate or a long-lived token expires soon, or has expired.
    Expiring,
    /// The target of a sink lacks messages that cannot be sent any more.
    SinkGap,
    /// Messages of the broker of a source may be missing.
    SourceGap,
    /// A sink, a group or a persistent session has lost messages in the last minutes.
    MessagesDropped,
    /// Refused messages of MQTT 3.1.1 were acknowledged in the last minutes.
    WritesDropped,
    /// A keep rule could not keep a message in the last minutes.
    NotKept,
    /// Another client keeps taking the client identifier of a source, or of a sink to a broker.
    LinkDisplaced,
    /// The messages of a sink to a broker come back, and are sent again.
    LinkLoop,
    /// A source has had no working connection for a minute.
    SourceFailing,
    /// An alert cannot run, or is far behind.
    AlertBehind,
    /// A sink or a group has dead letters.
    DeadLetters,
    /// An item of a sink has waited for minutes.
    SinkBehind,
    /// The index of a view does not follow the writes.
    ViewBehind,
    /// A message of a shared subscription keeps failing, or stays unacknowledged.
    GroupStuck,
    /// Clients with the same identifier keep displacing each other.
    Takeovers,
    /// A restore or a recovery has paused a sink, a source or a sync job.
    PausedByRestore,
    /// A node has repaired damage by itself in the last days.
    Repaired,
    /// The size of a history cuts it short of its `keep_s`.
    HistoryShort,
    /// A sync job waits after an error.
    SyncFailing,
    /// The writes of a client keep losing by their timestamps.
    LateWrites,
    /// An alert stays raised for objects that it cannot judge.
    AlertUnknown,
}

impl AlarmKind {
    /// Every kind.
    pub const ALL: [Self; <Self as VariantArray>::VARIANTS.len()] =
        *<Self as VariantArray>::VARIANTS.as_array().unwrap();

    /// Whether the kind is a notice, the lowest severity. A cluster with notices is healthy, so they are listed apart from the alarms, and
    /// are in neither the metric nor the topics of alarms. `banyan_api::cluster::Alarm::is_also_notice` has the notices that are in them.
    #[must_use]
    pub const fn is_notice(self) -> bool {
        matches!(
            self,
            PausedByRestore | Repaired | HistoryShort | SyncFailing | LateWrites | AlertUnknown
        )
    }

    /// The stable name of the kind.
    #[must_use]
    pub const fn name(self) -> &'static str {
        <Self as VariantNames>::VARIANTS[self as usize]
    }

    /// The kind of this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// The meaning of the kind, for operators.
    #[must_use]
    pub const fn meaning(self) -> &'static str {
        match self {
            OtherCluster => {
                "Nodes that take each other for members belong to different clusters: one side was founded again, restored or \
                 recovered. They refuse each other and exchange no data, so clients see different data at each side."
            }
            NoQuorum => {
                "The node has no leader that is in contact with a majority of the voters: it refuses writes and \
                 linearizable reads, and serves only local reads (consistency=local)."
            }
            WritesRefused => {
                "Too few voters for a quorum have enough free disk space: client writes are refused (HTTP 507, MQTT \
                 0x97); deletes and reads still work."
            }
            Divergence => {
                "The node's state differs from that of the others at the same log index: its disk or memory has \
                 corrupted data, or there is a bug."
            }
            Damaged => {
                "The node serves no clients, because bytes on its disk are wrong or unreadable. The other members have their own \
                 copies."
            }
            DiskSpace => {
                "The disk of the node's data directory has less free space than required. The node stops when the \
                 disk is full; the cluster refuses writes when too few voters for a quorum have enough free space."
            }
            RunningOut => {
                "The node has nearly used up its memory, its open files, or the inodes of its file system. Short of memory, it \
                 slows down writes and then refuses new clients. Without inodes it stops; without files it accepts no more clients."
            }
            DiskSlow => {
                "Syncs of the node's Raft log are slow. A leader with a slow disk hands over to a voter with a faster \
                 one."
            }
            NetworkSlow => {
                "The round trip between the node and a majority of the voters is too long for the heartbeat and \
                 election timeouts: leaders lose their lease or are not elected, and writes fail."
            }
            TimeAhead => {
                "The cluster's time is more than 5 s ahead of the clocks on which a majority of the voters agree: new \
                 JWTs may count as expired, and writes with a correct timestamp lose against those without one."
            }
            ClockSkew => {
                "The node's clock differs by more than 5 s from most of the others: the cluster's time follows \
                 the majority, but this node checks certificates and dates its log by its own clock."
            }
            Lagging => {
                "The node has not applied log entries that were committed several seconds ago: its clients wait \
                 longer for answers."
            }
            Unreachable => {
                "The member does not answer: it is down, the network to it is interrupted, TLS fails, or its join_secret differs."
            }
            MembersDiffer => {
                "The members are not the nodes of this node's list, and the leader cannot change that. The cluster may survive \
                 fewer failures than the list suggests."
            }
            InsecurePeers => {
                "The cluster has users and rules, but the node accepts other nodes without certificates: any program \
                 on their network, or without a join_secret any that reaches its peer port, can read and write everything."
            }
            RulesUnenforced => {
                "The cluster has users and access rules, but only observes them: every client can read and write all topics. Without an \
                 administrator, every client can also take backups and change definitions."
            }
            Misspelled => {
                "A stored access rule or definition has a filter in the notation of another system, such as plant/*/limits, and \
                 matches only topics with exactly that spelling. Such a deny rule protects nothing."
            }
            SettingsDiffer => {
                "A setting that must be equal on all nodes has another value on this one. Until that ends, the leader applies \
                 the largest value of each limit among the voters."
            }
            LoginDefault => {
                "The login service of a tenant checks the user names without a prefix. So that customer gets the passwords of \
                 deleted users, and of every mistyped name."
            }
            SinkProxy => {
                "An earlier version has routed a sink through the proxy of the node's environment, because its webhook did not \
                 answer. The proxy reads its items and its token, and may confirm them in place of the webhook."
            }
            LoginService => {
                "The service that checks passwords fails or answers wrongly. Only clients that it has accepted before can log \
                 in."
            }
            Expiring => {
                "A certificate or token expires soon, or has expired. New connections then fail. Open connections \
                 between nodes last, so an expired peer certificate stops the cluster only when a node restarts."
            }
            SinkGap => {
                "The target of a sink lacks messages for good: retention has dropped them before they were sent, or the target has \
                 lost them. The target gets an item of the kind gap with their revisions."
            }
            SourceGap => {
                "Messages of another broker may be missing for good: it has lost the session of the source, has reported a gap, or has sent a \
                 message that cannot be written."
            }
            MessagesDropped => {
                "A sink, a group or a persistent session will never get some messages that match its filters. The cause says why: \
                 for example, they waited too long, or the session ended while they waited."
            }
            WritesDropped => {
                "Clients of MQTT 3.1.1 send messages that the node refuses. It acknowledges and drops them, because these clients are \
                 bridges, or were already disconnected for that in the last hour."
            }
            LateWrites => {
                "These clients keep writing with older timestamps than the stored values. Their writes reach histories and sinks, but no \
                 subscriber."
            }
            NotKept => {
                "A keep rule has matched messages that it could not store. Their subscribers have received them, but the values are missing \
                 or outdated."
            }
            LinkDisplaced => {
                "The broker of a source or a sink keeps ending its connection, as it does when another client connects with the same \
                 identifier. That client takes a part of the messages of a source; a sink is delayed, and may repeat messages."
            }
            LinkLoop => {
                "The messages that a sink sends to a broker come back without their marks, or under other topics, and match the sink \
                 again. Subscribers on both sides get them many times."
            }
            SourceFailing => {
                "A source has had no working connection for a minute, or cannot write its messages. They wait at the other broker, as \
                 far as its queue permits."
            }
            AlertBehind => "An alert cannot run, or is more than 30 s behind. Its topics are written and deleted late.",
            AlertUnknown => {
                "A value that has raised an alert is now missing, expired, null or unreadable. The alert stays raised, because nothing \
                 shows that its cause has ended."
            }
            DeadLetters => {
                "A sink or a group has given up messages, and has stored them as dead letters. They are not lost, and later \
                 messages go on."
            }
            SinkBehind => {
                "An item of a sink has waited for more than five minutes: the target is down, too slow, or refuses it. Messages wait \
                 until they exceed message_keep_bytes or message_keep_s. Writes are not affected."
            }
            ViewBehind => {
                "The node's index of a view is more than 10 s behind the writes, is paused, or was stopped: queries \
                 wait, go to other members, or fail. Writes are not affected."
            }
            GroupStuck => {
                "The oldest message of a shared subscription keeps ending its workers, or no worker has acknowledged it for a \
                 minute. It is not lost. In a group with an order, all later messages wait behind it."
            }
            Takeovers => {
                "Several MQTT clients use the same client identifier. Each connection ends the one before it, so these \
                 clients keep reconnecting, and miss messages. Other clients are not affected."
            }
            PausedByRestore => {
                "A restore or a recovery has paused these sinks, sources and sync jobs, so that a copy of a cluster does not disturb the \
                 original. They pass no messages on, and the waiting ones are dropped when their retention ends."
            }
            Repaired => {
                "The node has found wrong bytes on its disk, and has dropped them, rebuilt them, or copied them from other members. \
                 Damage that returns is a sign of a failing disk or memory."
            }
            HistoryShort => {
                "A history is full, so it drops earlier values before they reach the age of keep_s. It drops the oldest of all its \
                 topics, whichever subtree has filled it."
            }
            SyncFailing => {
                "The last attempt of a sync job has failed, and the job waits for its next one. Both sides keep working, and converge \
                 when the job works again."
            }
        }
    }

    /// The remedy.
    #[must_use]
    pub const fn action(self) -> &'static str {
        match self {
            OtherCluster => {
                "Empty no data directory before you know which side has your data: compare banyanctl status on both. Stop the \
                 nodes of the other side, and move their directories aside. If the remaining nodes have no quorum, run banyanctl \
                 recover on one of them. Then start the stopped machines on empty data directories; without a list of \
                 nodes, add them with banyanctl member add."
            }
            NoQuorum => {
                "Start the nodes that are down, or repair the network between them; the alarm then clears by itself. \
                 If a majority of the disks is lost for good: banyanctl snapshot restore, or recover \
                 (docs/operate/recovery.md)."
            }
            WritesRefused => {
                "Free disk space on the nodes with a disk-space alarm, or enlarge their disks; the alarm then clears \
                 by itself. To allow less free space, lower disk_free_min_bytes or disk_free_min_percent."
            }
            Divergence => {
                "Replace the node if it has stopped, and otherwise stop the writers and compare the nodes first. With a list of nodes, \
                 start it on an empty data directory; otherwise use banyanctl member add --replace ID. Keep the old directory for \
                 analysis; a node that has stopped refuses to start on it."
            }
            Damaged => {
                "Check its disk. A node replaces a damaged state by itself. After damage to its log, a node with a list of at least three \
                 nodes takes a fresh copy by itself, up to three times. If a node without a list has stopped for good, move its data \
                 directory aside, and replace it: banyanctl member add --replace ID."
            }
            DiskSpace => {
                "Free disk space or enlarge the file system; the alarm then clears by itself. Deleting topics frees \
                 space only after the next compaction. The limits are disk_free_min_bytes and disk_free_min_percent."
            }
            RunningOut => {
                "For memory, reduce the largest part that the alarm names, or raise memory_bytes and the limit of the container or \
                 service. For files, move clients to other nodes, or raise LimitNOFILE=. For inodes, delete the files of other \
                 programs. The alarm then clears by itself."
            }
            DiskSlow => {
                "Check for other programs that use the disk, and for a failing disk; the alarm clears by itself when \
                 syncs are fast again. If it persists, replace the node: with a list of nodes, start it on an empty data \
                 directory; otherwise use banyanctl member add --replace ID. The limit is disk_slow_ms."
            }
            NetworkSlow => {
                "Check the network between the nodes. If they are far apart, remove heartbeat_ms, \
                 election_timeout_min_ms and election_timeout_max_ms from the settings of all nodes: the timeouts \
                 then adapt to the round trip."
            }
            TimeAhead => {
                "Check the clocks of the machines. If they are right, run banyanctl time reset. Without that, the \
                 cluster's time falls back by three minutes an hour."
            }
            ClockSkew => "Correct the clock and synchronize it with NTP or PTP; the alarm then clears by itself.",
            Lagging => {
                "The alarm clears by itself when the node has caught up. If it does not, check the node's CPU, disk \
                 and network load."
            }
            Unreachable => {
                "Start the node, repair the network, or renew the certificate if the error names one; the alarm \
                 then clears by itself. If the node is lost for good, start an empty node at its address, or take it off the \
                 list of nodes. Without such a list: banyanctl member add --replace ID, or banyanctl member remove ID."
            }
            MembersDiffer => {
                "Start the listed nodes, and give every node the same list; the alarm then clears by itself. The leader's alarm \
                 names the obstacle, and /health/ready of a node that waits has its reason."
            }
            InsecurePeers => {
                "Set peer_certificate, peer_key and peer_ca on all nodes instead of insecure_peers (docs/operate/listeners.md, \
                 Between nodes). Until then only the nodes should reach this port."
            }
            RulesUnenforced => {
                "See banyanctl security refusals. If it lists no client that must work, run banyanctl security enforce; otherwise run \
                 banyanctl security observe until you have given them credentials. If the cluster has no administrator, create one: \
                 banyanctl user set admin --role admin --ask-password. That enforces the rules, unless you have chosen observe."
            }
            Misspelled => {
                "banyanctl role list, token list, and the command that shows the definition print the right spelling. Correct or \
                 delete it; the alarm then clears by itself."
            }
            SettingsDiffer => {
                "Give every node the same value, and restart those that you have changed; the notice then clears by itself."
            }
            LoginDefault => {
                "Let its users log in as ISSUER/USER, and then run banyanctl issuer set ISSUER --login-default false. The alarm \
                 then clears by itself."
            }
            SinkProxy => {
                "Set the sink again: with proxy = true (--proxy) if the proxy is meant, and otherwise with proxy = false \
                 (--proxy=false). The alarm then clears by itself."
            }
            LoginService => "Repair the service. `banyanctl issuer check --user NAME` shows its answer.",
            Expiring => {
                "Renew it, or remove it if it is no longer needed; nodes reload certificate files by themselves \
                 (docs/operate/production.md, Renew the certificates). The alarm then clears by itself."
            }
            SinkGap => {
                "See the revisions with banyanctl sink show NAME, and repair the target. To survive longer outages, raise \
                 message_keep_bytes. Then clear the alarm with banyanctl sink run NAME."
            }
            SourceGap => {
                "banyanctl source show NAME has the time and the cause. Let the other broker store its sessions, with a long queue. Then \
                 clear the alarm with banyanctl source run NAME."
            }
            MessagesDropped => {
                "Find the consumer in the node's log, and see its numbers with banyanctl sink show, group show or session show. \
                 docs/operate/delivery-counts.md has the remedy for each cause. The notice clears by itself five minutes after the last drop."
            }
            WritesDropped => {
                "See banyanctl security refusals, and give the client the right, or correct its topic. The alarm clears by itself five \
                 minutes after the last such message."
            }
            LateWrites => {
                "Correct the clock of the client, unless it uploads earlier readings. The notice clears by itself 15 minutes after the \
                 last such write."
            }
            NotKept => {
                "banyanctl keep list shows the causes and the last topic. Correct the rule or the device, skip such topics, or raise the \
                 quota."
            }
            LinkDisplaced => {
                "Stop the other client, or pause the link in the restored copy of this cluster; banyanctl source show or sink show has \
                 the details. If both must run, give one of them another --client-id. The alarm clears by itself after a minute."
            }
            LinkLoop => {
                "Find the bridge, flow or source that returns the messages, and keep the topics of the two directions apart, for example \
                 with --prefix. banyanctl sink pause stops the loop meanwhile. The alarm clears by itself after a minute."
            }
            SourceFailing => {
                "banyanctl source show NAME has the error. Repair the connection, the login or the quota, or pause the source."
            }
            AlertBehind => {
                "banyanctl alert show NAME has the error, the lag and the node. Narrow the filter, simplify the condition, or give that \
                 node more CPU; the alarm then clears by itself."
            }
            AlertUnknown => {
                "banyanctl alert raised NAME marks the objects. Repair their devices, or delete their alert topics; the notice then \
                 clears by itself."
            }
            DeadLetters => {
                "Find them with banyanctl sink show NAME or group show NAME; each names its cause. Repair the receiver, and run \
                 banyanctl sink retry NAME or group retry NAME; or delete them. The notice then clears by itself."
            }
            SinkBehind => {
                "See the error and the time that is left with banyanctl sink show NAME. Repair the target, or remove a refused item \
                 with banyanctl sink skip NAME. The alarm then clears by itself."
            }
            ViewBehind => {
                "See banyanctl view show NAME. Narrow the filter, simplify the function, or give the node more CPU \
                 or disk space; the alarm then clears by itself."
            }
            GroupStuck => {
                "See the message and its worker with banyanctl group show NAME. Repair the worker, or remove the message with \
                 banyanctl group skip NAME. For slow jobs, set a longer --ack-timeout. The alarm then clears by itself."
            }
            Takeovers => {
                "Find their addresses with banyanctl session ends --cause taken-over, and give each its own identifier. The \
                 alarm clears by itself a minute after the last takeover."
            }
            PausedByRestore => {
                "If this cluster replaces the original, give them their credentials again (banyanctl apply FILE), and run these \
                 commands. In a copy, remove them or leave them paused. The notice clears when each is run or removed."
            }
            Repaired => {
                "Check the disk and the memory of the machine. The notice clears a week after the last repair, or when you delete \
                 the file `repairs` in the node's data directory."
            }
            HistoryShort => {
                "Raise the size with banyanctl history set, or give each customer a history of its own. If the size is the intended \
                 bound, set --keep to a shorter time, or to unlimited. The notice then clears by itself."
            }
            SyncFailing => {
                "banyanctl sync job show NAME has the error. Repair the connection, the login or the other side, or pause the job. \
                 The notice then clears by itself."
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_distinct_and_found() {
        for kind in AlarmKind::ALL {
            assert_eq!(AlarmKind::from_name(kind.name()), Some(kind));
        }
        assert_eq!(AlarmKind::from_name("other"), None);
    }
}

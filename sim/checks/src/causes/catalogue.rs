//! The description of every cause, for `kafkasim list causes` and the reference page.

use reports::model::CauseKind::{self, *};

/// One situation in which Kafka may lose, duplicate, reorder or withhold records by design.
#[derive(Debug, Clone, Copy)]
pub struct CauseRow {
    /// The cause under which reports list the situation.
    pub kind: CauseKind,
    /// The condition on which the checker records that this situation has occurred.
    pub recorded_when: &'static str,
    /// The records, offsets or clients that one occurrence of this situation can affect.
    pub scope: &'static str,
    /// The condition after which an occurrence of this situation explains no further anomaly.
    pub closes: &'static str,
    /// The kinds of anomaly, such as lost or duplicated records, that the checker can attribute to this situation
    /// instead of reporting a violation.
    pub explains: &'static str,
    /// The KIPs, issues or classes of Kafka that document the behaviour; may be empty.
    pub source: &'static str,
}

/// Every cause, in the order of [`CauseKind::ALL`]. A cause that covers several situations has a row for
/// each.
pub const CAUSES: &[CauseRow] = &[
    CauseRow {
        kind: CommittedSuffixLost,
        recorded_when: "A leader lacks committed records for a reason that Kafka permits: an unclean \
            election was enabled or requested, too many replicas lost data, or `min.insync.replicas` was \
            raised and the leader had not yet applied the change. In ZooKeeper mode also: a replica that \
            lost data is in the ISR after its restart, because the controller changed meanwhile or the \
            leader had proposed it before; or the leader has committed records without an ISR member that \
            a reassignment is about to remove.",
        scope: "The lost offsets of the partition, up to the leader epoch of the lost records. Also the \
            state stored at those offsets: offset commits, group membership, transaction markers and \
            transaction state.",
        closes: "When no replica holds the lost records, the log has grown past them, and no client can \
            still receive them. Earlier for a consumer that has set its position, or a producer whose \
            earlier sends have completed. For lost transaction state: after two commits in the last lost \
            producer epoch or a later one. For other state in the lost records: never.",
        explains: "Lost records, incomplete replicas, offsets that move backwards or are skipped, lost \
            commits, duplicates, aborted reads, wrong stream results, clients that exit or stall",
        source: "KIP-966, `unclean.leader.election.enable`",
    },
    CauseRow {
        kind: CommittedSuffixLost,
        recorded_when: "The same, in a partition that a share group reads or in which its coordinators store it.",
        scope: "In a partition that it reads: the offsets from the first lost one on that the group had completed or \
            passed. In `__share_group_state`: the writes from the first lost one on. In `__consumer_offsets`: the \
            group's members, and the state that it initializes again.",
        closes: "Never.",
        explains: "New records at reused offsets that are never delivered, deliveries after an acknowledgement, members \
            that exit, a group that stalls",
        source: "KIP-932",
    },
    CauseRow {
        kind: WeakAck,
        recorded_when: "With `acks=0`: a fault, an operator or a limit may have affected the producer, or \
            the producer sends before a partition's first leader has started, or on a connection that \
            `idle_timeout` has dropped. With `acks=1`: the leader of a partition changes, or a replica \
            restarts.",
        scope: "The producer's records. If it sent before the first leader had started, only the records \
            of one round trip. On a dropped connection, only those of the lost request. With `acks=1`, \
            only the records in the affected partition.",
        closes: "`acks=1`: when the producer can get no more responses from earlier leaders.",
        explains: "Lost records",
        source: "`acks`",
    },
    CauseRow {
        kind: Retention,
        recorded_when: "The log start offset advances.",
        scope: "The removed batches that are older than `retention.ms`, or without which the replica \
            still holds `retention.bytes`.",
        closes: "Never.",
        explains: "The removal; records that are lost, unread, skipped or not copied",
        source: "`UnifiedLog.deleteOldSegments`",
    },
    CauseRow {
        kind: Retention,
        recorded_when: "The log start offset of `__share_group_state` advances.",
        scope: "The removed offsets.",
        closes: "Never.",
        explains: "The removal, and no effect on a share group",
        source: "KIP-932",
    },
    CauseRow {
        kind: DeletedByRequest,
        recorded_when: "The log start offset advances after `DeleteRecords`, or an operator deletes a topic.",
        scope: "The offsets below both the requested offset and the high watermark; or the deleted \
            topic and the earlier commits for it.",
        closes: "Never.",
        explains: "The removal; records that are lost, unread, skipped or not copied; missing commits",
        source: "KIP-107",
    },
    CauseRow {
        kind: DeletedByRequest,
        recorded_when: "An operator turns tiered storage off.",
        scope: "The remote segments, and the offsets that a replica had only there.",
        closes: "Never.",
        explains: "The removal; records that are lost or unread",
        source: "KIP-950",
    },
    CauseRow {
        kind: TopicReplaced,
        recorded_when: "A topic is re-created, and a client carries over an offset, a leader epoch, an \
            assignment or a partition count.",
        scope: "Offsets below the end of the deleted partition, for readers that had a position in \
            it; the input that a group receives again; the partition that a member cannot read; \
            the keys of later records, if a client re-created the topic with another partition count.",
        closes: "Never, unless the client kept a leader epoch of the deleted topic: then when the new \
            partition reaches that epoch, or the group reads again.",
        explains: "Duplicates, skipped or unread records, stalled readers, keys in several partitions",
        source: "KIP-516, KAFKA-12257",
    },
    CauseRow {
        kind: StaleAuthority,
        recorded_when: "A replaced leader returns an end offset to a new client or a restoring task; a \
            replaced or lagging coordinator returns offsets; a coordinator fails before it has \
            persisted a static member, or gets a delayed JoinGroup from that member's previous \
            process.",
        scope: "That response, and the input that is processed again; the results of the restoring \
            application; the fenced member.",
        closes: "Response: same event. Member: when it restarts. Otherwise never.",
        explains: "Old end offsets and committed offsets, duplicates, wrong stream results, a fenced \
            member and its unread records",
        source: "KIP-320, KIP-345, `CoordinatorLoaderImpl`, `StoreChangelogReader`",
    },
    CauseRow {
        kind: StaleAuthority,
        recorded_when: "A leader delivers records that a share group has acknowledged in a later leader epoch. Or a \
            share coordinator gets a second initialization with the same state epoch.",
        scope: "That delivery; the acknowledgements before the initialization.",
        closes: "Delivery: same event. Otherwise never.",
        explains: "Deliveries after an acknowledgement",
        source: "KIP-932",
    },
    CauseRow {
        kind: SequenceReset,
        recorded_when: "An idempotent producer has to renumber batches, or a leader cannot recognise a \
            retry: after a rejection by a stale leader, more than five batches in flight to two \
            leaders, or an earlier batch that failed, was lost, deleted or compacted. Also when a \
            producer's first batch is overtaken in a partition from which records were deleted.",
        scope: "The records that the producer had in flight to that partition.",
        closes: "Never.",
        explains: "Duplicates, reordering, conflicting offsets; wrong results of a stream application \
            that wrote them",
        source: "KIP-360, KAFKA-14397, KAFKA-14312",
    },
    CauseRow {
        kind: ClientSetting,
        recorded_when: "A producer without idempotence retries a batch, gives one up with an unknown \
            outcome, or has records in flight when the leader changes.",
        scope: "Those records. With `acks=0`, any record may be reordered.",
        closes: "Never.",
        explains: "Reordering; after a retry also duplicates. With `acks=all` and one request in \
            flight, a retry explains only duplicates",
        source: "KIP-98",
    },
    CauseRow {
        kind: ClientSetting,
        recorded_when: "An external client of a group fetches from beyond the committed offset, or a client \
            outside the group commits a higher one.",
        scope: "The offsets in between, for that group.",
        closes: "Never.",
        explains: "Records that the group never fetched, but not those that it fetched and never processed",
        source: "",
    },
    CauseRow {
        kind: ClientSetting,
        recorded_when: "An application resends failed records.",
        scope: "That producer's records.",
        closes: "Never.",
        explains: "Duplicates",
        source: "",
    },
    CauseRow {
        kind: ClientSetting,
        recorded_when: "`auto.offset.reset` moves a group forward. Or auto-commit has committed offsets of \
            unprocessed records, and the member then stops, or loses the partition during a retry.",
        scope: "After an offset reset: the offsets from the last commit to the new position, but not \
            beyond an open transaction (`read_committed`) or the first batch younger than `by_duration`. \
            After an auto-commit: the unprocessed records.",
        closes: "Never.",
        explains: "Unread records",
        source: "`auto.offset.reset`, `enable.auto.commit`",
    },
    CauseRow {
        kind: ClientSetting,
        recorded_when: "`auto.offset.reset` moves a group back after an injected `OFFSET_OUT_OF_RANGE`.",
        scope: "The input that the group had read, from the new position on.",
        closes: "Never.",
        explains: "Duplicate output and results that depend on order",
        source: "`auto.offset.reset`",
    },
    CauseRow {
        kind: ClientSetting,
        recorded_when: "A consumer or MirrorMaker has `isolation.level=read_uncommitted`, or a share group the same `share.isolation.level`.",
        scope: "That client or group.",
        closes: "Never.",
        explains: "Aborted reads",
        source: "KIP-98",
    },
    CauseRow {
        kind: ClientSetting,
        recorded_when: "An `at_least_once` stream application reads input again.",
        scope: "The results that were being computed then.",
        closes: "Never.",
        explains: "Duplicates and results that depend on order. Stale or missing updates only if a task's \
            previous owner may have written after its new owner",
        source: "`processing.guarantee`",
    },
    CauseRow {
        kind: ClientSetting,
        recorded_when: "Two producers of a topic hash keys differently.",
        scope: "That pair of producers.",
        closes: "Never.",
        explains: "A key that two producers send to different partitions",
        source: "librdkafka's `partitioner`",
    },
    CauseRow {
        kind: ClientSetting,
        recorded_when: "A transaction of a `[[producer]]` times out, another producer initialises the same \
            `transactional.id`, or its commit fails with an injected \
            non-retriable error. For a producer that does not replay from a checkpoint, also when the \
            producer stops, a send fails for a permitted reason, or the producer gets an error during a \
            fault.",
        scope: "The records of that transaction.",
        closes: "Never.",
        explains: "Records that are never committed",
        source: "KIP-98, KIP-939",
    },
    CauseRow {
        kind: SendFailed,
        recorded_when: "A send fails, and a configured limit was reached: `delivery.timeout.ms`, \
            `max.block.ms`, `retries`, a size or timestamp limit, or a missing key in a \
            compacted topic. Not if the partition was available and committed nothing for longer \
            than the producer needs to recover. Also when librdkafka fails records of a partition that \
            was deleted with `UNKNOWN_TOPIC_OR_PARTITION`.",
        scope: "The failed send, and the application if it exits with the send's error.",
        closes: "Same event. Exit: when the application restarts.",
        explains: "The failed send; the exit and the input that stays unread",
        source: "KIP-91",
    },
    CauseRow {
        kind: StateExpired,
        recorded_when: "A group returns after `offsets.retention.minutes`.",
        scope: "Its earlier commits, membership and input.",
        closes: "Never.",
        explains: "Missing commits, generations that restart, duplicates",
        source: "KIP-211",
    },
    CauseRow {
        kind: StateExpired,
        recorded_when: "A leader appends a batch of a producer that has passed `producer.id.expiration.ms`.",
        scope: "That batch, and the records in flight to the partition.",
        closes: "Batch: same event. Records: never.",
        explains: "Sequence gaps, duplicates, reordering; wrong results of a stream application that \
            wrote them",
        source: "KIP-854",
    },
    CauseRow {
        kind: StateExpired,
        recorded_when: "The log cleaner removes a tombstone, or a follower replicates a log from which the \
            cleaner has removed a transaction marker or the start of a leader epoch.",
        scope: "That tombstone; the offsets concerned.",
        closes: "Never.",
        explains: "Unread or skipped records, aborted reads, divergent replicas, lost records, wrong \
            stream results, stalled readers",
        source: "KIP-534",
    },
    CauseRow {
        kind: Repartitioned,
        recorded_when: "An operator or MirrorMaker adds partitions.",
        scope: "The records that producers send to that topic afterwards.",
        closes: "Never.",
        explains: "Records of one key in several partitions, and so out of order",
        source: "KIP-195",
    },
    CauseRow {
        kind: NoEligibleLeader,
        recorded_when: "A configuration change clears the eligible leader replicas, so that only an unclean \
            election can give the partition a leader.",
        scope: "That partition, and the applications and groups that depend on it.",
        closes: "When the partition can have a leader again.",
        explains: "Acknowledged records that are unavailable, unread records, stalled clients",
        source: "KIP-966",
    },
    CauseRow {
        kind: Blocked,
        recorded_when: "A client is blocked by a setting, a feature level, a quota, a deleted output \
            topic, rejected output timestamps, \
            a partition that librdkafka left paused, or an old assignment that a static group \
            leader kept. Or a client exited after a transaction timeout, a change of its topics, an \
            injected error, a rejected config, a permitted sequence gap, a failed upgrade of its classic group, \
            an epoch bump that it retried at a new coordinator, \
            another producer's InitProducerId for its `transactional.id` or a late one of its own, \
            or a restart before its old \
            session expired (UNRELEASED_INSTANCE_ID). Or a replication throttle keeps a follower from \
            catching up.",
        scope: "The blocked client, group or partition, the consumers that wait for the client's open \
            transaction, or a quorum that never forms. With a replication throttle: the offsets that the \
            follower lacks when the writes end.",
        closes: "When the blocking condition ends, which is checked at the end of the run. For an \
            application that exited: when it restarts.",
        explains: "Unresolved sends, unread records, clients that stall or exit, lagging followers",
        source: "KIP-13, KIP-73, KIP-447, KIP-814",
    },
    CauseRow {
        kind: Blocked,
        recorded_when: "A partition needs an election that a migration to KRaft or its rollback blocks: \
            `high-quorum-epoch`, `fenced-before-copy` or `unfenced-before-copy`.",
        scope: "That partition, and the groups and transactions that depend on it.",
        closes: "When the controller can change the partition again.",
        explains: "Unavailability, unresolved sends, unread records",
        source: "KIP-866, KAFKA-20488",
    },
    CauseRow {
        kind: Blocked,
        recorded_when: "A member fails to process a `poison` record, or any record with `failures = 1`.",
        scope: "The record that failed. With `retry`, also the rest of its partition; with `crash`, also \
            the member's exit and its group.",
        closes: "When the group moves past the failed record. For the failed record itself: never.",
        explains: "Unread records, members that exit",
        source: "`KafkaConsumer.seek`",
    },
    CauseRow {
        kind: Blocked,
        recorded_when: "In a group with standby members, no running member subscribes to a topic.",
        scope: "The group's reads of that topic.",
        closes: "When a subscriber starts.",
        explains: "Unread records",
        source: "`KafkaConsumer.subscribe`",
    },
    CauseRow {
        kind: Blocked,
        recorded_when: "A client has no metadata, its `bootstrap.servers` omits a broker, and no broker that it \
            lists is running. Or it has `metadata.recovery.strategy=none`, and only brokers that it does not know \
            are running.",
        scope: "That client; its group's reads of a topic only if no running subscriber can connect.",
        closes: "When a listed broker starts.",
        explains: "Unread records, unresolved sends",
        source: "`bootstrap.servers`, KIP-899",
    },
    CauseRow {
        kind: Blocked,
        recorded_when: "Hosts stay out of service in the settle phase: after a permanent fault, in a crash loop, \
            or with `restart = false`.",
        scope: "The hosts that stay down, the partitions that stay offline, the uncommitted offsets of \
            partitions below `min.insync.replicas`, a lost quorum, and the groups and transactions that \
            depend on any of these.",
        closes: "Never.",
        explains: "Permanent unavailability, unresolved sends, unread records",
        source: "KIP-595, KIP-966",
    },
    CauseRow {
        kind: Blocked,
        recorded_when: "Remote reads time out at the end, and the store's latency reaches `remote.fetch.max.wait.ms`.",
        scope: "The readers of that partition.",
        closes: "When no read has timed out for five seconds.",
        explains: "Unread records, consumers that stall",
        source: "`DelayedRemoteFetch`",
    },
    CauseRow {
        kind: MetadataLost,
        recorded_when: "The disk of a voter or ZooKeeper server was replaced or restored, and it has not fetched \
            the committed metadata again.",
        scope: "The metadata log.",
        closes: "When no voter lacks what it lost.",
        explains: "Loss of committed metadata",
        source: "KIP-853",
    },
    CauseRow {
        kind: MetadataLost,
        recorded_when: "A migration breaks down: an operator left `/migration` behind, deleted `/controller` while \
            the quorum runs, or rolled back while ZooKeeper lacked changes; the controller changed between \
            committing the copy and recording it; or the copy has a topic whose deletion a broker accepted \
            after the takeover.",
        scope: "The metadata as a whole.",
        closes: "Never; all checks stop.",
        explains: "The breakdown",
        source: "KIP-866, KAFKA-17146",
    },
    CauseRow {
        kind: DiskDamaged,
        recorded_when: "A fault damages a batch in a closed segment.",
        scope: "That batch.",
        closes: "Same event.",
        explains: "The damaged batch, which Kafka would serve",
        source: "`LogLoader`",
    },
    CauseRow {
        kind: QuerySemantics,
        recorded_when: "The scenario has a `[[stream]]`.",
        scope: "The rows that the reference evaluation attributes to a late record, a reopened \
            or expired window, a foreign-key join or a key in several partitions; records that do not fit \
            the declared columns.",
        closes: "Never.",
        explains: "Differences in those rows; the skipped records",
        source: "KAFKA-9368",
    },
    CauseRow {
        kind: OffsetsReset,
        recorded_when: "A coordinator accepts the offsets of an operator's reset, or deletes a group \
            on request.",
        scope: "For that group, the offsets between its previous commit and the new one. After a deletion: \
            its earlier commits and generations, the input below them, and what `auto.offset.reset` skips.",
        closes: "Never. Skipped offsets are no longer covered once the group has restarted below them after \
            another reset.",
        explains: "Unread records, duplicated output; after a deletion, missing commits",
        source: "KIP-122, KIP-229",
    },
    CauseRow {
        kind: ResentWrite,
        recorded_when: "The ZooKeeper controller loses its connection, and then treats its write of a \
            partition's first state or of a leader's ISR as failed, although ZooKeeper has that version.",
        scope: "The ISR and the reassignment of that partition. If no broker leads it, or the ISR that its \
            leader keeps cannot commit, also its uncommitted offsets, and the groups and transactions that \
            depend on it.",
        closes: "With the next write of that state, or when the leader gets it. For a first state also \
            when a new controller takes over.",
        explains: "An ISR that cannot change, permanent unavailability, unresolved sends, unread records",
        source: "`findings/zookeeper-write-retry-is-not-recognised.sh`",
    },
    CauseRow {
        kind: PartialMetadata,
        recorded_when: "A broker in ZooKeeper mode lacks partitions of a topic after one of the first \
            requests of a new controller or a KRaft controller's request for its previous process, because \
            of a `resent-write`, or because none of their brokers was live when the topic was created.",
        scope: "The keys of records that are sent to that topic once the broker lists some of its \
            partitions, or at any time if one had no live broker; the groups and stream applications that \
            use the topic.",
        closes: "For groups, one `metadata.max.age.ms` after every broker has all partitions. Otherwise \
            never.",
        explains: "Records of one key in several partitions, unassigned partitions, the exit of a stream \
            application for missing topics or wrong partition counts",
        source: "`KafkaController.onControllerFailover`, `ZkMetadataCache`",
    },
    CauseRow {
        kind: NotMirrored,
        recorded_when: "A site is lost; a source task fails at a record that is too large or invalid, or because its \
            retries are limited, its transaction timed out or the target lost its state; no node of a flow \
            runs at the end, or one of its clusters stays impaired; or no flow leads to where a topic is needed.",
        scope: "The records after the last one that was copied, stored as copied or delivered. Without a flow: the topic.",
        closes: "Never.",
        explains: "Records that the target lacks, or that a moved group never receives",
        source: "KIP-382",
    },
    CauseRow {
        kind: MirrorGap,
        recorded_when: "The source deletes records that a flow has not passed; it reuses offsets in a re-created topic or \
            after a lost commit; or the target loses acknowledged copies or the state of the flow, or has a shorter retention.",
        scope: "The deleted records; those at the reused offsets; those whose copies or marker were lost or have expired, or that were read again.",
        closes: "Never.",
        explains: "Missing, duplicated, reordered and aborted copies; translations that skip them",
        source: "`MirrorSourceTask`",
    },
    CauseRow {
        kind: MirroredAgain,
        recorded_when: "Without exactly-once mode, a source task starts again or its producer retries. In any mode, the \
            task's consumer is reset, or the target rejects a batch.",
        scope: "The rejected batch. The deleted records that only a replaced task had read. The records that were read or sent twice and, with one node, were not stored as copied. For a translation: the \
            records whose last copy precedes a repeated copy of an older one.",
        closes: "Never.",
        explains: "Duplicated and reordered copies; translations that skip records",
        source: "`offset.flush.interval.ms`, KIP-618",
    },
    CauseRow {
        kind: GroupMoved,
        recorded_when: "A failover moves a group. It applies `auto.offset.reset` there, an operator has reset it, its new \
            cluster deletes records or has kept its offset in a deleted topic, or its translated offset passes that cluster's own records. Or a failover moves only its producers.",
        scope: "On the old cluster, what the group had not passed. On the new one, the records below the position, the \
            records to replay, or the deleted ones. For a group that stays, the records of the other cluster.",
        closes: "Never.",
        explains: "Unread records",
        source: "KIP-545",
    },
    CauseRow {
        kind: ShareStartReset,
        recorded_when: "A leader loads a share-partition with `latest` or `by_duration`, and no write of its start offset \
            has succeeded. Not in a partition that was added to a topic which the group already read.",
        scope: "For that group, the committed offsets below the new start offset.",
        closes: "Never.",
        explains: "Unread records",
        source: "KIP-932, `share.auto.offset.reset`",
    },
    CauseRow {
        kind: DeliveryLimit,
        recorded_when: "A delivery in a share group fails, and the record's count has reached `share.delivery.count.limit`.",
        scope: "That record. In a group with a dead-letter topic, only if its dead letter was written.",
        closes: "Never.",
        explains: "Unread records; dead letters of records that were processed",
        source: "KIP-932",
    },
    CauseRow {
        kind: DeadLetterDropped,
        recorded_when: "A leader gives up a dead letter, because the topic is invalid or the write has failed; or \
            `share.version` is 1.",
        scope: "That record, unless another attempt has written its dead letter.",
        closes: "Never.",
        explains: "Lost records",
        source: "KIP-1191",
    },
    CauseRow {
        kind: TieringReenabled,
        recorded_when: "Tiered storage was turned off and on, and a replica deletes local records that are not in the store.",
        scope: "Those of them whose upload had begun before it was turned off. While the leader lacks them: the readers \
                of the partition, and followers that need them to start.",
        closes: "Never.",
        explains: "Lost records, offset resets, consumers and followers that stall",
        source: "recipe P43",
    },
    CauseRow {
        kind: DivergentRemoteRead,
        recorded_when: "A remote read begins in the leader's history and continues into a discarded branch.",
        scope: "The offsets of that read on the discarded branch.",
        closes: "Never.",
        explains: "Unread records, two records at one offset, aborted reads",
        source: "recipe P44",
    },
    CauseRow {
        kind: StaleUploadOffset,
        recorded_when: "A replica truncates below its highest uploaded offset and, without a restart, deletes local \
                        records that are not in the store.",
        scope: "Those of them between the two offsets. While the leader lacks them: as for `tiering-reenabled`.",
        closes: "Never.",
        explains: "Lost records, offset resets, consumers and followers that stall",
        source: "recipe P45",
    },
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_cause_is_described() {
        let mut kinds = Vec::from_iter(CAUSES.iter().map(|row| row.kind));
        kinds.dedup();
        assert_eq!(kinds, CauseKind::ALL);
    }
}

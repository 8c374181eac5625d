package alarm

// kind describes all alarms with one code.
type kind struct {
	code     Code
	severity Severity
	subject  string // form of the subject; empty for the whole cluster
	page     string // runbook, relative to docs/
	meaning  string
	remedy   string // empty if the alarm's text has the remedy; NODE stands for the affected node
}

// catalog is the source of docs/reference/alarms.md. After a change, run: go test ./internal/lib/alarm -update
var catalog = []kind{
	{
		code: QuorumLost, severity: Critical, page: "runbooks/quorum-lost.md",
		meaning: "A majority of the nodes is unreachable.",
		remedy:  "Start the offline nodes. The cluster recovers once a majority is available.",
	},
	{
		code: ShardsLeaderless, severity: Critical, page: "runbooks/quorum-lost.md",
		meaning: "Shards have no leader. An election takes about a second.",
		remedy:  "Messages for these shards are not acknowledged, so devices will resend them. Start the offline nodes.",
	},
	{
		code: ZoneLost, severity: Critical, subject: "zone/ZONE", page: "runbooks/zone-lost.md",
		meaning: "All nodes of a zone with several nodes are down.",
		remedy:  "Restore the zone, and do not stop any other node until then.",
	},
	{
		code: NodeDown, severity: Critical, subject: "node/NODE", page: "runbooks/node-lost.md",
		meaning: "A node is unreachable. After a planned stop, receivers are notified only if it stays away for ten minutes.",
		remedy: "Restart the node; it catches up automatically. If it is permanently lost, run `sluice nodes evict NODE` and start a" +
			" replacement in the same zone.",
	},
	{
		code: NodeWaiting, severity: Warning, subject: "node/NODE", page: "guides/repair.md#replace-a-node-or-disk",
		meaning: "A node cannot join the cluster.",
		remedy:  "Restore the quorum, or stop the node's previous process.",
	},
	{
		code: NodeUnconnected, severity: Warning, subject: "node/NODE", page: "runbooks/network-degraded.md",
		meaning: "A node cannot connect to other nodes.",
		remedy:  "Check that the nodes can reach each other's ports and use the same `cluster.secret` and CA.",
	},
	{
		code: NodeUnfit, severity: Warning, subject: "node/NODE", page: "guides/fitness.md",
		meaning: "Leaders and clients avoid a node that is slow, flapping or partly unreachable.",
		remedy:  "Repair its network, CPU or disk. It returns to service automatically.",
	},
	{
		code: NodeImpaired, severity: Warning, subject: "node/NODE", page: "guides/fitness.md",
		meaning: "A node is slow, flapping or partly unreachable, but the cluster cannot spare it.",
	},
	{
		code: NodeDuplicated, severity: Critical, page: "guides/repair.md#disk-snapshots-and-clones",
		meaning: "Two nodes run with the same ID.",
	},
	{
		code: NodeFenced, severity: Critical, page: "guides/repair.md#disk-snapshots-and-clones",
		meaning: "A process is refused because its data directory is a clone or an older copy.",
	},
	{
		code: NodeOutdated, severity: Critical, subject: "node/NODE", page: "runbooks/failed-deployment.md",
		meaning: "A node does not support the cluster's feature level.",
	},
	{
		code: NodeRolledBack, severity: Critical, subject: "node/NODE", page: "guides/repair.md#disk-snapshots-and-clones",
		meaning: "A node resumed from an older copy of its disk, and later data may be lost.",
	},
	{
		code: DrainBlocked, severity: Warning, subject: "node/NODE", page: "guides/scaling.md",
		meaning: "A draining node keeps its replicas.",
		remedy:  "Add a node in the same zone.",
	},
	{
		code: ReplicasRebuilding, severity: Warning, subject: "node/NODE", page: "guides/repair.md",
		meaning: "Replicas do not vote yet.",
		remedy:  "This resolves automatically once the node is running and has caught up. Do not stop any other node until then.",
	},
	{
		code: ReplicasMissing, severity: Warning, page: "guides/scaling.md",
		meaning: "Shards have fewer replicas than configured.",
	},
	{
		code: ReplicasBlocked, severity: Warning, page: "runbooks/node-lost.md",
		meaning: "Replicas cannot be added or moved while a node is offline.",
	},
	{
		code: ZoneUnsafe, severity: Warning, page: "guides/scaling.md",
		meaning: "The loss of one zone would stop some shards.",
	},
	{
		code: ConfigDiffers, severity: Warning, subject: "setting/KEY", page: "guides/cluster-configuration.md",
		meaning: "A configuration key differs between nodes.",
		remedy:  "Set the same value on all nodes, and restart them one at a time.",
	},
	{
		code: SettingsUnreadable, severity: Warning, subject: "node/NODE", page: "guides/upgrade.md",
		meaning: "A node ignores cluster settings that it cannot read.",
	},
	{
		code: ClockSkew, severity: Warning, subject: "node/NODE", page: "runbooks/clock-skew.md",
		meaning: "A node's clock is wrong.",
		remedy:  "Synchronise that machine's clock with NTP.",
	},
	{
		code: HeadroomLow, severity: Warning, subject: "node/NODE", page: "guides/sizing.md#headroom",
		meaning: "A node is near its capacity, or would be after the loss of a zone.",
	},
	{
		code: MemoryFilling, severity: Warning, subject: "node/NODE", page: "runbooks/memory-filling.md",
		meaning: "A node is short of memory.",
	},
	{
		code: GrowthRefused, severity: Critical, page: "runbooks/memory-filling.md",
		meaning: "Shards refuse new devices, or have quarantined messages, for lack of memory.",
	},
	{
		code: OwnerRefused, severity: Warning, subject: "node/NODE", page: "guides/cleanup.md#quotas",
		meaning: "Jobs, offline sessions or retained messages have reached their share of a node's memory.",
	},
	{
		code: RetainedFull, severity: Warning, page: "guides/cleanup.md#retained-messages",
		meaning: "A shard refuses new retained topics of its large owners.",
	},
	{
		code: CleanupFailing, severity: Warning, page: "guides/cleanup.md#automatic-cleanup",
		meaning: "The cleanup setting is not being applied.",
		remedy:  "Restore the shard or store that the alarm names.",
	},
	{
		code: DiskFilling, severity: Critical, subject: "node/NODE", page: "runbooks/disk-filling.md",
		meaning: "A disk is 85% full, or nearly out of space or inodes.",
		remedy:  "Free or add space on that disk.",
	},
	{
		code: DiskFull, severity: Critical, subject: "node/NODE", page: "runbooks/disk-filling.md",
		meaning: "A disk has no space for the log.",
		remedy:  "Free or add space on that disk.",
	},
	{
		code: TelemetryRejected, severity: Critical, subject: "node/NODE", page: "runbooks/disk-filling.md",
		meaning: "A node rejects telemetry because the log cannot grow.",
	},
	{
		code: BacklogGrowing, severity: Warning, subject: "node/NODE", page: "runbooks/backlog-growing.md",
		meaning: "The log uses much of its disk budget.",
		remedy:  "Rows are arriving faster than the store can write them. Find the cause, or increase `wal.max_mib`.",
	},
	{
		code: DataDamaged, severity: Warning, subject: "node/NODE", page: "runbooks/data-damaged.md",
		meaning: "A log, snapshot or segment is damaged.",
		remedy:  "The replica is rebuilt from its peers. Check that node's disk.",
	},
	{
		code: HistoryDiverged, severity: Critical, subject: "node/NODE", page: "guides/repair.md#diverged-histories",
		meaning: "Acknowledged entries were lost when other nodes came back from older disks.",
	},
	{
		code: RowsLost, severity: Critical, page: "guides/backup.md#restore-only-the-database",
		meaning: "Shards have stopped because the store and the log disagree about their rows.",
	},
	{
		code: DeletionPending, severity: Warning, subject: "node/NODE", page: "reference/database.md#deleted-readings",
		meaning: "Deleted rows are hidden from queries, but still in the store.",
	},
	{
		code: DatabaseDown, severity: Critical, subject: "node/NODE", page: "runbooks/database-down.md",
		meaning: "A node cannot write to the database.",
		remedy:  "No data is lost while the log has space. Remove the cause that the alarm names; pending rows are written automatically.",
	},
	{
		code: DatabaseJobFailing, severity: Warning, subject: "job/NAME", page: "reference/database.md#background-jobs",
		meaning: "A TimescaleDB job is missing, paused, overdue or failing, or the nodes cannot apply store.retention.",
	},
	{
		code: DatabaseSchedulerDown, severity: Warning, page: "reference/database.md#background-jobs",
		meaning: "TimescaleDB's job scheduler is not running or cannot be checked.",
	},
	{
		code: DatabaseChunksScattered, severity: Warning, page: "reference/database.md#chunk-limit",
		meaning: "Readings are scattered over many nearly empty chunks.",
	},
	{
		code: DatabaseOverloaded, severity: Warning, subject: "writes, maintenance or locks/TABLE", page: "guides/database.md#capacity",
		meaning: "The database cannot keep up with the ingest rate.",
	},
	{
		code: DatabaseRowsHidden, severity: Critical, page: "reference/old-databases.md#readings-in-the-parent-table",
		meaning: "The parent table has readings that queries do not see.",
	},
	{
		code: DatabaseUnprotected, severity: Critical, page: "reference/old-databases.md#conversion",
		meaning: "Some SQL statements can copy damaged text from compressed chunks, or crash the server.",
	},
	{
		code: StoreMismatch, severity: Warning, subject: "node/NODE", page: "reference/database.md#change-the-store",
		meaning: "A node is configured with a different store than the cluster uses.",
	},
	{
		code: MigrationStalled, severity: Warning, page: "guides/database.md#move-from-the-embedded-store",
		meaning: "The store migration has failed or is waiting.",
	},
	{
		code: BackupOverdue, severity: Critical, page: "runbooks/critical-alarm.md#resume-backups",
		meaning: "Backups have stopped or are incomplete, or a cluster with network listeners has had none for a day.",
		remedy:  "Start or check the service that runs `sluice backup create`. To do without backups, make a last one with `--max-age 0s`.",
	},
	{
		code: RestorePending, severity: Warning, page: "guides/backup.md",
		meaning: "A restore has not finished.",
	},
	{
		code: DevicesOnHold, severity: Critical, page: "guides/backup.md#resume-after-a-restore",
		meaning: "After a restore, recovery or rollback, earlier jobs, actions of rules, desired states and messages are withheld from devices." +
			" A restore also pauses sources, sinks, receivers and uploads to buckets.",
	},
	{
		code: RestoreIsolated, severity: Warning, page: "guides/backup.md#rehearse-a-restore",
		meaning: "The cluster is an isolated copy, and serves no devices.",
	},
	{
		code: ArchiveFailing, severity: Warning, subject: "node/NODE", page: "guides/archive.md#retention",
		meaning: "Uploads to the archive fail.",
	},
	{
		code: ArchiveLate, severity: Critical, subject: "node/NODE", page: "guides/archive.md#retention",
		meaning: "Expired rows are not archived yet and will be deleted.",
	},
	{
		code: ArchiveRowsLost, severity: Critical, subject: "node/NODE", page: "guides/archive.md#retention",
		meaning: "Rows were deleted without a copy in the archive.",
	},
	{
		code: TierFailing, severity: Warning, subject: "node/NODE", page: "guides/tier.md#bucket-failures",
		meaning: "Rows cannot be moved to object storage, or removed from it.",
	},
	{
		code: TierObjectLost, severity: Critical, subject: "node/NODE", page: "guides/tier.md#bucket-failures",
		meaning: "Tiered objects are missing or unreadable.",
	},
	{
		code: TierShared, severity: Warning, subject: "node/NODE", page: "guides/tier.md#backups-and-copies",
		meaning: "The cluster reads objects that another cluster or history owns.",
	},
	{
		code: RetentionConflict, severity: Warning, subject: "node/NODE", page: "guides/retention.md#the-limit-for-all-readings",
		meaning: "A retention rule is longer than `store.retention`.",
	},
	{
		code: RetentionFailing, severity: Warning, subject: "node/NODE", page: "guides/retention.md#rules",
		meaning: "Retention rules are not being applied.",
	},
	{
		code: RetentionHeld, severity: Warning, page: "guides/retention.md#rules",
		meaning: "Retention rules are paused, wait for a feed consumer, or spare the readings of regrouped or deleted devices for seven days.",
	},
	{
		code: QuarantineFull, severity: Warning, page: "guides/mapping.md",
		meaning: "The quarantine of some shards is nearly full.",
	},
	{
		code: QuarantineWaiting, severity: Critical, page: "guides/cli.md#quarantine",
		meaning: "Acknowledged telemetry waits in quarantine for a permission or a mapping, and expires after 7 days.",
	},
	{
		code: QuarantineInvalid, severity: Critical, page: "guides/cli.md#quarantine",
		meaning: "Invalid telemetry is in quarantine, and expires after 7 days.",
	},
	{
		code: SubscriberSlow, severity: Warning, subject: "shard/ID", page: "reference/mqtt.md",
		meaning: "An MQTT subscriber's queue is filling.",
	},
	{
		code: SubscriberMessagesLost, severity: Warning, subject: "shard/ID", page: "reference/inherent-limits.md#delivery",
		meaning: "Persistent sessions may lack acknowledged telemetry, after two overlapping faults. The readings are stored.",
	},
	{
		code: PublishesUnread, severity: Critical, page: "guides/busy-clients.md",
		meaning: "A connection ended while it waited for a limit or for room in the log, so its unread QoS 0 messages are lost.",
	},
	{
		code: ConsumerLagging, severity: Warning, subject: "consumer/NAME", page: "guides/feed.md#lag-and-retention",
		meaning: "A feed consumer is about to lose unread records.",
	},
	{
		code: ConsumerRecordsLost, severity: Critical, subject: "consumer/NAME", page: "guides/feed.md#lag-and-retention",
		meaning: "A feed consumer has lost unread records.",
	},
	{
		code: ConnectorFailing, severity: Warning, subject: "sink/NAME or source/NAME", page: "guides/connectors.md#monitoring",
		meaning: "A Kafka or NATS connector keeps retrying.",
	},
	{
		code: ConnectorRecordsLost, severity: Critical, subject: "source/NAME", page: "guides/connectors.md#monitoring",
		meaning: "Records were deleted, or taken by another client, before a source read them. The alarm clears after a day.",
	},
	{
		code: TableFailing, severity: Warning, subject: "table/NAME", page: "guides/tables.md#monitoring",
		meaning: "A wide table cannot be written. Its rows wait in the cluster.",
	},
	{
		code: TableMisfits, severity: Warning, subject: "table/NAME", page: "guides/tables.md#untidy-devices",
		meaning: "Within the last hour, a value did not fit its column, or a wide table refused a row.",
	},
	{
		code: ModelFailing, severity: Warning, subject: "model/NAME", page: "guides/models.md#monitoring",
		meaning: "A model keeps retrying.",
	},
	{
		code: ModelStale, severity: Warning, subject: "model/NAME", page: "guides/models.md#monitoring",
		meaning: "A trained detector is in alert most of the time on the devices of a node, and probably needs retraining.",
	},
	{
		code: MergedSeries, severity: Warning, subject: "node/NODE", page: "guides/mapping.md#several-sources",
		meaning: "Within the last hour, a mapping has stored the values of several sources in one series.",
		remedy:  "Run sluice trace for the device, and separate the sources in the mapping.",
	},
	{
		code: ValuesLost, severity: Warning, subject: "node/NODE", page: "guides/tracing.md#lost-values",
		meaning: "Within the last hour, a value of an acknowledged message was replaced or dropped.",
		remedy:  "Run sluice trace for the device, and correct its payload or mapping.",
	},
	{
		code: RuleActionWithheld, severity: Critical, subject: "rule/NAME", page: "guides/upgrade.md#rules-that-withhold-actions",
		meaning: "A rule from an earlier release withholds an action, because it would act differently than when it was saved.",
		remedy:  "Check the device, review the rule, and save it again with `sluice rule set`.",
	},
	{
		code: RuleActionFailed, severity: Warning, subject: "rule/NAME", page: "guides/rules.md#actions",
		meaning: "An action of a rule has failed or was skipped within the last hour.",
		remedy:  "Actions are not retried: check the device, and send the command yourself if it is still needed.",
	},
	{
		code: PeersFailing, severity: Warning, subject: "peers/NAME", page: "guides/peers.md#monitoring",
		meaning: "A comparison between devices keeps failing.",
	},
	{
		code: GatewayOffline, severity: Warning, subject: "gateway/ID", page: "guides/edge/sites.md#monitoring",
		meaning: "A gateway has been out of contact for longer than its limit.",
		remedy:  "Check the gateway's power and uplink. A running agent queues its readings and sends them when it reconnects.",
	},
	{
		code: ReceiverFailing, severity: Warning, subject: "receiver/NAME", page: "guides/notifications.md",
		meaning: "Notifications to a receiver fail and are retried.",
	},
	{
		code: NotificationsRefused, severity: Warning, subject: "receiver/NAME", page: "guides/notifications.md",
		meaning: "A receiver has refused notifications.",
	},
	{
		code: NotificationsLost, severity: Critical, subject: "receiver/NAME or shard/ID", page: "guides/notifications.md",
		meaning: "Notifications were dropped before they reached a receiver.",
	},
	{
		code: WebhookFailing, severity: Warning, subject: "node/NODE", page: "runbooks/status-alarm.md",
		meaning: "Events for `alerts.webhook` are late or could not be delivered.",
	},
	{
		code: FirmwareUnavailable, severity: Warning, subject: "node/NODE", page: "guides/firmware.md",
		meaning: "A firmware file cannot be fetched, or a job refers to an unknown one.",
	},
	{
		code: RolloutStalled, severity: Warning, subject: "rollout/ID", page: "guides/firmware.md",
		meaning: "A rollout is held or cannot be monitored.",
	},
	{
		code: RolloutHalted, severity: Warning, subject: "rollout/ID", page: "guides/firmware.md",
		meaning: "A rollout was halted.",
	},
	{
		code: TopicUnsupported, severity: Warning, subject: "node/NODE", page: "guides/aws-iot.md",
		meaning: "Devices publish on AWS IoT Core topics that Sluice does not implement.",
	},
	{
		code: CertificateExpiring, severity: Warning, subject: "node/NODE/setting/KEY", page: "runbooks/certificate-expiring.md",
		meaning: "A certificate file is expiring, expired or unreadable.",
	},
	{
		code: CertificateNameMissing, severity: Warning, subject: "node/NODE", page: "getting-started/production.md#public-endpoint",
		meaning: "A node's certificate lacks the name by which clients reach the cluster.",
		remedy:  "Apply the `endpoint` setting. If another CA issues the certificate, add the name there.",
	},
	{
		code: CertificateRenewalFailing, severity: Warning, subject: "node/NODE", page: "runbooks/certificate-expiring.md",
		meaning: "A node cannot renew its certificate.",
	},
	{
		code: ClusterCAExpiring, severity: Warning, page: "guides/security/nodes.md",
		meaning: "The cluster's CA is expiring.",
	},
	{
		code: DeviceCAExpiring, severity: Warning, subject: "ca/NAME", page: "guides/security/devices.md",
		meaning: "A device CA is expiring or expired.",
	},
	{
		code: RevocationListOutdated, severity: Warning, subject: "ca/NAME", page: "guides/security/devices.md",
		meaning: "A CA's revocation list is due for an update.",
	},
	{
		code: DeviceCertificatesExpiring, severity: Warning, page: "guides/security/provisioning.md#renew",
		meaning: "Devices have not renewed their certificates.",
	},
	{
		code: DeviceLoginFailing, severity: Warning, subject: "node/NODE", page: "guides/security/devices.md",
		meaning: "The JWT issuer or webhook of `mqtt.auth` is failing or not in use.",
	},
	{
		code: IssuerUnreachable, severity: Warning, subject: "node/NODE", page: "guides/security/people.md",
		meaning: "The keys of the HTTP API's JWT issuer cannot be refreshed.",
	},
	{
		code: TokenExpiring, severity: Warning, subject: "token/NAME", page: "guides/security/people.md",
		meaning: "An API token in use is expiring.",
	},
	{
		code: AccessKeyUnusable, severity: Warning, subject: "node/NODE", page: "guides/aws-iot.md",
		meaning: "A node cannot decrypt the AWS access key of a token.",
	},
	{
		code: AuditFailing, severity: Critical, subject: "node/NODE", page: "guides/security/audit.md",
		meaning: "Audit records cannot be written or replicated.",
	},
	{
		code: Other, severity: Warning, subject: "node/NODE", page: "runbooks/status-alarm.md",
		meaning: "A node of an earlier release reports a problem without a code.",
	},
}

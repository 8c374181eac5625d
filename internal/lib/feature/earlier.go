package feature

// This file has the levels below Minimum. Only replay and the level bytes of requests may refer to them.

// The earlier levels.
const (
	Replicas = 1 // the number of copies of a shard can be set, and the cluster has a store
	// Times: attributes follow the time of the device, all replicas agree on what has left the windows
	// of repeats, and flushes name rows that the store has already.
	Times = 2
	// Level 3 has mappings, which level 4 keeps as settings.
	Groups      = 4 // anomalies of many devices of a model are one, and the meta group has documents
	Credentials = 5 // shards have the credentials of devices
	Audit       = 5 // one of them has the audit log
	Deletions   = 5 // devices leave their shards, and their data the stores
	Packed      = 6 // detectors and windows of repeats drop the digits that decide nothing
	Management  = 7 // shadows, commands, jobs and firmware, and the notices by which devices hear of them
	Operations  = 8 // decisions by compare-and-set, and shards that are split or merged

	// Level 9 also has the lineage of logs, stores and backups, a floor for origin epochs, encrypted snapshots, dry_run: auto,
	// access keys, firmware links that are bound to a device, and backups during a resize.
	Fingerprints = 9 // a deletion identifies the latest messages of its device, and other old ones go to quarantine
	SeriesOrder  = 9 // the series of a device are in the order of their numbers, as after reading a snapshot

	Scale         = 10    // a leader commits the blocks of several nodes as one entry
	FastSnapshots = Scale // snapshots have packed deduplication windows, and recently stored blocks

	Marks          = 11    // blocks have text states, bad values, and flags for unset clocks and imported history
	RangeDeletions = Marks // the readings of a sensor can be deleted by time range

	Analytics = 12 // alert rules, notifications, retention rules, rollups and feed consumers

	Prediction = 13 // lasting and slow faults, forecast rules and trained models

	Edge    = 14   // edge agents
	Derived = Edge // blocks flag the outputs of models, rows flag imported history, and findings can be quiet

	Safeguards = 15 // store migration, review of restores, and bounds on the state that clients can grow

	Alerting = 16 // one type of rule, typed alerts with limits per device, and grouping on delivery

	Efficiency = 17 // formats that lower the cost of a message in large fleets

	Tiering = 18 // catalogs of tiered objects, and records of evicted files

	// Level 19 also has the pre-shared keys of CoAP, deduplication keys that expire, and the mapping keys history, encoded and largest.
	Detection = 19 // detectors that compare peaks, minimum changes, and comparisons with peers
	Units     = 19 // the units of sensors do not count towards the attributes of a device

	// Version11 is the only level that version 1.1 adds. All changes up to that release share it.
	Version11 = 20

	// Version12 is the only level that version 1.2 adds. Code refers to it by the alias of its feature.
	Version12      = 21
	PacketReuse    = Version12 // the reuse of a packet ID ends the deduplication of its previous message
	FairQuarantine = Version12 // a full quarantine drops the messages of its largest sender first
	StoredMeanings = Version12 // settings record the meaning that they were saved with
)

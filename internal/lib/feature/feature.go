// Package feature numbers what nodes of neighbouring releases may not have in common. A release that
// writes or decides something that the one before would misread takes a level here. The meta group
// reaches a level when every registered node has it and an operator finishes the upgrade, and each shard at
// the entry of its log that names it: what needs the level is neither proposed nor decided before.
package feature

import "fmt"

// The levels. A number never gets another meaning.
const (
	Replicas = 1 // the number of copies of a shard can be set, and the cluster has a store
	// Times: attributes follow the time of the device, all replicas agree on what has left the windows
	// of repeats, and flushes name rows that the store has already.
	Times       = 2
	Mappings    = 3 // which are settings now
	Settings    = 4 // the meta group has documents
	Groups      = 4 // anomalies of many devices of a model are one
	Credentials = 5 // shards have the credentials of devices
	Audit       = 5 // one of them has the audit log
	Deletions   = 5 // devices leave their shards, and their data the stores
	Packed      = 6 // detectors and windows of repeats drop the digits that decide nothing
	Management  = 7 // shadows, commands, jobs and firmware, and the notices by which devices hear of them
	Operations  = 8 // decisions by compare-and-set, and shards that are split or merged

	Lineage       = 9 // logs, stores and backups identify their history, which is compared on contact
	EpochFloor    = 9 // the origin epoch of a start is at least its time in seconds
	Encryption    = 9 // snapshots, the audit spool and dead letters are encrypted if the log is
	AutoDryRun    = 9 // policies with dry_run: auto
	AccessKeys    = 9 // tokens with a sealed secret for AWS Signature Version 4
	DeviceLinks   = 9 // firmware links are bound to one device
	ResizeBackups = 9 // a backup may have shards that are sealed for a resize, which its restore ends
	Fingerprints  = 9 // a deletion identifies the latest messages of its device, and other old ones go to quarantine
	SeriesOrder   = 9 // the series of a device are in the order of their numbers, as after reading a snapshot

	Scale         = 10
	MergedBlocks  = Scale // a leader commits the blocks of several nodes as one entry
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

	Detection = 19 // detectors that compare peaks, minimum changes, and comparisons with peers
	CoAP      = 19 // pre-shared keys, and deduplication keys that expire
	Uplinks   = 19 // the mapping keys history, encoded and largest
	Units     = 19 // the units of sensors do not count towards the attributes of a device

	// Version11 is the only level that version 1.1 adds. All changes up to that release share it.
	Version11 = 20

	// Version12 is the only level that version 1.2 adds. Code refers to it by the alias of its feature.
	Version12      = 21
	PacketReuse    = Version12 // the reuse of a packet ID ends the deduplication of its previous message
	FairQuarantine = Version12 // a full quarantine drops the messages of its largest sender first
	StoredMeanings = Version12 // settings record the meaning that they were saved with

	// Version13 is the only level that version 1.3 adds.
	Version13 = 22

	// Version14 is the only level that version 1.4 adds.
	Version14 = 23

	// Minimum is the lowest level at which a cluster serves. A lower cluster is raised when it is opened.
	Minimum = Version13

	// Latest is the highest that this program knows.
	Latest = Version14
)

// brings tells operators what they gain by a level.
var brings = map[uint32]string{
	Version14: "rules and null values that mean the same in every cluster",
}

// Between lists what a cluster gains on its way from one level to another.
func Between(from, to uint32) (out []string) {
	for level := from + 1; level <= min(to, Latest); level++ {
		if text := brings[level]; text != "" {
			out = append(out, text)
		}
	}
	return out
}

// Remedy ends the message of whatever waits for a level.
const Remedy = "once all nodes run this release, finish the upgrade with `sluice cluster upgrade`"

// Require refuses what needs a level that the cluster has not reached.
func Require(reached, need uint32, what string) error {
	if reached >= need {
		return nil
	}
	return fmt.Errorf("the cluster is at feature level %d, but needs %d for %s: %s", reached, need, what, Remedy)
}

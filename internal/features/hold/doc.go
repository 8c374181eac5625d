// Package hold keeps state from before a restore or rollback away from devices and other systems, until an operator has reviewed
// it. This package lists the withheld state and ends the hold; package state withholds it in each shard.
package hold

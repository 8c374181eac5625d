// Package quarantine lists, replays and drops the messages that could not be stored. Package shard/device/quarantine keeps them.
package quarantine

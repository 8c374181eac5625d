package shard

import (
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/shard/device/quarantine"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

// QuarantineAlarms names the shards led here whose quarantine is about to drop acknowledged messages.
func (h *Host) QuarantineAlarms() []string {
	var full []telemetry.ShardID
	var largest string
	var most int
	for _, s := range h.all() {
		if s.raft.State() != raft.Leader || !s.machine.QuarantineNearlyFull() {
			continue
		}
		full = append(full, s.id)
		if sender, count := s.machine.QuarantineLargestSender(); count > most {
			largest = sender
			most = count
		}
	}
	if len(full) == 0 {
		return nil
	}
	slices.Sort(full)
	return []string{fmt.Sprintf("the quarantine of shards %v is over 90%% full, and drops messages when full; the largest sender is %.128q with %d: "+
		"fix the cause (sluice quarantine list), then replay or drop the messages", full, largest, most)}
}

// QuarantineWaitingAlarms reports the messages in the shards led here that wait for a permission or a mapping.
func (h *Host) QuarantineWaitingAlarms() []string {
	return h.quarantineAlarms((*machine.Machine).QuarantineWaiting, "wait in quarantine for a permission or a mapping", "sluice quarantine list --waiting")
}

// QuarantineInvalidAlarms reports the invalid messages in the shards led here.
func (h *Host) QuarantineInvalidAlarms() []string {
	return h.quarantineAlarms((*machine.Machine).QuarantineInvalid, "are in quarantine because they are invalid", "sluice quarantine list")
}

func (h *Host) quarantineAlarms(find func(*machine.Machine) (int, quarantine.Message), state, command string) []string {
	var total int
	var oldest quarantine.Message
	for _, s := range h.all() {
		if s.raft.State() != raft.Leader {
			continue
		}
		count, first := find(s.machine)
		if count > 0 && (total == 0 || first.Received < oldest.Received) {
			oldest = first
		}
		total += count
	}
	if total == 0 {
		return nil
	}
	expires := time.UnixMicro(oldest.Expires()).UTC().Format(time.RFC3339)
	return []string{fmt.Sprintf("%d messages %s; the first is from %.128q (%.200s) and expires at %s: "+
		"fix the cause, then replay or drop them (%s)", total, state, oldest.Sender(), oldest.Reason, expires, command)}
}

package queue

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/edge/edgeclock"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
)

const formatVersion = 1

// detailBytesMax keeps the state within the log's limit.
const detailBytesMax = 120

// state is the log's state record.
type state struct {
	Version int `json:"version"`
	// Done is the position up to which each lane is acknowledged or lost. For the journal, it is the end of the reported damage.
	Done [lanes]cursor `json:"done"`
	// Sealed and Alerted are the journal indexes up to which all messages and all alerts have entered the Outbox.
	Sealed  uint64 `json:"sealed"`
	Alerted uint64 `json:"alerted,omitempty"`
	// Unmonitored is set if the backlog may have readings whose alerts the cluster must raise.
	Unmonitored bool `json:"unmonitored,omitempty"`

	// Destination has received the batches, and has a checkpoint for those up to the indexes Confirmed.
	Destination edgeproto.Destination `json:"destination,omitzero"`
	Confirmed   [lanes]uint64         `json:"confirmed,omitzero"`
	// Refill has the indexes up to which batches had been delivered before Done was put back.
	Refill [lanes]uint64 `json:"refill,omitzero"`
	// Deliveries date the kept batches, oldest first.
	Deliveries []delivery `json:"deliveries,omitempty"`

	Clock   *edgeclock.Clock `json:"clock"`
	Dropped uint64           `json:"dropped,omitempty"`
	Damaged uint64           `json:"damaged,omitempty"`
	Losses  []loss           `json:"losses,omitempty"`
}

// loss has times that are not yet repaired.
type loss struct {
	edgeproto.Loss
	Epochs [2]uint32 `json:"epochs"`
}

// stateBytesMax is the limit of disklog.Log.SetState.
const stateBytesMax = 8 << 10

func decodeState(data []byte) (state, error) {
	s := state{Version: formatVersion, Clock: &edgeclock.Clock{}}
	if len(data) == 0 {
		return s, nil
	}
	err := json.Unmarshal(data, &s)
	if s.Version != formatVersion {
		return s, fmt.Errorf("the queue has format version %d, but this program reads version %d: upgrade sluice-edge", s.Version, formatVersion)
	}
	return s, err
}

// encode omits the oldest losses if necessary. The totals still count them.
func (s state) encode() ([]byte, error) {
	for {
		data, err := json.Marshal(s)
		if err != nil || len(data) <= stateBytesMax || len(s.Losses) == 0 {
			return data, err
		}
		s.Losses = s.Losses[1:]
	}
}

// hasReported reports whether a loss already describes this damage of a named segment.
func (s *state) hasReported(damage string) bool {
	return strings.Contains(damage, ".wal") && slices.ContainsFunc(s.Losses, func(l loss) bool { return l.Detail == clip(damage) })
}

// sentAll reports whether no record is known to have left the queue undelivered.
func (s *state) sentAll() bool {
	return !slices.ContainsFunc(s.Losses, func(l loss) bool { return l.Reason != edgeproto.LossRolledBack })
}

func clip(detail string) string { return detail[:min(len(detail), detailBytesMax)] }

// addLoss records that the records between two positions are lost. With extend, it continues the latest loss if that is alike.
func (s *state) addLoss(reason, detail string, from, to cursor, extend bool) {
	detail = clip(detail)
	var latest loss
	if len(s.Losses) > 0 {
		latest = s.Losses[len(s.Losses)-1]
	}
	if !extend || latest.Reason != reason || latest.Detail != detail {
		s.Losses = append(s.Losses[max(len(s.Losses)+1-edgeproto.LossesMax, 0):], loss{
			edgeproto.Loss{Number: latest.Number + 1, Reason: reason, Detail: detail, From: from.To.Time}, [2]uint32{from.To.Epoch},
		})
	}
	l, records, messages := &s.Losses[len(s.Losses)-1], to.Index-from.Index, from.messagesUntil(to)
	l.Records, l.Messages, l.To, l.Epochs[1] = l.Records+records, l.Messages+messages, to.To.Time, to.To.Epoch
	switch reason {
	case edgeproto.LossDropped:
		s.Dropped += messages
	case edgeproto.LossDamaged:
		s.Damaged += records
	}
}

func (s *state) report(status *edgeproto.Status) {
	status.Dropped, status.Damaged, status.Losses = s.Dropped, s.Damaged, nil
	for _, l := range s.Losses {
		l.From, _ = s.Clock.Repair(l.From, l.Epochs[0])
		l.To, _ = s.Clock.Repair(l.To, l.Epochs[1])
		status.Losses = append(status.Losses, l.Loss)
	}
}

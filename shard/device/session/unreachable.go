package session

import (
	"errors"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// ErrElsewhere answers a CONNECT whose shard has a leader that this node does not reach,
// while another node does.
var ErrElsewhere = errors.New("the session's shard is unreachable from this node but reachable from another")

// Unreachable is a shard that works, as another node says, and of whose leader this node has
// not heard for a while.
type Unreachable struct {
	Shard telemetry.ShardID
	For   time.Duration
}

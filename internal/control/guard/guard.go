package guard

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/telemetry"
)

// View is the cluster at one moment.
type View struct {
	State   *meta.State
	Now     time.Time
	Present map[telemetry.NodeID]bool // nodes that answer
	Voters  []telemetry.NodeID        // of the meta group
	Leader  telemetry.NodeID          // of the meta group
	// Voting lists for each shard the nodes that answer and whose replica votes.
	Voting  map[telemetry.ShardID][]telemetry.NodeID
	Leaders map[telemetry.ShardID]telemetry.NodeID // of the shards that have one
}

// Refusal says why something is not done, and what to do instead.
type Refusal struct{ Reason, Remedy string }

func (r *Refusal) Error() string { return r.Reason + ": " + r.Remedy }

// Unsafe marks the error for packages that do not import this one.
func (*Refusal) Unsafe() {}

func refuse(remedy, format string, args ...any) error {
	return &Refusal{Reason: fmt.Sprintf(format, args...), Remedy: remedy}
}

// Guard commits what the rules allow. It may be used by many goroutines.
type Guard struct {
	// View looks at the cluster, with every decision that was acknowledged before. It fails within seconds
	// without a quorum of the meta group.
	View func(context.Context) (*View, error)
	// Commit proposes to the meta group.
	Commit func(context.Context, meta.Command) error
}

// triesMax bounds how often others may come first.
const triesMax = 10

// Do commits the commands that judge returns without an error. judge is called again if another decision
// has come first.
func (g *Guard) Do(ctx context.Context, judge func(*View) ([]meta.Command, error)) error {
	for try := 1; ; try++ {
		v, err := g.View(ctx)
		if err != nil {
			return err
		}
		commands, err := judge(v)
		if err != nil || len(commands) == 0 {
			return err
		}
		if err := g.commit(ctx, v.State, commands); !errors.Is(err, meta.ErrVersion) || try == triesMax {
			return err
		}
	}
}

func (g *Guard) commit(ctx context.Context, st *meta.State, commands []meta.Command) error {
	c := meta.Guarded{Expect: st.Decisions, ID: rand.Text(), Commands: commands}
	if len(st.Moves) == 0 {
		c.Table = st.TableVersion
	}
	return g.Commit(ctx, c)
}

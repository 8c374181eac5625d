package audit

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"golang.org/x/sync/semaphore"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/api/v1/auditlog"
	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/audit/state/chain"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// Service reads the audit log of the cluster.
type Service struct {
	*coordinator.Coordinator
	// Replica asks a component of the replica on this node, whether it leads or not.
	Replica func(id telemetry.ShardID, kind device.Kind, request []byte) ([]byte, error)
	readers *semaphore.Weighted
}

// Serve answers the requests of other nodes.
func (b *Service) Serve() {
	b.readers = semaphore.NewWeighted(auditReadersMax)
	b.serveAudit()
}

// extents has the replica of a node compute the audit log again, up to these records. A node without one answers nothing.
var extents = noderpc.Method[map[string]uint64, []auditlog.Extent]{Name: "audit-extents", Bulk: true}

func (b *Service) serveAudit() {
	extents.Handle(b.Nodes, func(_ context.Context, upTo map[string]uint64) ([]auditlog.Extent, error) {
		home, err := b.auditHome()
		if err != nil {
			return nil, err
		}
		out, err := b.Replica(home, chain.Kind, chain.AskVerify(upTo))
		if errors.Is(err, device.ErrNotFound) {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		return chain.ReadExtents(out)
	})
}

// auditHome is the shard that has the audit log.
func (b *Service) auditHome() (telemetry.ShardID, error) {
	s := b.Meta.State()
	if s.Shards == 0 {
		return 0, &apitype.UnavailableError{Reason: "the cluster is not initialised, so it has no audit log yet"}
	}
	return telemetry.ShardOf(chain.Home, s.Shards), nil
}

func (b *Service) askAudit(ctx context.Context, question []byte) ([]byte, error) {
	home, err := b.auditHome()
	if err != nil {
		return nil, err
	}
	return b.Shards.Query(ctx, home, chain.Kind, question)
}

// auditReadersMax bounds the memory of readers, each of which holds a page of every log.
const auditReadersMax = 4

// AuditLines passes records to each, as lines of JSON.
func (b *Service) AuditLines(ctx context.Context, s auditlog.Selection, each func([]byte) error) error {
	if err := b.readers.Acquire(ctx, 1); err != nil {
		return err
	}
	defer b.readers.Release(1)
	return Read(ctx, b.askAudit, s, each)
}

// checkMax is how long replicas may take: one that is full has 64 MiB to hash, or more.
const checkMax = 30 * time.Second

// VerifyAudit has all replicas compute the chains again, up to a position: the newest record where it names none.
func (b *Service) VerifyAudit(ctx context.Context, upTo auditlog.Position) (out v1.AuditCheck, err error) {
	ctx, cancel := context.WithTimeout(ctx, checkMax)
	defer cancel()
	answer, err := b.askAudit(ctx, chain.AskVerify(upTo))
	if err != nil {
		return out, err
	}
	if out.Logs, err = chain.ReadExtents(answer); err != nil {
		return out, fmt.Errorf("read the audit log state from the leader: %w", err)
	}
	at := map[string]uint64{}
	for _, l := range out.Logs {
		at[l.Log] = l.Last
	}
	for _, a := range extents.AskAll(ctx, b.Nodes, b.Meta.Peers(), at) {
		node, _, _ := cluster.SplitPeer(a.Peer) // a registered one
		r := v1.AuditReplica{Node: node}
		for behind(a.Value, at) && a.Err == nil && ctx.Err() == nil { // it applies the last entries soon
			select {
			case <-ctx.Done():
			case <-time.After(100 * time.Millisecond):
			}
			a.Value, a.Err = extents.Ask(ctx, b.Nodes, a.Peer, at)
		}
		if a.Err != nil {
			r.Error = a.Err.Error()
		} else if a.Value == nil {
			continue // no replica
		}
		for i, l := range a.Value {
			if l.Wrong != "" {
				r.Wrong = append(r.Wrong, l.Log+": "+l.Wrong)
			} else if leader := out.Logs[i]; l.Hash != leader.Hash {
				r.Wrong = append(r.Wrong, fmt.Sprintf("%s: record %d has hash %s on this node but %s on the leader", l.Log, leader.Last, l.Hash, leader.Hash))
			}
		}
		out.Replicas = append(out.Replicas, r)
	}
	return out, nil
}

func behind(list []auditlog.Extent, at map[string]uint64) bool {
	for _, l := range list {
		if l.Last < at[l.Log] {
			return true
		}
	}
	return false
}

// AuditLimits say how much is kept, and SetAuditLimits changes that.
func (b *Service) AuditLimits(ctx context.Context) (out v1.AuditLimits, err error) {
	answer, err := b.askAudit(ctx, chain.AskLimits())
	if err != nil {
		return out, err
	}
	var l chain.Limits
	err = json.Unmarshal(answer, &l)
	return v1.AuditLimits{MiB: l.Bytes >> 20, Age: strconv.FormatFloat(l.Age.Hours()/24, 'f', -1, 64) + "d"}, err
}

// What limits may be: nobody sweeps the log by a slip of the hand.
const (
	auditAgeMin = 7 * 24 * time.Hour
	auditAgeMax = 3660 * 24 * time.Hour
	auditMiBMax = 1024
)

// SetAuditLimits sets the age and the size to which the log is trimmed.
func (b *Service) SetAuditLimits(ctx context.Context, l v1.AuditLimits) error {
	age, err := duration.Parse(l.Age)
	if err != nil || age < auditAgeMin || age > auditAgeMax {
		return fmt.Errorf("invalid age %q: use 7d to 3660d: %w", l.Age, v1.ErrInvalid)
	}
	if l.MiB < 1 || l.MiB > auditMiBMax {
		return fmt.Errorf("invalid mib %d: use 1 to %d: %w", l.MiB, auditMiBMax, v1.ErrInvalid)
	}
	home, err := b.auditHome()
	if err != nil {
		return err
	}
	_, err = b.Shards.Call(ctx, home, chain.Limit(chain.Limits{Bytes: l.MiB << 20, Age: age}))
	return err
}

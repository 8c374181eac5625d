package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/cluster/serverid"
)

const (
	// nearMax is how many entries a replica may be behind to be handed a leadership: what one
	// append brings.
	nearMax = AppendEntriesMax
	// nearIn is how soon it has to answer, several times a round trip between zones.
	nearIn = 200 * time.Millisecond
	// transfersMax bounds the transfers at a time, each of them an election elsewhere.
	transfersMax = 16
)

// errNobody answers a transfer without a replica that could take the leadership.
var errNobody = errors.New("no other voter can take over")

// server is a peer's member of the group.
func (r *Replica) server(peer string) (raft.Server, error) {
	for _, srv := range r.Servers() {
		if serverid.Peer(srv.ID) == peer {
			return srv, nil
		}
	}
	return raft.Server{}, fmt.Errorf("%s is not a member of %s", peer, r.spec.Name)
}

// TransferTo gives the leadership to a peer. It does nothing where the replica does not lead.
func (r *Replica) TransferTo(ctx context.Context, peer string) error {
	defer r.trans.StayAwake()()
	if r.State() != raft.Leader {
		return nil
	}
	srv, err := r.server(peer)
	if err == nil {
		err = r.Await(ctx, r.LeadershipTransferToServer(srv.ID, srv.Address))
	}
	if err != nil {
		return fmt.Errorf("transfer the leadership of %s: %w", r.spec.Name, err)
	}
	r.rt.deps.Metrics.Transfers.Inc()
	return nil
}

// Transfer gives the leadership to the first of its successors that takes it; those that are near
// come first.
func (r *Replica) Transfer(ctx context.Context) error {
	if r.State() != raft.Leader {
		return nil
	}
	successors := r.successors()
	if near := slices.DeleteFunc(slices.Clone(successors), func(p string) bool { return !r.Near(p) }); len(near) > 0 {
		successors = near
	}
	err := fmt.Errorf("transfer the leadership of %s: %w", r.spec.Name, errNobody)
	for _, p := range successors {
		if err = r.TransferTo(ctx, p); err == nil || r.State() != raft.Leader {
			return nil
		}
	}
	return err
}

// successors lists the voters that may lead in place of this node, in line.
func (r *Replica) successors() []string {
	return slices.DeleteFunc(line(r.spec.Group, r.Voters(), r.preferred()), func(p string) bool {
		return p == r.rt.cfg.Self || !r.rt.deps.Transport.Connected(p) || r.spec.MayLead != nil && !r.spec.MayLead(p)
	})
}

// Near reports whether a peer's replica answers quickly, has and has applied nearly all of the log, and may lead.
// During a transfer raft takes no entries. If the next leader is behind or stands still, that lasts
// for an election timeout, which an even distribution of leaders is not worth.
func (r *Replica) Near(peer string) bool {
	if r.rt.unfit(peer) {
		return false
	}
	ctx, cancel := context.WithTimeout(r.ctx, nearIn)
	defer cancel()
	st, err := r.rt.ask(ctx, peer, r.spec.Group)
	return err == nil && len(st) == 1 && !st[0].unfit && st[0].last+nearMax >= r.LastIndex()
}

// leaveDisk gives leaderships away while the disk of the log is slow or full. Peers hear of it from
// Respond and hand nothing here meanwhile. A disk that is well and not written to is calm.
func (rt *Runtime) leaveDisk() (calm bool) {
	if rt.deps.BadDisk == nil {
		return true
	}
	if bad := rt.deps.BadDisk(); bad != rt.badDisk.Load() {
		rt.badDisk.Store(bad)
		rt.logger.Warn("fitness or disk health changed; leaders avoid an impaired node", "bad", bad)
	}
	if rt.badDisk.Load() {
		rt.relieve(func(*Replica) bool { return true })
		return false
	}
	return !rt.written.Swap(false)
}

// BadDisk reports whether the node should lead nothing because of its disk.
func (rt *Runtime) BadDisk() bool { return rt.badDisk.Load() }

// relieve gives leaderships to replicas whose disk is well. Where all are bad, they stay. Each
// transfer waits for syncs of the disk here, so they go together: one after the other they would
// take seconds.
func (rt *Runtime) relieve(from func(*Replica) bool) {
	var under sync.WaitGroup
	defer under.Wait()
	places := make(chan struct{}, transfersMax)
	for _, r := range rt.all() {
		if leads := r.State() == raft.Leader && r.caughtUp.Load() == r.CurrentTerm(); !leads && !r.resigned() || !from(r) {
			continue
		}
		places <- struct{}{}
		under.Go(func() {
			defer func() { <-places }()
			r.relieve()
		})
	}
}

func (r *Replica) relieve() {
	for _, p := range r.successors() {
		if r.ctx.Err() != nil {
			return
		}
		if !r.Near(p) {
			continue
		}
		give := r.TransferTo
		if r.resigned() {
			give = r.appoint
		}
		if err := give(context.WithoutCancel(r.ctx), p); err != nil { // raft answers while it runs
			r.logger.Debug("cannot move leadership away from a slow or full disk", "peer", p, "err", err)
			continue
		}
		return
	}
}

// resigned reports whether this replica has won the present term and leads no more: its log did not
// take an entry. The others believe in it until their timers end.
func (r *Replica) resigned() bool {
	return r.State() == raft.Follower && r.Leader() == "" && r.elected.Load() == r.CurrentTerm()
}

// appoint makes a peer campaign in place of this replica, which has resigned. Raft transfers a
// leadership only while it has it.
func (r *Replica) appoint(_ context.Context, peer string) error {
	srv, err := r.server(peer)
	if err != nil {
		return err
	}
	from := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(r.Server), Addr: []byte(r.rt.cfg.Self)}
	if err := r.trans.TimeoutNow(srv.ID, srv.Address, &raft.TimeoutNowRequest{RPCHeader: from}, new(raft.TimeoutNowResponse)); err != nil {
		return err
	}
	r.rt.deps.Metrics.Transfers.Inc()
	return nil
}

package mux

import (
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// The transport and the elections rely on what hashicorp/raft does without promising it.
// These tests are about raft alone: one that fails after an upgrade names what has to be
// thought through again.

// playedPeer is the other server of a group of two, played by the test.
const playedPeer = "peer"

// startRaft runs a real raft server in a group with the test, through trans.
func startRaft(t *testing.T, trans raft.Transport, bootstrapped ...raft.ServerID) *raft.Raft {
	t.Helper()
	cfg := raft.DefaultConfig()
	cfg.LocalID, cfg.LogOutput = "self", io.Discard
	store, snaps := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	group := raft.Configuration{}
	for _, id := range bootstrapped {
		group.Servers = append(group.Servers, raft.Server{ID: id, Address: raft.ServerAddress(id)})
	}
	if err := raft.BootstrapCluster(cfg, store, store, snaps, trans, group); err != nil {
		t.Fatal(err)
	}
	r, err := raft.NewRaft(cfg, &raft.MockFSM{}, store, store, snaps, trans)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := r.Shutdown().Error(); err != nil {
			t.Error(err)
		}
	})
	return r
}

func linked() (self, peer *raft.InmemTransport) {
	_, self = raft.NewInmemTransportWithTimeout("self", time.Second)
	_, peer = raft.NewInmemTransportWithTimeout(playedPeer, time.Second)
	self.Connect(playedPeer, peer)
	peer.Connect("self", self)
	return self, peer
}

// TestRaftJudgesACandidateWithoutAnIDByItsLog is why serveRaft takes the id out of a request
// for a vote.
func TestRaftJudgesACandidateWithoutAnIDByItsLog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		self, peer := linked()
		startRaft(t, self, "self", playedPeer)
		ask := func(term, lastIndex uint64, id string) bool {
			t.Helper()
			var resp raft.RequestVoteResponse
			if err := peer.RequestVote("self", "self", &raft.RequestVoteRequest{
				RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: []byte("stranger")},
				Term:      term, LastLogIndex: lastIndex, LastLogTerm: 1,
			}, &resp); err != nil {
				t.Fatal(err)
			}
			return resp.Granted
		}
		if ask(10, 1, "stranger") {
			t.Error("raft votes for servers that it does not know: nothing has to be taken out of the request any more")
		}
		if !ask(11, 1, "") {
			t.Error("raft refuses its vote to a candidate without an id: where the latest configuration has not arrived, a group can be left without a leader")
		}
		if ask(12, 0, "") {
			t.Error("raft votes for a candidate whose log is shorter")
		}
	})
}

// TestRaftStandsWhoeverTellsItTo is what Campaign relies on: the request comes from no leader, and
// the election that follows has no pre-vote and is not refused by those who know a leader.
func TestRaftStandsWhoeverTellsItTo(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		self, peer := linked()
		r := startRaft(t, self, "self", playedPeer)
		begin := time.Now()
		errs := make(chan error, 1)
		go func() {
			errs <- peer.TimeoutNow("self", "self", &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("self"), Addr: []byte("self")}}, new(raft.TimeoutNowResponse))
		}()
		rpc := <-peer.Consumer()
		if err := <-errs; err != nil {
			t.Fatal(err)
		}
		vote, ok := rpc.Command.(*raft.RequestVoteRequest)
		if !ok || !vote.LeadershipTransfer || time.Since(begin) != 0 {
			t.Errorf("told to stand, raft sent %T %+v after %v, want a request for a vote with LeadershipTransfer at once", rpc.Command, rpc.Command, time.Since(begin))
		}
		rpc.Respond(&raft.RequestVoteResponse{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, Term: vote.Term, Granted: true}, nil)
		synctest.Wait()
		if r.State() != raft.Leader {
			t.Errorf("elected and %v", r.State())
		}
	})
}

// shortener sends one entry of each append, as Transport.fit does with more than a frame holds.
type shortener struct {
	*raft.InmemTransport
	mu   sync.Mutex
	sent []uint64 // indexes, in order
}

func (s *shortener) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (s *shortener) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if len(args.Entries) > 1 {
		args.Entries = args.Entries[:1]
	}
	s.mu.Lock()
	for _, e := range args.Entries {
		s.sent = append(s.sent, e.Index)
	}
	s.mu.Unlock()
	*resp = raft.AppendEntriesResponse{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, Term: args.Term, LastLog: args.PrevLogEntry + uint64(len(args.Entries)), Success: true}
	return nil
}

// TestRaftGoesOnBehindTheEntriesThatWereSent is what AppendEntries relies on when it cuts
// args.Entries: raft must neither count the others as replicated nor leave them out.
func TestRaftGoesOnBehindTheEntriesThatWereSent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		self, peer := linked()
		trans := &shortener{InmemTransport: self}
		r := startRaft(t, trans, "self", playedPeer)
		go func() { // the peer votes for everybody
			for {
				select {
				case rpc := <-peer.Consumer():
					h := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
					switch q := rpc.Command.(type) {
					case *raft.RequestPreVoteRequest:
						rpc.Respond(&raft.RequestPreVoteResponse{RPCHeader: h, Term: q.Term, Granted: true}, nil)
					case *raft.RequestVoteRequest:
						rpc.Respond(&raft.RequestVoteResponse{RPCHeader: h, Term: q.Term, Granted: true}, nil)
					}
				case <-t.Context().Done():
					return
				}
			}
		}()
		for r.State() != raft.Leader {
			time.Sleep(10 * time.Millisecond)
		}
		var last raft.ApplyFuture
		for range 20 {
			last = r.Apply([]byte("entry"), 0)
		}
		if err := last.Error(); err != nil {
			t.Fatal(err)
		}
		trans.mu.Lock()
		defer trans.mu.Unlock()
		for i, index := range trans.sent {
			if want := trans.sent[0] + uint64(i); index != want {
				t.Fatalf("sent the entries %v, want each once and in order", trans.sent)
			}
		}
		if n := trans.sent[len(trans.sent)-1]; n < last.Index() {
			t.Errorf("entry %d counts as committed, and the peer has those up to %d", last.Index(), n)
		}
	})
}

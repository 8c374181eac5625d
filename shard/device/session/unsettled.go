package session

import (
	"cmp"

	"github.com/cespare/xxhash/v2"
	"github.com/google/btree"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/protocol/fence"
)

const (
	// unsettledFor is how long a shard waits for a node to settle a connection, in microseconds. A node that returns later
	// closes the connection and drops its operations.
	unsettledFor = 10 * 60 * 1_000_000
	// unsettledMax covers the loss of all sessions of a shard at once.
	unsettledMax = sessionsMax
	// endedMax is the number of ended sessions whose times are kept, in about 70 bytes each.
	endedMax = 4096
)

// unsettledConn is a connection that has lost its session, while its node may still send for it.
type unsettledConn struct {
	Ref
	owner   Owner
	at      int64      // when it was recorded
	term    fence.Term // of its process when a later connection began; zero before
	hadWill bool
}

func (c *unsettledConn) replaced() bool { return c.term.Node != "" }

func compareRefs(a, b Ref) int {
	return cmp.Or(cmp.Compare(a.Client, b.Client), cmp.Compare(a.Epoch, b.Epoch))
}

// unsettledConns is empty unless a node is lost or a connection has just ended.
type unsettledConns struct {
	byRef *btree.BTreeG[unsettledConn]
	byAge *btree.BTreeG[agedRef]
}

type agedRef struct {
	at int64
	Ref
}

func newUnsettledConns() unsettledConns {
	return unsettledConns{
		byRef: btree.NewG(treeDegree, func(a, b unsettledConn) bool { return compareRefs(a.Ref, b.Ref) < 0 }),
		byAge: btree.NewG(treeDegree, func(a, b agedRef) bool {
			return cmp.Or(cmp.Compare(a.at, b.at), compareRefs(a.Ref, b.Ref)) < 0
		}),
	}
}

func (u unsettledConns) get(ref Ref) (unsettledConn, bool) {
	return u.byRef.Get(unsettledConn{Ref: ref})
}

func (u unsettledConns) add(c unsettledConn) {
	u.remove(c.Ref)
	u.byRef.ReplaceOrInsert(c)
	u.byAge.ReplaceOrInsert(agedRef{c.at, c.Ref})
}

func (u unsettledConns) remove(ref Ref) {
	if c, ok := u.byRef.Delete(unsettledConn{Ref: ref}); ok {
		u.byAge.Delete(agedRef{c.at, ref})
	}
}

func (u unsettledConns) of(client string) (out []unsettledConn) {
	u.byRef.AscendGreaterOrEqual(unsettledConn{Ref: Ref{Client: client}}, func(c unsettledConn) bool {
		if c.Client == client {
			out = append(out, c)
		}
		return c.Client == client
	})
	return out
}

// popExpired removes the oldest connection if it has expired or there are too many.
func (u unsettledConns) popExpired(now int64) (unsettledConn, bool) {
	oldest, ok := u.byAge.Min()
	if !ok || now-oldest.at < unsettledFor && u.byAge.Len() <= unsettledMax {
		return unsettledConn{}, false
	}
	u.byAge.DeleteMin()
	return u.byRef.Delete(unsettledConn{Ref: oldest.Ref})
}

func listUnsettled(tree *btree.BTreeG[unsettledConn]) []unsettledConn {
	out := make([]unsettledConn, 0, tree.Len())
	tree.Ascend(func(c unsettledConn) bool {
		out = append(out, c)
		return true
	})
	return out
}

// endedSessions remembers when the latest sessions that no longer exist had their last CONNECT.
type endedSessions struct {
	order  []endedSession // oldest first
	latest map[uint64]endedClient
}

type endedClient struct {
	since  int64
	places int // in order
}

type endedSession struct {
	client uint64 // hash of the client ID
	since  int64
}

func (e *endedSessions) add(x endedSession) {
	if e.latest == nil {
		e.latest = map[uint64]endedClient{}
	}
	e.order = append(e.order, x)
	e.latest[x.client] = endedClient{x.since, e.latest[x.client].places + 1}
	if len(e.order) <= endedMax {
		return
	}
	oldest := e.order[0].client
	e.order = e.order[1:]
	if c := e.latest[oldest]; c.places > 1 {
		e.latest[oldest] = endedClient{c.since, c.places - 1}
	} else {
		delete(e.latest, oldest)
	}
}

// since returns 0 for an unknown client.
func (e *endedSessions) since(client string) int64 { return e.latest[xxhash.Sum64String(client)].since }

// fencingView is the part of a View that holds the state of fencing.
type fencingView struct {
	terms, revoked fence.Table
	unsettled      *btree.BTreeG[unsettledConn]
	ended          []endedSession // the state only appends to this array
}

// viewFencing returns nil if the state has nothing that needs the later format.
func (st *State) viewFencing() *fencingView {
	if len(st.terms)+len(st.revoked)+st.unsettled.byRef.Len()+len(st.ended.order) == 0 {
		return nil
	}
	return &fencingView{st.terms, st.revoked, st.unsettled.byRef.Clone(), st.ended.order}
}

func (v *fencingView) append(dst []byte) []byte {
	if v == nil {
		return dst
	}
	dst = v.revoked.Append(v.terms.Append(dst))
	dst = wire.AppendUint(dst, uint64(v.unsettled.Len()))
	for _, c := range listUnsettled(v.unsettled) {
		dst = wire.AppendUint(wire.AppendString(dst, c.Client), c.Epoch)
		dst = wire.AppendUint(wire.AppendString(dst, c.owner.Node), c.owner.Epoch)
		dst = c.term.Append(wire.AppendInt(dst, c.at))
		dst = wire.AppendBool(dst, c.hadWill)
	}
	dst = wire.AppendUint(dst, uint64(len(v.ended)))
	for _, x := range v.ended {
		dst = wire.AppendInt(wire.AppendUint(dst, x.client), x.since)
	}
	return dst
}

func (st *State) decodeFencing(r *wire.Reader) {
	st.terms = fence.DecodeTable(r)
	st.revoked = fence.DecodeTable(r)
	for range r.Count(9) {
		c := unsettledConn{Ref: decodeRef(r)}
		c.owner = st.ownerOf(r.String(), r.Uint())
		c.at = r.Int()
		c.term = fence.DecodeTerm(r)
		c.hadWill = r.Bool()
		st.unsettled.add(c)
	}
	for range r.Count(2) {
		st.ended.add(endedSession{r.Uint(), r.Int()})
	}
}

// takeFencing takes the connections of the clients that has selects from the state of another shard.
func (st *State) takeFencing(other *State, has func(client string) bool) {
	st.terms = st.terms.Merge(other.terms)
	st.revoked = st.revoked.Merge(other.revoked)
	for _, c := range listUnsettled(other.unsettled.byRef) {
		if has(c.Client) {
			st.unsettled.add(c)
		}
	}
}

// putFencingBack moves the times that are ahead of now back to it.
func (st *State) putFencingBack(now int64) {
	st.ended = endedSessions{}
	for _, c := range listUnsettled(st.unsettled.byRef) {
		c.at = min(c.at, now)
		st.unsettled.add(c)
	}
}

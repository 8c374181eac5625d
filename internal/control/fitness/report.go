package fitness

import (
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// Cause is the kind of a Finding.
type Cause uint8

// The causes. Their numbers are transmitted.
const (
	None     Cause = iota
	Broken         // the peer responds to other nodes only
	Slow           // the peer, the link or the disk is much slower than those of a majority
	Flapping       // the peer has stopped responding repeatedly
)

// Finding is the evidence against a link or disk. It outlasts the fault by the recovery time.
type Finding struct {
	Cause     Cause
	Delay     time.Duration
	Reference time.Duration // the delay within a majority
}

// State is the present condition of a link.
type State uint8

// The states. Their numbers are transmitted.
const (
	Up     State = iota
	Exempt       // the peer responds, but is starting
	Down
)

// Link is one node's view of a peer. The zero value is a healthy link.
type Link struct {
	State State
	Finding
}

// Report holds the measurements of one node. It is immutable once it is shared.
type Report struct {
	Process   uint64 // changes with each start
	Withdrawn bool   // the node considers itself unfit
	Clients   int
	Sync      time.Duration // a high quantile of the recent syncs of its log
	Disk      Finding
	Links     map[telemetry.NodeID]Link // without the healthy ones
}

const reportVersion = 1

func (r *Report) encode() []byte {
	b := wire.AppendUint([]byte{reportVersion}, r.Process)
	b = wire.AppendBool(b, r.Withdrawn)
	b = wire.AppendUint(b, uint64(r.Clients))
	b = wire.AppendInt(b, int64(r.Sync))
	b = appendFinding(b, r.Disk)
	b = wire.AppendUint(b, uint64(len(r.Links)))
	for id, link := range r.Links {
		b = wire.AppendString(b, id)
		b = append(b, byte(link.State))
		b = appendFinding(b, link.Finding)
	}
	return b
}

func appendFinding(b []byte, f Finding) []byte {
	b = append(b, byte(f.Cause))
	b = wire.AppendInt(b, int64(f.Delay))
	return wire.AppendInt(b, int64(f.Reference))
}

// decodeReport ignores trailing bytes, which are padding.
func decodeReport(b []byte) (*Report, error) {
	in := wire.NewReader(b)
	if err := format.CheckMessage("the fitness report", in.Byte(), reportVersion); err != nil {
		return nil, err
	}
	r := &Report{
		Process:   in.Uint(),
		Withdrawn: in.Bool(),
		Clients:   int(in.Uint()),
		Sync:      time.Duration(in.Int()),
		Disk:      readFinding(in),
		Links:     map[telemetry.NodeID]Link{},
	}
	const linkBytesMin = 5
	for range in.Count(linkBytesMin) {
		id := telemetry.NodeID(in.String())
		r.Links[id] = Link{State(in.Byte()), readFinding(in)}
	}
	if err := in.Err(); err != nil {
		return nil, fmt.Errorf("decode fitness report: %w", err)
	}
	return r, nil
}

func readFinding(in *wire.Reader) Finding {
	return Finding{Cause(in.Byte()), time.Duration(in.Int()), time.Duration(in.Int())}
}

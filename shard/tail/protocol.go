package tail

import (
	"fmt"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/feed"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Op is the operation of a Request. The numbers travel between nodes.
type Op byte

// The operations.
const (
	OpRead       Op = 1
	OpLocate     Op = 2 // a read that returns only Position and Switches
	OpCommit     Op = 3
	OpCreate     Op = 4
	OpSeek       Op = 5
	OpDelete     Op = 6
	OpAcceptLoss Op = 7 // moves the consumer past records that were dropped
	OpLags       Op = 8 // of Consumer, or of all if that is empty
	OpMaintain   Op = 9 // advances consumers that have read everything, and trims the journal
)

// Request is a request to the leader of a shard.
type Request struct {
	Op       Op
	Consumer string
	Position feed.Position // with Epoch 0, the committed position
	Limit    int           // of OpRead
	Earliest bool          // of OpCreate and OpSeek; otherwise the consumer starts after the latest record
	Cross    bool          // OpRead may continue past the resize at Position
	Peek     bool          // the leader need not prove that it still leads
}

// Problem is the reason why a position cannot be used.
type Problem byte

// The problems. The numbers travel between nodes.
const (
	Dropped Problem = 1 // unread records are no longer stored
	Forked  Problem = 2 // the position is not in the history of the log
	Stale   Problem = 3 // see feed.ErrEpoch
)

// Response answers a Request.
type Response struct {
	Problem  Problem
	Position feed.Position // after Records
	Records  []store.Record
	Moved    bool // Position is past that of the request
	More     bool // further entries can be read at once
	Waiting  bool // further entries can be read after a flush
	Cached   bool // the next ones are in memory, so it is cheaper to read on than to return later
	// Switches counts the resizes after Position. AtSwitch says that Position is at one more, and that reading on needs Cross.
	Switches int
	AtSwitch bool
	Lags     []Lag
}

// Lag describes the records after the committed position of a consumer.
type Lag struct {
	Consumer string
	Index    uint64 // of the position
	Records  uint64 // an upper bound: it can include duplicates and deleted readings
	Oldest   int64  // receive time of the first one, in microseconds; 0 if there is none
	Dropped  bool   // some are no longer stored, and are not counted
}

// Append encodes the request.
func (q *Request) Append(b []byte) []byte {
	b = wire.AppendUint(q.Position.Append(wire.AppendString(append(b, byte(q.Op)), q.Consumer)), uint64(q.Limit))
	return wire.AppendBool(wire.AppendBool(wire.AppendBool(b, q.Earliest), q.Cross), q.Peek)
}

// ReadRequest decodes the output of Request.Append.
func ReadRequest(b []byte) (Request, error) {
	r := wire.NewReader(b)
	q := Request{Op: Op(r.Byte()), Consumer: r.String(), Position: feed.ReadPosition(r), Limit: int(min(r.Uint(), LimitMax))}
	if q.Earliest, q.Cross, q.Peek = r.Bool(), r.Bool(), r.Bool(); r.Err() != nil {
		return q, fmt.Errorf("decode feed request: %w", device.ErrInvalid)
	}
	return q, nil
}

// Append encodes the response.
func (a *Response) Append(b []byte) []byte {
	b = wire.AppendBool(wire.AppendBool(wire.AppendBool(a.Position.Append(append(b, byte(a.Problem))), a.Moved), a.More), a.Cached)
	b = wire.AppendBool(b, a.Waiting)
	b = wire.AppendUint(wire.AppendBool(wire.AppendUint(b, uint64(a.Switches)), a.AtSwitch), uint64(len(a.Lags)))
	for _, l := range a.Lags {
		b = wire.AppendUint(wire.AppendUint(wire.AppendString(b, l.Consumer), l.Index), l.Records)
		b = wire.AppendBool(wire.AppendInt(b, l.Oldest), l.Dropped)
	}
	b = wire.AppendUint(b, uint64(len(a.Records)))
	for i := range a.Records {
		r := &a.Records[i]
		b = wire.AppendInt(wire.AppendInt(wire.AppendString(wire.AppendString(b, r.Device), r.Sensor), r.Time), r.Received-r.Time)
		b = append(wire.AppendFloat(wire.AppendFloat(b, r.Value), float64(r.Score)), byte(r.Quality))
	}
	return b
}

// ReadResponse decodes the output of Response.Append.
func ReadResponse(b []byte) (Response, error) {
	r := wire.NewReader(b)
	a := Response{Problem: Problem(r.Byte()), Position: feed.ReadPosition(r), Moved: r.Bool(), More: r.Bool(), Cached: r.Bool()}
	a.Waiting, a.Switches, a.AtSwitch = r.Bool(), int(r.Uint()), r.Bool()
	for range r.Count(5) {
		a.Lags = append(a.Lags, Lag{Consumer: r.String(), Index: r.Uint(), Records: r.Uint(), Oldest: r.Int(), Dropped: r.Bool()})
	}
	a.Records = make([]store.Record, r.Count(21))
	for i := range a.Records {
		x := &a.Records[i]
		x.Device, x.Sensor, x.Time = r.String(), r.String(), r.Int()
		x.Received, x.Value, x.Score, x.Quality = x.Time+r.Int(), r.Float(), float32(r.Float()), telemetry.Quality(r.Byte())
	}
	if r.Err() != nil {
		return Response{}, fmt.Errorf("decode feed response: %w", r.Err())
	}
	return a, nil
}

package export

import (
	"fmt"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/store/scan"
)

// Request describes an export.
type Request struct {
	IDs   []string // nil selects by Where
	Where string
	Now   int64 // microseconds; the reference of relative times in Where

	Readings      scan.Request // without Devices
	Attributes    []string
	AllAttributes bool
	Start         Position
}

// Position is the first row that is still wanted. The zero value is the beginning.
type Position struct {
	Device string
	Time   int64
}

func appendStrings(b []byte, list []string) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, s := range list {
		b = wire.AppendString(b, s)
	}
	return b
}

func readStrings(in *wire.Reader) (list []string) {
	for range in.Count(1) {
		list = append(list, in.String())
	}
	return list
}

func (r *Request) encode() []byte {
	b := wire.AppendInt(wire.AppendString(appendStrings(nil, r.IDs), r.Where), r.Now)
	b = wire.AppendBool(appendStrings(b, r.Attributes), r.AllAttributes)
	b = wire.AppendInt(wire.AppendString(b, r.Start.Device), r.Start.Time)
	return r.Readings.AppendOptions(b)
}

func decodeRequest(b []byte) (*Request, error) {
	in := wire.NewReader(b)
	r := &Request{
		IDs: readStrings(in), Where: in.String(), Now: in.Int(),
		Attributes: readStrings(in), AllAttributes: in.Bool(),
		Start: Position{Device: in.String(), Time: in.Int()},
	}
	if r.Readings.ReadOptions(in); in.Err() != nil {
		return nil, fmt.Errorf("decode export request: %w", in.Err())
	}
	return r, nil
}

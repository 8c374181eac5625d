package rpc

import (
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// Location is one replica's part of the response to Locate.
type Location struct {
	Shard   telemetry.ShardID
	Term    uint64
	Voters  []string // peer IDs; empty unless the replica claims to lead
	Filters []int    // indexes of the filters for which the leader may have retained messages
}

// EncodeLocate returns a Locate request.
func EncodeLocate(filters []string) []byte {
	b := wire.AppendUint([]byte{Locate}, uint64(len(filters)))
	var keys []session.LevelKey
	for _, filter := range filters {
		keys = session.AppendLevelKeys(keys[:0], filter)
		b = wire.AppendUint(b, uint64(len(keys)))
		for _, key := range keys {
			b = wire.AppendUint(b, uint64(key))
		}
	}
	return b
}

// DecodeLocate returns the keys of each filter in the body of a Locate request.
func DecodeLocate(body []byte) ([][]session.LevelKey, error) {
	r := wire.NewReader(body)
	filters := make([][]session.LevelKey, r.Count(1))
	for i := range filters {
		filters[i] = make([]session.LevelKey, r.Count(1))
		for k := range filters[i] {
			filters[i][k] = session.LevelKey(r.Uint())
		}
	}
	return filters, r.Err()
}

// Append encodes l.
func (l *Location) Append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(l.Shard))
	b = wire.AppendUint(b, l.Term)
	b = wire.AppendUint(b, uint64(len(l.Voters)))
	for _, peer := range l.Voters {
		b = wire.AppendString(b, peer)
	}
	b = wire.AppendUint(b, uint64(len(l.Filters)))
	for _, index := range l.Filters {
		b = wire.AppendUint(b, uint64(index))
	}
	return b
}

// DecodeLocations reads the response to Locate.
func DecodeLocations(body []byte) ([]Location, error) {
	r := wire.NewReader(body)
	out := make([]Location, r.Count(4))
	peers := names{}
	for i := range out {
		l := &out[i]
		l.Shard = telemetry.ShardID(r.Uint())
		l.Term = r.Uint()
		l.Voters = make([]string, r.Count(1))
		for k := range l.Voters {
			l.Voters[k] = peers.intern(r.Blob())
		}
		for range r.Count(1) {
			l.Filters = append(l.Filters, int(r.Uint()))
		}
	}
	return out, r.Err()
}

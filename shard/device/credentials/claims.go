package credentials

import (
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// claim is what a shard knows of a claim: a credential that many devices share to get one of their own.
type claim struct {
	devices uint64 // that it has brought in
	next    int64  // when the next one may come, microseconds
	ends    int64  // when it has no use any more, seconds; 0 is never
}

// Taking asks a claim to bring in one more device; most 0 is any number. every is the time from one to the next in
// microseconds, and ends when the claim does, in seconds. The Number of the result is when it is the device's turn, in
// microseconds. The request has to have an ID, that of the device: each counts.
func Taking(claim string, most uint64, every, ends int64) []byte {
	return Request([]Change{{Do: Take, Device: claim, Credential: Credential{Number: most, Added: every, Expires: ends}}})
}

func (s *Accounts) take(at device.At, c *Change) Result {
	x, known := s.claims[c.Device]
	if most := c.Credential.Number; most > 0 && x.devices >= most {
		return Result{Outcome: Spent}
	}
	if !known {
		maps.DeleteFunc(s.claims, func(_ string, old claim) bool { return old.ends > 0 && old.ends < at.Now/1_000_000 })
	}
	turn := max(x.next, at.Now)
	s.claims[c.Device] = claim{x.devices + 1, turn + c.Credential.Added, c.Credential.Expires}
	return Result{Number: uint64(turn)}
}

// Claims asks how many devices each claim of the shard has brought in, as JSON.
func Claims() []byte { return []byte{askClaims} }

func (s *Accounts) brought() map[string]uint64 {
	out := make(map[string]uint64, len(s.claims))
	for id, x := range s.claims {
		out[id] = x.devices
	}
	return out
}

func appendClaims(b []byte, claims map[string]claim) []byte {
	b = wire.AppendUint(b, uint64(len(claims)))
	for _, id := range slices.Sorted(maps.Keys(claims)) {
		x := claims[id]
		b = wire.AppendInt(wire.AppendInt(wire.AppendUint(wire.AppendString(b, id), x.devices), x.next), x.ends)
	}
	return b
}

func readClaims(in *wire.Reader) map[string]claim {
	out := map[string]claim{}
	for range in.Count(4) {
		id := in.String()
		out[id] = claim{in.Uint(), in.Int(), in.Int()}
	}
	return out
}

package anomalies

import (
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// group is an alert group whose name belongs to this shard: the parts that all shards have told of it.
// Its anomaly is in the list of this shard alone.
type group struct {
	id    string // of its anomaly
	alert uint64 // sequence number of its anomaly
	last  int64  // latest opening of a part, time of devices
	told  uint32 // devices when it was last told, 0 not yet
	heard told   // under an earlier version
	parts []member
}

// member is what is kept of a part.
type member struct {
	shard         telemetry.ShardID
	number, index uint64
	devices, of   uint32
	closed        int64 // 0 while it goes on
}

// groupsMax is how many groups are remembered when they are over, so that a part that is told again is
// recognised.
const groupsMax = 64

// Join tells the shard of a group's name of a part. The response is the id of the group's anomaly. It is empty as
// long as that may change; then the part has to be told again later.
func Join(p *Part) []byte {
	b := append(control(controlJoin), byte(p.told))
	for _, n := range [...]uint64{uint64(p.Shard), p.Number, p.Index, uint64(p.Devices), uint64(p.Of)} {
		b = wire.AppendUint(b, n)
	}
	return appendAnomaly(b, &p.Finding)
}

func readPart(r *wire.Reader) *Part {
	return &Part{
		told: told(r.Byte()), Shard: telemetry.ShardID(r.Uint()), Number: r.Uint(), Index: r.Uint(), Devices: uint32(r.Uint()), Of: uint32(r.Uint()),
		Finding: decodeAnomaly(r),
	}
}

// join takes a part into its group.
func (s *State) join(at device.At, p *Part) (id string) {
	if !s.grouping || p.isSummary() && s.replaysWithoutSummaries() {
		return "" // this shard does not know yet that every node knows groups
	}
	g, m := s.groupOf(at, p)
	if m.index < p.Index {
		*m = member{shard: p.Shard, number: p.Number, index: p.Index, devices: p.Devices, of: p.Of, closed: p.Finding.Closed}
		g.last = max(g.last, p.Finding.Opened)
		if a := s.alerts.at(g.alert); a != nil {
			if p.told != toldNothing && (g.heard == toldNothing || NewestFirst(a.Anomaly, p.Finding) < 0) {
				g.id, a.ID = p.Finding.ID, p.Finding.ID // under which receivers know it: that of the earliest part
			}
			a.Opened = min(a.Opened, p.Finding.Opened)
			a.worsen(&p.Finding)
			s.merge(at, g, a)
		}
		g.heard = max(g.heard, p.told)
	}
	if g.heard != toldNothing && g.told == 0 {
		return ""
	}
	return g.id
}

// merge brings the anomaly of a group in line with its parts.
func (s *State) merge(at device.At, g *group, a *alert) {
	devices, of, closed := g.sum()
	a.Shares = sharesOfGroup(devices, of)
	defer s.alerts.touch(a, at.Index)
	switch {
	case a.Normal: // closed by an operator
	case g.told == 0: // it is told when the other shards have had time for their parts
		a.Closed = closed
	case a.Closed == 0 && closed != 0:
		a.Closed = max(a.Opened, closed)
		s.changed(at, a, anomaly.Closed)
	case a.Closed == 0 && devices >= 2*g.told:
		g.told = devices
		s.changed(at, a, anomaly.Updated)
	}
}

// sum adds up the parts; closed is 0 while one of them goes on.
func (g *group) sum() (devices, of uint32, closed int64) {
	over, seen := true, map[telemetry.ShardID]bool{}
	for i := range g.parts {
		m := &g.parts[i]
		devices += m.devices
		if !seen[m.shard] {
			seen[m.shard] = true
			of += m.of
		}
		over = over && m.closed != 0
		closed = max(closed, m.closed)
	}
	if !over {
		closed = 0
	}
	return devices, of, closed
}

// groupOf finds the group of a part and its place there, making them.
func (s *State) groupOf(at device.At, p *Part) (*group, *member) {
	var in *group
	for i := range s.groups {
		g := &s.groups[i]
		for k := range g.parts {
			if m := &g.parts[k]; m.shard == p.Shard && m.number == p.Number {
				return g, m
			}
		}
		if a := s.alerts.at(g.alert); a != nil && a.Device == p.Finding.Device && g.takes(p, a.Opened) {
			in = g
		}
	}
	if in == nil {
		in = s.newGroup(at, p)
	}
	in.parts = append(in.parts, member{})
	return in, &in.parts[len(in.parts)-1]
}

// takes reports whether a group that opened at a time takes another part.
func (g *group) takes(p *Part, opened int64) bool {
	_, _, closed := g.sum()
	switch f := &p.Finding; {
	case f.Opened < opened-partCalm, closed != 0 && f.Opened > g.last+partCalm:
		return false // another reason, long before or after
	default:
		return closed == 0 || g.told == 0 || f.Closed != 0 // what was told to be over does not open again
	}
}

func (s *State) newGroup(at device.At, p *Part) *group {
	if len(s.groups) >= groupsMax {
		if i := slices.IndexFunc(s.groups, func(g group) bool { _, _, closed := g.sum(); return closed != 0 && g.told != 0 }); i >= 0 {
			s.groups = slices.Delete(s.groups, i, i+1)
		}
	}
	id := fmt.Sprintf("%d-%d-w0", s.shard, at.Index)
	seq := s.openGroup(telemetry.Anomaly{ID: id, Device: p.Finding.Device, Opened: p.Finding.Opened}, p.isSummary())
	s.hold(seq, everybody, at.Now+holdFor)
	s.groups = append(s.groups, group{id: id, alert: seq})
	return &s.groups[len(s.groups)-1]
}

func (s *State) appendGroups(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(s.groups)))
	for i := range s.groups {
		g := &s.groups[i]
		b = wire.AppendInt(wire.AppendUint(wire.AppendString(b, g.id), g.alert), g.last)
		b = append(wire.AppendUint(b, uint64(g.told)), byte(g.heard))
		b = wire.AppendUint(b, uint64(len(g.parts)))
		for _, m := range g.parts {
			for _, n := range [...]uint64{uint64(m.shard), m.number, m.index, uint64(m.devices), uint64(m.of)} {
				b = wire.AppendUint(b, n)
			}
			b = wire.AppendInt(b, m.closed)
		}
	}
	return b
}

func (s *State) decodeGroups(r *wire.Reader) {
	for range r.Count(6) {
		g := group{id: r.String(), alert: r.Uint(), last: r.Int(), told: uint32(r.Uint()), heard: told(r.Byte())}
		for range r.Count(6) {
			g.parts = append(g.parts, member{
				shard: telemetry.ShardID(r.Uint()), number: r.Uint(), index: r.Uint(), devices: uint32(r.Uint()), of: uint32(r.Uint()), closed: r.Int(),
			})
		}
		s.groups = append(s.groups, g)
	}
}

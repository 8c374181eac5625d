package keeping

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// Component is the number of Grace in a shard.
const Component device.Kind = 63

// Settings is the kind and the name of the document with the retention rules.
const Settings = "retention"

// GracePeriod is how long a device keeps the retention of its former groups.
const GracePeriod = 7 * day

const (
	opRules   = 'r'
	opProceed = 'p'
	opFormer  = 'g'
)

// Former is a set of groups that a device has had until a time, in microseconds.
type Former struct {
	Groups string // separated by commas
	Until  int64
}

// Grace remembers the former groups of the devices whose retention has become shorter. They stay even if the device returns to them:
// a pass reads the current groups first, and may have seen it in between.
type Grace struct {
	text   string
	rules  Rules
	former map[string][]Former // by device, oldest first; the lists are never changed
	oldest int64               // at most the earliest Former.Until; not replicated
}

// NewGrace returns the component without rules.
func NewGrace() *Grace { return &Grace{former: map[string][]Former{}} }

// RulesRequest gives a shard the document of the rules.
func RulesRequest(text string) []byte {
	return append(append(device.Request(Component, feature.Version12), opRules), text...)
}

// ProceedRequest ends the periods of grace that have begun up to a time.
func ProceedRequest(upTo int64) []byte {
	return wire.AppendInt(append(device.Request(Component, feature.Version12), opProceed), upTo)
}

// RulesQuery asks for the document that a shard has.
func RulesQuery() []byte { return []byte{opRules} }

// FormerQuery asks for the former groups by device.
func FormerQuery() []byte { return []byte{opFormer} }

// Text returns the document of the rules.
func (g *Grace) Text() string { return g.text }

// Groups splits the value of the attribute that has the groups of a device.
func Groups(value string) []string { return slices.Collect(telemetry.Items(value)) }

// Moved is called when the groups of a device change. A deleted device has no groups.
func (g *Grace) Moved(at device.At, id, from, to string) {
	if len(g.rules) == 0 || from == to || !g.rules.ShortensOnMove(Groups(from), Groups(to)) {
		return
	}
	others := slices.DeleteFunc(slices.Clone(g.former[id]), func(f Former) bool { return f.Groups == from })
	g.put(id, append(others, Former{Groups: from, Until: at.Now}))
}

func (g *Grace) put(id string, list []Former) {
	for _, f := range list {
		if len(g.former) == 0 || f.Until < g.oldest {
			g.oldest = f.Until
		}
		g.former[id] = list
	}
}

func (g *Grace) proceed(upTo int64) {
	if len(g.former) == 0 || upTo < g.oldest {
		return
	}
	all := g.former
	g.former = map[string][]Former{}
	for id, list := range all {
		g.put(id, slices.DeleteFunc(slices.Clone(list), func(f Former) bool { return f.Until <= upTo }))
	}
}

func (g *Grace) setRules(text string) error {
	rules, err := Parse(text)
	if err == nil {
		g.text = text
		g.rules = rules
	}
	return err
}

// Apply implements device.Component.
func (g *Grace) Apply(_ device.At, request []byte) ([]byte, error) {
	in := wire.NewReader(request)
	switch in.Byte() {
	case opRules:
		return nil, g.setRules(string(in.Rest()))
	case opProceed:
		if upTo := in.Int(); in.Err() == nil {
			g.proceed(upTo)
			return nil, nil
		}
	}
	return nil, fmt.Errorf("decode retention request: %w", device.ErrInvalid)
}

// Query implements device.Component.
func (g *Grace) Query(lock sync.Locker, request []byte) ([]byte, error) {
	lock.Lock()
	v := graceView{g.text, maps.Clone(g.former)}
	lock.Unlock()
	if slices.Equal(request, RulesQuery()) {
		return []byte(v.text), nil
	}
	return json.Marshal(v.former)
}

// Due implements device.Component.
func (g *Grace) Due(now, since int64) bool {
	return since > 0 && len(g.former) > 0 && now-GracePeriod.Microseconds() >= g.oldest
}

// Tick implements device.Component.
func (g *Grace) Tick(at device.At, since int64) {
	if since > 0 {
		g.proceed(at.Now - GracePeriod.Microseconds())
	}
}

// Empty implements device.Sparse.
func (g *Grace) Empty() bool { return g.text == "" && len(g.former) == 0 }

// Forget implements device.Forgetter.
func (g *Grace) Forget(_ device.At, id string, data bool) {
	if data {
		delete(g.former, id)
	}
}

// Take implements device.Taker.
func (g *Grace) Take(from device.Component, m *device.Move) {
	other := from.(*Grace)
	if g.text == "" {
		g.text = other.text
		g.rules = other.rules
	}
	for id, list := range other.former {
		if m.Has(id) {
			g.put(id, list)
		}
	}
}

type graceView struct {
	text   string
	former map[string][]Former
}

// View implements device.Component.
func (g *Grace) View(sync.Locker, uint32) (device.View, uint64) {
	return graceView{g.text, maps.Clone(g.former)}, 1
}

// Write implements device.View.
func (v graceView) Write(w device.Writer) error {
	ids := slices.Sorted(maps.Keys(v.former))
	if err := w.Section(wire.AppendUint(wire.AppendString(nil, v.text), uint64(len(ids)))); err != nil {
		return err
	}
	return w.Records(uint32(len(ids)), func(b []byte, i uint32) []byte {
		list := v.former[ids[i]]
		b = wire.AppendUint(wire.AppendString(b, ids[i]), uint64(len(list)))
		for _, f := range list {
			b = wire.AppendInt(wire.AppendString(b, f.Groups), f.Until)
		}
		return b
	}, func(uint32) {})
}

// Release implements device.View.
func (graceView) Release() {}

// Restore implements device.Component.
func (g *Grace) Restore(_ uint64, r device.Reader) error {
	var count uint32
	err := r.Section("retention rules", func(in *wire.Reader) error {
		text := in.String()
		count = uint32(in.Uint())
		return g.setRules(text)
	})
	if err != nil {
		return err
	}
	return r.Records("former groups", count, func(in *wire.Reader, _ uint32) error {
		id := in.String()
		list := make([]Former, in.Count(2))
		for i := range list {
			list[i] = Former{Groups: in.String(), Until: in.Int()}
		}
		g.put(id, list)
		return in.Err()
	})
}

package policy

import (
	"hash/maphash"
	"strings"
	"sync/atomic"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/shard/device/attributes"
)

// Decisions that are remembered for a client. Most publish on a few topics; who has many grants, as gateways do, is worth
// more memory.
const (
	cachedFew  = 8
	cachedMany = 256
	grantsMany = 32
)

type decision struct {
	verdict
	action auth.Action
	name   string
}

var seed = maphash.MakeSeed()

// view is what the set has for a client. Nothing known is nil.
func (s *Set) view(c *auth.Client, known *attributes.Fleet) *view {
	who := Subject{Client: *c, Unknown: known == nil}
	if known != nil {
		who.Fleet = known.Attributes
	}
	v, n := &view{set: s, strict: s.strict, known: known, grants: s.grants(&who)}, cachedFew
	if len(v.grants) >= grantsMany {
		n = cachedMany
	}
	v.cache = make([]atomic.Pointer[decision], n)
	return v
}

func (v *view) judge(a auth.Action, name string) verdict {
	slot := &v.cache[(maphash.String(seed, name)+uint64(a))%uint64(len(v.cache))]
	if d := slot.Load(); d != nil && d.action == a && d.name == name {
		return d.verdict
	}
	d := &decision{judge(v.grants, a, name), a, strings.Clone(name)} // the packet's string pins the packet
	slot.Store(d)
	return d.verdict
}

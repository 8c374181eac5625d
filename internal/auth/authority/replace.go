package authority

import (
	"errors"
	"fmt"
	"slices"
)

// Step is one of three in which a cluster gets another authority. Between them, others have time to trust the new one.
type Step string

// The steps, in their order.
const (
	Begin  Step = "begin"  // the next one is trusted, and signs nothing yet
	Switch Step = "switch" // it signs, and the former one is still trusted
	Finish Step = "finish" // the former one is forgotten
)

// Replace takes a step; next is what to begin with. A step that was taken can be repeated, but for the first.
func (a *Authority) Replace(step Step, next *Authority) (*Authority, error) {
	under := len(a.nodes) > 1
	switch signs := under && a.nodes[1].former; {
	case step == Begin && under:
		return nil, errors.New("a CA rotation is in progress: switch to the new CA and finish the rotation first")
	case step == Begin && a.nodes[0].cert.Equal(next.nodes[0].cert):
		return nil, fmt.Errorf("%s is already the active CA: provide a different one", a.nodes[0].cert.Subject)
	case step == Begin:
		return &Authority{nodes: []issuer{a.nodes[0], next.nodes[0]}, devices: []issuer{a.devices[0], next.devices[0]}}, nil
	case step == Switch && !under:
		return nil, errors.New("there is no new CA to switch to: begin a rotation first")
	case step == Switch && !signs:
		swap := func(i []issuer) []issuer {
			old := i[0]
			old.former = true
			return []issuer{i[1], old}
		}
		return &Authority{nodes: swap(a.nodes), devices: swap(a.devices)}, nil
	case step == Finish && under && !signs:
		return nil, errors.New("the new CA is not active yet: switch to it first")
	case step == Finish:
		return &Authority{nodes: a.nodes[:1], devices: a.devices[:1]}, nil
	case step == Switch:
		return a, nil
	}
	return nil, fmt.Errorf("invalid step %q: use %s, %s or %s", step, Begin, Switch, Finish)
}

// Succeed makes a the successor of another authority, which stays trusted until a replacement is finished. It reports whether that
// adds anything.
func (a *Authority) Succeed(former *Authority) (next *Authority, added bool) {
	join := func(own, others []issuer) []issuer {
		out := slices.Clone(own)
		for _, i := range others {
			if !slices.ContainsFunc(own, func(o issuer) bool { return o.cert.Equal(i.cert) }) {
				i.former, added = true, true
				out = append(out, i)
			}
		}
		return out
	}
	next = &Authority{nodes: join(a.nodes, former.nodes), devices: join(a.devices, former.devices)}
	return next, added
}

// Succeeds reports whether the certificate that signs the nodes of another authority is a former one of a, and still trusted.
func (a *Authority) Succeeds(other *Authority) bool {
	return slices.ContainsFunc(a.nodes, func(i issuer) bool { return i.former && i.cert.Equal(other.nodes[0].cert) })
}

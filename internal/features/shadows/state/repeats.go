package state

import (
	"bytes"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

const (
	// tokenFor is how long a request with the token and the payload of an earlier one is a repeat although it does not say
	// so. Longer, and programs with one token for all their requests would lose some.
	tokenFor = 60 * second
	// uniqueMin is the length from which a token is taken to be made for one request, as a UUID is.
	uniqueMin = 32
	// A shadow remembers its latest appliedMin requests for appliedFor, and up to appliedMax for tokenFor.
	appliedMin = 16
	appliedMax = 256
	appliedFor = 24 * 3600 * second
)

// identity is what a request is recognised by when it comes again.
type identity struct {
	key   uint64 // of the name that its sender has given it; 0: it has none
	sum   uint64 // of what it says
	trust trust
}

// trust is when a request is a repeat of an earlier one with its key and its sum; the numbers are part of the log format.
type trust byte

const (
	never  trust = iota // its name is a packet id, which is soon used again
	latest              // if nothing has happened since: its sender counts tokens from 0 after every start
	recent              // within tokenFor, unless its token is known to be used for other requests as well, or is short and no longer fulfilled
	always              // it says that it is one
)

// applied is a request that a shadow remembers.
type applied struct {
	key, sum uint64
	version  uint64
	at       int64
	reused   bool // its key was that of another request before
}

// identify names a call by its key, else by its token, else by its packet.
func identify(c *Call, token string) identity {
	var id identity
	var name []byte
	switch {
	case c.Key != "":
		name, id.trust = append([]byte("k"), c.Key...), always
	case counted(token, c.Client):
		name, id.trust = append([]byte("t"), token...), latest
	case token != "":
		name, id.trust = append([]byte("t"), token...), recent
	case c.Packet != 0:
		name = append(wire.AppendUint([]byte("p"), uint64(c.Packet)), c.Client...)
	default:
		return id
	}
	if c.Again {
		id.trust = always
	}
	content := []byte{byte(c.Operation)}
	if c.Version != nil {
		content = wire.AppendUint(content, *c.Version)
	}
	id.key, id.sum = max(1, xxhash.Sum64(name)), xxhash.Sum64(append(content, c.Payload...))
	return id
}

// counted reports whether a token, in quotes, is the client id or its end with a number behind it, as SDK v1 makes them.
func counted(token, client string) bool {
	token = strings.Trim(token, `"`)
	name, ok := strings.CutSuffix(strings.TrimRight(token, "0123456789"), "-")
	return ok && name != "" && strings.HasSuffix(client, name)
}

// repeated finds the request of which one is a repeat.
func (d *document) repeated(r *request, now int64) (applied, bool) {
	id := r.identity
	i := slices.IndexFunc(d.applied, func(a applied) bool { return a.key == id.key })
	if i < 0 || d.applied[i].sum != id.sum {
		return applied{}, false
	}
	a := d.applied[i]
	switch young := now-a.at < tokenFor && !a.reused; id.trust {
	case recent:
		return a, young && (len(r.token) >= uniqueMin+len(`""`) || d.fulfils(r))
	case latest:
		return a, young && a.version == d.version && d.fulfils(r) // a deletion keeps the version
	default:
		return a, id.trust == always
	}
}

// fulfils reports whether no write is lost if a request is not applied.
func (d *document) fulfils(r *request) bool {
	switch {
	case r.op == Delete && d.deleted:
		return true
	case d.deleted:
		return false
	case r.conditional && r.version != d.version: // it would be rejected
		return true
	}
	return r.op == Update && bytes.Equal(d.state.appendJSON(nil, nil, asState), d.patched(r.patch, &stamp{}).appendJSON(nil, nil, asState))
}

// remember notes the request that has made the document what it is.
func (d *document) remember(id identity, now int64) {
	if id.key != 0 {
		next := applied{key: id.key, sum: id.sum, version: d.version, at: now}
		d.applied = slices.DeleteFunc(d.applied, func(a applied) bool {
			next.reused = next.reused || a.key == id.key && (a.reused || a.sum != id.sum)
			return a.key == id.key
		})
		d.applied = append(d.applied, next)
	}
	for len(d.applied) > 0 {
		n, age := len(d.applied), now-d.applied[0].at
		if n <= appliedMin && age < appliedFor || n <= appliedMax && age < tokenFor {
			break
		}
		d.applied = d.applied[1:]
	}
}

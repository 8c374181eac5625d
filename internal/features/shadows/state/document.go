package state

import (
	"strconv"
)

// document is a shadow. One that is deleted keeps its version, and one that never was has version 0.
type document struct {
	deleted bool
	version uint64
	state   *value // an object with desired, reported, both or none
	applied []applied
}

func nothing() *document { return &document{deleted: true, state: sections()} }

func (d *document) delta() *value {
	return difference(d.state.find("desired"), d.state.find("reported"))
}

// patched is the state after a patch. A section without members is not there.
func (d *document) patched(patch *value, by *stamp) *value {
	merged := merge(d.state, patch, by)
	section := func(key string) member {
		if v := merged.find(key); v != nil && len(v.members) > 0 {
			return member{key, v}
		}
		return member{}
	}
	return sections(section("desired"), section("reported"))
}

// The messages below have the members that AWS IoT Core has. at is in microseconds; they have seconds.

const second = 1_000_000

// appendBody opens a message with a state, its metadata and a version.
func appendBody(b []byte, state *value, of *stamp, metadata func([]byte, *value, *stamp) []byte, version uint64) []byte {
	b = state.appendJSON(append(b, `{"state":`...), of, asState)
	b = state.appendJSON(append(b, `,"metadata":`...), of, metadata)
	return strconv.AppendUint(append(b, `,"version":`...), version, 10)
}

// appendEnd closes a message that has members.
func appendEnd(b []byte, at int64, token string) []byte {
	b = strconv.AppendInt(append(b, `,"timestamp":`...), at/second, 10)
	if token != "" {
		b = append(append(b, `,"clientToken":`...), token...)
	}
	return append(b, '}')
}

// whole is the answer to get.
func (d *document) whole(at int64, token string, metadata func([]byte, *value, *stamp) []byte) []byte {
	all := sections(member{"desired", d.state.find("desired")}, member{"reported", d.state.find("reported")}, member{"delta", d.delta()})
	return appendEnd(appendBody(nil, all, nil, metadata, d.version), at, token)
}

// accepted is the answer to an update or a deletion.
func (r *request) accepted(o outcome) []byte {
	if r.op == Delete {
		return appendEnd(strconv.AppendUint([]byte(`{"version":`), o.version, 10), o.at, r.token)
	}
	return appendEnd(appendBody(nil, r.patch, &stamp{at: o.at / second}, asMetadata, o.version), o.at, r.token)
}

func deltaMessage(delta *value, version uint64, at int64, token string) []byte {
	return appendEnd(appendBody(nil, delta, nil, asMetadata, version), at, token)
}

// documentsMessage has no previous document if the update has made the shadow.
func documentsMessage(previous, current *document, at int64, token string) []byte {
	b := []byte{'{'}
	if !previous.deleted {
		b = append(appendBody(append(b, `"previous":`...), previous.state, nil, asMetadata, previous.version), "},"...)
	}
	b = append(appendBody(append(b, `"current":`...), current.state, nil, asMetadata, current.version), '}')
	return appendEnd(b, at, token)
}

func (e *Error) message(at int64, token string) []byte {
	b := strconv.AppendInt([]byte(`{"code":`), int64(e.Code), 10)
	return appendEnd(append(append(b, `,"message":`...), quote(e.Message)...), at, token)
}

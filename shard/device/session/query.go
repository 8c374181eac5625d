package session

import (
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// The questions, by the first byte of a request.
const (
	queryFetch    = 'f'
	queryRetained = 'e'
	queryWanted   = 'n'
	queryClients  = 'c'
)

// Bounds of one answer with queued or retained messages.
const (
	fetchMax      = 256
	fetchBytesMax = 256 << 10
	keptBytesMax  = 4 << 20 // after so much the other pages are asked for again
)

// clientsAtOnce is how many sessions are described without letting go of the lock.
const clientsAtOnce = 256

// Query implements device.Component.
func (c *Component) Query(lock sync.Locker, request []byte) ([]byte, error) {
	if len(request) == 0 {
		return nil, errors.New("empty session query")
	}
	r := wire.NewReader(request[1:])
	switch request[0] {
	case queryFetch:
		ref, from := Ref{Client: r.String(), Epoch: r.Uint()}, r.Uint()
		if r.Err() != nil {
			return nil, r.Err()
		}
		lock.Lock()
		defer lock.Unlock()
		items, last, err := c.Fetch(ref, from, fetchMax, fetchBytesMax)
		if errors.Is(err, ErrFenced) {
			err = fmt.Errorf("%w: %w", device.ErrNotFound, err)
		}
		return AppendItems(wire.AppendUint(nil, last), items), err
	case queryRetained:
		return c.readKept(lock, r)
	case queryWanted:
		lock.Lock()
		defer lock.Unlock()
		return wire.AppendBool(nil, c.Wanted(string(r.Rest()))), nil
	case queryClients:
		var q Selection
		if err := json.Unmarshal(r.Rest(), &q); err != nil {
			return nil, fmt.Errorf("decode session query: %w", err)
		}
		return json.Marshal(c.selected(lock, &q))
	}
	return nil, format.Unknown("session query %q", request[0])
}

// selected are the sessions that a question selects, in the order of their client ids.
func (c *Component) selected(lock sync.Locker, q *Selection) (out []Info) {
	rest, next := q.IDs, max(q.After, q.Prefix)
	for more := true; more; {
		var ids []string
		lock.Lock()
		if q.IDs == nil {
			ids, next = c.scan(q, next, clientsAtOnce)
			more = next != ""
		} else {
			n := min(len(rest), clientsAtOnce)
			ids, rest, more = rest[:n], rest[n:], n < len(rest)
		}
		out = c.Describe(out, ids, q)
		lock.Unlock()
		if q.Limit > 0 && len(out) >= q.Limit {
			return out[:q.Limit]
		}
	}
	return out
}

// readKept answers for the first pages of a question, at least for one. Entries do not wait for
// what is read.
func (c *Component) readKept(lock sync.Locker, r *wire.Reader) ([]byte, error) {
	now := r.Int()
	pages := make([]Page, r.Count(4))
	for i := range pages {
		pages[i] = Page{Filter: r.String(), After: r.String(), Bytes: int(min(r.Uint(), 1<<30)), Always: r.Bool()}
	}
	if r.Err() != nil {
		return nil, fmt.Errorf("decode retained message query: %w", r.Err())
	}
	lock.Lock()
	kept := c.Kept()
	lock.Unlock()
	var b []byte
	for i := range pages {
		if i > 0 && len(b) > keptBytesMax {
			break
		}
		found, more := kept.Read(&pages[i], now)
		b = appendFound(b, Found{Messages: found, More: more})
	}
	return b, nil
}

// Fetch asks for what is queued for a session from a number on; ReadFetched reads the response.
func Fetch(ref Ref, from uint64) []byte {
	return wire.AppendUint(wire.AppendUint(wire.AppendString([]byte{queryFetch}, ref.Client), ref.Epoch), from)
}

// ReadFetched returns the messages, and the number of the newest that there is.
func ReadFetched(response []byte) (items []Item, last uint64, err error) {
	r := wire.NewReader(response)
	last = r.Uint()
	items = DecodeItems(r)
	return items, last, r.Err()
}

// Wanted asks whether a durable session has subscribed to a topic. The response is a byte, 0 or 1.
func Wanted(topic string) []byte { return append([]byte{queryWanted}, topic...) }

// Select asks for sessions. The response is a list of [Info] as JSON.
func Select(q *Selection) []byte {
	b, _ := json.Marshal(q) // of strings, numbers and booleans
	return append([]byte{queryClients}, b...)
}

// Retained asks for pages of retained messages that have not expired at a time; ReadRetained reads
// the response, which may be about the first pages only.
func Retained(now int64, pages []Page) []byte {
	b := wire.AppendUint(wire.AppendInt([]byte{queryRetained}, now), uint64(len(pages)))
	for i := range pages {
		p := &pages[i]
		b = wire.AppendString(wire.AppendString(b, p.Filter), p.After)
		b = wire.AppendBool(wire.AppendUint(b, uint64(p.Bytes)), p.Always)
	}
	return b
}

// Found is what is on a page of retained messages.
type Found struct {
	Messages []*Message
	More     bool // behind them
}

func appendFound(b []byte, f Found) []byte {
	b = wire.AppendUint(wire.AppendBool(b, f.More), uint64(len(f.Messages)))
	for _, m := range f.Messages {
		b = m.Append(b)
	}
	return b
}

// ReadRetained reads what was found, page by page.
func ReadRetained(response []byte) ([]Found, error) {
	var out []Found
	for r := wire.NewReader(response); r.Len() > 0; {
		f := Found{More: r.Bool()}
		for range r.Count(6) {
			f.Messages = append(f.Messages, DecodeMessage(r))
		}
		if r.Err() != nil {
			return nil, r.Err()
		}
		out = append(out, f)
	}
	return out, nil
}

package session

import (
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// Kind is the number of the component.
const Kind device.Kind = 4

// Component is a State as a shard hosts it.
type Component struct{ *State }

// Request is a batch of operations as a request.
func Request(batch []byte) []byte { return append(device.Request(Kind, 0), batch...) }

// Apply implements device.Component: the request is a batch, and the response its answers.
func (c *Component) Apply(at device.At, request []byte) ([]byte, error) {
	c.level = max(c.level, at.Level)
	return c.State.Apply(at.Now, request), nil
}

// Due implements device.Component.
func (c *Component) Due(now, _ int64) bool {
	due := c.NextDue()
	return due > 0 && due <= now
}

// Tick implements device.Component.
func (c *Component) Tick(at device.At, _ int64) { c.advance(at.Now) }

// Forget implements device.Forgetter: the session goes with what waits in it, and so does what is retained on the topics of
// the device, and its last will there.
func (c *Component) Forget(_ device.At, id string, _ bool) {
	c.Drop(id)
	c.Clear(id)
}

// Latest implements device.Clocked.
func (c *Component) Latest() int64 { return c.Now() }

// PutBack implements device.Clocked.
func (c *Component) PutBack(_ device.At, now, latest int64) { c.State.PutBack(now, latest-now) }

// View implements device.Component.
func (c *Component) View(lock sync.Locker, level uint32) (device.View, uint64) {
	c.level = max(c.level, level)
	return &part{c.State.View(), lock}, 1
}

type part struct {
	*View
	lock sync.Locker
}

// Read reads the section that a view has written.
func (c *Component) Read(in *wire.Reader) error { return c.read(in, nil) }

func (c *Component) read(in *wire.Reader, messages []*Message) error {
	st, err := decode(in, messages)
	if err != nil {
		return err
	}
	st.Admit, st.Barred, st.Budget = c.Admit, c.Barred, c.Budget
	st.OnRetain = c.OnRetain
	for _, m := range messages { // the node's meter must notice an installed snapshot at once
		st.Budget.Charge(m.Bytes())
	}
	c.State = st
	return nil
}

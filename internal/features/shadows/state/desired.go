package state

import (
	"slices"

	"github.com/sluice-iot/sluice/shard/device"
)

// Desired is an update of the desired state that another component of the shard makes.
type Desired struct {
	Name     string // of the shadow; "" is the classic one
	State    []byte // a JSON object
	Writer   string
	BytesMax int // see Config
}

func (d *Desired) request(thing string) (*request, *Error) {
	r := &request{op: Update, id: ID{thing, d.Name}, writer: d.Writer, bytesMax: d.BytesMax}
	if err := r.parse(slices.Concat([]byte(`{"state":{"desired":`), d.State, []byte(`}}`))); err != nil {
		return nil, err
	}
	return r, r.id.check()
}

// Check returns an *Error if every device would reject the update.
func (d *Desired) Check() error {
	r, err := d.request("thing")
	if err != nil {
		return err
	}
	if size := nothing().patched(r.patch, &stamp{}).size(); size > d.BytesMax {
		return tooLarge(size, d.BytesMax)
	}
	return nil
}

// SetDesired applies an update and publishes it like any other. It is called while an entry is applied.
func (s *State) SetDesired(at device.At, thing string, d *Desired) error {
	r, rejected := d.request(thing)
	if rejected != nil {
		return rejected
	}
	old, err := s.load(r.id.key())
	if err != nil {
		return err
	}
	if o := s.apply(at, r, old); o.rejected != nil {
		return o.rejected
	}
	return nil
}

package block

import "github.com/sluice-iot/sluice/internal/lib/wire"

// reader takes a block apart from the front.
type reader struct{ wire.Reader }

func newReader(b []byte) *reader { return &reader{*wire.NewReader(b)} }

// uvarint reads a number of at most limit.
func (r *reader) uvarint(limit uint64) uint64 {
	v := r.Uint()
	if v > limit {
		r.Fail()
		return 0
	}
	return v
}

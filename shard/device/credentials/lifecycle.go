package credentials

import (
	"math/bits"

	"github.com/sluice-iot/sluice/shard/device"
)

// StateOf is that of the account of a device; false if it has none.
func (s *Accounts) StateOf(id string) (State, bool) {
	row, ok := s.accounts.find(id)
	if !ok {
		return Enabled, false
	}
	return stateOfRow(row, id), true
}

// stateOfRow reads the byte behind the id and its length.
func stateOfRow(row, id string) State { return State(row[(bits.Len(uint(len(id))|1)+6)/7+len(id)]) }

// Scan visits the devices of n accounts from a number on, without deleted ones, and reports whether there are more. An account keeps
// its number, which is the same on every replica.
func (s *Accounts) Scan(from, n uint32, visit func(id string)) (more bool) {
	rows := &s.accounts.rows
	for i := from; i < rows.Len() && i-from < n; i++ {
		row := *rows.Peek(i)
		if id := deviceKey(row); stateOfRow(row, id) != Deleted {
			visit(id)
		}
	}
	return uint64(from)+uint64(n) < uint64(rows.Len())
}

// Expel has all connections of a device ended, which has just been barred.
func (s *Accounts) Expel(at device.At, id string) { s.leave(Leaving{id, 0, at.Serial(), at.Now}) }

// Readmit lets a device that is no longer barred log in again, also if its account was disabled.
func (s *Accounts) Readmit(at device.At, id string) {
	s.stay(func(x *Leaving) bool { return x.Device == id && x.Key == 0 })
	if state, _ := s.StateOf(id); state == Disabled {
		s.change(at, &Change{Do: Enable, Device: id})
	}
}

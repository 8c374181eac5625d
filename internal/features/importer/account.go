package importer

import (
	"errors"
	"fmt"
)

// ErrUnaccounted says that some records of the input were neither accepted nor reported.
var ErrUnaccounted = errors.New("records are unaccounted for")

// account checks, for every format and for dry runs, that each record read has exactly one outcome. c covers one run.
func (m *maker) account(c Counts) error {
	reported := c.Bad + c.Valueless + c.RejectedRecords
	if read := m.rows.Records() - m.replayed; read != c.AcceptedRecords+reported {
		return fmt.Errorf("%w: %d were read, but %d accepted and %d reported: if the input changed during the import, run it again with --restart",
			ErrUnaccounted, read, c.AcceptedRecords, reported)
	}
	return nil
}

// unsent returns the outcome of an item without messages.
func (it *item) unsent() Counts {
	switch {
	case it.err != nil || len(it.bad) > 0:
		return Counts{Bad: 1}
	case it.blank:
		return Counts{}
	}
	return Counts{Valueless: 1}
}

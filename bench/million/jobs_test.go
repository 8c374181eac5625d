package million

import (
	"io"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

func TestReaderToleratesOnlyARestart(t *testing.T) {
	for name, c := range map[string]struct {
		err    error
		passes bool
	}{
		"missing readings": {nil, false},
		"deadlock":         {&pgconn.PgError{Code: "40P01"}, false},
		"shutdown":         {&pgconn.PgError{Code: "57P01"}, true},
		"lost connection":  {io.EOF, true},
	} {
		j := Jobs{Compressed: true}
		j.note(pastReadings, nil, time.Second)
		j.note(0, c.err, time.Second)
		if got := j.check(); got.Passed != c.passes {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

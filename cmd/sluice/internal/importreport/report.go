package importreport

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/internal/features/importer"
	"github.com/sluice-iot/sluice/internal/lib/obs"
)

// Explain adds advice on resuming to the error of an interrupted import.
func Explain(err error, state string) error {
	if !errors.Is(err, importer.ErrInterrupted) {
		return err
	}
	if state == "" {
		return fmt.Errorf("%w: cannot resume without a state file, run the import again from the beginning", err)
	}
	return fmt.Errorf("%w: run the same command again to resume", err)
}

// badLinesShown bounds what a file with the wrong mapping prints.
const badLinesShown = 20

// Lines prints the first bad lines and counts the others.
type Lines struct {
	W    io.Writer
	seen int
	Unit string // what the numbers count, "" for lines
	What string // behind lines, in words
}

// Bad reports a rejected line.
func (r *Lines) Bad(line int64, reason string) {
	r.seen++
	if r.seen > badLinesShown {
		return
	}
	fmt.Fprintf(r.W, "%s %d: %s\n", cmp.Or(r.Unit, "line"), line, strings.Join(strings.Fields(reason), " "))
}

// End prints the number of rejected lines that were not shown.
func (r *Lines) End() {
	if n := r.seen - badLinesShown; n > 0 {
		fmt.Fprintf(r.W, "and %d more %ss %s\n", n, cmp.Or(r.Unit, "line"), r.What)
	}
}

// Watch shows the progress of im until the meter is stopped, and prints rejected lines above it.
func (r *Lines) Watch(im *importer.Importer) *progress.Meter {
	meter := progress.StartLong("importing", func(m *progress.Meter) {
		p := im.Progress()
		note := fmt.Sprintf("%s messages, %s readings", output.Count(p.Messages), output.Count(p.Readings))
		if p.Verifying {
			note = "comparing with the store"
		}
		if p.Waiting != nil {
			note = "waiting for a node: " + obs.OneLine(p.Waiting.Error())
		}
		m.Set(p.Bytes, p.Size, note)
		m.Count(p.Messages)
	})
	r.W = meter
	return meter
}

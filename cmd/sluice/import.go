package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/datafile"
	"github.com/sluice-iot/sluice/importer"
	"github.com/sluice-iot/sluice/internal/obs"
)

type importCmd struct {
	apiFlag `group:"Whereto:"`
	inputFlags
	Broker []string `group:"Whereto:" placeholder:"HOST:PORT" help:"MQTT addresses of nodes (no TLS, no login); default: found through --api."`

	DeviceID string   `group:"Mapping:" name:"device-id" placeholder:"ID" help:"The device of the whole file."`
	Sensors  []string `group:"Mapping:" placeholder:"COLUMN" help:"Columns with values; default: all others that hold numbers."`

	DryRun      bool   `group:"Progress:" help:"Say how the file is read and what is wrong with it, and send nothing."`
	State       string `group:"Progress:" placeholder:"FILE" help:"Where the position is kept; default FILE.sluice-import, none for no resume."`
	Restart     bool   `group:"Progress:" help:"Begin at the first line, whatever the state file says."`
	Strict      bool   `group:"Progress:" help:"Send nothing if a column would be left out, and fail in the end if any line or cell is not stored."`
	KeepRepeats bool   `group:"Progress:" help:"Store equal readings of one sensor and time all, each a microsecond behind the other."`
	InFlight    int    `group:"Progress:" default:"512" help:"Publishes that may wait for their answer."`
	Connections int    `group:"Progress:" default:"0" help:"MQTT connections; 0: two per broker."`
	Batch       int    `group:"Progress:" default:"1" help:"Lines per publish."`
}

func (importCmd) Help() string {
	return `First it says in a few lines how the file is read and what is left out. What the file does
not tell, as whether 1/2/2026 is in January, is asked for by the name of a flag.

Every line is published with QoS 1 and counts when it is acknowledged, which means
stored in a quorum of zones. An interrupted import goes on where it stopped when it is
run again. Lines and cells that cannot be read are named on stderr and the rest goes on: the exit
code is 0 unless --strict is given, nothing at all could be stored, or it was interrupted.

  sluice import house.csv --device-id gas-meter --dry-run
  sluice import house.csv --device-id gas-meter --time-zone Europe/Berlin
  sluice import train.txt.gz --no-header --columns unit,cycle,s1,s2 --device engine-{unit} \
      --time cycle --time-base 2026-01-01T00:00:00Z --time-step 1m`
}

func (c *importCmd) Run(ctx context.Context) error {
	cfg, err := c.config()
	if err != nil {
		return err
	}
	report := &lineReport{w: stderr, what: "that are not stored as telemetry"}
	cfg.Bad = report.bad
	var saved error
	cfg.Understood = func(f *datafile.File) {
		var b strings.Builder
		saved, report.unit = c.understood(&b, f), f.Unit()
		w := stderr
		if c.DryRun {
			w = stdout
		}
		if report.bar != nil {
			report.bar.clear()
		}
		fmt.Fprint(w, b.String())
	}
	if c.DryRun {
		sum, err := importer.Check(cfg)
		report.end()
		if err == nil {
			printCheck(stdout, report.unit, &sum)
			err = c.verdict(&sum)
		}
		return errors.Join(err, saved)
	}
	to, err := c.publishTarget(ctx, c.Broker)
	if err != nil {
		return err
	}
	cfg.Cluster, cfg.Brokers, cfg.Relay = to.cluster, to.brokers, to.relay
	if to.retention > 0 {
		cfg.ExpiredBefore = time.Now().Add(-to.retention)
	}
	logger := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	im, err := importer.New(logger, cfg)
	if err != nil {
		return err
	}
	report.bar = newBar(os.Stderr)
	defer c.explainStalls(ctx, im, report.bar)()
	stop := watchImport(im, report.bar)
	sum, err := im.Run(ctx)
	stop()
	report.bar.clear()
	report.end()
	printSummary(stdout, c.File, &sum, err)
	if err != nil {
		return importError(err, cfg.State)
	}
	return errors.Join(c.verdict(&sum), saved)
}

// config is the part that asks nobody.
func (c *importCmd) config() (importer.Config, error) {
	cfg := importer.Config{
		State: c.State, Restart: c.Restart, Strict: c.Strict, KeepRepeats: c.KeepRepeats,
		InFlight: c.InFlight, Connections: c.Connections, Batch: c.Batch,
	}
	var err error
	if cfg.Input, err = c.options(c.Sensors); err != nil {
		return cfg, err
	}
	if c.DeviceID != "" {
		if c.FormatFile != "" {
			cfg.Input.Device = c.Device // of the flag
		}
		cfg.Input.DeviceID = c.DeviceID
	}
	switch {
	case c.State == "none" || c.State == "" && c.File == "-":
		cfg.State = ""
	case c.State == "":
		cfg.State = c.File + ".sluice-import"
	}
	return cfg, cfg.Input.Validate()
}

// verdict decides the exit code of an import that reached the end.
func (c *importCmd) verdict(sum *importer.Summary) error {
	lost := sum.Bad + sum.Quarantined + sum.Refused
	if lost == 0 && sum.Cells > 0 && c.Strict {
		return fmt.Errorf("%d cells are not stored as telemetry: correct and import them again, or go without --strict", sum.Cells)
	}
	switch {
	case sum.Expired > 0 && c.Strict:
		return fmt.Errorf("%d readings are older than store.retention and will not be kept: raise it and import them again, or go without --strict", sum.Expired)
	case lost > 0 && sum.Messages == 0:
		return errors.New("nothing was imported: see the lines above, and check the mapping of the columns")
	case lost > 0 && c.Strict:
		return fmt.Errorf("%d of %d lines are not stored as telemetry: correct and import them again, or go without --strict", lost, sum.Lines)
	}
	return nil
}

func importError(err error, state string) error {
	if !errors.Is(err, importer.ErrInterrupted) {
		return err
	}
	if state == "" {
		return fmt.Errorf("%w: there is no state file, run it again from the beginning", err)
	}
	return fmt.Errorf("%w: run the same command again to go on", err)
}

// badLinesShown bounds what a file with the wrong mapping prints.
const badLinesShown = 20

// lineReport prints the first bad lines and counts the others.
type lineReport struct {
	w    io.Writer
	bar  *bar
	seen int
	unit string // what the numbers count, "" for lines
	what string // behind lines, in words
}

func (r *lineReport) bad(line int64, reason string) {
	r.seen++
	if r.seen > badLinesShown {
		return
	}
	if r.bar != nil {
		r.bar.clear()
	}
	fmt.Fprintf(r.w, "%s %d: %s\n", cmp.Or(r.unit, "line"), line, strings.Join(strings.Fields(reason), " "))
}

func (r *lineReport) end() {
	if n := r.seen - badLinesShown; n > 0 {
		fmt.Fprintf(r.w, "and %d more %ss %s\n", n, cmp.Or(r.unit, "line"), r.what)
	}
}

// watchImport draws until stop is called.
func watchImport(im *importer.Importer, b *bar) (stop func()) {
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		tick := time.NewTicker(b.every())
		defer tick.Stop()
		for {
			select {
			case <-done:
				return
			case now := <-tick.C:
				p := im.Progress()
				note := fmt.Sprintf("%s messages, %s readings", count(p.Messages), count(p.Readings))
				if p.Waiting != nil {
					note = "waiting for a node: " + obs.OneLine(p.Waiting.Error())
				}
				b.draw(now, p.Bytes, p.Size, p.Messages, note)
			}
		}
	})
	return func() {
		close(done)
		wg.Wait()
	}
}

func printSummary(w io.Writer, file string, sum *importer.Summary, err error) {
	if sum.Already {
		fmt.Fprintf(w, "%s is imported already: %s lines, %s readings; import it again with --restart\n", file, count(sum.Lines), count(sum.Readings))
		return
	}
	if err != nil && sum.Lines == sum.Earlier.Lines {
		return
	}
	sent := sum.Messages - sum.Earlier.Messages
	fmt.Fprintf(w, "%s: %s lines, %s messages acknowledged, %s readings, in %v (%s messages/s)\n", file, count(sum.Lines), count(sum.Messages), count(sum.Readings),
		sum.Elapsed.Round(10*time.Millisecond), count(int64(float64(sent)/max(sum.Elapsed.Seconds(), 1e-3))))
	for _, n := range []struct {
		what string
		n    int64
		note string
	}{
		{"lines of earlier runs", sum.Earlier.Lines, ""},
		{"lines that could not be read", sum.Bad, ""},
		{"cells that could not be read, in lines that are stored without them", sum.Cells, ""},
		{"messages in quarantine", sum.Quarantined, ", see sluice quarantine list"},
		{"messages refused", sum.Refused, ""},
		{"publishes sent again after a connection was lost", sum.Resent, ""},
	} {
		if n.n > 0 {
			fmt.Fprintf(w, "  %s: %s%s\n", n.what, count(n.n), n.note)
		}
	}
	printNotes(w, sum)
}

// printNotes tells what is stored and may not be what the file means, and what is left out.
func printNotes(w io.Writer, sum *importer.Summary) {
	if sum.Repeated > 0 {
		fmt.Fprintf(w, "  readings that equal an earlier one of the same sensor and time, stored once: %s; --keep-repeats stores them all\n", count(sum.Repeated))
	}
	if sum.Expired > 0 {
		fmt.Fprintf(w, "  readings older than store.retention, which will not be kept, not in the aggregates either: %s; raise it and import them again with --restart\n", count(sum.Expired))
	}
	if sum.Doubtful > 0 {
		fmt.Fprintf(w, "  times in the hour that came twice, of which the file has only one, read as the first: %s\n", count(sum.Doubtful))
	}
	if len(sum.Ignored) > 0 {
		fmt.Fprintf(w, "  columns without numbers were left out: %s\n", strings.Join(sum.Ignored, ", "))
	}
}

// printCheck ends a dry run.
func printCheck(w io.Writer, unit string, sum *importer.Summary) {
	fmt.Fprintf(w, "%s %ss give %s messages with %s readings; nothing was sent\n", count(sum.Lines), unit, count(sum.Messages), count(sum.Readings))
	if sum.Bad+sum.Cells > 0 {
		fmt.Fprintf(w, "  not stored would be %s %ss, and %s cells of others\n", count(sum.Bad), unit, count(sum.Cells))
	}
	sum.Ignored = nil // it has been said
	printNotes(w, sum)
}

package modelcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/sluice-iot/sluice/anomaly/scoring"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/store"
)

const (
	rowsPerVisit = 1024
	devicesNamed = 5 // in warnings
)

// sourceFlags select the readings of a file or of the cluster.
type sourceFlags struct {
	connect.APIFlags
	File   string   `arg:"" optional:"" help:"File of readings, in any format of sluice import; - for standard input. Without it, the cluster's history is read."`
	Device []string `placeholder:"ID" help:"Devices to read."`
	Group  []string `help:"Device groups to read from the cluster."`
	From   string   `placeholder:"TIME" help:"Start of the period, such as 2026-01-23 or 14d; default: the first reading."`
	To     string   `placeholder:"TIME" help:"End of the period, exclusive; default: none."`
	fileFlags
}

// period is in microseconds; to is exclusive.
type period struct{ from, to int64 }

// source has the readings of some devices.
type source interface {
	devices() []string
	// sensors lists those that are likely inputs of a model, in the period.
	sensors(context.Context, period) ([]string, error)
	// allSensors lists those of the whole file or cluster.
	allSensors(context.Context) ([]string, error)
	// scan adds a device's readings up to the end of the period to a stream that has all history before it.
	scan(ctx context.Context, device string, f *scoring.Features, p period, add func(*scoring.Stream, *store.Point) error) (*scoring.Stream, error)
}

// input is an open source.
type input struct {
	source
	period
	incomplete int // sensors that begin late or fall silent, counted for each device
}

// open runs use with the selected readings. wanted are the sensors that a file must supply, if they are known.
func (f *sourceFlags) open(ctx context.Context, wanted []string, use func(*input) error) error {
	p, err := f.period()
	if err != nil {
		return err
	}
	if f.File != "" {
		if len(f.Group) > 0 {
			return errors.New("a file has no groups: use --device, or omit the file")
		}
		file, err := f.readFile(f.File, f.Device, wanted)
		if err != nil {
			return err
		}
		return use(&input{source: file, period: p})
	}
	if len(f.Device)+len(f.Group) == 0 {
		return errors.New("give a file, or select history with --device or --group")
	}
	return f.With(func(cl *client.Client) error {
		h, err := openHistory(ctx, cl, f.Device, f.Group)
		if err != nil {
			return err
		}
		return use(&input{source: h, period: p})
	})
}

func (f *sourceFlags) period() (period, error) {
	p, now := period{math.MinInt64, math.MaxInt64}, time.Now()
	from, err := flagvalue.Time("from", f.From, now)
	if err != nil {
		return p, err
	}
	to, err := flagvalue.Time("to", f.To, now)
	if err != nil {
		return p, err
	}
	if !from.IsZero() {
		p.from = from.UnixMicro()
	}
	if !to.IsZero() {
		p.to = to.UnixMicro()
	}
	if p.from >= p.to {
		return p, errors.New("--from must be before --to")
	}
	return p, nil
}

// eachRow passes the rows of the period to visit, in time order and one device after another. It warns of devices without rows,
// and fails if there are no others.
func (in *input) eachRow(ctx context.Context, f *scoring.Features, visit func(device string, rows []scoring.Row) error) error {
	var lacks []string
	for _, device := range in.devices() {
		lack, err := in.rowsOf(ctx, device, f, func(rows []scoring.Row) error { return visit(device, rows) })
		if err != nil {
			return err
		} else if lack != "" {
			lacks = append(lacks, device+": "+lack)
		}
	}
	if in.incomplete > devicesNamed {
		warn("%d more sensors begin late or fall silent", in.incomplete-devicesNamed)
	}
	if len(lacks) == len(in.devices()) {
		return fmt.Errorf("no rows: %s", lacks[0])
	}
	for _, lack := range lacks[:min(len(lacks), devicesNamed)] {
		warn("no rows for %s", lack)
	}
	if len(lacks) > devicesNamed {
		warn("no rows for %d more devices", len(lacks)-devicesNamed)
	}
	return nil
}

// rowsOf returns why the device has no rows, or "".
func (in *input) rowsOf(ctx context.Context, device string, f *scoring.Features, visit func([]scoring.Row) error) (lack string, err error) {
	var rows []scoring.Row
	var covered coverage
	first := int64(math.MaxInt64) // the time of the first row
	keep := func(s *scoring.Stream) {
		if s.Time() >= in.from {
			rows, first = append(rows, s.Row()), min(first, s.Time())
		}
	}
	stream, err := in.scan(ctx, device, f, in.period, func(s *scoring.Stream, p *store.Point) error {
		if f.Holds() && f.Takes(p) && p.Time >= in.from {
			covered.add(p)
		}
		if s.Add(p, func() { keep(s) }); len(rows) < rowsPerVisit {
			return nil
		}
		full := rows
		if rows = nil; ctx.Err() != nil {
			return ctx.Err()
		}
		return visit(full)
	})
	if err != nil {
		return "", err
	}
	if stream.Flush(func() { keep(stream) }); first == math.MaxInt64 {
		return cmp.Or(stream.Lacks(), "there are no readings in the period"), nil
	}
	for _, problem := range covered.problems(first) {
		if in.incomplete++; in.incomplete <= devicesNamed {
			warn("%s: %s", device, problem)
		}
	}
	if len(rows) == 0 {
		return "", nil
	}
	return "", visit(rows)
}

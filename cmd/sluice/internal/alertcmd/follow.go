package alertcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/view"
	"github.com/sluice-iot/sluice/telemetry"
)

// follow prints events until ctx ends, which is its regular end.
func (c *listCmd) follow(ctx context.Context) error {
	supported := Filter{Device: c.Device, Source: c.Source, Rule: c.Rule, Sensor: c.Sensor}
	if c.Open || !reflect.DeepEqual(c.Filter, supported) {
		return errors.New("--follow can filter only by --device, --source, --rule and --sensor")
	}
	return c.With(func(cl *client.Client) error {
		for e, err := range cl.Events(ctx, client.EventsQuery{Device: c.Device}) {
			if err == nil && c.selects(&e) {
				err = printEvent(output.Stdout, &e, c.JSON)
			}
			if err != nil && ctx.Err() == nil {
				return err
			}
		}
		return nil
	})
}

// selects applies the filters that the stream lacks. A gap concerns all filters.
func (f *Filter) selects(e *client.Event) bool {
	a := &e.Anomaly
	matches := func(filter, value string) bool { return filter == "" || filter == value }
	return e.Kind == v1.EventGap ||
		matches(f.Source, cmp.Or(a.Source, telemetry.OwnSource)) && matches(f.Rule, a.Rule) && matches(f.Sensor, a.Sensor)
}

// eventLine is an event in JSON.
type eventLine struct {
	Event   v1.EventKind `json:"event"`
	Anomaly *v1.Anomaly  `json:"anomaly,omitempty"`
}

func printEvent(w io.Writer, e *client.Event, asJSON bool) (err error) {
	a := &e.Anomaly
	switch gap := e.Kind == v1.EventGap; {
	case asJSON && gap:
		return output.JSONLine(w, eventLine{Event: e.Kind})
	case asJSON:
		return output.JSONLine(w, eventLine{Event: e.Kind, Anomaly: a})
	case gap:
		_, err = fmt.Fprintln(w, "events may be missing here: see sluice alert list")
	default:
		_, err = fmt.Fprintf(w, "%s  %-7s  %s %s  %s, severity %.0f: %s\n", a.Opened, e.Kind, a.DeviceID, output.Printable(a.Sensor),
			view.CauseOf(a), float64(a.Severity), cmp.Or(output.Printable(a.Detail), describeReading(a), "-"))
	}
	if err != nil {
		return fmt.Errorf("write output: %w", err)
	}
	return nil
}

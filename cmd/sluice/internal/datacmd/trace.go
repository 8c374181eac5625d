package datacmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

// TraceCmd is the command "sluice trace".
type TraceCmd struct {
	connect.APIFlags
	Device string `arg:"" optional:"" help:"Device, gateway or MQTT client id. Without one, lists the causes of missing data in the fleet."`
	From   string `placeholder:"TIME" help:"Received at or after this time: RFC 3339, or 10m for ten minutes ago."`
	To     string `placeholder:"TIME" help:"Received before this time."`
	Limit  int    `default:"20" help:"Number of recent messages to show, at most 1000."`
	JSON   bool   `name:"json" help:"Print JSON, including all timestamps."`
}

// Help is shown with --help.
func (TraceCmd) Help() string {
	return `No setup is needed: nodes keep traces of all recent messages in memory (trace.memory_mib).

  GATHER  from receipt until the message's block is closed
  COMMIT  round trip to the shard leader, including the write to a quorum of disks
  SCORE   applying the block (deduplication, latest values, anomaly detection) until acknowledgement
  FLUSH   from acknowledgement until the rows are in the store`
}

// Run implements kong.
func (c *TraceCmd) Run(ctx context.Context) error {
	now := time.Now()
	from, errFrom := flagvalue.TimeIn("from", c.From, now, time.UTC)
	to, errTo := flagvalue.TimeIn("to", c.To, now, time.UTC)
	if err := errors.Join(errFrom, errTo, flagvalue.Within("limit", c.Limit, 1, v1.TraceLimitMax)); err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error {
		if c.Device == "" {
			return c.summarize(ctx, cl)
		}
		t, err := cl.Trace(ctx, c.Device, client.TraceQuery{From: from, To: to, Limit: c.Limit})
		if err != nil {
			return err
		}
		diagnosis := c.diagnose(ctx, cl)
		return listing.Buffered(func(w io.Writer) error {
			if c.JSON {
				return output.JSON(w, struct {
					v1.Trace
					Diagnosis *v1.Diagnosis `json:"diagnosis,omitempty"`
				}{t, diagnosis})
			}
			err := printTrace(w, &t, now)
			printDiagnosis(w, diagnosis, t.Warnings)
			return err
		})
	})
}

func printTrace(w io.Writer, t *v1.Trace, now time.Time) error {
	var err error
	if len(t.Messages) == 0 {
		fmt.Fprintf(w, "No messages from %s (shard %d) in that period; sluice query %[1]s shows stored readings.\n", output.Printable(t.Device), t.Shard)
	} else {
		err = printWays(w, t.Messages)
	}
	if t.More {
		fmt.Fprintf(w, "For earlier messages, use --limit, or --to %s\n", t.Messages[len(t.Messages)-1].Received)
	}
	if len(t.Refusals) > 0 {
		fmt.Fprintln(w)
		err = errors.Join(err, printRefusals(w, t.Refusals))
	}
	fmt.Fprintln(w)
	for _, horizon := range []struct {
		what  string
		since *v1.Time
	}{{"Messages", t.Since}, {"Refusals", t.RefusalsSince}} {
		if s := horizon.since; s != nil {
			fmt.Fprintf(w, "%s are available from %s (%v ago).\n", horizon.what, s.Time().UTC().Format(time.RFC3339), max(now.Sub(s.Time()), 0).Round(time.Second))
		}
	}
	printIncomplete(w, t.Warnings)
	return err
}

func printWays(w io.Writer, messages []v1.TracedMessage) error {
	t := output.NewTable(w, "RECEIVED", "NODE", "VIA", ">SHARD", "LEADER", ">INDEX", ">GATHER", ">COMMIT", ">SCORE", ">FLUSH", ">ANOMALY", "OUTCOME")
	for i := range messages {
		m := &messages[i]
		index, score, outcome := "-", "-", m.Outcome
		if m.Index > 0 {
			index = strconv.FormatUint(m.Index, 10)
		}
		if m.Score != nil {
			score = fmt.Sprintf("%.2f", *m.Score)
		}
		if m.Reason != "" {
			outcome += ": " + output.Printable(m.Reason)
		}
		if m.TraceID != "" {
			outcome += " (trace " + m.TraceID + ")"
		}
		t.Row(m.Received.String(), string(m.Node), cmp.Or(m.Via, "-"), fmt.Sprint(m.Shard), cmp.Or(string(m.Leader), "-"), index,
			stepTime(m.Steps.Gather), stepTime(m.Steps.Commit), stepTime(m.Steps.Score), stepTime(m.Steps.Flush), score, outcome)
	}
	return t.Flush()
}

// stepTime writes milliseconds with three digits or so.
func stepTime(ms *v1.Float) string {
	switch {
	case ms == nil:
		return "-"
	case *ms >= 1000:
		return fmt.Sprintf("%.1f s", *ms/1000)
	case *ms >= 10:
		return fmt.Sprintf("%.0f ms", *ms)
	}
	return fmt.Sprintf("%.2f ms", *ms)
}

func printRefusals(w io.Writer, refusals []v1.TracedRefusal) error {
	t := output.NewTable(w, "LAST REFUSED", "NODE", "WHAT", ">TIMES", "CLIENT", "TOPIC OR ADDRESS", "WHY")
	for i := range refusals {
		r := &refusals[i]
		t.Row(r.Last.String(), cmp.Or(string(r.Node), "-"), r.Kind, strconv.FormatUint(r.Count, 10), output.Printable(cmp.Or(r.Client, "-")),
			output.Printable(cmp.Or(r.Topic, r.Address, "-")), output.Printable(strings.TrimSuffix(r.Reason+"; "+r.Remedy, "; ")))
	}
	return t.Flush()
}

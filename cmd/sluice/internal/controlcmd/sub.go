package controlcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const (
	pollInterval = 500 * time.Millisecond
	// skippedInterval keeps the reports of sampling from drowning the messages.
	skippedInterval = 5 * time.Second
)

// SubCmd is the command "sluice sub".
type SubCmd struct {
	connect.APIFlags
	Filter     string        `arg:"" default:"#" help:"MQTT topic filter (${default})."`
	NoRetained bool          `help:"Show only live messages."`
	Count      int           `placeholder:"N" help:"Stop after this many messages."`
	For        time.Duration `placeholder:"DURATION" help:"Stop after this time. With --count, too few messages are an error."`
	JSON       bool          `name:"json" help:"Print JSON, one message per line."`
}

// Help is shown with --help.
func (SubCmd) Help() string {
	return `Prints retained messages, and then what clients publish, including refused messages. A busy filter is sampled, so
use an MQTT client or sluice feed to receive every message. Admins can grant this with sluice token create --allow watch.

  sluice sub 'devices/pump-7/#'
  sluice sub 'zigbee2mqtt/+' --no-retained --count 1 --for 1m --json`
}

// watch is the state of one run of sluice sub.
type watch struct {
	*SubCmd
	printed  int
	warnings []string // of the previous response
	skipped  uint64   // not yet reported
	reported time.Time
}

// Run implements kong.
func (c *SubCmd) Run(ctx context.Context) error {
	if c.Count < 0 || c.For < 0 {
		return errors.New("--count and --for must not be negative")
	}
	return c.With(func(cl *client.Client) error {
		first, err := cl.Messages(ctx, client.MessagesQuery{Filter: c.Filter, Limit: 1, Retained: !c.NoRetained})
		if err != nil {
			return err
		}
		fmt.Fprintf(output.Stderr, "watching %s: Ctrl-C stops\n", output.Printable(c.Filter))
		w := &watch{SubCmd: c}
		defer w.reportSkipped()
		first.Messages = first.Retained // the others are from before this command
		first.Skipped = 0
		if first.MoreRetained {
			first.Warnings = append(first.Warnings, fmt.Sprintf("only the first %d retained messages are shown: see sluice retained list", len(first.Retained)))
		}
		return w.follow(ctx, cl, first)
	})
}

func (w *watch) follow(ctx context.Context, cl *client.Client, list v1.MessageList) error {
	start := time.Now()
	for {
		if err := w.print(&list); err != nil || w.complete() {
			return err
		}
		switch over := w.For > 0 && time.Since(start) >= w.For; {
		case over && w.Count > 0:
			return fmt.Errorf("received %d of %d messages within %s", w.printed, w.Count, w.For)
		case over, !retry.Wait(ctx, pollInterval):
			return nil
		}
		var err error
		list, err = cl.Messages(ctx, client.MessagesQuery{Filter: w.Filter, Cursor: list.Next, Limit: v1.MessagesLimitMax})
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

func (w *watch) complete() bool { return w.Count > 0 && w.printed == w.Count }

func (w *watch) print(list *v1.MessageList) error {
	for _, text := range list.Warnings {
		if !slices.Contains(w.warnings, text) {
			fmt.Fprintln(output.Stderr, "sluice: warning:", text)
		}
	}
	w.warnings = list.Warnings
	w.skipped += list.Skipped
	if time.Since(w.reported) >= skippedInterval {
		w.reportSkipped()
	}
	for i := 0; i < len(list.Messages) && !w.complete(); i++ {
		if err := printMessage(&list.Messages[i], w.JSON); err != nil {
			return err
		}
		w.printed++
	}
	return nil
}

func (w *watch) reportSkipped() {
	if w.skipped == 0 {
		return
	}
	fmt.Fprintf(output.Stderr, "sluice: sampled: %s messages came too fast to be shown; use a narrower filter to see all\n", output.Count(w.skipped))
	w.skipped = 0
	w.reported = time.Now()
}

func printMessage(m *v1.Message, asJSON bool) error {
	if asJSON {
		return output.JSONLine(output.Stdout, *m)
	}
	when := "retained"
	if m.Received != nil {
		when = m.Received.String()
	}
	about := fmt.Sprintf("QoS %d", m.QoS)
	if m.From != "" {
		about = output.Joined("from "+output.Printable(m.From), about)
	}
	if m.Retain && m.Received != nil {
		about += ", retain"
	}
	if m.Encoding != "" {
		about += ", shown as base64"
	}
	if m.Truncated {
		about += ", start of " + output.Size(int64(m.Bytes))
	}
	topic := output.Printable(cmp.Or(m.Topic, "(HTTP)"))
	_, err := fmt.Fprintf(output.Stdout, "%s  %s  (%s)\n  %s\n  -> %s\n", when, topic, about, output.Printable(cmp.Or(m.Payload, "(empty)")), describeOutcome(m))
	return err
}

// describeOutcome returns one printable line.
func describeOutcome(m *v1.Message) string {
	var b strings.Builder
	b.WriteString(strings.ReplaceAll(string(m.Outcome), "_", " "))
	device := ""
	for _, r := range m.Readings {
		if r.Device != device {
			if device != "" {
				b.WriteString(";")
			}
			device = r.Device
			fmt.Fprintf(&b, " of %s:", output.Printable(device))
		}
		fmt.Fprintf(&b, " %s=%s", output.Printable(r.Sensor), output.Printable(r.Value))
	}
	if len(m.Readings) < m.ReadingCount {
		fmt.Fprintf(&b, " (%s in all)", output.Count(m.ReadingCount))
	}
	switch {
	case m.Reason != "" && len(m.Readings) > 0:
		fmt.Fprintf(&b, " (%s)", output.Printable(m.Reason))
	case m.Reason != "":
		fmt.Fprintf(&b, ": %s", output.Printable(m.Reason))
	case m.Outcome == v1.MessageNoMapping:
		b.WriteString(": for subscribers only")
	}
	return b.String()
}

package datacmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

// diagnose returns nil for a limited token. A failure does not hide the trace.
func (c *TraceCmd) diagnose(ctx context.Context, cl *client.Client) *v1.Diagnosis {
	d, err := cl.Diagnose(ctx, c.Device)
	refusal, refused := errors.AsType[*client.Error](err)
	switch {
	case refused && refusal.Status == http.StatusForbidden:
		return nil
	case err != nil:
		return &v1.Diagnosis{ID: c.Device, Reasons: []v1.Reason{}, Warnings: []string{"no diagnosis: " + err.Error()}}
	}
	return &d
}

// printDiagnosis omits the warnings that were printed before.
func printDiagnosis(w io.Writer, d *v1.Diagnosis, printed []string) {
	if d == nil {
		return
	}
	printIncomplete(w, slices.DeleteFunc(d.Warnings, func(text string) bool { return slices.Contains(printed, text) }))
	if len(d.Reasons) == 0 && d.LastSeen != nil {
		fmt.Fprintf(w, "\nNo problem found. The latest telemetry arrived at %s.\n", d.LastSeen)
	}
	for _, r := range d.Reasons {
		fmt.Fprintf(w, "\nProblem:   %s\nNext step: %s\n", output.Printable(r.Text), output.Printable(r.Next))
		if r.Mapping == nil || r.Mapping.Ready {
			continue
		}
		fmt.Fprintf(w, "This mapping gives the device %s the sensors %s:\n", r.Mapping.Device, output.Printable(strings.Join(r.Mapping.Sensors, ", ")))
		for line := range strings.Lines(r.Mapping.Rules) {
			fmt.Fprintln(w, "    "+output.Printable(strings.TrimSuffix(line, "\n")))
		}
	}
}

func printIncomplete(w io.Writer, warnings []string) {
	for _, text := range warnings {
		fmt.Fprintln(w, "Incomplete: "+output.Printable(text))
	}
}

const busiestShown = 3

// fleetTrace is the JSON output for the fleet.
type fleetTrace struct {
	v1.DiagnosisSummary
	BusiestClients   []v1.BusyClient  `json:"busiest_clients,omitempty"`
	BusiestAddresses []v1.BusyAddress `json:"busiest_addresses,omitempty"`
}

func printBusiest(w io.Writer, live *v1.Live) {
	if len(live.BusiestClients) == 0 {
		return
	}
	fmt.Fprintln(w, "Busiest clients, per second:")
	for _, measure := range v1.ClientMeasures() {
		var leaders []string
		for _, c := range live.ClientsBy(measure) {
			if rate := c.Rate(measure); rate > 0 && len(leaders) < busiestShown {
				leaders = append(leaders, fmt.Sprintf("%s (%.1f)", output.Printable(c.ID), rate))
			}
		}
		fmt.Fprintf(w, "  %s: %s\n", measure, cmp.Or(strings.Join(leaders, ", "), "none"))
	}
	var addresses []string
	for _, a := range live.BusiestAddresses {
		addresses = append(addresses, fmt.Sprintf("%s (%.1f)", output.Printable(a.Address), a.Connections))
	}
	fmt.Fprintf(w, "  connections by address: %s\n\n", cmp.Or(strings.Join(addresses, ", "), "none"))
}

func (c *TraceCmd) summarize(ctx context.Context, cl *client.Client) error {
	if c.From != "" || c.To != "" {
		return errors.New("--from and --to need a device id")
	}
	summary, err := cl.DiagnoseFleet(ctx)
	if err != nil {
		return err
	}
	live, err := cl.Live(ctx, busiestShown)
	if err != nil {
		summary.Warnings = append(summary.Warnings, "the busiest clients are unknown: "+err.Error())
	}
	return listing.Buffered(func(w io.Writer) error {
		if c.JSON {
			return output.JSON(w, fleetTrace{summary, live.BusiestClients, live.BusiestAddresses})
		}
		printBusiest(w, &live)
		for _, cause := range summary.Causes {
			bound := ""
			if cause.AtLeast {
				bound = " or more"
			}
			fmt.Fprintf(w, "%s: %d%s\n", cause.Title, cause.Count, bound)
			for _, r := range cause.Examples[:min(len(cause.Examples), c.Limit)] {
				fmt.Fprintf(w, "  %s: %s\n", output.Printable(cmp.Or(r.ID, "-")), output.Printable(r.Text))
			}
		}
		if len(summary.Causes) == 0 {
			fmt.Fprintln(w, "No problem found.")
		} else {
			fmt.Fprintln(w, "\nFor the next step, run: sluice trace ID")
		}
		printSuggestions(w, summary.Causes)
		printIncomplete(w, summary.Warnings)
		return nil
	})
}

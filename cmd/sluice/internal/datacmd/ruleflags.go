package datacmd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

func warn(warnings ...string) {
	for _, text := range warnings {
		fmt.Fprintln(output.Stderr, "warning:", output.Printable(text))
	}
}

// actionFlags define one action of a rule.
type actionFlags struct {
	Command string `placeholder:"NAME" help:"Send this command to the device."`
	Payload string `placeholder:"JSON" help:"Content of the command."`
	Timeout string `placeholder:"DURATION" help:"Time until the command expires; default: 1h, or 5m for a write to a machine."`
	Desired string `placeholder:"JSON" help:"Merge this object into the desired state of the device's shadow."`
	Shadow  string `placeholder:"NAME" help:"Use a named shadow instead of the classic one."`
}

// action returns nil if no flag is set.
func (f actionFlags) action(prefix string) (*v1.RuleAction, error) {
	if f == (actionFlags{}) {
		return nil, nil
	}
	for _, flag := range [][2]string{{"payload", f.Payload}, {"desired", f.Desired}} {
		if err := json.Unmarshal([]byte(cmp.Or(flag[1], "{}")), new(json.RawMessage)); err != nil {
			return nil, fmt.Errorf("--%s-%s is not valid JSON: %w", prefix, flag[0], err)
		}
	}
	return &v1.RuleAction{Command: f.Command, Payload: []byte(f.Payload), Timeout: f.Timeout, Desired: []byte(f.Desired), Shadow: f.Shadow}, nil
}

type backtestFlags struct {
	From string `placeholder:"TIME" help:"Start of the period: RFC 3339, a date, or 7d for a week ago; default: 24 hours before its end."`
	To   string `placeholder:"TIME" help:"End of the period; default: now."`
	JSON bool   `name:"json" help:"Print JSON."`
}

func optionalTime(flag, text string, now time.Time) (*v1.Time, error) {
	t, err := flagvalue.Time(flag, text, now)
	if err != nil || text == "" {
		return nil, err
	}
	return new(v1.Time(t.UnixMicro())), nil
}

func (f *backtestFlags) period() (from, to *v1.Time, err error) {
	now := time.Now()
	if from, err = optionalTime("from", f.From, now); err == nil {
		to, err = optionalTime("to", f.To, now)
	}
	return from, to, err
}

func (f *backtestFlags) print(result *v1.Backtest) error {
	if f.JSON {
		return output.JSON(output.Stdout, result)
	}
	warn(result.Warnings...)
	t := output.NewTable(output.Stdout, "OPENED", "CLOSED", "DEVICE", "READING")
	for _, a := range result.Alerts {
		closed := "open"
		if a.Closed != nil {
			closed = a.Closed.String()
		}
		t.Row(a.Opened.String(), closed, a.DeviceID, output.Printable(a.Detail))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	fmt.Fprintf(output.Stderr, "alerts: %d, on %d of %d devices; readings: %d, from %v to %v\n",
		result.Total, result.FiringDevices, result.Devices, result.Readings, result.From, result.To)
	if result.NoData > 0 {
		fmt.Fprintf(output.Stderr, "of these, for missing data: %d\n", result.NoData)
	}
	if len(result.Alerts) < result.Total {
		warn(fmt.Sprintf("only the earliest %d alerts are listed", len(result.Alerts)))
	}
	return nil
}

package notifycmd

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/settingscmd"
)

// NotifyCmd is the command "sluice notify".
type NotifyCmd struct {
	List    listCmd            `cmd:"" role:"viewer" help:"List receivers with their routes and delivery status."`
	Set     setCmd             `cmd:"" help:"Create or replace a receiver."`
	Test    testCmd            `cmd:"" role:"operator" help:"Send a test notification and print the receiver's response."`
	Show    settingscmd.Show   `cmd:"" kind:"receiver" role:"viewer" help:"Print a receiver as YAML, without secrets."`
	Delete  settingscmd.Delete `cmd:"" kind:"receiver" role:"admin" help:"Delete a receiver and its undelivered notifications."`
	Silence silenceCmd         `cmd:"" help:"Hold back the notifications of matching alerts for a time."`
}

type listCmd struct {
	connect.APIFlags
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *listCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		list, err := cl.Receivers(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			return output.JSON(output.Stdout, v1.ReceiverList{Receivers: list})
		}
		t := output.NewTable(output.Stdout, "RECEIVER", "TYPE", "DESTINATION", "ROUTE", ">WAITING", ">SENT", "STATUS")
		for _, r := range list {
			waiting, sent := "-", "-"
			if r.Status != nil {
				waiting, sent = strconv.Itoa(r.Status.Waiting), output.Count(r.Status.Sent)
			}
			status := describe(r.Status)
			if r.Status != nil && r.Status.Held > 0 {
				status += fmt.Sprintf("; %d held for the daily summary", r.Status.Held)
			}
			t.Row(r.Name, r.Type, output.Printable(r.Destination), output.Printable(r.Match.String()), waiting, sent, output.Printable(status))
		}
		return t.Flush()
	})
}

func describe(st *v1.ReceiverStatus) string {
	switch {
	case st == nil:
		return "unknown: no node is sending"
	case st.FailingSince != nil && st.Refused > 0:
		return fmt.Sprintf("failing since %s: %s; %d refused: %s", brief(*st.FailingSince), st.LastError, st.Refused, st.RefusedAlerts)
	case st.FailingSince != nil:
		return "failing since " + brief(*st.FailingSince) + ": " + st.LastError
	case st.LastError != "" && st.LastSent == nil:
		return "last error: " + st.LastError
	case st.LastSent != nil:
		return "last sent " + brief(*st.LastSent)
	}
	return "idle"
}

func brief(t v1.Time) string { return t.Time().Format(time.RFC3339) }

type testCmd struct {
	connect.APIFlags
	Name string `arg:"" help:"Name of the receiver."`
}

// Run implements kong.
func (c *testCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		result, err := cl.TestReceiver(ctx, c.Name)
		if err != nil {
			return err
		}
		if !result.Delivered {
			return fmt.Errorf("the test from node %s to receiver %s failed: %s", result.Node, c.Name, result.Response)
		}
		fmt.Fprintf(output.Stdout, "receiver %s accepted the test from node %s: %s\n", c.Name, result.Node, result.Response)
		return nil
	})
}

// MatchFlags select alerts.
type MatchFlags struct {
	Group    []string `group:"Matching alerts:" placeholder:"PATTERN" help:"Device groups. In all patterns, * matches any text."`
	Device   []string `group:"Matching alerts:" placeholder:"PATTERN" help:"Device ids."`
	Sensor   []string `group:"Matching alerts:" placeholder:"PATTERN" sep:"none" help:"Sensor name; repeatable."`
	Rule     []string `group:"Matching alerts:" placeholder:"PATTERN" help:"Rule names."`
	Cause    []string `group:"Matching alerts:" placeholder:"PATTERN" sep:"none" help:"Cause, such as \"missing data\"; repeatable."`
	Severity string   `group:"Matching alerts:" placeholder:"MIN" help:"Minimum severity: notice, warning, critical, or 0 to 100."`

	Kind      []string `group:"Matching alerts:" placeholder:"KIND" help:"Kinds: detector, rule, model, external, gateway, or cluster for cluster alarms. By default, a receiver gets all but cluster."`
	Attribute []string `group:"Matching alerts:" placeholder:"NAME=PATTERN" sep:"none" help:"Attribute of the device, such as site=Oslo; repeatable."`
}

func (f *MatchFlags) matcher() (m v1.AlertMatcher, err error) {
	m = v1.AlertMatcher{Devices: f.Device, Groups: f.Group, Sensors: f.Sensor, Rules: f.Rule, Causes: f.Cause, Kinds: f.Kind}
	for _, text := range f.Attribute {
		name, pattern, ok := strings.Cut(text, "=")
		if !ok {
			return m, fmt.Errorf("invalid --attribute %q: use NAME=PATTERN", text)
		}
		if m.Attributes == nil {
			m.Attributes = map[string][]string{}
		}
		m.Attributes[name] = append(m.Attributes[name], pattern)
	}
	var named bool
	if m.SeverityMin, named = map[string]float64{"": 0, "notice": 25, "warning": 50, "critical": 75}[f.Severity]; named {
		return m, nil
	}
	if m.SeverityMin, err = strconv.ParseFloat(f.Severity, 64); err != nil || !(m.SeverityMin >= 0 && m.SeverityMin <= 100) {
		return m, fmt.Errorf("invalid --severity %q: use notice, warning, critical, or 0 to 100", f.Severity)
	}
	return m, nil
}

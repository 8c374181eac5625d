package controlcmd

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/broker/restraint"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/lib/duration"
)

type clientsLimitCmd struct {
	connect.APIFlags
	Client   string  `arg:"" optional:"" help:"Client id."`
	Login    string  `help:"Limit all connections of this identity together."`
	Device   string  `help:"Limit the publishes on the topic of this device or gateway."`
	Group    string  `help:"Limit each device of this group."`
	Messages float64 `placeholder:"N" help:"Messages per second. Each element of an array counts."`
	Readings float64 `placeholder:"N" help:"Readings per second."`
	Bytes    float64 `placeholder:"N" help:"Payload bytes per second."`
	Remove   bool    `help:"Remove the limit."`
}

// Run implements kong.
func (c *clientsLimitCmd) Run(ctx context.Context) error {
	limit := restraint.Limit{
		Client: c.Client, Login: c.Login, Device: c.Device, Group: c.Group,
		Messages: c.Messages, Readings: c.Readings, Bytes: c.Bytes,
	}
	if c.Remove {
		limit.Messages = 1 // only the selector matters
	}
	if limit.Messages == 0 && limit.Readings == 0 && limit.Bytes == 0 {
		return errors.New("specify --messages, --readings or --bytes")
	}
	id := v1.SettingID{Kind: restraint.LimitKind, Name: settingName(limitSubject(limit))}
	return c.With(func(cl *client.Client) error {
		return changeRestraint(ctx, cl, id, limit, v1.ApplyRequest{}, c.Remove)
	})
}

type clientsBlockCmd struct {
	connect.APIFlags
	Client  string `arg:"" optional:"" help:"Client id."`
	Address string `help:"IP address, or a network such as 10.1.2.0/24. Behind a load balancer, this needs the PROXY protocol or preserved addresses."`
	For     string `default:"1h" placeholder:"DURATION" help:"Length of the block, such as 30m or 7d."`
	Reason  string `help:"Note for other operators."`
	Confirm bool   `help:"Allow blocking a large network."`
	Remove  bool   `help:"End the block."`
}

// Run implements kong.
func (c *clientsBlockCmd) Run(ctx context.Context) error {
	length, err := duration.Parse(c.For)
	if err != nil || length < time.Second {
		return fmt.Errorf("invalid --for %q: use a duration of at least 1s, such as 30m or 7d", c.For)
	}
	block := restraint.Block{Client: c.Client, Address: c.Address, Reason: c.Reason}
	block.Until = time.Now().Add(length).UTC().Format(time.RFC3339)
	id := v1.SettingID{Kind: restraint.BlockKind, Name: settingName(blockSubject(block))}
	return c.With(func(cl *client.Client) error {
		return changeRestraint(ctx, cl, id, block, v1.ApplyRequest{Confirm: c.Confirm}, c.Remove)
	})
}

func changeRestraint(ctx context.Context, cl *client.Client, id v1.SettingID, spec restraint.Spec, req v1.ApplyRequest, remove bool) error {
	if err := spec.Validate(); err != nil {
		return err
	}
	text, err := json.Marshal(spec)
	if err != nil {
		return err
	}
	outcome := "removed"
	if remove {
		req.Delete = []v1.SettingID{id}
	} else {
		req.Settings = []v1.Setting{{SettingID: id, Spec: text}}
		outcome = output.Printable(string(text))
	}
	result, err := cl.Apply(ctx, req)
	if err != nil {
		return err
	}
	for _, warning := range result.Warnings {
		fmt.Fprintln(output.Stderr, "warning:", output.Printable(warning))
	}
	if remove && len(result.Changes) == 0 {
		return fmt.Errorf("there is no %s %s: see sluice clients restraints", id.Kind, id.Name)
	}
	_, err = fmt.Fprintf(output.Stdout, "%s %s: %s\n", id.Kind, id.Name, outcome)
	return err
}

func limitSubject(l restraint.Limit) (selector, value string) {
	switch {
	case l.Login != "":
		return "login", l.Login
	case l.Device != "":
		return "device", l.Device
	case l.Group != "":
		return "group", l.Group
	}
	return "client", l.Client
}

func blockSubject(b restraint.Block) (selector, value string) {
	if b.Address != "" {
		return "address", b.Address
	}
	return "client", b.Client
}

var notInName = regexp.MustCompile(`[^A-Za-z0-9._-]`)

// settingName gives different values different names, although a client ID can be any text.
func settingName(selector, value string) string {
	const lengthMax = 100
	plain := notInName.ReplaceAllString(value, "_")
	if plain == value && len(plain) <= lengthMax {
		return selector + "-" + plain
	}
	sum := sha256.Sum256([]byte(value))
	return fmt.Sprintf("%s-%.*s-%x", selector, lengthMax, plain, sum[:4])
}

type clientsRestraintsCmd struct{ connect.APIFlags }

// Run implements kong.
func (c *clientsRestraintsCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		t := output.NewTable(output.Stdout, "KIND", "NAME", "APPLIES TO", "RULE")
		err := eachSetting(ctx, cl, restraint.LimitKind, func(name string, l restraint.Limit) {
			selector, value := limitSubject(l)
			t.Row(restraint.LimitKind, name, selector+" "+output.Printable(value), describeRates(l))
		})
		if err != nil {
			return err
		}
		err = eachSetting(ctx, cl, restraint.BlockKind, func(name string, b restraint.Block) {
			if selector, value := blockSubject(b); b.End().After(time.Now()) {
				t.Row(restraint.BlockKind, name, selector+" "+output.Printable(value), output.Printable("until "+b.Until+": "+cmp.Or(b.Reason, "no reason given")))
			}
		})
		if err != nil {
			return err
		}
		return t.Flush()
	})
}

func eachSetting[T any](ctx context.Context, cl *client.Client, kind string, visit func(name string, spec T)) error {
	list, err := cl.Settings(ctx, kind)
	for _, s := range list {
		var spec T
		if err := json.Unmarshal(s.Spec, &spec); err != nil {
			return fmt.Errorf("decode %s %s: %w", kind, s.Name, err)
		}
		visit(s.Name, spec)
	}
	return err
}

func describeRates(l restraint.Limit) string {
	var parts []string
	units := []string{"messages", "readings", "bytes"}
	for i, rate := range []float64{l.Messages, l.Readings, l.Bytes} {
		if rate > 0 {
			parts = append(parts, fmt.Sprintf("%v %s/s", rate, units[i]))
		}
	}
	return strings.Join(parts, ", ")
}

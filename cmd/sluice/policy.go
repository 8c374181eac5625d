package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/auth/policy"
)

type policyCmd struct {
	List     policyListCmd     `cmd:"" role:"viewer" help:"List the policies of the cluster."`
	Get      policyGetCmd      `cmd:"" role:"viewer" help:"Print a policy."`
	Put      policyPutCmd      `cmd:"" role:"admin" help:"Replace a policy by a file, or make one, on all nodes."`
	Remove   policyRemoveCmd   `cmd:"" role:"admin" help:"Remove policies; without any, MQTT clients may do everything."`
	Test     policyTestCmd     `cmd:"" role:"viewer" help:"Say whether a device may do something, which rule decides, and why."`
	Refusals policyRefusalsCmd `cmd:"" role:"viewer" help:"Show what clients were not allowed to do, or would not be, with the rule that is missing."`
	Import   policyImportCmd   `cmd:"" role:"admin" help:"Translate a policy of AWS IoT Core and store it."`
}

type policyListCmd struct{ apiFlag }

// Run implements kong.
func (c *policyListCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		list, err := cl.Policies(ctx)
		if err != nil {
			return err
		}
		t := newTable(stdout, "POLICY", ">RULES", "STATE")
		for _, p := range list {
			t.row(p.Name, strconv.Itoa(p.Rules), policyState(p.DryRun))
		}
		return t.flush()
	})
}

func policyState(dry bool) string {
	if dry {
		return "dry run"
	}
	return "in force"
}

type policyGetCmd struct {
	apiFlag
	Name string `arg:"" help:"Name of the policy."`
}

// Run implements kong.
func (c *policyGetCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		text, err := cl.Policy(ctx, c.Name)
		if err == nil {
			_, err = exactOut().Write(text)
		}
		return err
	})
}

type policyPutCmd struct {
	apiFlag
	Name string `arg:"" help:"Name of the policy."`
	File string `arg:"" help:"File with the document (YAML); - is standard input."`
}

// Help is shown with --help.
func (policyPutCmd) Help() string {
	return `With a policy in force, a device has devices/ID/# and what rules allow, and nothing else:

  dry_run: true        # decides nothing yet: see sluice policy refusals
  rules:
    - {allow: [publish, subscribe], topics: "tele/${device}/#"}
    - {for: {identity: dashboard}, allow: [connect, subscribe], clients: "dashboard-*", topics: "devices/#"}`
}

// Run implements kong.
func (c *policyPutCmd) Run(ctx context.Context) error {
	text, err := readAll(c.File)
	if err != nil {
		return err
	}
	return c.with(func(cl *client.Client) error { return putPolicy(ctx, cl, c.Name, text) })
}

func putPolicy(ctx context.Context, cl *client.Client, name string, text []byte) error {
	if err := cl.PutPolicy(ctx, name, text); err != nil {
		return err
	}
	rules, dry := policy.Describe(string(text))
	if dry {
		list, err := cl.Policies(ctx)
		if err != nil {
			return fmt.Errorf("policy %s is stored; list the policies: %w", name, err)
		}
		dry = slices.ContainsFunc(list, func(p api.Policy) bool { return p.Name == name && p.DryRun })
		if !slices.ContainsFunc(list, func(p api.Policy) bool { return !p.DryRun }) {
			fmt.Fprintln(stdout, "no policy is in force: every client that connects may publish and subscribe on all topics")
		}
	}
	fmt.Fprintf(stdout, "policy %s: %d rules, %s on all nodes\n", name, rules, policyState(dry))
	return nil
}

type policyRemoveCmd struct {
	apiFlag
	Name []string `arg:"" help:"Names of the policies."`
}

// Run implements kong.
func (c *policyRemoveCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		for _, name := range c.Name {
			if err := cl.RemovePolicy(ctx, name); err != nil {
				return err
			}
			fmt.Fprintln(stdout, name, "removed")
		}
		return nil
	})
}

type policyTestCmd struct {
	apiFlag
	Device  string `arg:"" help:"Identity of the client: the device id, or the name in its certificate."`
	Action  string `arg:"" help:"connect, publish, retain, subscribe or receive."`
	Topic   string `arg:"" optional:"" help:"Topic, or filter of a subscription."`
	Client  string `help:"Client id, unless it is the identity."`
	Address string `help:"IP address of the client."`
	JSON    bool   `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *policyTestCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		x, err := cl.Explain(ctx, c.Device, c.Action, c.Topic, c.Client, c.Address)
		if err != nil {
			return err
		}
		if c.JSON {
			return json.NewEncoder(stdout).Encode(x)
		}
		return printExplanation(stdout, &x)
	})
}

func printExplanation(w io.Writer, x *policy.Explanation) error {
	b := &strings.Builder{}
	fmt.Fprintf(b, "%s: %s\n", map[bool]string{true: "allowed", false: "refused"}[x.Allowed], x.Reason)
	if x.DryRun != "" {
		fmt.Fprintf(b, "with those that run dry, it would be otherwise: %s\n", x.DryRun)
	}
	if x.Missing != "" {
		fmt.Fprintf(b, "the missing rule: %s\n", x.Missing)
	}
	for _, near := range x.Near {
		fmt.Fprintf(b, "  %s\n", near)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

type policyRefusalsCmd struct {
	apiFlag
	Client string `arg:"" optional:"" help:"Client id; without one, the missing rules of the whole fleet."`
	JSON   bool   `name:"json" help:"Print JSON, one refusal a line."`
}

// Run implements kong.
func (c *policyRefusalsCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		list, err := cl.Refusals(ctx, c.Client)
		if err != nil {
			return err
		}
		if c.JSON {
			enc := json.NewEncoder(stdout)
			for i := range list {
				if err := enc.Encode(list[i]); err != nil {
					return err
				}
			}
			return nil
		}
		if c.Client == "" {
			return printMissing(stdout, list)
		}
		t := newTable(stdout, "LAST", ">COUNT", "REFUSED")
		for i := range list {
			t.row(list[i].Last.String(), strconv.FormatUint(list[i].Count, 10), refusalText(&list[i]))
		}
		return t.flush()
	})
}

func refusalText(r *api.Refusal) string {
	what := r.Action
	if r.Topic != "" {
		what += " " + printable(r.Topic)
	}
	if r.DryRun {
		what += " (dry run)"
	}
	if r.Rule != "" {
		return what + ": denied by " + r.Rule
	}
	return what + ": no rule " + printable(r.Missing)
}

// printMissing gathers refusals by the rule that would have helped, or did it.
func printMissing(w io.Writer, list []api.Refusal) error {
	type cause struct {
		text    string
		clients map[string]bool
		count   uint64
		example *api.Refusal
	}
	byText := map[string]*cause{}
	var all []*cause
	for i := range list {
		r := &list[i]
		text := "missing " + r.Missing
		if r.Rule != "" {
			text = "denied by " + r.Rule
		}
		if r.DryRun {
			text += " (dry run)"
		}
		c := byText[text]
		if c == nil {
			c = &cause{text, map[string]bool{}, 0, r}
			byText[text] = c
			all = append(all, c)
		}
		c.clients[r.Client] = true
		c.count += r.Count
	}
	slices.SortStableFunc(all, func(a, b *cause) int { return cmp.Compare(len(b.clients), len(a.clients)) })
	t := newTable(w, ">CLIENTS", ">COUNT", "RULE", "LAST CLIENT")
	for _, c := range all {
		t.row(strconv.Itoa(len(c.clients)), strconv.FormatUint(c.count, 10), printable(c.text), printable(c.example.Client))
	}
	return t.flush()
}

type policyImportCmd struct {
	apiFlag
	File     string `arg:"" help:"Policy of AWS IoT Core: the document, or what aws iot get-policy prints; - is standard input."`
	Name     string `help:"Name of the policy; that of the file unless it is given."`
	DryRun   bool   `help:"It decides nothing yet, and notes what it would refuse."`
	LeaveOut bool   `help:"Leave out what has no translation, in allow statements."`
	Print    bool   `help:"Print the translation, and store nothing."`
}

// Run implements kong.
func (c *policyImportCmd) Run(ctx context.Context) error {
	data, err := readAll(c.File)
	if err != nil {
		return err
	}
	text, left, err := policy.FromAWS(data, c.DryRun, c.LeaveOut)
	if err != nil {
		return fmt.Errorf("nothing is imported: %w", err)
	}
	for _, what := range left {
		fmt.Fprintln(stderr, "left out:", what)
	}
	if c.Print {
		_, err := io.WriteString(exactOut(), text)
		return err
	}
	name := cmp.Or(c.Name, strings.TrimSuffix(filepath.Base(c.File), filepath.Ext(c.File)))
	if name == "-" {
		return errors.New("standard input has no name: give one with --name")
	}
	return c.with(func(cl *client.Client) error {
		if c.DryRun {
			list, err := cl.Policies(ctx)
			if err != nil {
				return err
			}
			if slices.ContainsFunc(list, func(p api.Policy) bool { return p.Name == name && !p.DryRun }) {
				return fmt.Errorf("policy %s is in force, and --dry-run would end that: try the new rules beside it with another --name", name)
			}
		}
		return putPolicy(ctx, cl, name, []byte(text))
	})
}

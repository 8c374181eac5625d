package securitycmd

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

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/settingscmd"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/view"
	"github.com/sluice-iot/sluice/internal/auth/policy"
)

// PolicyCmd is the command "sluice policy".
type PolicyCmd struct {
	List     policyListCmd      `cmd:"" role:"viewer" help:"List the cluster's access policies (ACLs)."`
	Show     settingscmd.Show   `cmd:"" kind:"policy" role:"viewer" help:"Print a policy."`
	Set      policyPutCmd       `cmd:"" role:"admin" help:"Create or replace a policy from a file, on all nodes."`
	Delete   settingscmd.Delete `cmd:"" kind:"policy" role:"admin" help:"Delete policies. With no policies, MQTT clients are unrestricted unless logins are required."`
	Test     policyTestCmd      `cmd:"" role:"viewer" help:"Check whether a device may perform an action, and which rule decides."`
	Refusals policyRefusalsCmd  `cmd:"" role:"viewer" help:"Show denied requests, including dry-run denials, and the rule that would allow each."`
	Import   policyImportCmd    `cmd:"" role:"admin" help:"Convert an AWS IoT Core policy or a Mosquitto ACL file, and store it."`
}

type policyListCmd struct{ connect.APIFlags }

// Run implements kong.
func (c *policyListCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		list, err := cl.Policies(ctx)
		if err != nil {
			return err
		}
		t := output.NewTable(output.Stdout, "POLICY", ">RULES", "STATE")
		for _, p := range list {
			t.Row(p.Name, strconv.Itoa(p.Rules), policyState(p.DryRun))
		}
		return t.Flush()
	})
}

func policyState(dry bool) string {
	if dry {
		return "dry run"
	}
	return "in force"
}

type policyPutCmd struct {
	connect.APIFlags
	Name string `arg:"" help:"Name of the policy."`
	File string `arg:"" help:"Policy document (YAML); - for standard input."`
}

// Help is shown with --help.
func (policyPutCmd) Help() string {
	return `Once a policy is enforced, a device can use only devices/ID/# and the topics that rules allow:

  dry_run: true        # not enforced yet: see sluice policy refusals
  rules:
    - {allow: [publish, subscribe], topics: "tele/${device}/#"}
    - {for: {identity: dashboard}, allow: [connect, subscribe], clients: "dashboard-*", topics: "devices/#"}`
}

// Run implements kong.
func (c *policyPutCmd) Run(ctx context.Context) error {
	text, err := flagvalue.ReadAll(c.File)
	if err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error { return putPolicy(ctx, cl, c.Name, text) })
}

func putPolicy(ctx context.Context, cl *client.Client, name string, text []byte) error {
	if err := cl.PutPolicy(ctx, name, text); err != nil {
		return err
	}
	rules, dry := policy.Describe(string(text))
	if dry {
		list, err := cl.Policies(ctx)
		if err != nil {
			return fmt.Errorf("policy %s was stored, but listing policies failed: %w", name, err)
		}
		dry = slices.ContainsFunc(list, func(p v1.Policy) bool { return p.Name == name && p.DryRun })
		if !slices.ContainsFunc(list, func(p v1.Policy) bool { return !p.DryRun }) {
			fmt.Fprintln(output.Stdout, "no policy is in force: every client that connects may publish and subscribe on all topics")
		}
	}
	fmt.Fprintf(output.Stdout, "policy %s: %d rules, %s on all nodes\n", name, rules, policyState(dry))
	return nil
}

type policyTestCmd struct {
	connect.APIFlags
	Device  string `arg:"" help:"Identity of the client: the device id, or the name in its certificate."`
	Action  string `arg:"" help:"connect, publish, retain, subscribe, receive or store."`
	Topic   string `arg:"" optional:"" help:"Topic, or topic filter for subscribe."`
	Client  string `help:"Client id; default: the identity."`
	Address string `help:"IP address of the client."`
	JSON    bool   `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *policyTestCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		x, err := cl.Explain(ctx, c.Device, c.Action, c.Topic, c.Client, c.Address)
		if err != nil {
			return err
		}
		if c.JSON {
			return json.NewEncoder(output.Stdout).Encode(x)
		}
		return printExplanation(output.Stdout, &x)
	})
}

func printExplanation(w io.Writer, x *rbac.Explanation) error {
	b := &strings.Builder{}
	fmt.Fprintf(b, "%s: %s\n", map[bool]string{true: "allowed", false: "refused"}[x.Allowed], x.Reason)
	if x.DryRun != "" {
		fmt.Fprintf(b, "dry-run policies would change the result: %s\n", x.DryRun)
	}
	if x.Missing != "" {
		fmt.Fprintf(b, "missing rule: %s\n", x.Missing)
	}
	for _, near := range x.Near {
		fmt.Fprintf(b, "  %s\n", near)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

type policyRefusalsCmd struct {
	connect.APIFlags
	Client string `arg:"" optional:"" help:"Client id; omit to list the missing rules for the whole fleet."`
	JSON   bool   `name:"json" help:"Print JSON, one rejection per line."`
}

// Run implements kong.
func (c *policyRefusalsCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		list, err := cl.Refusals(ctx, c.Client)
		if err != nil {
			return err
		}
		if c.JSON {
			enc := json.NewEncoder(output.Stdout)
			for i := range list {
				if err := enc.Encode(list[i]); err != nil {
					return err
				}
			}
			return nil
		}
		if c.Client == "" {
			return printMissing(output.Stdout, list)
		}
		t := output.NewTable(output.Stdout, "LAST", ">COUNT", "REFUSED")
		for i := range list {
			t.Row(list[i].Last.String(), strconv.FormatUint(list[i].Count, 10), view.RefusalText(&list[i]))
		}
		return t.Flush()
	})
}

// printMissing gathers refusals by the rule that would have helped, or did it.
func printMissing(w io.Writer, list []v1.Refusal) error {
	type cause struct {
		text    string
		clients map[string]bool
		count   uint64
		example *v1.Refusal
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
	t := output.NewTable(w, ">CLIENTS", ">COUNT", "RULE", "LAST CLIENT")
	for _, c := range all {
		t.Row(strconv.Itoa(len(c.clients)), strconv.FormatUint(c.count, 10), output.Printable(c.text), output.Printable(c.example.Client))
	}
	return t.Flush()
}

type policyImportCmd struct {
	connect.APIFlags
	File     string `arg:"" help:"AWS IoT Core policy document, the output of aws iot get-policy, or a Mosquitto ACL file; - for standard input."`
	Name     string `help:"Name of the policy; default: the file name."`
	DryRun   bool   `help:"Store the policy in dry-run mode: record denials without enforcing them."`
	LeaveOut bool   `help:"Skip parts of allow statements, or ACL lines, that cannot be converted."`
	Print    bool   `help:"Print the converted policy without storing it."`

	OwnTopics bool `help:"Mosquitto: keep the built-in permission of every login for devices/ID/#."`
	Confirm   bool `help:"Mosquitto: store the policy even if devices or clients lose permissions."`
}

func (c *policyImportCmd) policyName() string {
	return cmp.Or(c.Name, strings.TrimSuffix(filepath.Base(c.File), filepath.Ext(c.File)))
}

// Run implements kong.
func (c *policyImportCmd) Run(ctx context.Context) error {
	data, err := flagvalue.ReadAll(c.File)
	if err != nil {
		return err
	}
	if policy.IsMosquitto(data) {
		return c.importACL(ctx, data)
	}
	text, left, err := policy.FromAWS(data, c.DryRun, c.LeaveOut)
	if err != nil {
		return fmt.Errorf("nothing imported: %w", err)
	}
	for _, what := range left {
		fmt.Fprintln(output.Stderr, "skipped:", what)
	}
	if c.Print {
		_, err := io.WriteString(output.ExactOut(), text)
		return err
	}
	name := c.policyName()
	if name == "-" {
		return errors.New("--name is required when reading from standard input")
	}
	return c.With(func(cl *client.Client) error {
		if c.DryRun {
			list, err := cl.Policies(ctx)
			if err != nil {
				return err
			}
			if slices.ContainsFunc(list, func(p v1.Policy) bool { return p.Name == name && !p.DryRun }) {
				return fmt.Errorf("policy %s is in force, and --dry-run would stop enforcing it: test the new rules under another --name", name)
			}
		}
		return putPolicy(ctx, cl, name, []byte(text))
	})
}

package settingscmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

// changeFlags are common to the commands that change settings.
type changeFlags struct {
	connect.APIFlags
	DryRun  bool `help:"Show the changes and their effects, but change nothing; read access is enough."`
	Check   bool `help:"Same as --dry-run, but fail if anything differs."`
	Confirm bool `help:"Allow changes that lose data or access, end a policy, or make a changed rule send commands."`
	JSON    bool `name:"json" help:"Print JSON."`

	ConfirmEffects []v1.EffectType `placeholder:"TYPE" help:"Allow only the effects of these types, such as commands or uncovered."`
}

// ApplyCmd is the command "sluice apply".
type ApplyCmd struct {
	File       []string `short:"f" required:"" sep:"none" placeholder:"PATH" help:"YAML or JSON file, a directory of them, or - for standard input; repeatable."`
	Prune      bool     `help:"Delete the owner's settings that the files lack. Without --owner: those without an owner, of the kinds in the files."`
	PruneKinds []string `placeholder:"KIND" help:"Prune these kinds, or all, even if no file has one."`
	Owner      *string  `placeholder:"NAME" help:"Team or pipeline that owns these settings and group memberships."`
	TakeOver   []string `placeholder:"OWNER" help:"Take the settings in the files from this owner; none adopts those without one."`
	AllowEmpty bool     `help:"Accept paths without settings, to prune an owner's last one."`
	changeFlags
}

// Help is shown with --help.
func (ApplyCmd) Help() string {
	return `A file has one or more settings, separated by lines with ---. sluice settings export writes such files,
and sluice settings kinds lists the kinds, some of which need the role admin.

  kind: rule
  name: freezer-warm
  spec:
    condition: temperature > -15
    for: 10m`
}

// Run implements kong.
func (c *ApplyCmd) Run(ctx context.Context) error {
	switch {
	case c.Owner != nil && *c.Owner == "":
		return errors.New("--owner is empty: name one, or omit the flag")
	case c.Owner == nil && c.AllowEmpty:
		return errors.New("--allow-empty requires --owner")
	}
	return c.With(func(cl *client.Client) error {
		kinds, err := cl.SettingKinds(ctx)
		if err != nil {
			return err
		}
		req, err := c.read(kinds)
		if err != nil {
			return err
		}
		c.scope(&req, kinds)
		return c.send(ctx, cl, req)
	})
}

// scope sets the owner of a request, and what it prunes.
func (c *ApplyCmd) scope(req *v1.ApplyRequest, kinds []v1.SettingKind) {
	all := slices.Contains(c.PruneKinds, "all")
	req.TakeOver = c.TakeOver
	req.Prune = slices.DeleteFunc(slices.Clone(c.PruneKinds), func(name string) bool { return name == "all" })
	if c.Owner != nil {
		req.Owner = *c.Owner
		req.PruneOwned = c.Prune || all
		return
	}
	for _, k := range kinds {
		occurs := slices.ContainsFunc(req.Settings, func(s v1.Setting) bool { return s.Kind == k.Name })
		if c.Prune && occurs || all {
			req.Prune = append(req.Prune, k.Name)
		}
	}
}

func (c *ApplyCmd) read(kinds []v1.SettingKind) (v1.ApplyRequest, error) {
	r := reader{kinds: kinds, seen: map[string]bool{}, request: v1.ApplyRequest{Secrets: map[string]string{}}}
	r.optionalSecrets = c.DryRun || c.Check
	for _, path := range c.File {
		before := r.found()
		if err := r.readPath(path, true); err != nil {
			return r.request, err
		}
		prunes := c.Prune || len(c.PruneKinds) > 0
		if prunes && !c.AllowEmpty && r.found() == before {
			return r.request, fmt.Errorf("no settings found in %s: check the path, or use --owner with --allow-empty to prune what it had", path)
		}
	}
	for _, path := range r.skipped {
		if r.request.Secrets["file:"+path] == "" && !strings.HasSuffix(path, ".md") {
			fmt.Fprintf(output.Stderr, "sluice: warning: skipped %s: the name must end in .yaml, .yml or .json\n", path)
		}
	}
	if err := errors.Join(r.problems...); err != nil {
		return r.request, invalid(err.Error())
	}
	if len(r.request.Settings) == 0 && !c.AllowEmpty {
		return r.request, fmt.Errorf("no settings found in %s", strings.Join(c.File, ", "))
	}
	return r.request, nil
}

// invalid prints one problem per line, as editors expect.
func invalid(problems string) error {
	fmt.Fprintln(output.Stderr, problems)
	return errors.New("nothing was changed")
}

func (c *changeFlags) send(ctx context.Context, cl *client.Client, req v1.ApplyRequest) error {
	req.DryRun, req.Confirm = c.DryRun || c.Check, c.Confirm
	req.ConfirmEffects = c.ConfirmEffects
	run := cl.Apply
	if req.DryRun {
		run = cl.Plan
	}
	result, err := run(ctx, req)
	if problem, ok := errors.AsType[*client.Error](err); ok && result.Changes == nil && errors.Is(err, v1.ErrInvalid) {
		return invalid(problem.Detail)
	} else if err != nil {
		return err
	}
	if c.JSON {
		err = output.JSON(output.Stdout, result)
	} else {
		err = printResult(&result, req.DryRun)
	}
	if err == nil && c.Check && len(result.Changes) > 0 {
		return errors.New("the cluster has different settings")
	}
	return err
}

func printResult(result *v1.ApplyResult, dryRun bool) error {
	for _, c := range result.Changes {
		fmt.Fprintln(output.Stdout, c.Action, c.Kind, c.Name)
		if c.RenamedFrom != "" {
			fmt.Fprintln(output.Stdout, "  renamed from:", c.RenamedFrom)
		}
		if c.TakenFrom != "" {
			fmt.Fprintln(output.Stdout, "  previous owner:", c.TakenFrom)
		}
		if len(c.Secrets) > 0 {
			fmt.Fprintln(output.Stdout, "  changed secrets:", strings.Join(c.Secrets, ", "))
		}
		if !dryRun {
			continue
		}
		if c.Risk != "" {
			fmt.Fprintln(output.Stdout, "  requires --confirm:", c.Risk)
		}
		if err := printDiff(output.Stdout, &c); err != nil {
			return err
		}
	}
	for _, e := range result.Effects {
		shown := slices.ContainsFunc(result.Changes, func(c v1.SettingChange) bool { return c.SettingID == e.SettingID && c.Risk == e.Message })
		if dryRun && e.Confirm && !shown {
			fmt.Fprintf(output.Stdout, "%s %s requires --confirm: %s\n", e.Kind, e.Name, e.Message)
		}
	}
	for _, warning := range result.Warnings {
		fmt.Fprintln(output.Stderr, "sluice: warning:", warning)
	}
	summary := "%d changed, %d unchanged\n"
	if dryRun {
		summary = "dry run: %d to change, %d unchanged\n"
	}
	_, err := fmt.Fprintf(output.Stdout, summary, len(result.Changes), result.Unchanged)
	return err
}

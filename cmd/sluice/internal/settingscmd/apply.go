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
	DryRun  bool `help:"Validate the changes and show the difference, but change nothing."`
	Check   bool `help:"Same as --dry-run, but fail if anything differs."`
	Confirm bool `help:"Allow changes that shorten retention or leave no policy enforced."`
	JSON    bool `name:"json" help:"Print JSON."`
}

// ApplyCmd is the command "sluice apply".
type ApplyCmd struct {
	File       []string `short:"f" required:"" sep:"none" placeholder:"PATH" help:"YAML or JSON file, a directory of them, or - for standard input; repeatable."`
	Prune      bool     `help:"Delete the settings that the files lack, of the kinds that occur in the files."`
	PruneKinds []string `placeholder:"KIND" help:"Prune these kinds, or all, even if no file has one."`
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
	return c.With(func(cl *client.Client) error {
		kinds, err := cl.SettingKinds(ctx)
		if err != nil {
			return err
		}
		req, err := c.read(kinds)
		if err != nil {
			return err
		}
		req.Prune = slices.DeleteFunc(slices.Clone(c.PruneKinds), func(name string) bool { return name == "all" })
		for _, k := range kinds {
			occurs := slices.ContainsFunc(req.Settings, func(s v1.Setting) bool { return s.Kind == k.Name })
			if c.Prune && occurs || slices.Contains(c.PruneKinds, "all") {
				req.Prune = append(req.Prune, k.Name)
			}
		}
		return c.send(ctx, cl, req)
	})
}

func (c *ApplyCmd) read(kinds []v1.SettingKind) (v1.ApplyRequest, error) {
	r := reader{kinds: kinds, seen: map[string]bool{}, request: v1.ApplyRequest{Secrets: map[string]string{}}}
	for _, path := range c.File {
		if err := r.readPath(path, true); err != nil {
			return r.request, err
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
	if len(r.request.Settings) == 0 { // a wrong path must not prune everything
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
	result, err := cl.Apply(ctx, req)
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

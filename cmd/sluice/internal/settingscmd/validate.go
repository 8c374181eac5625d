package settingscmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/shard/device/filter"
)

type validateCmd struct {
	File     []string `short:"f" required:"" sep:"none" placeholder:"PATH" help:"YAML or JSON file, a directory of them, or - for standard input; repeatable."`
	External []string `placeholder:"KIND/NAME" help:"A group, rule or policy that exists outside the files; for groups and rules, * matches any text."`
}

var errInvalidFiles = errors.New("the settings are invalid")

// Run implements kong.
func (c *validateCmd) Run(ctx context.Context) error {
	var policies []string
	for _, external := range c.External {
		kind, name, _ := strings.Cut(external, "/")
		if name == "" || !slices.Contains([]string{"group", "rule", "policy"}, kind) {
			return fmt.Errorf("invalid --external %.80q: use group/NAME, rule/NAME or policy/NAME", external)
		}
		if kind == "policy" {
			policies = append(policies, name)
		}
	}
	validator := newValidator(policies)
	req, err := (&ApplyCmd{File: c.File, changeFlags: changeFlags{DryRun: true}}).read(validator.Kinds())
	if err != nil {
		return err
	}
	result, err := validator.Plan(ctx, &req)
	if errors.Is(err, v1.ErrInvalid) {
		fmt.Fprintln(output.Stderr, err)
		return errInvalidFiles
	} else if err != nil {
		return err
	}
	if err := c.checkReferences(&req, result.Effects); err != nil {
		return err
	}
	_, err = fmt.Fprintf(output.Stdout, "valid settings: %d\n", len(req.Settings))
	return err
}

func (c *validateCmd) checkReferences(req *v1.ApplyRequest, effects []v1.SettingEffect) (err error) {
	for _, e := range effects {
		if e.Missing == nil {
			continue
		}
		target := e.Missing.Kind + "/" + e.Missing.Name
		if slices.ContainsFunc(c.External, func(name string) bool { return filter.Like(name, target) || filter.Like(target, name) }) {
			continue
		}
		for _, s := range req.Settings {
			if s.Kind == e.Kind && (s.Name == e.Name || s.Name == "") {
				fmt.Fprintf(output.Stderr, "%s:%d: %s %s: no file defines %s %q: correct the name, or add --external %s\n",
					s.File, s.Lines["spec"], e.Kind, e.Name, e.Missing.Kind, e.Missing.Name, target)
			}
		}
		err = errInvalidFiles
	}
	return err
}

package settingscmd

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

// SettingsCmd is the command "sluice settings".
type SettingsCmd struct {
	Kinds    kindsCmd    `cmd:"" role:"viewer" help:"List the kinds of settings, with their roles and secret fields."`
	List     listCmd     `cmd:"" role:"viewer" help:"List the names of settings. Tables, sinks and sources need the role admin."`
	Show     showCmd     `cmd:"" role:"viewer" help:"Print one setting as YAML."`
	Export   exportCmd   `cmd:"" role:"viewer" help:"Write settings for sluice apply, without secrets. Tables, sinks and sources need the role admin."`
	Validate validateCmd `cmd:"" help:"Check the syntax and references of files, without a cluster or secrets."`
	Delete   deleteCmd   `cmd:"" role:"operator" help:"Delete settings. Some kinds need the role admin."`
}

type kindsCmd struct{ connect.APIFlags }

// Run implements kong.
func (c *kindsCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		kinds, err := cl.SettingKinds(ctx)
		if err != nil {
			return err
		}
		t := output.NewTable(output.Stdout, "KIND", "READ", "CHANGE", "SECRETS")
		for _, k := range kinds {
			t.Row(k.Name, string(k.ReadRole), string(k.Role), strings.Join(k.Secrets, ", "))
		}
		return t.Flush()
	})
}

type selection struct {
	connect.APIFlags
	Kinds []string `arg:"" name:"kind" optional:"" help:"Kinds of settings; default: all."`
}

// fetch also fills in the default of Kinds.
func (s *selection) fetch(ctx context.Context) (all []v1.Setting, err error) {
	err = s.With(func(cl *client.Client) error {
		if len(s.Kinds) == 0 {
			kinds, err := cl.SettingKinds(ctx)
			if err != nil {
				return err
			}
			for _, k := range kinds {
				s.Kinds = append(s.Kinds, k.Name)
			}
		}
		for _, kind := range s.Kinds {
			list, err := cl.Settings(ctx, kind)
			if err != nil {
				return err
			}
			all = append(all, list...)
		}
		return nil
	})
	return all, err
}

type listCmd struct{ selection }

// Run implements kong.
func (c *listCmd) Run(ctx context.Context) error {
	all, err := c.fetch(ctx)
	if err != nil {
		return err
	}
	columns := []string{"KIND", "NAME"}
	if slices.ContainsFunc(all, func(s v1.Setting) bool { return len(s.Owners) > 0 }) {
		columns = append(columns, "OWNER")
	}
	t := output.NewTable(output.Stdout, columns...)
	for _, s := range all {
		row := []string{s.Kind, output.Printable(s.Name), cmp.Or(strings.Join(s.Owners, ", "), "-")}
		t.Row(row[:len(columns)]...)
	}
	return t.Flush()
}

type showCmd struct {
	connect.APIFlags
	Kind string `arg:"" help:"Kind of the setting."`
	Name string `arg:"" default:"default" help:"Name of the setting."`
}

// Run implements kong.
func (c *showCmd) Run(ctx context.Context) error {
	all, err := (&selection{c.APIFlags, []string{c.Kind}}).fetch(ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(s v1.Setting) bool { return s.Name == c.Name })
	if i < 0 {
		return fmt.Errorf("%s %s not found: see sluice settings list %[1]s", c.Kind, c.Name)
	}
	text, err := marshal(all[i].SettingID, all[i].Spec)
	if err == nil {
		_, err = output.ExactOut().Write(text)
	}
	return err
}

type exportCmd struct {
	selection
	Output string `short:"o" placeholder:"DIR" help:"Write or replace DIR/KIND.yaml for each kind, instead of printing."`
}

// Run implements kong.
func (c *exportCmd) Run(ctx context.Context) error {
	all, err := c.fetch(ctx)
	if err != nil {
		return err
	}
	documents := map[string][][]byte{} // by kind, and all of them under ""
	for _, s := range all {
		text, err := marshal(s.SettingID, s.Spec)
		if err != nil {
			return err
		}
		documents[s.Kind], documents[""] = append(documents[s.Kind], text), append(documents[""], text)
	}
	separator := []byte("---\n")
	if c.Output == "" {
		_, err := output.ExactOut().Write(bytes.Join(documents[""], separator))
		return err
	}
	if err := os.MkdirAll(c.Output, 0o755); err != nil {
		return err
	}
	for _, kind := range c.Kinds {
		path := filepath.Join(c.Output, filepath.Base(kind)+".yaml")
		if _, err := os.Stat(path); err != nil && documents[kind] == nil { // the file of an earlier export is emptied
			continue
		}
		if err := os.WriteFile(path, bytes.Join(documents[kind], separator), 0o644); err != nil {
			return err
		}
	}
	_, err = fmt.Fprintf(output.Stdout, "settings exported to %s: %d\n", c.Output, len(all))
	return err
}

type deleteCmd struct {
	Kind  string   `arg:"" help:"Kind of the settings."`
	Names []string `arg:"" name:"name" help:"Names of the settings."`
	changeFlags
}

// Run implements kong.
func (c *deleteCmd) Run(ctx context.Context) error {
	var req v1.ApplyRequest
	for _, name := range c.Names {
		req.Delete = append(req.Delete, v1.SettingID{Kind: c.Kind, Name: name})
	}
	return c.With(func(cl *client.Client) error { return c.send(ctx, cl, req) })
}

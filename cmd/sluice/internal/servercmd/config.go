package servercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/node"
)

// ConfigCmd is the command "sluice config".
type ConfigCmd struct {
	Validate configValidateCmd `cmd:"" help:"Validate the configuration file and environment, and the local resources they refer to."`
	Print    configPrintCmd    `cmd:"" help:"Print the effective configuration (file, environment and defaults) with secrets hidden."`
}

// configFile is named as an argument or by the flag that sluice node has.
type configFile struct {
	File   string   `arg:"" optional:"" type:"path" help:"Configuration file (YAML)."`
	Config string   `type:"path" placeholder:"FILE" help:"Configuration file; same as the positional argument."`
	Set    []string `sep:"none" placeholder:"KEY=VALUE" help:"Override a configuration key, such as mqtt.listen=127.0.0.1:1883; may be repeated."`
}

func (f *configFile) path() (string, error) {
	if f.File != "" && f.Config != "" && f.File != f.Config {
		return "", fmt.Errorf("two configuration files, %s and %s: specify only one", f.File, f.Config)
	}
	return cmp.Or(f.File, f.Config), nil
}

type configValidateCmd struct {
	configFile
	FileOnly bool `help:"Skip checks of local files, directories and addresses; use for another machine's configuration."`
}

func (c *configValidateCmd) Run(ctx context.Context) error {
	path, err := c.path()
	if err != nil {
		return err
	}
	if path == "" {
		return errors.New("no configuration file specified: use sluice config validate FILE")
	}
	cfg, err := node.LoadConfig(path, os.Environ(), c.Set)
	if err != nil {
		return err
	}
	if !c.FileOnly {
		warnings, err := cfg.Check(ctx, time.Now())
		for _, w := range warnings {
			fmt.Fprintln(output.Stderr, "sluice: warning:", w)
		}
		if err != nil {
			return fmt.Errorf("configuration %s on this machine: %w", path, err)
		}
	}
	fmt.Fprintln(output.Stdout, path, "is valid")
	return nil
}

type configPrintCmd struct{ configFile }

func (configPrintCmd) Help() string { return "Without a file, prints all keys with their defaults." }

func (c *configPrintCmd) Run() error {
	path, err := c.path()
	if err != nil {
		return err
	}
	cfg := node.Defaults()
	if path != "" {
		if cfg, err = node.LoadConfig(path, os.Environ(), c.Set); err != nil {
			return err
		}
	}
	cfg.HideSecrets()
	b, err := yaml.Marshal(cfg)
	if err != nil {
		return fmt.Errorf("write configuration: %w", err)
	}
	_, err = output.ExactOut().Write(b)
	return err
}

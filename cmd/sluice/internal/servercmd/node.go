package servercmd

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/buildinfo"
	"github.com/sluice-iot/sluice/internal/auth/nodecert"
	"github.com/sluice-iot/sluice/internal/lib/capacity"
	"github.com/sluice-iot/sluice/internal/lib/collector"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/tick"
	"github.com/sluice-iot/sluice/internal/node"
)

// joinToken reads the token of a machine that is to become a node, nil if there is none. It is never an argument: other
// users see those.
func joinToken(file string) (*nodecert.Token, error) {
	text := os.Getenv("SLUICE_JOIN")
	switch {
	case nodecert.IsToken(file):
		return nil, fmt.Errorf("--join takes a file, not the token itself, because arguments are visible to other users: save the token to a file, set SLUICE_JOIN, or use --join - and paste it")
	case file == "-":
		b, err := io.ReadAll(io.LimitReader(os.Stdin, 64<<10))
		if err != nil {
			return nil, fmt.Errorf("read the token: %w", err)
		}
		text = string(b)
	case file != "":
		b, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("read the token: %w", err)
		}
		text = string(b)
	}
	switch {
	case strings.TrimSpace(text) != "":
	case file != "":
		return nil, fmt.Errorf("--join %s: no token found: create one with sluice cluster invite", file)
	default:
		return nil, nil
	}
	t, err := nodecert.ParseToken(text)
	return &t, err
}

// garbageMax is what a node with much state has for garbage, in bytes: at 100,000 messages a second the collector runs every
// few seconds.
const garbageMax = 256 << 20

// NodeCmd is the command "sluice node".
type NodeCmd struct {
	Config string   `required:"" type:"path" placeholder:"FILE" help:"Configuration file (YAML)."`
	Set    []string `sep:"none" placeholder:"KEY=VALUE" help:"Override a configuration key, such as mqtt.listen=127.0.0.1:1883; may be repeated."`
	Join   string   `placeholder:"FILE" help:"File with a token from sluice cluster invite (- for standard input), or set SLUICE_JOIN to the token. First start only."`
}

// Run executes the command.
func (c *NodeCmd) Run(ctx context.Context) error {
	if t, err := joinToken(c.Join); err != nil {
		return err
	} else if t != nil {
		log := obs.NewLog(os.Stderr, obs.Text, slog.LevelInfo)
		err := node.Join(ctx, slog.New(log), c.Config, os.Environ(), c.Set, *t)
		log.Close()
		if err != nil {
			return err
		}
	}
	cfg, err := node.LoadConfig(c.Config, os.Environ(), c.Set)
	if err != nil {
		return err
	}
	level, err := cfg.Log.SlogLevel()
	if err != nil {
		return err
	}
	log := obs.NewLog(os.Stderr, cfg.Log.Format, level)
	defer log.Close()
	if services := node.ServicesIn(os.Environ()); len(services) > 0 {
		slog.New(log).Info("ignoring Kubernetes Service environment variables", "services", strings.Join(services, ","))
	}
	tick.Slacken()
	capacity.Detect().WithMemory(int64(cfg.Node.MemoryMiB) << 20).LimitRuntime()
	collector.Bound(garbageMax)
	go collector.Release(ctx)
	go collector.UseHugePages(ctx)
	return node.Run(ctx, log, buildinfo.Version, cfg)
}

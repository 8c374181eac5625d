package edgecmd

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/yamldoc"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto/manifest"
)

type configCmd struct {
	Set    configSetCmd    `cmd:"" role:"operator" help:"Replace the remote configuration, which overlays the agent's local file."`
	Get    configGetCmd    `cmd:"" role:"viewer" help:"Print the remote configuration, and whether the agent runs the current settings."`
	Retry  configRetryCmd  `cmd:"" role:"operator" help:"Let the agent try rolled-back settings again."`
	Delete configDeleteCmd `cmd:"" role:"operator" help:"Remove the remote configuration, so that only the local file applies."`
}

func (a *SiteArg) shadowID() client.ShadowID {
	return client.ShadowID{Device: a.Site, Name: manifest.ShadowName}
}

func (a *SiteArg) readShadow(ctx context.Context, cl *client.Client) (manifest.Shadow, error) {
	document, err := cl.Shadow(ctx, a.shadowID(), false)
	if errors.Is(err, v1.ErrNotFound) {
		err = nil
	}
	return manifest.ParseShadow(document.State), err
}

// withShadow verifies that the site exists, because an update would create a shadow for any ID.
func (a *SiteArg) withShadow(ctx context.Context, f func(*client.Client, *manifest.Shadow) error) error {
	return a.With(func(cl *client.Client) error {
		site, err := cl.Site(ctx, a.Site)
		if err != nil {
			return err
		}
		if site.State == v1.SiteNew || site.State == v1.SiteOffline {
			fmt.Fprintf(output.Stderr, "gateway %s is not connected; it receives changes when it connects\n", a.Site)
		}
		s, err := a.readShadow(ctx, cl)
		if err != nil {
			return err
		}
		return f(cl, &s)
	})
}

// ChangeFlags are shared by the commands that change the desired state.
type ChangeFlags struct {
	SiteArg
	Wait    bool          `help:"Wait for the agent's outcome; exit 0 only if the change was applied."`
	Timeout time.Duration `default:"15m" placeholder:"TIME" help:"Maximum time for --wait (${default})."`
}

const outcomePoll = 250 * time.Millisecond

// change writes members of the desired state, which s already contains, and returns the status of some parts.
func (c *ChangeFlags) change(ctx context.Context, cl *client.Client, s *manifest.Shadow, members map[string]any, parts ...manifest.Part) (*configStatus, error) {
	request, _ := json.Marshal(map[string]any{"state": map[string]any{"desired": members}}) // strings cannot fail
	if _, err := cl.UpdateShadow(ctx, c.shadowID(), request, nil); err != nil {
		return nil, err
	}
	status := statusOf(s, parts)
	if status.has(manifest.Pending) && isOnHold(ctx, cl) {
		const held = "gateways get no changes after a restore, recovery or rollback until you run sluice cluster resume"
		if c.Wait {
			return nil, errors.New("the change is saved and stays pending: " + held)
		}
		fmt.Fprintln(output.Stderr, "warning:", held)
	}
	for deadline := time.Now().Add(c.Timeout); c.Wait && status.has(manifest.Pending) && time.Now().Before(deadline); {
		if err := retry.Sleep(ctx, outcomePoll); err != nil {
			return nil, err
		}
		switch latest, err := c.readShadow(ctx, cl); {
		case errors.Is(err, v1.ErrUnavailable):
		case err != nil:
			return nil, err
		case latest.ConfigText() != s.ConfigText():
			return nil, errors.New("another update has replaced the configuration")
		default:
			status = statusOf(&latest, parts)
		}
	}
	return status, nil
}

// isOnHold reports false if the token may not ask.
func isOnHold(ctx context.Context, cl *client.Client) bool {
	hold, err := cl.Hold(ctx)
	return err == nil && hold.Active
}

// conclude prints a status, and with --wait turns it into the exit code.
func (c *ChangeFlags) conclude(status *configStatus, file string) error {
	status.print(output.Stdout, file)
	switch {
	case c.Wait && (status.has(manifest.Refused) || status.has(manifest.RolledBack)):
		return fmt.Errorf("gateway %s keeps its previous settings", c.Site)
	case c.Wait && status.has(manifest.Pending):
		return fmt.Errorf("no outcome within %v; the change stays pending: see sluice gateway show %s for the gateway's connection and problems", c.Timeout, c.Site)
	}
	return nil
}

// setConfig stores a text, or removes the configuration if config is nil. Setting a rolled-back one again retries it.
func (c *ChangeFlags) setConfig(ctx context.Context, config any, file string) error {
	return c.withShadow(ctx, func(cl *client.Client, s *manifest.Shadow) error {
		s.Desired.Config = config
		members := map[string]any{"config": config}
		if state, _ := s.Reported.Outcome(s.Target(), manifest.Config); state == manifest.RolledBack {
			s.Desired.Retry = retryToken()
			members["retry"] = s.Desired.Retry
		}
		status, err := c.change(ctx, cl, s, members, manifest.Config)
		if err != nil {
			return err
		}
		return c.conclude(status, file)
	})
}

// retryToken is short, because it crosses the uplink on each connection.
func retryToken() string { return rand.Text()[:8] }

type configSetCmd struct {
	ChangeFlags
	File string `arg:"" help:"YAML or JSON file; - for standard input."`
}

// plainPassword matches the key password, and a URL with a password.
var plainPassword = regexp.MustCompile(`\bpassword["']?\s*:|[^\s:/]:[^\s/]+@`)

// Run implements kong.
func (c *configSetCmd) Run(ctx context.Context) error {
	content, err := flagvalue.ReadAll(c.File)
	if err != nil {
		return err
	}
	name, text := c.File, yamldoc.Text(content)
	if name == "-" {
		name = "stdin"
	}
	if len(text) > manifest.ConfigBytesMax {
		return fmt.Errorf("%s has %d bytes, but a configuration can have at most %d KiB", name, len(text), manifest.ConfigBytesMax>>10)
	}
	if body, err := yamldoc.Parse(name, text); err != nil {
		return err
	} else if body == nil {
		return fmt.Errorf("%s contains no settings: to remove the configuration, use sluice gateway config delete", name)
	}
	if plainPassword.MatchString(text) {
		fmt.Fprintln(output.Stderr, "warning: every operator can read the plain passwords in this configuration; use password_hash, or keep them in the agent's local file")
	}
	return c.setConfig(ctx, string([]rune(text)), name) // replaces invalid UTF-8 in comments, as JSON would
}

type configDeleteCmd struct{ ChangeFlags }

// Run implements kong.
func (c *configDeleteCmd) Run(ctx context.Context) error {
	return c.setConfig(ctx, nil, manifest.ConfigName)
}

type configRetryCmd struct{ ChangeFlags }

// Run implements kong.
func (c *configRetryCmd) Run(ctx context.Context) error {
	return c.withShadow(ctx, func(cl *client.Client, s *manifest.Shadow) error {
		s.Desired.Retry = retryToken()
		status, err := c.change(ctx, cl, s, map[string]any{"retry": s.Desired.Retry}, manifest.Parts...)
		if err != nil {
			return err
		}
		return c.conclude(status, manifest.ConfigName)
	})
}

package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/auth/nodecert"
)

// joinEvery spaces the attempts of a machine that reaches nobody yet.
const joinEvery = 5 * time.Second

// Join lets this machine become a node of a cluster that has invited it, before the first [LoadConfig]. It does nothing
// if the machine has been let in before, and returns when it is or cannot be.
func Join(ctx context.Context, logger *slog.Logger, path string, environ, set []string, t nodecert.Token) error {
	cfg, err := readConfig(path, environ, set)
	if err != nil {
		return err
	}
	own := cfg.ownCredentials()
	if known, err := own.Cluster(); known != nil || err != nil {
		logger.Info("this node has already joined and needs no token", "credentials", string(own))
		return err
	}
	if cfg.Node.ID != t.Node {
		return fmt.Errorf("the token is for node %s, but node.id is %q: correct one of them", t.Node, cfg.Node.ID)
	}
	if cfg.Cluster.Secret != "" || cfg.Cluster.Credentials != "" {
		return errors.New("cluster.secret or cluster.credentials is configured, but the join token provides its own: remove these settings, or omit the token")
	}
	trial := cfg // what else is wrong is told before the token is used
	trial.Cluster.Secret = strings.Repeat("x", secretBytesMin)
	trial.HTTP.TLS.Enabled, trial.MQTT.TLS.Cert, trial.MQTT.TLS.Key = false, "x", "x"
	if err := trial.Validate(); err != nil {
		return fmt.Errorf("configuration %s: %w", path, err)
	}
	for {
		err := nodecert.Join(ctx, own, t, cfg.names())
		if err == nil || errors.As(err, new(*nodecert.RefusedError)) || ctx.Err() != nil {
			return err
		}
		logger.Warn("waiting for admission to the cluster", "err", err)
		select {
		case <-ctx.Done():
		case <-time.After(joinEvery):
		}
	}
}

package connectors

import (
	"context"
	"fmt"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// hasSessionOf reports whether a checkpoint records an MQTT session with the client ID of a source, at any address.
func (c *checkpoint) hasSessionOf(d *definition) bool {
	return d.Type == v1.ConnectorMQTT && c.Position.Session != nil && strings.HasSuffix(c.Input, "/"+d.group())
}

// claimSession handles the first connection of a source, and returns the connection to use. A session that the broker already
// has was left by another cluster or a deleted source. Its messages may be a week old and would get the present time, so it is
// replaced. The checkpoint is saved before the source subscribes, so that a source never discards its own messages.
func (w *worker) claimSession(ctx context.Context, conn *mqttConn, present bool) (_ *mqttConn, err error) {
	if present && !w.readdressed {
		_ = conn.Close() // nothing was acknowledged
		if conn, _, err = dialMQTT(ctx, w.def, true); err != nil {
			return nil, err
		}
		w.lost(fmt.Sprintf("the other broker had a session %s of another cluster or a deleted source, whose queued messages were discarded: "+
			"if that cluster still runs, give one of the sources another --group", w.def.group()))
	}
	cluster := w.deps.Cluster()
	w.mu.Lock()
	w.checkpoint.Cluster = cluster.ID
	w.checkpoint.Position.Session = &sessionPosition{Filters: w.def.filters()}
	w.mu.Unlock()
	if err := w.saveCheckpoint(ctx, requestTimeout); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

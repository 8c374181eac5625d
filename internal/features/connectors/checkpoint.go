package connectors

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/lib/origin"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const (
	// checkpointInterval spaces the checkpoints of a busy source. Each is an entry of the meta group.
	checkpointInterval = 5 * time.Second
	// finalCheckpointTimeout bounds the delay of a shutdown without a quorum.
	finalCheckpointTimeout = time.Second
)

// Documents stores the checkpoints. It is implemented by *settings.Settings.
type Documents interface {
	Texts(ctx context.Context, kind string) map[string]string
	Change(ctx context.Context, kind, name string, edit func(old string) (string, error)) error
}

// Cluster is the state of the cluster that sources depend on.
type Cluster struct {
	ID       string    // changes with every restore
	Restored time.Time // zero unless the cluster was restored from a backup
}

// CheckpointKind returns the kind of settings that holds the checkpoints of sources.
func CheckpointKind() settings.Kind {
	return settings.Kind{
		Name:     settings.Checkpoints,
		Max:      2 * connectorsMax, // an interrupted deletion can leave a checkpoint behind
		BytesMax: meta.DocumentBytesMax,
		Check:    func(map[string]string, string) error { return nil },
	}
}

// checkpoint is the document that records a source's progress in the cluster.
type checkpoint struct {
	Cluster  string   `json:"cluster"`
	Input    string   `json:"input"`
	Position position `json:"position,omitzero"`
	Loss     loss     `json:"loss,omitzero"`
}

// position is a point in a topic or stream before which all records are durable. It is immutable.
type position struct {
	// Incarnation tells apart topics or streams that had the same name.
	Incarnation string                      `json:"incarnation,omitempty"`
	Partitions  map[int32]partitionPosition `json:"partitions,omitempty"`
	Stream      *streamPosition             `json:"stream,omitempty"`
	Session     *sessionPosition            `json:"session,omitempty"`
}

// loss is the latest gap that a source has found.
type loss struct {
	Text    string    `json:"text"`
	At      time.Time `json:"at"`
	Updated v1.Time   `json:"updated"` // of the definition, so that setting the source again clears the alarm
}

// resumption tells a reader how far the cluster has the data of its source.
type resumption struct {
	position
	cluster Cluster
	// restored is set if the position comes from a backup.
	restored bool
	// exact is set if the cluster has read nothing after the position. A checkpoint lags after a crash.
	exact bool
}

// consumedBeforeRestore reports whether a group without a position was advanced by a predecessor of this cluster.
// owner is the cluster ID stored with the group.
func (r *resumption) consumedBeforeRestore(owner string) bool {
	return r.restored || !r.cluster.Restored.IsZero() && owner != "" && owner != r.cluster.ID
}

// input identifies the records and the group that a position refers to.
func (d *definition) input() string {
	if d.Type == v1.ConnectorMQTT {
		return strings.Join([]string{d.Type, "", d.Servers[0], d.group()}, "/")
	}
	return strings.Join([]string{d.Type, d.Domain, d.Topic + d.Stream, d.group()}, "/")
}

// loadCheckpoint may read an outdated checkpoint on a node without a quorum, which only repeats records.
func (w *worker) loadCheckpoint(ctx context.Context) {
	var c checkpoint
	text := w.deps.Documents.Texts(ctx, settings.Checkpoints)[w.def.stateName()]
	cluster := w.deps.Cluster()
	found := json.Unmarshal([]byte(text), &c) == nil && c.Input == w.def.input()
	if !found {
		w.readdressed = c.hasSessionOf(w.def)
		c = checkpoint{Cluster: cluster.ID, Input: w.def.input()}
	}
	if c.Loss.Updated != w.def.Updated {
		c.Loss = loss{}
	}
	w.mu.Lock()
	w.checkpoint = c
	w.mu.Unlock()
	if !found && cluster.Restored.After(w.def.Updated.Time()) && time.Since(cluster.Restored) < lossAlarmFor {
		w.lost("the backup has no position for it, so the records that it read after the backup may be missing: " +
			"read them again with a new --group and a --from before the backup")
	}
}

func (w *worker) resumption() *resumption {
	cluster := w.deps.Cluster()
	w.mu.Lock()
	defer w.mu.Unlock()
	return &resumption{
		position: w.checkpoint.Position,
		cluster:  cluster,
		restored: w.checkpoint.Cluster != cluster.ID,
		exact:    w.positioned,
	}
}

// notePosition takes the position of a reader for the next checkpoint and the next session.
func (w *worker) notePosition(r reader) {
	p, known := r.position()
	if !known {
		return
	}
	cluster := w.deps.Cluster()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.checkpoint.Cluster, w.checkpoint.Position = cluster.ID, p
	w.positioned = true
}

// keepCheckpoint saves the checkpoint until ctx ends. A failure does not stop the source.
func (w *worker) keepCheckpoint(ctx context.Context) {
	for pause := time.Duration(0); retry.Wait(ctx, pause); pause = retry.Next(pause, placeInterval, checkpointInterval) {
		if err := w.saveCheckpoint(ctx, requestTimeout); err != nil && ctx.Err() == nil {
			w.logger.Warn("checkpoint failed, retrying", "err", err)
		}
	}
}

func (w *worker) saveCheckpoint(ctx context.Context, timeout time.Duration) error {
	w.saving.Lock()
	defer w.saving.Unlock()
	w.mu.Lock()
	c := w.checkpoint
	w.mu.Unlock()
	text, err := json.Marshal(c)
	if err != nil || string(text) == w.saved {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err = w.deps.Documents.Change(ctx, settings.Checkpoints, w.def.stateName(), func(string) (string, error) {
		if origin.Find(w.deps.Documents.Texts(ctx, kind(v1.ConnectorSource)), w.def.stateName()) == "" {
			return "", nil // the source was deleted
		}
		return string(text), nil
	})
	if err != nil {
		return fmt.Errorf("save the position of %s: %w", w.def.id, err)
	}
	w.saved = string(text)
	return nil
}

package backup

import (
	"context"
	"maps"

	"github.com/sluice-iot/sluice/cluster/settings"
)

// holdCheckpoints gives a pass that has missed a shard the checkpoints of the draft. Newer checkpoints would cover
// records that the backup lacks, and a restored source would skip them.
func (w *Writer) holdCheckpoints(ctx context.Context, m *Manifest) (err error) {
	var before, now contents
	if err := w.repo.getDocument(ctx, w.draft.Contents, &before); err != nil {
		return err
	}
	if err := w.repo.getDocument(ctx, m.Contents, &now); err != nil {
		return err
	}
	held, latest := before.Settings[settings.Checkpoints], now.Settings[settings.Checkpoints]
	if len(latest) == 0 || maps.Equal(held, latest) {
		return nil
	}
	now.Settings[settings.Checkpoints] = held
	m.Cluster.SettingsVersion = 0 // the next pass reads the settings again
	m.Contents, err = w.repo.putDocument(ctx, now)
	return err
}

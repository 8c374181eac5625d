package backup

import (
	"context"
	"fmt"
	"testing"

	"github.com/sluice-iot/sluice/api/v1/transfer"
	"github.com/sluice-iot/sluice/cluster/settings"
)

// withSource is a cluster whose checkpoint is the version of its settings.
type withSource struct{ *cluster }

func (c withSource) BackupDescription(ctx context.Context, known uint64) (transfer.Description, error) {
	d, err := c.cluster.BackupDescription(ctx, known)
	d.Settings[settings.Checkpoints] = map[string]string{"plant": fmt.Sprint(c.SettingsVersion)}
	return d, err
}

func TestCheckpointsAreNeverAheadOfAShard(t *testing.T) {
	_, repo := newMemory()
	c, w := newCluster(t, "AAAAAAAA"), NewWriter(repo, Options{Series: true})
	for _, step := range []struct {
		version uint64
		away    bool
		want    string
	}{{1, false, "1"}, {2, true, "1"}, {3, true, "1"}, {3, false, "3"}} {
		c.work(1)
		c.SettingsVersion, c.shards[1].away = step.version, step.away
		made, err := w.Backup(t.Context(), withSource{c})
		if err != nil {
			t.Fatal(err)
		}
		var got contents
		err = repo.getDocument(t.Context(), made.Contents, &got)
		if err != nil || got.Settings[settings.Checkpoints]["plant"] != step.want || got.Settings["policies"]["p"] != fmt.Sprint(step.version) {
			t.Errorf("%+v: got %v, %v", step, got.Settings, err)
		}
	}
}

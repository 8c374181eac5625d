package backup

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/wal"
)

func TestASeriesGetsRoundToEveryShard(t *testing.T) {
	for _, every := range []time.Duration{5 * time.Minute, 30 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			_, repo := newMemory()
			c, w := newCluster(t, "AAAAAAAA"), NewWriter(repo, Options{Series: true})
			for c.Shards, c.Groups = 24, 24; len(c.shards) < 24; {
				c.shards = append(c.shards, &replica{Machine: newMachine(telemetry.ShardID(len(c.shards))), term: 1})
			}
			for began := time.Now(); time.Since(began) < 4*time.Hour; time.Sleep(every) {
				c.work(1)
				for i, s := range c.backUp(w).Shards {
					if age := time.Since(s.latest().Time); age > 2*baseAge {
						t.Fatalf("with a backup every %v, the snapshot of shard %d is %v old", every, i, age)
					}
				}
			}
			c.isIn(repo)
		})
	}
}

func TestABackupWithANewKeyDoesWithoutTheOldOne(t *testing.T) {
	bucket, repo := newMemory()
	c := newCluster(t, "AAAAAAAA")
	c.flush()
	c.backUp(NewWriter(repo, Options{Series: true}))
	c.backUp(NewWriter(Open(bucket, "site/", []wal.Key{{2}, {1}}), Options{Series: true}))
	c.isIn(Open(bucket, "site/", []wal.Key{{2}}))
}

func TestTriesOfAFirstBackupCopyNoShardTwice(t *testing.T) {
	bucket, repo := newMemory()
	c, w := newCluster(t, "AAAAAAAA"), NewWriter(repo, Options{Series: true})
	c.shards[1].away = true
	var objects []int
	for range 3 {
		if _, err := w.Backup(t.Context(), c); err == nil {
			t.Fatal("a backup without shard 1")
		}
		objects = append(objects, len(bucket.objects))
	}
	if objects[2]-objects[0] > 2 { // the snapshot of the shard whose log is not to be had
		t.Errorf("objects after each try: %v", objects)
	}
	c.shards[1].away = false
	c.work(2)
	c.backUp(w)
	c.isIn(repo)
}

// unreachable has no blobs for the moment.
type unreachable struct{ Objects }

func (u unreachable) Get(ctx context.Context, key string, w io.Writer) error {
	if strings.Contains(key, blobFolder) {
		return errors.New("connection refused")
	}
	return u.Objects.Get(ctx, key, w)
}

func TestVerifyBlamesNoBackupForWhatKeepsItFromReading(t *testing.T) {
	bucket, repo := newMemory()
	c := newCluster(t, "AAAAAAAA")
	m := c.backUp(NewWriter(repo, Options{}))
	if v, err := Open(unreachable{bucket}, "site/", repo.keys).Verify(t.Context(), m, nil); !errors.As(err, new(*StoreError)) || len(v.Problems) > 0 {
		t.Errorf("the bucket does not answer: %q, %v", v.Problems, err)
	}
	clear(bucket.objects)
	if _, err := repo.Verify(t.Context(), m, nil); err == nil || !strings.Contains(err.Error(), "pruned during verification") {
		t.Errorf("the backup is gone: %v", err)
	}
}

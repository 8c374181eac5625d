package backup

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/wal"
)

func TestASeriesOfDaysStaysSmallAndWhole(t *testing.T) {
	testenv.Long(t)
	synctest.Test(t, func(t *testing.T) {
		bucket, repo := newMemory()
		c, w := newCluster(t, "AAAAAAAA"), NewWriter(repo, Options{Series: true})
		for round := range 600 {
			c.work(round % 4)
			if round%100 == 50 {
				c.flush()
				c.SettingsVersion++
			}
			if m := c.backUp(w); len(m.Logs) > 2*mergeAt {
				t.Fatalf("round %d has %d blobs of logs", round, len(m.Logs))
			}
			if time.Sleep(time.Second); round > 300 {
				time.Sleep(20 * time.Minute)
			}
			if round%60 == 59 {
				if _, err := repo.Prune(t.Context(), 30*24*time.Hour, false); err != nil {
					t.Fatal(err)
				}
				c.isIn(repo)
			}
		}
		ids, _ := repo.List(t.Context())
		if len(ids) < 48 || len(ids) > 53 {
			t.Errorf("%d backups of four days are left, want one of each of 48 hours and of the days before", len(ids))
		}
		for _, id := range ids {
			m, _ := repo.Manifest(t.Context(), id)
			if v, err := repo.Verify(t.Context(), m, nil); err != nil || len(v.Problems) > 0 {
				t.Fatalf("backup %s: %q, %v", id, v.Problems, err)
			}
		}
		needed, _ := repo.blobsOf(t.Context(), ids, true)
		if blobs, _ := repo.list(t.Context(), blobFolder); len(blobs) > len(needed)+20 {
			t.Errorf("%d blobs are left of which %d are needed, in %d objects", len(blobs), len(needed), len(bucket.objects))
		}
	})
}

func TestBackupAndPruningMayBeKilledAtEveryStep(t *testing.T) {
	for steps := 0; ; steps++ {
		bucket, repo := newMemory()
		c := newCluster(t, "AAAAAAAA")
		c.flush()
		c.backUp(NewWriter(repo, Options{}))
		c.flush()
		bucket.left = steps
		_, err := NewWriter(repo, Options{}).Backup(t.Context(), c)
		if err == nil {
			_, err = repo.Prune(t.Context(), 0, false)
		}
		bucket.left = -1
		ids, _ := repo.List(t.Context())
		for _, id := range ids {
			m, _ := repo.Manifest(t.Context(), id)
			if v, err := repo.Verify(t.Context(), m, nil); err != nil || len(v.Problems) > 0 {
				t.Fatalf("killed after %d steps, backup %s: %q, %v", steps, id, v.Problems, err)
			}
		}
		c.work(1)
		c.backUp(NewWriter(repo, Options{}))
		if c.isIn(repo); err == nil {
			if steps < 6 {
				t.Errorf("it took only %d steps", steps)
			}
			return
		}
	}
}

func TestASeriesGoesOnAfterItsBucketWasAwayOrEmptied(t *testing.T) {
	bucket, repo := newMemory()
	c, w := newCluster(t, "AAAAAAAA"), NewWriter(repo, Options{Series: true})
	for round := range 40 {
		if c.work(2); round%7 == 3 {
			c.flush()
		}
		if bucket.left = round % 5; round == 29 {
			clear(bucket.objects)
		}
		_, _ = w.Backup(t.Context(), c) // it may fail, or have a shard as it was
		bucket.left = -1
		c.backUp(w)
		c.isIn(repo)
	}
}

func TestABackupGoesOnFromTheFilesOfOneThatWasKilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bucket, repo := newMemory()
		c := newCluster(t, "AAAAAAAA")
		for range 20 {
			c.flush()
		}
		bucket.left, bucket.putting = 24, func(string) { time.Sleep(noteEvery / 3) }
		if _, err := NewWriter(repo, Options{}).Backup(t.Context(), c); !errors.Is(err, errKilled) {
			t.Fatal(err)
		}
		bucket.left, bucket.putting = 14, nil
		c.backUp(NewWriter(repo, Options{}))
		c.isIn(repo)
	})
}

func TestEveryDamagedObjectIsNamedAndAFullBackupDoesWithoutIt(t *testing.T) {
	bucket, repo := newMemory()
	c, w := newCluster(t, "AAAAAAAA"), NewWriter(repo, Options{})
	c.flush()
	c.backUp(w)
	c.work(2)
	m := c.backUp(w)
	if _, err := repo.Prune(t.Context(), 0, false); err != nil {
		t.Fatal(err)
	}
	whole := maps.Clone(bucket.objects)
	keys := slices.Sorted(maps.Keys(whole))
	for i, key := range keys {
		for how, damage := range map[string]func(){
			"missing": func() { delete(bucket.objects, key) },
			"cut":     func() { bucket.objects[key] = whole[key][:len(whole[key])/2] },
			"another": func() { bucket.objects[key] = whole[keys[(i+1)%len(keys)]] },
		} {
			bucket.objects = maps.Clone(whole)
			damage()
			v, _ := repo.Verify(t.Context(), m, nil)
			if _, err := repo.Manifest(t.Context(), m.ID); err != nil {
				v.Problems = append(v.Problems, err.Error())
			}
			if !strings.Contains(strings.Join(v.Problems, "\n"), key) {
				t.Errorf("%s is %s: %q", key, how, v.Problems)
			}
			time.Sleep(time.Millisecond) // for an id of its own
			c.backUp(NewWriter(repo, Options{Full: true}))
			c.isIn(repo)
		}
	}
}

func TestKeys(t *testing.T) {
	bucket, repo := newMemory()
	c := newCluster(t, "AAAAAAAA")
	c.backUp(NewWriter(repo, Options{}))
	for _, keys := range [][]wal.Key{nil, {{2}}} {
		wrong := Open(bucket, "site/", keys)
		_, created := NewWriter(wrong, Options{Full: true}).Backup(t.Context(), c)
		_, pruned := wrong.Prune(t.Context(), 0, false)
		if !errors.Is(created, ErrKey) || !errors.Is(pruned, ErrKey) {
			t.Errorf("with %d other keys: %v, %v", len(keys), created, pruned)
		}
	}
	c.backUp(NewWriter(Open(bucket, "site/", []wal.Key{{2}, {1}}), Options{Full: true}))
	c.isIn(Open(bucket, "site/", []wal.Key{{2}}))

	plain := Open(bucket, "plain/", nil)
	c.backUp(NewWriter(plain, Options{}))
	c.isIn(plain)
	if _, err := Open(bucket, "plain/", []wal.Key{{1}}).Find(t.Context(), "", time.Time{}); !errors.Is(err, ErrKey) {
		t.Errorf("who has a key takes what anybody could have written: %v", err)
	}
}

func TestARepositoryIsForOneClusterAndItsSuccessors(t *testing.T) {
	_, repo := newMemory()
	old, next := newCluster(t, "AAAAAAAA"), newCluster(t, "BBBBBBBB")
	old.backUp(NewWriter(repo, Options{}))
	if _, err := NewWriter(repo, Options{}).Backup(t.Context(), next); !errors.Is(err, ErrForeign) {
		t.Errorf("a new, empty cluster: %v", err)
	}
	next.Origin = old.ID
	next.backUp(NewWriter(repo, Options{}))
	next.isIn(repo)
	old.backUp(NewWriter(repo, Options{}))
	if _, err := repo.Find(t.Context(), "", time.Time{}); err == nil || !strings.Contains(err.Error(), "writing backups here concurrently") {
		t.Errorf("the old cluster has come back: %v", err)
	}
}

func TestAShardWithoutALeaderKeepsNoOtherOneFromItsBackups(t *testing.T) {
	_, repo := newMemory()
	c, w := newCluster(t, "AAAAAAAA"), NewWriter(repo, Options{Series: true})
	first := c.backUp(w)
	c.work(3)
	c.shards[1].away = true
	if m := c.backUp(w); m.Shards[0].Index != 6 || m.Shards[1].Index != 3 || len(m.Lacks) != 1 || !m.Time.Equal(first.Shards[1].Time) {
		t.Errorf("%+v", m)
	}
	c.shards[1].away = false
	if m := c.backUp(w); len(m.Lacks) > 0 {
		t.Errorf("it lacks %q", m.Lacks)
	}
	c.isIn(repo)
}

func TestEntriesThatARecoveryHasTakenBackAreNotApplied(t *testing.T) {
	_, repo := newMemory()
	c, w := newCluster(t, "AAAAAAAA"), NewWriter(repo, Options{Series: true})
	c.backUp(w)
	c.work(10)
	c.backUp(w)
	c.recover(0, 8)
	for range 3 {
		c.work(3)
		c.backUp(w)
		c.isIn(repo)
	}
}

func TestAStateThatIsNotTheLeadersIsAProblem(t *testing.T) {
	_, repo := newMemory()
	c, w := newCluster(t, "AAAAAAAA"), NewWriter(repo, Options{})
	c.backUp(w)
	c.work(2)
	log := c.shards[1].log
	log[len(log)-1].Data = log[0].Data
	if v, _ := repo.Verify(t.Context(), c.backUp(w), nil); len(v.Problems) != 1 || !strings.Contains(v.Problems[0], "but the leader's was") {
		t.Errorf("problems: %q", v.Problems)
	}
}

func TestABackupWhoseParentIsPrunedMeanwhileIsNone(t *testing.T) {
	bucket, repo := newMemory()
	c := newCluster(t, "AAAAAAAA")
	c.backUp(NewWriter(repo, Options{}))
	bucket.putting = func(key string) {
		if strings.Contains(key, manifestFolder) {
			bucket.putting = nil
			c.backUp(NewWriter(repo, Options{Full: true, Series: true}))
			if _, err := repo.Prune(t.Context(), 0, false); err != nil {
				t.Error(err)
			}
		}
	}
	if _, err := NewWriter(repo, Options{}).Backup(t.Context(), c); err == nil || !strings.Contains(err.Error(), "removed during this backup") {
		t.Errorf("%v", err)
	}
	c.isIn(repo)
}

// cutInto makes segments of flushes that have one row each.
func cutInto(random *rand.Rand, flushes uint64) (list []store.Segment) {
	for at := uint64(0); at < flushes; {
		to := min(flushes, at+1+random.Uint64N(4))
		list, at = append(list, store.Segment{From: at, To: to, Rows: to - at, Parts: int(to - at)}), to
	}
	return list
}

func TestFilesAreCopiedOnceHoweverReplicasCompact(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	for range 3000 {
		var have []File
		for _, seg := range cutInto(random, random.Uint64N(20)) {
			have = append(have, File{Segment: seg})
		}
		store := cutInto(random, 20)
		erased := &store[random.IntN(len(store))]
		erased.Erased = 7 // it has lost no row, only attributes
		upTo := 1 + random.Uint64N(20)
		keep, want, err := compareFiles(have, store, upTo)
		all := slices.Clone(want)
		for _, f := range keep {
			if all = append(all, f.Segment.Range()); f.Segment.From < erased.To && erased.From < f.Segment.To {
				t.Fatalf("%v is kept, with what was deleted", f.Segment)
			}
		}
		size := uint64(0)
		for _, r := range all {
			size += r.To - r.From
		}
		if err != nil || size != upTo || parquet.Gaps(all, upTo) != nil {
			t.Fatalf("have %v, store %v, up to %d: keep %v, want %v, %v", have, store, upTo, keep, want, err)
		}
		if erased.Erased = 0; len(have) > 0 && len(have) <= fragmentsMax {
			end := have[len(have)-1].Segment.To
			if _, want, _ := compareFiles(have, cutInto(random, end), end); want != nil {
				t.Fatalf("have %v: %v is copied again", have, want)
			}
		}
	}
}

func TestBlobsOfAnySize(t *testing.T) {
	_, repo := newMemory()
	for _, size := range []int{0, 1, partBytes, partBytes + 1} {
		content := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{}).Read(content)
		blob, err := repo.putBlob(t.Context(), bytes.NewReader(content))
		if got, failed := io.ReadAll(repo.readBlob(t.Context(), blob)); err != nil || failed != nil || !bytes.Equal(got, content) {
			t.Errorf("%d bytes: %d come back, %v, %v", size, len(got), err, failed)
		}
	}
}

func TestAnyBytesArePiecesOrAnError(t *testing.T) {
	random, m := rand.New(rand.NewPCG(5, 6)), &Manifest{Shards: []Shard{{Bases: []Base{{}}}}}
	for range 20_000 {
		b := make([]byte, random.IntN(16))
		for i := range b {
			b[i] = []byte{0, 0, 1, 2, 0xff}[random.IntN(5)]
		}
		got := 0
		_ = eachPiece(bytes.NewReader(b), m, func(p piece) error { got += len(p.entries); return nil })
		if got > len(b) {
			t.Fatalf("%x has %d bytes of entries", b, got)
		}
	}
}

package raftgroup

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/cluster/snapfile"
	"github.com/sluice-iot/sluice/internal/lib/atrest"
)

// keyringOf has one key, made of a name. Every node of the harness has its own, so snapshots travel between different keys.
func keyringOf(name string) *atrest.Keyring {
	secret := sha256.Sum256([]byte(name))
	return atrest.NewKeyring([]atrest.Key{{ID: hex.EncodeToString(secret[:8]), Secret: secret}}, true)
}

type keyedLog struct {
	raft.LogStore
	keys *atrest.Keyring
}

func (l keyedLog) Keyring() *atrest.Keyring { return l.keys }

func TestMissingKeyOfASnapshotIsNoDamage(t *testing.T) {
	dir := t.TempDir()
	store, err := snapfile.Open(dir, SnapshotsKept, hclog.NewNullLogger(), keyringOf("right"))
	if err != nil {
		t.Fatal(err)
	}
	_, transport := raft.NewInmemTransport("")
	sink, err := store.Create(raft.SnapshotVersionMax, 40, 2, raft.Configuration{}, 1, transport)
	if err != nil {
		t.Fatal(err)
	}
	_, err = io.WriteString(sink, "state")
	if err := errors.Join(err, sink.Close()); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		keys *atrest.Keyring
		want error
	}{{nil, atrest.ErrKey}, {keyringOf("wrong"), atrest.ErrKey}, {keyringOf("right"), nil}} {
		name, err := CheckSnapshots(testLogger(), dir, keyedLog{raft.NewInmemStore(), c.keys}, func(string, error) { t.Error("reported as damaged") })
		if name != "" || !errors.Is(err, c.want) || !snapfile.Finished(dir, sink.ID()) {
			t.Errorf("with %v: damaged %q, %v, want %v", c.keys, name, err, c.want)
		}
	}
}

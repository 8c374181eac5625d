package snapfile

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

func TestLargeSnapshotOpensOnlyIfItsStateIsIntact(t *testing.T) {
	s, err := Open(t.TempDir(), 2, hclog.NewNullLogger(), nil)
	if err != nil {
		t.Fatal(err)
	}
	sink, err := s.Create(1, 7, 2, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	state := bytes.Repeat([]byte("data"), stateSumBytesMin/4)
	if _, err := sink.Write(state); errors.Join(err, sink.Close()) != nil {
		t.Fatal("cannot write the snapshot")
	}
	dir := filepath.Join(s.dir, sink.ID())
	sum, err := os.ReadFile(filepath.Join(dir, stateSumFile))
	if err != nil || string(sum) != sumOf(state) {
		t.Fatalf("%s is %q (%v), want %q", stateSumFile, sum, err, sumOf(state))
	}
	for name, c := range map[string]struct{ state, sum []byte }{
		"intact":          {state, sum},
		"damaged sum":     {state, sum[:5]},
		"damaged state":   {append([]byte("D"), state[1:]...), sum},
		"truncated state": {state[:len(state)-1], sum},
	} {
		os.WriteFile(filepath.Join(dir, stateFile), c.state, 0o600)
		os.WriteFile(filepath.Join(dir, stateSumFile), c.sum, 0o600)
		meta, file, err := s.Open(sink.ID())
		if (err == nil) != bytes.Equal(c.state, state) {
			t.Errorf("%s: error %v", name, err)
		}
		if err != nil {
			continue
		}
		if got, err := io.ReadAll(file); err != nil || meta.Index != 7 || !bytes.Equal(got, state) {
			t.Errorf("%s: read %d bytes at index %d (%v), want the state at index 7", name, len(got), meta.Index, err)
		}
		file.Close()
	}
}

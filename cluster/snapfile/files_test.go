package snapfile

import (
	"bytes"
	"errors"
	"hash/crc64"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

func randomBytes(n int) []byte {
	data := make([]byte, n)
	rand.NewChaCha8([32]byte{}).Read(data)
	return data
}

func TestCRC64EqualsThatOfTheStandardLibrary(t *testing.T) {
	data := randomBytes(1000)
	var crc uint64
	for from := range data {
		want := crc64.Update(crc, ecma, data[from:])
		if got := updateCRC64(crc, data[from:]); got != want {
			t.Fatalf("%d bytes after %x give %x, want %x", len(data)-from, crc, got, want)
		}
		crc = want
	}
}

func TestFilesEqualThoseOfRaft(t *testing.T) {
	address, transport := raft.NewInmemTransport("n0")
	members := raft.Configuration{Servers: []raft.Server{{ID: "n0", Address: address}}}
	var files [2][]byte
	for i := range files {
		s, err := Open(t.TempDir(), 2, hclog.NewNullLogger(), nil)
		if err != nil {
			t.Fatal(err)
		}
		sink, err := []raft.SnapshotStore{s, s.FileSnapshotStore}[i].Create(1, 7, 2, members, 3, transport)
		if err != nil {
			t.Fatal(err)
		}
		_, err = sink.Write(randomBytes(10_000))
		if err := errors.Join(err, sink.Close(), sink.Cancel()); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{metaFile, stateFile} {
			data, err := os.ReadFile(filepath.Join(s.dir, sink.ID(), name))
			if err != nil {
				t.Fatal(err)
			}
			files[i] = append(files[i], bytes.ReplaceAll(data, []byte(sink.ID()), nil)...)
		}
	}
	if !bytes.Equal(files[0], files[1]) {
		t.Errorf("the files begin with %.300q, want %.300q", files[0], files[1])
	}
}

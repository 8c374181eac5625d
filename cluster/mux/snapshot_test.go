package mux

import (
	"bytes"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func neverStalls(c *Config) { c.StreamStall = time.Hour }

func sendSnapshot(m *Mux, size int64, data io.Reader) <-chan error {
	done := make(chan error, 1)
	go func() {
		done <- m.Group(1).InstallSnapshot("", raft.ServerAddress(peerID(1)), snapshotOf(m, 1, 10, size), new(raft.InstallSnapshotResponse), data)
	}()
	return done
}

func wantInterrupted(t *testing.T, done <-chan error) {
	t.Helper()
	select {
	case err := <-done:
		if err == nil {
			t.Error("the interrupted snapshot succeeded")
		}
	case <-testContext(t).Done():
		t.Error("the snapshot continued after Interrupt")
	}
}

func TestInterruptEndsASnapshotWhoseReceiverIsStuck(t *testing.T) {
	t.Parallel()
	for stage, size := range map[string]int64{"opening": 10, "reading": 4 * snapshotWindow, "answering": 10} {
		t.Run(stage, func(t *testing.T) {
			d := newDirectory()
			a, b := newTestMux(t, d, peerID(0), neverStalls), newTestMux(t, d, peerID(1), neverStalls)
			offered := make(chan struct{})
			b.Group(1).SetGate(Gate{Snapshot: func(*raft.InstallSnapshotRequest) error {
				close(offered)
				if stage == "opening" {
					<-t.Context().Done()
				}
				return nil
			}})
			done := sendSnapshot(a, size, bytes.NewReader(make([]byte, size)))
			<-offered
			if stage != "opening" {
				if _, err := io.CopyN(io.Discard, (<-b.Group(1).Consumer()).Reader, 10); err != nil {
					t.Fatal(err)
				}
			}
			a.Group(1).Interrupt()
			wantInterrupted(t, done)
		})
	}
}

func TestInterruptEndsASnapshotWhoseSenderIsStuck(t *testing.T) {
	t.Parallel()
	d := newDirectory()
	a, b := newTestMux(t, d, peerID(0), neverStalls), newTestMux(t, d, peerID(1), neverStalls)
	to := b.Group(1)
	stuck, feed := io.Pipe()
	sent := sendSnapshot(a, 10, stuck)
	rpc := <-to.Consumer()
	installed := make(chan error, 1)
	go func() {
		_, err := install(rpc)
		installed <- err
	}()
	to.Interrupt()
	wantInterrupted(t, installed)
	_ = feed.Close()
	<-sent
}

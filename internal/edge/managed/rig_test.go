package managed

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto/manifest"
)

// rig runs a Manager in a synctest bubble, and plays both the rest of the agent and the cluster.
type rig struct {
	*testing.T
	edge.Link
	dir        string
	m          *Manager
	disconnect func()

	mu       sync.Mutex
	applied  Settings
	applies  int
	occupied string // an address on which Apply fails halfway
	desired  manifest.Desired
	blobs    map[string]string
	report   manifest.Report
	bytes    int // in both directions
	budget   int // of bytes, after which the link is dead; 0 is unlimited
}

func withRig(t *testing.T, test func(r *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{T: t, dir: t.TempDir(), desired: manifest.Desired{Digests: manifest.Digests{}}, blobs: map[string]string{}}
		r.writeFile("mqtt: {listen: ':1'}")
		r.start()
		r.connect()
		defer r.stop()
		test(r)
	})
}

func (r *rig) writeFile(text string) {
	os.WriteFile(filepath.Join(r.dir, "edge.yaml"), []byte(text), 0o600)
}

func (r *rig) start() {
	r.Helper()
	r.m = New(slog.New(slog.DiscardHandler), Deps{Dir: r.dir, File: filepath.Join(r.dir, "edge.yaml"), Apply: func(s Settings) error {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.applied = s
		r.applies++
		if s.Config.Local.MQTT.Listen == r.occupied {
			return errors.New("address already in use")
		}
		return nil
	}})
	if err := r.m.Start(); err != nil {
		r.Fatal(err)
	}
}

func (r *rig) stop() { r.disconnect(); r.m.Close() }

func (r *rig) restart() { r.stop(); r.start() }

// kill restarts without a clean stop.
func (r *rig) kill() {
	r.disconnect()
	r.m.mu.Lock()
	r.m.open = false
	r.m.mu.Unlock()
	r.start()
}

func (r *rig) connect() {
	if r.disconnect != nil {
		r.disconnect()
	}
	ctx, cancel := context.WithCancel(r.Context())
	r.disconnect = func() { cancel(); synctest.Wait() }
	go r.m.Serve(ctx, r)
	r.announce()
}

func (r *rig) announce() {
	payload, _ := json.Marshal(r.desired)
	r.send(manifest.TopicDesired, payload)
	synctest.Wait()
}

func (r *rig) send(topic string, payload []byte) {
	r.bytes += len(topic) + len(payload)
	r.m.Receive(&edge.Packet{Topic: topic, Payload: payload}, func() {})
}

func (r *rig) Publish(ctx context.Context, p *edge.Packet) error {
	if r.budget > 0 && r.bytes > r.budget {
		<-ctx.Done()
		return ctx.Err()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.bytes += len(p.Topic) + len(p.Payload)
	if p.Topic == manifest.TopicReport {
		r.report = manifest.Report{}
		return json.Unmarshal(p.Payload, &r.report)
	}
	var f manifest.Fetch
	json.Unmarshal(p.Payload, &f)
	r.send(manifest.TopicChunk, manifest.EncodeChunk(f, r.blobs[f.Digest]))
	return nil
}

func (r *rig) set(part manifest.Part, files manifest.Files) {
	digest, blobs := files.Blobs()
	r.desired.Digests[part] = digest
	maps.Copy(r.blobs, blobs)
	r.announce()
}

func (r *rig) setConfig(text string) { r.set(manifest.Config, manifest.Single(text)) }

func (r *rig) setModel(file, rule string) {
	files, _ := manifest.SplitAnalytics(edgeproto.Analytics{Rules: map[string]string{"hot": rule}, Models: []edgeproto.Model{{Name: "wear", Version: 1, File: []byte(file)}}})
	r.set(manifest.Analytics, files)
}

func (r *rig) retry() { r.desired.Retry += "x"; r.announce() }

func (r *rig) wantOutcome(part manifest.Part, state, cause string) {
	r.Helper()
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	if gotState, gotCause := r.report.Outcome(r.desired, part); gotState != state || !strings.Contains(gotCause, cause) {
		r.Fatalf("%s: got %s (%s), want %s (%s)", part, gotState, gotCause, state, cause)
	}
}

// want checks the running address, and that there is the given problem, or none.
func (r *rig) want(listen, problem string) {
	r.Helper()
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	problems := strings.Join(r.m.Problems(), "\n")
	if got := r.applied.Config.Local.MQTT.Listen; got != listen || !strings.Contains(problems, problem) || problem == "" && problems != "" {
		r.Fatalf("got %s with problems %q, want %s with %q", got, problems, listen, problem)
	}
}

func (r *rig) files() []string {
	paths, _ := filepath.Glob(r.m.store.path("*"))
	return paths
}

// Package otafleet is devices that take firmware as real ones do: they send telemetry over MQTT, find their job, download the
// file, check hash and signature, say that they have succeeded, and restart. How one behaves then is written in the file
// that it has installed, see [Image]. They go from node to node, so they outlive any of them. Tests and faults use them.
package otafleet

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/api/v1/manifest"
)

// Behaviour is what a firmware does, whatever its device has said of the update.
type Behaviour string

// The behaviours.
const (
	Good  Behaviour = "good"
	Hot   Behaviour = "hot"   // the temperature is 15 degrees higher
	Mute  Behaviour = "mute"  // it sends three messages, and then only takes jobs
	Stuck Behaviour = "stuck" // the boot loader goes on with the old one
	Undo  Behaviour = "undo"  // after 16 messages a watchdog starts the first one again
)

// Image is a file of firmware with its signed description.
func Image(key ed25519.PrivateKey, model, version string, does Behaviour, size int) (manifest.Artefact, []byte) {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8(sha256.Sum256([]byte(model + version))).Read(b) // it never fails
	copy(b, does+"\n")
	sum := sha256.Sum256(b)
	m := manifest.Manifest{Model: model, Version: version, Size: int64(size), SHA256: hex.EncodeToString(sum[:])}
	return manifest.Artefact{Manifest: m, Signature: m.Sign(key)}, b
}

// Config describes a fleet. Its devices are MODEL-0 and so on; every other one downloads over HTTP, the rest over MQTT.
type Config struct {
	Model, Version string
	Devices        int
	Key            ed25519.PublicKey
	MQTT           []string      // addresses of the nodes
	Every          time.Duration // between two messages of a device
}

// Fleet is running devices.
type Fleet struct {
	cfg  Config
	stop context.CancelFunc
	done sync.WaitGroup

	mu        sync.Mutex
	warm      int
	installed map[string][]string
	wrong     []string
}

// Start switches the devices on.
func Start(ctx context.Context, cfg Config) *Fleet {
	f := &Fleet{cfg: cfg, installed: map[string][]string{}}
	ctx, f.stop = context.WithCancel(ctx)
	for i := range cfg.Devices {
		d := &device{Fleet: f, id: fmt.Sprintf("%s-%d", cfg.Model, i), number: i, version: cfg.Version, does: Good, rng: rand.New(rand.NewPCG(uint64(i), 1))}
		f.done.Go(func() { d.live(ctx) })
	}
	return f
}

// Stop switches them off.
func (f *Fleet) Stop() {
	f.stop()
	f.done.Wait()
}

// Warm reports whether all devices have sent enough for their detectors.
func (f *Fleet) Warm() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.warm == f.cfg.Devices
}

// Installed tells how many devices have installed which versions, in their order: "[2 1]" for 2 and then 1. wrong is what
// devices have got and could not use.
func (f *Fleet) Installed() (histories map[string]int, wrong []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	histories = map[string]int{}
	for _, versions := range f.installed {
		histories[fmt.Sprint(versions)]++
	}
	return histories, slices.Clone(f.wrong)
}

func (f *Fleet) note(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

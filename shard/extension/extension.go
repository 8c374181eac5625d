package extension

import (
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/device/targets"
	"github.com/sluice-iot/sluice/telemetry"
)

// Core is the state that every shard has. Features read it, and attach themselves to its hooks when they are created.
// All of it is used under the lock of the machine.
type Core struct {
	// Dir is for files without a name. It is "" if everything stays in memory.
	Dir string

	Devices     *device.Registry
	Attributes  *attributes.State
	Anomalies   *anomalies.State
	Readings    *readings.State
	Sessions    *session.Component
	Credentials *credentials.Accounts
	Fleet       *targets.Fleet
	Health      *health.State
	Sensors     *sensor.State
	Meanings    *earlierMeanings

	// Level returns the feature level of the shard.
	Level func() uint32
	// Device returns a device for filters. The result is valid until the next call.
	Device func(dev uint32) filter.Device
	// Registered visits the devices that have nothing but credentials. It holds the lock for some at a time.
	Registered func(lock sync.Locker, visit func(filter.Device))
	// SiteChanged reports a change that edge sites must receive.
	SiteChanged func()
}

// Factory creates the features of an empty state.
type Factory func(*Core) Features

// Features is the replicated state of all features in one shard. The machine calls it under its lock.
type Features interface {
	// Components returns the same list on every replica.
	Components() []Component
	// HasDevice reports whether state of the features keeps a device in existence.
	HasDevice(id string) bool
	// ShadowValue returns a value in the shadows of a device, by the key of a filter.InputShadow.
	ShadowValue(id, key string) (string, bool)
	// HasRules reports whether the rules of the shard equal the documents of the cluster.
	HasRules(documents map[string]string) bool
	// RemovableBytes estimates the memory that an operator can free. It takes constant time.
	RemovableBytes() int
	// TakeCost returns the time that a replay of the work since the last call would take.
	TakeCost() time.Duration

	// Mute is called when a device goes out of service.
	Mute(at device.At, dev uint32)
	// DeleteRange is called when readings of a device are deleted.
	DeleteRange(dev uint32, deletion *telemetry.RangeDeletion)
	// MeaningsChanged is called after a change of Core.Meanings.
	MeaningsChanged()
}

// Component is a part of the state of a shard.
type Component struct {
	Kind device.Kind
	// Name is that of its part in a snapshot.
	Name string
	// Version is the latest that it can read.
	Version uint64
	// Keyed is set if each of its keys is in the shard that the key hashes to.
	Keyed bool
	State
}

// State is the contract of a component: it applies requests, moves with its devices, and has owners, a charge and an end.
type State interface {
	device.Component
	device.Taker
	footprint.Accountable
}

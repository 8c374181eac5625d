package models

import (
	"time"

	"github.com/sluice-iot/sluice/anomaly/scoring"
)

const (
	// cacheBytesMax bounds the streams of one model on one node. Other devices are read from the store for each batch.
	cacheBytesMax = 256 << 20
	// cacheAgeMax bounds how long a deleted reading stays in a window.
	cacheAgeMax = time.Hour
)

// track is the cached state of one device.
type track struct {
	model     *scoring.Model
	firstSeen int64 // changes if the device is deleted and returns
	created   time.Time

	stream *scoring.Stream // nil until it is read from the store
	// passed is the latest time of a stored input that the feed may not deliver any more. Until the stream has reached it, the
	// records of a batch are not all that is stored.
	passed int64
}

type cache struct {
	tracks map[string]*track
	bytes  int
}

func (c *cache) clear() { *c = cache{} }

func (c *cache) remove(id string) {
	if t := c.tracks[id]; t != nil {
		c.bytes -= t.model.Features.StreamBytes()
		delete(c.tracks, id)
	}
}

// track returns the state of a device, which is new unless the cached one is still valid.
func (c *cache) track(d *device) *track {
	t := c.tracks[d.ID]
	if t != nil && t.model == d.model && t.firstSeen == d.FirstSeen && time.Since(t.created) < cacheAgeMax {
		return t
	}
	c.remove(d.ID)
	t = &track{model: d.model, firstSeen: d.FirstSeen, created: time.Now(), passed: d.lastInput}
	c.bytes += d.model.Features.StreamBytes()
	for other := range c.tracks { // in random order
		if c.bytes <= cacheBytesMax {
			break
		}
		c.remove(other)
	}
	if c.tracks == nil {
		c.tracks = map[string]*track{}
	}
	c.tracks[d.ID] = t
	return t
}

package machine

import (
	"io"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/quarantine"
	"github.com/sluice-iot/sluice/shard/device/session"
)

// This file reads the snapshots of levels below feature.Minimum.

// What releases up to e8015b3 wrote is read here: their entries for components, and their snapshots.

// requestOf reads an entry for a component; ok is false if it is none. now is the clock of the shard.
func requestOf(data []byte, now int64) (e device.Entry, ok bool, err error) {
	if device.IsRequest(data) {
		e, err = device.ReadEntry(data)
		e.Now = max(e.Now, now)
		return e, true, err
	}
	r, err := controlBody(data)
	if err != nil {
		return e, false, err
	}
	e = device.Entry{Kind: device.Kind(Kind(data)), Now: now}
	switch e.Kind {
	case session.Kind:
		e.Now = r.Int()
	case attributes.Kind:
		copy(e.ID[:], r.Bytes(len(e.ID)))
		e.Base = r.Uint()
	case quarantine.Kind, anomalies.Kind:
	default:
		return e, false, nil
	}
	e.Body = r.Rest()
	return e, true, r.Err()
}

// Such snapshots have these magics; the first of them told no changes of attributes.
const (
	snapshotMagic5 = "SLSNAP\x00\x05"
	snapshotMagic6 = "SLSNAP\x00\x06"
)

// The versions of their state. The later one has a feature level and what came with it.
const (
	earlierPlain = 9
	earlierTimed = 10
)

// restoreEarlier reads the state of such a snapshot, in which a device stands with everything that is known of it.
func (s *state) restoreEarlier(from io.Reader) error {
	r, timed := device.Reader{R: from}, false
	var devices, series uint32
	for _, section := range []struct {
		name string
		read func(*wire.Reader) error
	}{
		{"head", func(in *wire.Reader) (err error) { timed, err = s.readEarlierHead(in); return err }},
		{"keys", s.readings.ReadKeys},
		{"quarantine", s.quarantine.Read},
		{"names", func(in *wire.Reader) (err error) { devices, series, err = s.devices.ReadNames(in); return err }},
	} {
		if err := r.Section(section.name, section.read); err != nil {
			return err
		}
	}
	err := r.Records("devices", devices, func(in *wire.Reader, _ uint32) error {
		dev, err := s.devices.ReadDevice(in)
		if err != nil {
			return err
		}
		revision := in.Uint()
		if err := s.readings.ReadWindow(in, dev, timed); err != nil {
			return err
		}
		if err := s.attributes.ReadDevice(in, dev, revision, timed); err != nil {
			return err
		}
		return s.anomalies.ReadDevice(in, dev)
	})
	if err != nil {
		return err
	}
	err = r.Records("series", series, func(in *wire.Reader, _ uint32) error {
		n, err := s.devices.ReadSeries(in)
		if err != nil {
			return err
		}
		return s.anomalies.ReadSeries(in, n)
	})
	if err != nil {
		return err
	}
	err = r.Section("changed devices", func(in *wire.Reader) error {
		for range in.Count(2) {
			dev, index := uint32(in.Uint()), in.Uint()
			if dev >= s.devices.Devices.Len() {
				return wire.ErrShort
			}
			s.devices.Changed(index, dev)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return r.Section("sessions", s.sessions.Read)
}

func (s *state) readEarlierHead(in *wire.Reader) (timed bool, err error) {
	switch v := in.Byte(); v {
	case earlierPlain:
	case earlierTimed:
		timed, s.level = true, uint32(in.Uint())
		s.readings.Raise(s.level)
	default:
		return false, format.Check("the state in the snapshot", v, earlierPlain, earlierTimed)
	}
	if err := s.checkShard(in); err != nil {
		return false, err
	}
	if err := anomalies.CheckVersion(in.Uint()); err != nil {
		return false, err
	}
	s.index, s.term, s.now = in.Uint(), in.Uint(), in.Int()
	if err := s.anomalies.ReadSettings(in); err != nil {
		return false, err
	}
	s.readings.ReadCounts(in)
	s.readings.ReadOrigins(in)
	s.once.decode(in, func() []byte { // a status and a revision
		rest := in.Rest()
		in.Byte()
		in.Uint()
		return rest[:len(rest)-in.Len()]
	})
	return timed, s.anomalies.ReadLists(in)
}

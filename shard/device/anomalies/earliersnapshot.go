package anomalies

import (
	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// This file has the snapshot layouts which only levels below feature.Minimum reach.

func (v *view) earlierWrite(w device.Writer) error {
	var joint anomaly.DeviceState // a copy, because encoding writes back what it has read
	err := w.Records(v.watches.Len(), func(b []byte, dev uint32) []byte {
		joint = *v.joints.At(dev)
		return anomaly.AppendDevice(v.watches.At(dev).append(b), &joint)
	}, func(dev uint32) {
		v.watches.Pass(dev)
		v.joints.Pass(dev)
	})
	if err != nil {
		return err
	}
	if err := v.series.Write(w); err != nil || v.trends == nil {
		return err
	}
	return v.trends.write(w, v.trends.writeSeries)
}

func (v *view) earlierWriteFlat(w device.Writer) error {
	if err := v.writeWatches(w); err != nil {
		return err
	}
	if err := v.joints.WriteFlat(w); err != nil {
		return err
	}
	if err := v.series.(*columnView[anomaly.Packed]).values.WriteFlat(w); err != nil {
		return err
	}
	return v.trends.write(w, v.trends.series.WriteFlat)
}

// earlierRestore reads the sections after the head.
func (s *State) earlierRestore(version uint64, r device.Reader) error {
	if version == VersionFlat {
		return s.restoreFlat(r)
	}
	if err := r.Records("per-device anomaly state", s.watches.Len(), s.ReadDevice); err != nil {
		return err
	}
	if err := r.Records("detectors", s.devices.Series.Len(), s.ReadSeries); err != nil || version < VersionLasting {
		return err
	}
	return s.restoreTrends(r, s.trends.readSeries)
}

func (s *State) restoreFlat(r device.Reader) error {
	if err := s.readWatches(r); err != nil {
		return err
	}
	if err := s.joints.ReadFlat(r, "device detectors", (*anomaly.DeviceState).Validate); err != nil {
		return err
	}
	if err := s.series.packed.ReadFlat(r, "detectors", (*anomaly.Packed).Validate); err != nil {
		return err
	}
	return s.restoreTrends(r, s.trends.readFlat)
}

// ReadDevice reads what is known of a device.
func (s *State) ReadDevice(in *wire.Reader, dev uint32) error {
	if err := s.watches.At(dev).decode(in); err != nil {
		return err
	}
	rest, err := anomaly.DecodeDevice(in.Rest(), s.joints.At(dev))
	if err != nil {
		return err
	}
	in.Bytes(in.Len() - len(rest))
	return in.Err()
}

// ReadSeries reads the detector of a series.
func (s *State) ReadSeries(in *wire.Reader, n uint32) error { return s.series.read(in, n) }

// earlierView is View without types, or with the earlier detectors.
func (s *State) earlierView() (device.View, uint64) {
	arithmetic, version := uint64(anomaly.Version), uint64(Version)
	if !s.replaysEarlierDetectors() {
		arithmetic = anomaly.VersionSeries
	} else if s.series.packed == nil {
		arithmetic, version = anomaly.VersionUnrounded, versionUnrounded
	}
	b := wire.AppendUint(nil, arithmetic)
	b = s.ranges.append(wire.AppendFloat(b, s.target))
	if !s.replaysEarlierDetectors() {
		b = appendSensorSettings(b, s.sensorSettings)
	}
	b = wire.AppendBool(b, s.grouping)
	if s.replaysWithoutTypes() {
		b = s.alerts.appendNumbered(b)
	}
	b = s.appendGroups(s.appendParts(s.appendHeld(s.outbox.append(b))))
	v := &view{s: s, head: b, watches: s.watches.View(), jointsOf: s.joints.Column, series: s.series.view()}
	if s.replaysEarlierDetectors() {
		v.joints = s.joints.View()
	}
	v.grading = s.viewGrading()
	if !s.replaysWithoutTypes() {
		v.list, v.trends = s.alerts.view(), s.viewTrends()
		return v, v.version(VersionTyped)
	}
	v.head, v.acks = s.alerts.appendNamed(b), s.encodeAcks()
	if len(v.acks) > 0 {
		version = VersionAcks
	}
	if s.trends.on() {
		v.trends, version = s.viewTrends(), VersionLasting
	}
	return v, v.version(version)
}

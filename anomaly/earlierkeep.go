package anomaly

// This file belongs to the earlier detector, which only levels below feature.Minimum run. See EARLIER.md.

// AddPacked is Add for a series that is packed; newest is its newest reading before this one. Finish changes p, which
// must stay where it is until then. A series that is in a message twice learns from the later reading only.
func (d *Detector) AddPacked(r *Row, p *Packed, newest Newest, t int64, x float64) *Verdict {
	return d.add(r, r.unpack(p, newest, t), p, t, x)
}

// unpack returns what the reading at t needs of the next sensor.
func (r *Row) unpack(p *Packed, newest Newest, t int64) *State {
	if len(r.unpacked) <= len(r.sensors) {
		r.grow()
	}
	s := r.unpacked[len(r.sensors)]
	r.at(t)
	p.unpackModel(s, newest)
	p.unpackTold(s)
	p.unpackTails(s)
	p.unpackSeasonAt(s, &r.now)
	return s
}

// grow makes room to unpack the next sensor.
func (r *Row) grow() {
	for len(r.unpacked) <= len(r.sensors) {
		r.unpacked = append(r.unpacked, new(State))
	}
}

// keep puts away what the sensors have learned from a message.
func (d *Detector) keep(r *Row) {
	alone := len(r.sensors) < partnersMin
	for i := range r.sensors {
		switch x := &r.sensors[i]; {
		case x.packed != nil:
			x.packed.packAfter(x.state, x.was, x.taught, alone)
		case !d.unrounded:
			x.state.roundAfter(x.was, x.taught, alone)
		}
	}
}

// packAfter packs the parts of s that a reading has changed: was is the slot of s before, taught as in reading, and alone
// says that the series had an alert of its own to move.
func (p *Packed) packAfter(s *State, was slot, taught, alone bool) {
	p.packModel(s)
	if taught {
		p.packTails(s)
	}
	if alone {
		p.packAlert(s)
	}
	if s.slot() != was {
		p.packSeason(s)
	}
}

// roundAfter leaves of s what packAfter would.
func (s *State) roundAfter(was slot, taught, alone bool) {
	var p Packed
	p.packAfter(s, was, taught, alone)
	if taught {
		p.unpackTails(s)
	}
	if alone {
		p.unpackAlert(s)
	}
	if s.slot() != was {
		p.unpackSeason(s)
	}
	p.unpackModel(s, Newest{s.last, s.prev})
}

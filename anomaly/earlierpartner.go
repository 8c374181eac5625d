package anomaly

import "math"

// This file belongs to the earlier detector, which only levels below feature.Minimum run. See EARLIER.md.

// Each sensor of a device has a partner: the one that it moves with most. What the
// partner does not explain of its deviation is small as long as the relation holds. A
// valve that closes breaks it, while flow and pressure both stay within their range.
//
// In turn each sensor seeks: for a trial of so many messages the others vote, by moving
// with it or against it. All are compared over the same messages, for a few bytes each.
const (
	trialLong    = 128  // messages of a trial
	votesLeast   = 64   // of them that a partner needs: for normal noise a correlation of 0.7
	votesMore    = 13   // that another one needs beyond the present partner's
	votesMost    = 127  // that are counted
	seekerAbsent = 64   // messages without the seeker after which another one seeks
	trialsKnown  = 6    // after which a relation is believed
	trialsMost   = 200  // that are counted
	slopeFresh   = 50   // messages that the beginning of a relation counts as
	slopeMemory  = 3000 // messages that a relation remembers
	slopeMost    = 4.0  // scales, of slopes and of deviations that count
	strainShort  = 0.1  // of one message in the short mean: about ten
	strainMost   = 5.0  // usual sizes of one message that count
	strainLeast  = 1e-6 // so that the tail also learns how little a close relation strains
	numbersMost  = 255  // sensors of a device that can seek or be partners
	heldMost     = 24   // see learnBroken
	heldEase     = 0.3  // of a message, for each without
)

// partner is the one of a series among the sensors of its device.
type partner struct {
	slope  float32 // its deviation for one of the partner, in scales
	resid  float32 // mean |deviation| that the partner does not explain, in scales
	strain float32 // short mean of that, in its usual size
	ballot
}

// ballot is how a partner is chosen.
type ballot struct {
	votes int8  // messages in which the series moved with the seeker, less those against it
	round uint8 // of the device at these votes
	of    uint8 // number of the partner; 0 for none
	known uint8 // trials since it was chosen, saturating
}

// partners is what a device knows of its sensors' partners.
type partners struct {
	numbers uint8 // sensors that have a number
	seeker  uint8 // number of the sensor that seeks a partner
	trial   uint8 // messages of the present trial
	round   uint8 // trials so far, modulo 256
	absent  uint8 // messages in a row without the seeker
}

// relate returns the largest strain of a relation between two sensors of the message, 0
// while none is known.
func (s *DeviceState) relate(r *Row) float64 {
	if s.seeker == 0 {
		s.seeker = 1
	}
	sensors := r.sensors
	if r.ordered {
		s.numbers = max(s.numbers, uint8(len(sensors)))
	} else {
		s.number(r)
	}
	lead, at := 0.0, r.place(s.seeker)
	if at > 0 {
		lead = float64(sensors[at-1].v.dev)
		s.absent = 0
	} else if s.absent++; s.absent == seekerAbsent {
		s.endTrial()
	}
	worst := 0.0
	for i := range sensors {
		x := &sensors[i]
		p := &x.state.partner
		if p.round != s.round {
			p.votes, p.round = 0, s.round
			p.known = min(p.known+1, trialsMost)
		}
		with, vote := mul(float64(x.v.dev), lead), 0
		if with > 0 { // either at random, and so no branch
			vote = 1
		}
		if with < 0 {
			vote = -1
		}
		if vote += int(p.votes); vote <= votesMost && vote >= -votesMost {
			p.votes = int8(vote)
		}
		if x.partner = r.place(p.of); x.partner > 0 {
			x.rest = p.follow(float64(x.v.dev), float64(sensors[x.partner-1].v.dev), s.trial)
			worst = max(worst, x.rest) // which is the largest is random: no branch
		}
	}
	if at > 0 {
		if s.trial++; s.trial == trialLong {
			s.choose(r, int(at)-1)
			s.endTrial()
		}
	}
	if !r.ordered {
		for i := range sensors {
			r.places[sensors[i].state.number] = 0
		}
	}
	return worst
}

// place is that of a sensor by its number, from 1 on; 0 if it is not in the message.
func (r *Row) place(number uint8) uint16 {
	switch {
	case !r.ordered:
		return r.places[number]
	case int(number) > len(r.sensors):
		return 0
	}
	return uint16(number)
}

// number gives each sensor its number in the device and notes where it is in the message.
func (s *DeviceState) number(r *Row) {
	sensors := r.sensors
	for i := range sensors {
		x := sensors[i].state
		if x.number == 0 && s.numbers < numbersMost {
			x.number = s.numbers + 1
		}
		s.numbers = max(s.numbers, x.number)
		r.places[x.number] = uint16(min(i+1, math.MaxUint16))
	}
	r.places[0] = 0 // those without a number are nobody's partner
}

// follow learns how the series follows its partner and returns the strain of their
// relation: how much more than usual the partner leaves unexplained, times what it explains
// otherwise; 0 while that is not known.
func (p *partner) follow(dev, other float64, trial uint8) float64 {
	dev, other = clip(dev, slopeMost), clip(other, slopeMost)
	slope, usual := float64(p.slope), float64(p.resid)
	off := dev - mul(slope, other)
	rest := math.Abs(off)
	a := 1.0 / slopeMemory
	if n := int(p.known)*trialLong + int(trial) + slopeFresh; n < slopeMemory {
		a = 1 / float64(n)
	}
	p.slope = float32(clip(slope+mul(a, mul(other, off)), slopeMost))
	p.resid = float32(toward(usual, rest, a)) // uncut: what jumps now and then only seems to follow in between
	p.strain = float32(toward(float64(p.strain), smaller(rest/(usual+0.05), strainMost), strainShort))
	if p.known < trialsKnown {
		return 0
	}
	return mul(larger(1-float64(p.resid), 0), larger(float64(p.strain)-1, 0)) + strainLeast
}

// choose counts the votes for the seeker, which is at a place of the message. It takes the best
// partner if that is clearly better than its own, and who has none takes the seeker.
func (s *DeviceState) choose(r *Row, place int) {
	seeker := &r.sensors[place].state.partner
	best, at, own := 0, 0, votesLeast-votesMore
	var chosen int8 // votes of the best, which begins anew if it takes the seeker
	for i := range r.sensors {
		x := r.sensors[i].state
		votes := max(int(x.votes), -int(x.votes))
		if i == place || votes < votesLeast {
			continue
		}
		if votes > best && x.number > 0 {
			best, at, chosen = votes, i, x.votes
		}
		if x.number == seeker.of {
			own = votes
		}
		if x.of == 0 {
			x.partner.take(s.seeker, x.votes, s.round+1)
		}
	}
	if number := r.sensors[at].state.number; best >= own+votesMore && number != seeker.of {
		seeker.take(number, chosen, s.round+1)
	}
}

// take makes a sensor the partner from a round on, with a first guess at the relation.
func (p *partner) take(number uint8, votes int8, round uint8) {
	*p = partner{slope: float32(votes) / trialLong, resid: 0.5, strain: 1, ballot: ballot{of: number, round: round}}
}

// endTrial lets the next sensor seek.
func (s *DeviceState) endTrial() {
	s.trial, s.absent = 0, 0
	s.round++
	s.seeker = s.seeker%s.numbers + 1
}

// learnBroken teaches the largest strain of a message to its tail. A relation that is
// broken for hundreds of messages is one event: the k-th of them counts 1/k.
func (s *DeviceState) learnBroken(strain float64) {
	s.related = min(s.related+1, countCap)
	gain := 1.0
	if strain > float64(s.q[jointBroken]) {
		s.held = float32(smaller(float64(s.held)+1, heldMost))
		gain = 1 / float64(s.held)
	} else {
		s.held = float32(larger(float64(s.held)-heldEase, 0))
	}
	usual.of(young(s.related+learnTailsAfter)).learn(strain, gain, &s.q[jointBroken], &s.ex[jointBroken], jointExcessMin[jointBroken])
}

// blame gives the strain of each relation to both of its sensors, and more of it to the one
// that follows. So the sensor that broke several relations has the largest part.
func (r *Row) blame() {
	for i := range r.sensors {
		x := &r.sensors[i]
		strain := mul(0.5, mul(x.rest, x.rest))
		x.part += strain
		if x.partner > 0 {
			r.sensors[x.partner-1].part += mul(0.5, strain)
		}
	}
}

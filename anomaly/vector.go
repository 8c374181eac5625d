package anomaly

// lanes is the number of series in one call of stepVector.
const lanes = 4

// Input is one reading of a message, with its series.
type Input struct {
	Sensor
	Newest Newest // the reading before this one
	Value  float64
}

// vectorArguments are the inputs and results of stepVector.
type vectorArguments struct {
	value, previous, elapsed [lanes]float64

	expected, low, high, dev      [lanes]float64 // of the Verdict
	short, spread, plain, cadence [lanes]float64 // of the State, before packing rounds them

	now         moment
	judgedAfter float64 // readings after which the tail learns
	ignoredUpTo float64 // readings up to which a surprise has no effect
}

// vector is the scratch memory of AddAll.
type vector struct {
	vectorArguments
	records [lanes]*Packed
	inputs  [lanes]int // indexes in the message
	unused  Packed     // stands in for missing series; it has no cadence, so it is always rejected
}

// AddAll is AddLasting for all readings of a message, on an empty row. They must be finite, of different series, and not
// older than their Newest. Row.Verdict has the results. Where the CPU allows, it scores four readings at once.
//
// All results are those of AddLasting to the last bit, except that verdicts may lack a Cause while all series warm up.
func (d *Detector) AddAll(r *Row, message []Input, t int64) {
	if !hasVector || len(message) < partnersMin {
		d.addEach(r, message, t)
		return
	}
	v := d.beginVector(r, message, t)
	for len(message) > 0 {
		taken, used := v.fill(message, t)
		next := 0
		if used > 0 {
			rejected := stepVector(&v.records, &v.vectorArguments)
			for lane, i := range v.inputs[:used] {
				if rejected&(1<<lane) != 0 {
					continue
				}
				if next < i {
					d.addEach(r, message[next:i], t)
				}
				d.addStepped(r, &message[i], uint(lane), t)
				next = i + 1
			}
		}
		d.addEach(r, message[next:taken], t)
		message = message[taken:]
	}
}

func (d *Detector) addEach(r *Row, message []Input, t int64) {
	for i := range message {
		d.AddLasting(r, message[i].Sensor, message[i].Newest, t, message[i].Value)
	}
}

func (d *Detector) beginVector(r *Row, message []Input, t int64) *vector {
	if r.vector == nil {
		r.vector = new(vector)
	}
	v := r.vector
	r.at(t)
	v.now = r.now
	v.judgedAfter = float64(d.p.Warmup - settle)
	v.ignoredUpTo = float64(min(learnTailsAfter, d.p.Warmup-settle))
	for i := range message {
		if int(message[i].Packed.n) >= d.p.Warmup { // an alert may open, and name any sensor
			v.ignoredUpTo = 0
			break
		}
	}
	return v
}

// fill assigns the next suitable readings to lanes. It returns the number of readings passed, and of lanes used.
func (v *vector) fill(message []Input, t int64) (taken, used int) {
	for ; taken < len(message) && used < lanes; taken++ {
		in := &message[taken]
		if !in.suitsVector(&v.now) {
			continue
		}
		v.records[used], v.inputs[used] = in.Packed, taken
		v.value[used], v.previous[used] = in.Value, in.Newest.Value
		v.elapsed[used] = float64(t - in.Newest.Time)
		used++
	}
	for lane := used; lane < lanes; lane++ {
		v.records[lane] = &v.unused
	}
	return taken, used
}

// suitsVector reports whether the series is certainly a plain gauge without a cycle, and stays within its hour.
func (in *Input) suitsVector(now *moment) bool {
	p, trend, x := in.Packed, in.Trend, in.Value
	if trend.flags&(flagBegun|flagCounter) != flagBegun || trend.field(fieldJumps) >= jumpsLearned {
		return false
	}
	if (x == 0 || x == 1) && p.level+float64(p.hi) < 2 && (x != in.Newest.Value || get24(p.means[atGrain:]) > 0.5) {
		return false // it may be a boolean
	}
	return p.n > 1 && p.marks&(1<<markOn) == 0 && int32(p.today)>>8 == now.day && uint8(p.today) == now.bin
}

// addStepped completes AddLasting for a reading that stepVector has applied. Its State gets only the fields that
// FinishLasting uses.
func (d *Detector) addStepped(r *Row, in *Input, lane uint, t int64) {
	lane %= lanes // spares the bounds checks
	r.grow()
	v, p, s := r.vector, in.Packed, r.unpacked[len(r.sensors)]
	s.last, s.prev = t, in.Value
	s.counts = p.counts
	s.sensors = p.sensors
	s.level, s.plain = p.level, v.plain[lane]
	s.cadence = v.cadence[lane]
	s.short, s.spread = float32(v.short[lane]), float32(v.spread[lane])
	p.unpackPartner(s)

	y := r.push(s, p)
	y.stepped = true
	y.id, y.kind, y.trend, y.prev = in.ID, kindGauge, in.Trend, in.Newest.Value
	y.v = Verdict{}
	y.v.Expected, y.v.Low, y.v.High = v.expected[lane], v.low[lane], v.high[lane]
	y.v.dev = float32(v.dev[lane])
	y.v.Warmup = int(p.n) <= d.p.Warmup
	r.ordered = r.ordered && int(s.number) == len(r.sensors)
	r.all.add(s, &y.v)
	d.addToTrend(r, y, t-in.Newest.Time)
}

func (p *Packed) unpackPartner(s *State) {
	s.slope, s.resid = get24(p.means[atSlope:]), get24(p.means[atResid:])
	s.strain = float32(p.strain) * unitScales
	s.ballot, s.number = p.ballot, p.number
}

func (p *Packed) packPartner(s *State) {
	before := p.means[atSlope] // put24 overwrites it
	put24(p.means[atResid:], s.resid)
	put24(p.means[atSlope:], s.slope)
	p.means[atSlope] = before
	p.strain = units(s.strain, unitScales)
	p.ballot, p.number = s.ballot, s.number
}

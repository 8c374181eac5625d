package zhint

import "math/bits"

const (
	accuracyLog = 8 // the most that offsets allow
	stateCount  = 1 << accuracyLog
	codeCount   = 64

	modeRLE = 1
	modeFSE = 2
)

// table is the finite state entropy coder of one kind of code (RFC 8878, 4.1).
type table struct {
	counts [codeCount]uint32
	codes  [codeCount]codeStates
	states [stateCount]uint8 // grouped by code, ascending in each group
	state  uint32            // plus stateCount
	common uint8             // the most frequent code
	mode   byte
}

// codeStates describes the states that decode to one code.
type codeStates struct {
	share uint32 // their number
	first uint32 // in table.states
	bias  uint32 // (state+bias)>>16 is the number of bits to write
}

// begin builds the table from the counts, and enters a state of the code that is decoded last.
func (t *table) begin(total int, last uint8) {
	t.divide(uint32(total))
	var owners [stateCount]uint8
	var next [codeCount]uint32
	position, first := 0, uint32(0)
	for code := range t.codes {
		c := &t.codes[code]
		most := uint32(accuracyLog + 1 - bits.Len32(c.share))
		c.bias = most<<16 - c.share<<most
		c.first, next[code] = first, first
		first += c.share
		for range c.share {
			owners[position] = uint8(code)
			position = (position + stateCount/2 + stateCount/8 + 3) % stateCount
		}
	}
	for state, code := range owners {
		t.states[next[code]] = uint8(state)
		next[code]++
	}
	t.state = stateCount + uint32(t.states[t.codes[last].first])
}

// divide gives each code that occurs one state, and the other states in proportion to the counts.
func (t *table) divide(total uint32) {
	used := uint32(0)
	for code, n := range t.counts {
		used += min(n, 1)
		if n > t.counts[t.common] {
			t.common = uint8(code)
		}
	}
	left := uint32(stateCount)
	for code, n := range t.counts {
		t.codes[code].share = min(n, 1) + n*(stateCount-used)/total
		left -= t.codes[code].share
	}
	t.codes[t.common].share += left
	if t.mode = modeFSE; used == 1 {
		t.mode = modeRLE
	}
}

// describe writes the shares, from which the decoder builds the same table.
func (t *table) describe(w *bitWriter) {
	if t.mode == modeRLE {
		w.write(uint64(t.common), 8)
		return
	}
	w.write(accuracyLog-5, 4)
	for code, left := 0, uint32(stateCount); left > 0; code++ {
		share := t.codes[code].share
		writeBounded(w, share+1, left+1)
		left -= share
		for zeros := uint64(3); share == 0 && zeros == 3; {
			for zeros = 0; zeros < 3 && t.codes[code+1].share == 0; zeros++ {
				code++
			}
			w.write(zeros, 2)
		}
	}
	w.align()
}

// writeBounded writes a value of at most limit. Each bit pattern above the limit makes one small value a bit shorter.
func writeBounded(w *bitWriter, value, limit uint32) {
	n := uint8(bits.Len32(limit))
	switch spare := 1<<n - 1 - limit; {
	case value < spare:
		n--
	case value >= 1<<(n-1):
		value += spare
	}
	w.write(uint64(value), n)
}

// encode enters a state of the code, and returns the bits that lead the decoder from there to the previous state.
func (t *table) encode(code uint8) (uint64, uint8) {
	c, state := &t.codes[code%codeCount], t.state
	n := uint8((state + c.bias) >> 16)
	t.state = stateCount + uint32(t.states[uint8(c.first+state>>(n&31)-c.share)])
	return lowBits(state, n), n
}

// end returns the decoder's first state.
func (t *table) end() (uint64, uint8) {
	if t.mode == modeRLE {
		return 0, 0
	}
	return uint64(t.state - stateCount), accuracyLog
}

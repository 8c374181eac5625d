package avx2

import (
	"fmt"
	"maps"
	"math"
	"slices"
)

// Records are loaded and stored in rows of four words, which are transposed so that each lane has one record.
const (
	wordBits = 32
	rowBytes = 16
)

// Field is a range of at most 32 bits in a record.
type Field struct {
	Offset, Width int // bits
	Position      int // of the field's lowest bit in the Word that holds its value
}

// change is the new content of some bits of a word.
type change struct {
	bits Word
	mask uint32
}

func recordRegister(lane int) string { return fmt.Sprint("R", 8+lane) }

func transpose(in [lanes]*value) [lanes]*value {
	low01, low23 := narrow("VUNPCKLPS", in[0], in[1]), narrow("VUNPCKLPS", in[2], in[3])
	high01, high23 := narrow("VUNPCKHPS", in[0], in[1]), narrow("VUNPCKHPS", in[2], in[3])
	return [lanes]*value{
		narrow("VUNPCKLPD", low01, low23), narrow("VUNPCKHPD", low01, low23),
		narrow("VUNPCKLPD", high01, high23), narrow("VUNPCKHPD", high01, high23),
	}
}

func (p *Program) word(i int) Word {
	var rows [lanes]*value
	for lane := range rows {
		rows[lane] = p.compute(fmt.Sprintf("VMOVUPS %d(%s), XD", i/lanes*rowBytes, recordRegister(lane)))
	}
	return Word{transpose(rows)[i%lanes]}
}

func shifted(mask uint32, bits int) uint32 {
	if bits < 0 {
		return mask >> -bits
	}
	return mask << bits
}

// move shifts w, and clears the bits outside of a mask.
func move(w Word, bits int, mask uint32) Word {
	if shifted(math.MaxUint32, bits)&^mask == 0 {
		return w.Shift(bits)
	}
	return w.Shift(bits).And(mask)
}

func (f Field) mask() uint32 { return (1<<f.Width - 1) << f.Position }

// words yields the words that the field overlaps, each with the shift from the value to that word.
func (f Field) words(yield func(word, shift int) bool) {
	for i := f.Offset / wordBits; i*wordBits < f.Offset+f.Width; i++ {
		if !yield(i, f.Offset-i*wordBits-f.Position) {
			return
		}
	}
}

func (c change) with(bits Word, mask uint32) change {
	if c.mask != 0 {
		bits = bits.or(c.bits)
	}
	return change{bits, c.mask | mask}
}

// Get returns the value that a field has on entry.
func (p *Program) Get(f Field) Word {
	var all change
	for i, shift := range f.words {
		all = all.with(move(p.word(i), -shift, f.mask()), f.mask())
	}
	return all.bits
}

// GetIndexed returns an element of an array of uint16 in the records, in the upper half of a Word. The index is a uint8
// in the arguments. Both offsets are in bytes.
func (p *Program) GetIndexed(array, index uintptr) Word {
	code := fmt.Sprintf("MOVBLZX %d(DI), AX\n\tVPXOR XD, XD, XD", index)
	for lane := range lanes {
		code += fmt.Sprintf("\n\tVPINSRW $%d, %d(%s)(AX*2), XD, XD", 2*lane+1, array, recordRegister(lane))
	}
	return Word{p.compute(code)}
}

// Set gives a field its value on return. Each field can be set once.
func (p *Program) Set(f Field, w Word) {
	for i, shift := range f.words {
		mask := shifted(f.mask(), shift)
		if p.changes[i].mask&mask != 0 {
			panic(fmt.Sprintf("field %+v is set twice", f))
		}
		p.changes[i] = p.changes[i].with(move(w, shift, mask), mask)
	}
}

// Argument returns the [4]float64 at an offset in the arguments.
func (p *Program) Argument(offset uintptr) Float {
	return Float{&value{program: p, home: fmt.Sprintf("%d(DI)", offset)}}
}

// SharedArgument returns the float64 at an offset in the arguments, in all lanes.
func (p *Program) SharedArgument(offset uintptr) Float {
	return Float{p.compute(fmt.Sprintf("VBROADCASTSD %d(DI), YD", offset))}
}

// Result stores a [4]float64 at an offset in the arguments.
func (p *Program) Result(offset uintptr, a Float) {
	p.compute(fmt.Sprintf("VMOVUPS Y0, %d(DI)", offset), a.value)
}

// Reject leaves the records unchanged where m holds.
func (p *Program) Reject(m Mask) {
	if p.rejected.value != nil {
		m = m.Or(p.rejected)
	}
	p.rejected = m
}

// store writes the changed rows. Those of rejected records go to the start of the frame, of which it returns the size.
func (p *Program) store() (discardBytes int) {
	rows := map[int][lanes]*value{}
	for _, i := range slices.Sorted(maps.Keys(p.changes)) {
		var words [lanes]*value
		for k := range words {
			words[k] = p.finalWord(i/lanes*lanes + k).value
		}
		rows[i/lanes*rowBytes] = words
	}
	code := "VMOVMSKPD Y0, AX\n\tMOVQ AX, rejected+16(FP)"
	for lane := range lanes {
		code += fmt.Sprintf("\n\tBTL $%d, AX\n\tCMOVQCS BX, %s", lane, recordRegister(lane))
	}
	p.compute(code, p.rejected.value)
	for _, offset := range slices.Sorted(maps.Keys(rows)) {
		for lane, row := range transpose(rows[offset]) {
			p.compute(fmt.Sprintf("VMOVUPS X0, %d(%s)", offset, recordRegister(lane)), row)
		}
		discardBytes = offset + rowBytes
	}
	return discardBytes
}

func (p *Program) finalWord(i int) Word {
	c := p.changes[i]
	if c.mask != math.MaxUint32 {
		c = c.with(move(p.word(i), 0, ^c.mask), ^c.mask)
	}
	return c.bits
}

package avx2

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const (
	lanes       = 4
	registers   = 16
	vectorBytes = 32
)

// Program collects the instructions of one function. DI points to its arguments, SI to its constants, BX to its aligned
// frame, and R8 to R11 to the records.
type Program struct {
	steps     []*value
	known     map[expression]*value
	constants [][lanes]uint64
	changes   map[int]change // by word
	rejected  Mask
}

// expression is assembly with placeholders: XD or YD for the result, X0 or Y0 for the first operand in a register, and x0
// or y0 if that may also be in memory.
type expression struct {
	code     string
	operands [3]*value
}

var placeholder = regexp.MustCompile(`\b[XYxy][012D]\b`)

type value struct {
	expression
	program *Program
	home    string // address of a copy in memory, if any
	uses    []int  // remaining steps that read it, the next one last
}

func (v *value) hasResult() bool { return strings.HasSuffix(v.code, "D") }

// New returns an empty program.
func New() *Program { return &Program{known: map[expression]*value{}, changes: map[int]change{}} }

func (p *Program) compute(code string, operands ...*value) *value {
	e := expression{code: code}
	copy(e.operands[:], operands)
	if p.known[e] == nil {
		p.known[e] = &value{expression: e, program: p}
		p.steps = append(p.steps, p.known[e])
	}
	return p.known[e]
}

func (p *Program) repeated(x uint64) *value { return p.constant([lanes]uint64{x, x, x, x}) }

func (p *Program) constant(bits [lanes]uint64) *value {
	e := expression{code: fmt.Sprint(bits)}
	if p.known[e] == nil {
		p.known[e] = &value{program: p, home: fmt.Sprintf("%d(SI)", vectorBytes*len(p.constants))}
		p.constants = append(p.constants, bits)
	}
	return p.known[e]
}

// Assemble ends the program and returns the text of the function.
func (p *Program) Assemble(name string) string {
	a := allocator{frameBytes: (p.store() + vectorBytes - 1) &^ (vectorBytes - 1)}
	for _, v := range p.liveSteps() {
		a.emit(v)
	}
	var out strings.Builder
	fmt.Fprintf(&out, "#include \"textflag.h\"\n\nTEXT ·%s(SB), 0, $%d-24\n", name, a.frameBytes+vectorBytes)
	out.WriteString("\tMOVQ records+0(FP), AX\n\tMOVQ arguments+8(FP), DI\n\tLEAQ constants<>(SB), SI\n")
	out.WriteString("\tLEAQ 31(SP), BX\n\tANDQ $-32, BX\n")
	for lane := range lanes {
		fmt.Fprintf(&out, "\tMOVQ %d(AX), %s\n", 8*lane, recordRegister(lane))
	}
	out.WriteString(a.text.String() + "\tVZEROUPPER\n\tRET\n\n")
	for i, constant := range p.constants {
		for lane, bits := range constant {
			fmt.Fprintf(&out, "DATA constants<>+%d(SB)/8, $%#x\n", vectorBytes*i+8*lane, bits)
		}
	}
	fmt.Fprintf(&out, "GLOBL constants<>(SB), RODATA|NOPTR, $%d\n", vectorBytes*len(p.constants))
	return out.String()
}

// liveSteps returns the steps that have an effect, and records the uses of all values.
func (p *Program) liveSteps() (live []*value) {
	for i, v := range slices.Backward(p.steps) {
		if v.hasResult() && len(v.uses) == 0 {
			continue
		}
		live = append(live, v)
		for _, operand := range v.operands {
			if operand != nil {
				operand.uses = append(operand.uses, i)
			}
		}
	}
	slices.Reverse(live)
	return live
}

// allocator assigns registers while it writes the steps.
type allocator struct {
	text       strings.Builder
	held       [registers]*value
	freeSlots  []string
	frameBytes int
}

func (a *allocator) emit(v *value) {
	result := -1
	code := placeholder.ReplaceAllStringFunc(v.code, func(name string) string {
		size := strings.ToUpper(name[:1])
		if name[1] == 'D' { // follows all operands
			if result < 0 {
				a.consume(v)
				result = a.take(v, nil)
			}
			return fmt.Sprint(size, result)
		}
		operand := v.operands[name[1]-'0']
		register := slices.Index(a.held[:], operand)
		if register < 0 && size != name[:1] {
			return operand.home
		}
		if register < 0 {
			register = a.take(operand, v.operands[:])
			fmt.Fprintf(&a.text, "\tVMOVUPS %s, Y%d\n", operand.home, register)
		}
		return fmt.Sprint(size, register)
	})
	if result < 0 {
		a.consume(v)
	}
	fmt.Fprintf(&a.text, "\t%s\n", code)
	for _, operand := range v.operands {
		if operand != nil && len(operand.uses) == 0 && strings.HasSuffix(operand.home, "(BX)") {
			a.freeSlots = append(a.freeSlots, operand.home)
			operand.home = ""
		}
	}
}

func (a *allocator) consume(v *value) {
	for _, operand := range v.operands {
		if operand != nil {
			operand.uses = operand.uses[:len(operand.uses)-1]
		}
	}
}

// take returns a register for v that holds none of the pinned values.
func (a *allocator) take(v *value, pinned []*value) int {
	victim, farthest := 0, -1
	for register, held := range a.held {
		if held == nil || len(held.uses) == 0 {
			a.held[register] = v
			return register
		}
		if next := held.uses[len(held.uses)-1]; next > farthest && !slices.Contains(pinned, held) {
			victim, farthest = register, next
		}
	}
	if held := a.held[victim]; held.home == "" {
		held.home = a.slot()
		fmt.Fprintf(&a.text, "\tVMOVUPS Y%d, %s\n", victim, held.home)
	}
	a.held[victim] = v
	return victim
}

func (a *allocator) slot() string {
	if n := len(a.freeSlots); n > 0 {
		slot := a.freeSlots[n-1]
		a.freeSlots = a.freeSlots[:n-1]
		return slot
	}
	a.frameBytes += vectorBytes
	return fmt.Sprintf("%d(BX)", a.frameBytes-vectorBytes)
}

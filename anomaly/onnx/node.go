package onnx

// A node is a NodeProto.
type node struct {
	name, domain, operator string
	inputs, outputs        []string
	attributes             map[string]attribute
	opset                  int // of its domain
}

// An attribute holds a number or a list as a vector.
type attribute struct {
	text   string
	values *tensor
}

// tensor returns the first of the named attributes that has values, or nil.
func (n *node) tensor(names ...string) *tensor {
	for _, name := range names {
		if a, ok := n.attributes[name]; ok && len(a.values.data) > 0 {
			return a.values
		}
	}
	return nil
}

// required is like tensor, but fails if all attributes are absent.
func (n *node) required(names ...string) *tensor {
	t := n.tensor(names...)
	if t == nil {
		fail("attribute %s is missing", names[0])
	}
	return t
}

// list returns the values of an attribute, or of its variant in double precision.
func (n *node) list(name string) []float64 {
	if t := n.tensor(name, name+"_as_tensor"); t != nil {
		return t.data
	}
	return nil
}

// listOf returns an attribute that must have a certain length.
func (n *node) listOf(name string, length int) []float64 {
	list := n.list(name)
	if len(list) != length {
		fail("attribute %s has %d values, expected %d", name, len(list), length)
	}
	return list
}

// listOrZeros is like listOf for an attribute that may be absent.
func (n *node) listOrZeros(name string, length int) []float64 {
	if n.list(name) == nil {
		return make([]float64, length)
	}
	return n.listOf(name, length)
}

func (n *node) number(name string, fallback float64) float64 {
	if t := n.tensor(name); t != nil {
		return t.scalar()
	}
	return fallback
}

func (n *node) integer(name string, fallback int) int {
	return integer(n.number(name, float64(fallback)))
}

// count returns an attribute that gives a number of output columns.
func (n *node) count(name string, fallback int) int {
	count := n.integer(name, fallback)
	if count < 1 || count > outputsMax {
		fail("attribute %s is %d, expected 1 to %d", name, count, outputsMax)
	}
	return count
}

func (n *node) text(name, fallback string) string {
	if a := n.attributes[name]; a.text != "" {
		return a.text
	}
	return fallback
}

// classes returns the labels of a classifier or of ZipMap, or nil.
func (n *node) classes() *tensor {
	return n.tensor("classlabels_ints", "classlabels_int64s", "classlabels_strings")
}

// argument returns the accessor of a parameter that early opsets give as an attribute, and later ones as input i.
func (n *node) argument(name string, i int) func(in []*tensor) *tensor {
	fixed := n.tensor(name)
	return func(in []*tensor) *tensor {
		if i < len(in) && in[i] != nil {
			return in[i]
		}
		return fixed
	}
}

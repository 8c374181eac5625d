package onnx

import (
	"math"
	"slices"
)

type mode uint8

const (
	modeLeaf mode = iota
	modeLEQ
	modeLT
	modeGTE
	modeGT
	modeEQ
	modeNEQ
)

var modeNames = []string{"LEAF", "BRANCH_LEQ", "BRANCH_LT", "BRANCH_GTE", "BRANCH_GT", "BRANCH_EQ", "BRANCH_NEQ"}

func parseMode(name []byte) mode {
	i := slices.IndexFunc(modeNames, func(known string) bool { return known == string(name) })
	if i < 0 {
		fail("unsupported tree node mode %.80q", name)
	}
	return mode(i)
}

type treeNode struct {
	threshold  float64
	feature    int32
	yes, no    int32 // the children, or in a leaf the range of its weights
	mode       mode
	missingYes bool
}

type weight struct {
	target int
	value  float64
}

// An ensemble is a set of decision trees. No node has two parents, so every descent from a root ends.
type ensemble struct {
	nodes    []treeNode
	roots    []int32
	weights  []weight
	targets  int
	features int // the number of columns that an input needs
	work     int // of one row, at most
}

// compileEnsemble reads the trees. The attributes of the leaves start with prefix.
func compileEnsemble(n *node, prefix string, targets int) *ensemble {
	trees := n.required("nodes_treeids").data
	count := len(trees)
	ids, modes, features, thresholds := n.listOf("nodes_nodeids", count), n.listOf("nodes_modes", count), n.listOf("nodes_featureids", count), n.listOf("nodes_values", count)
	yes, no, missing := n.listOf("nodes_truenodeids", count), n.listOf("nodes_falsenodeids", count), n.listOrZeros("nodes_missing_value_tracks_true", count)

	t := &ensemble{nodes: make([]treeNode, count), targets: targets}
	find := indexTreeNodes(trees, ids)
	for i := range t.nodes {
		if i == 0 || trees[i] != trees[i-1] {
			t.roots = append(t.roots, int32(i))
		}
		m := mode(position(integer(modes[i]), len(modeNames), "mode"))
		if m == modeLeaf {
			continue
		}
		feature := integer(features[i])
		if feature < 0 {
			fail("invalid feature %d", feature)
		}
		t.features = max(t.features, feature+1)
		t.nodes[i] = treeNode{thresholds[i], int32(feature), find(trees[i], yes[i]), find(trees[i], no[i]), m, missing[i] != 0}
	}
	t.attachWeights(n, prefix, find)
	t.measure()
	return t
}

// indexTreeNodes returns a function that finds the position of a node.
func indexTreeNodes(trees, ids []float64) func(tree, id float64) int32 {
	positions := make(map[[2]int32]int32, len(ids))
	for i, id := range ids {
		positions[[2]int32{int32(integer(trees[i])), int32(integer(id))}] = int32(i)
	}
	if len(positions) != len(ids) {
		fail("two nodes of a tree have the same ID")
	}
	return func(tree, id float64) int32 {
		i, ok := positions[[2]int32{int32(integer(tree)), int32(integer(id))}]
		if !ok {
			fail("tree %v has no node %v", tree, id)
		}
		return i
	}
}

// attachWeights sorts the weights by leaf.
func (t *ensemble) attachWeights(n *node, prefix string, find func(tree, id float64) int32) {
	values := n.list(prefix + "_weights")
	trees, ids, targets := n.listOf(prefix+"_treeids", len(values)), n.listOf(prefix+"_nodeids", len(values)), n.listOf(prefix+"_ids", len(values))
	leaves := make([]*treeNode, len(values))
	for i := range values {
		// Old converters also give weights to branches.
		if leaf := &t.nodes[find(trees[i], ids[i])]; leaf.mode == modeLeaf {
			leaves[i] = leaf
			leaf.no++
		}
	}
	total := int32(0)
	for i := range t.nodes {
		if leaf := &t.nodes[i]; leaf.mode == modeLeaf {
			leaf.yes, leaf.no, total = total, total, total+leaf.no
		}
	}
	t.weights = make([]weight, total)
	for i, leaf := range leaves {
		if leaf != nil {
			t.weights[leaf.no] = weight{position(integer(targets[i]), t.targets, "target"), values[i]}
			leaf.no++
		}
	}
}

// measure checks that the nodes form trees, and adds up their longest descents.
func (t *ensemble) measure() {
	type visit struct{ node, depth int32 }
	seen := make([]bool, len(t.nodes))
	for _, root := range t.roots {
		longest := int32(0)
		for stack := []visit{{root, 1}}; len(stack) > 0; {
			v := stack[len(stack)-1]
			stack = stack[:len(stack)-1]
			if seen[v.node] {
				fail("the nodes do not form a tree")
			}
			seen[v.node] = true
			if n := t.nodes[v.node]; n.mode == modeLeaf {
				longest = max(longest, v.depth+n.no-n.yes)
			} else {
				stack = append(stack, visit{n.yes, v.depth + 1}, visit{n.no, v.depth + 1})
			}
		}
		t.work += int(longest)
	}
}

func (n *treeNode) holds(x float64) bool {
	switch n.mode {
	case modeLEQ:
		return x <= n.threshold
	case modeLT:
		return x < n.threshold
	case modeGTE:
		return x >= n.threshold
	case modeGT:
		return x > n.threshold
	case modeEQ:
		return x == n.threshold
	}
	return x != n.threshold
}

// sums returns for each row and target the sum of the weights of the leaves that the row reaches.
func (t *ensemble) sums(e *evaluation, x *tensor) *tensor {
	rows, columns := x.matrix()
	if columns < t.features {
		fail("the input has %d columns, expected %d", columns, t.features)
	}
	y := e.tensor(x.typ.accumulator(), rows, t.targets)
	eachRow(y, func(i int, sums []float64) {
		e.spend(t.work)
		row := x.data[i*columns : (i+1)*columns]
		for _, root := range t.roots {
			n := &t.nodes[root]
			for n.mode != modeLeaf {
				if v := row[n.feature]; n.holds(v) || n.missingYes && math.IsNaN(v) {
					n = &t.nodes[n.yes]
				} else {
					n = &t.nodes[n.no]
				}
			}
			for _, w := range t.weights[n.yes:n.no] {
				sums[w.target] = y.typ.round(sums[w.target] + w.value)
			}
		}
	})
	return y
}

// baseValues returns a value for each target, or one for all.
func (t *ensemble) baseValues(n *node) []float64 {
	if n.list("base_values") == nil {
		return []float64{0}
	}
	return n.listOf("base_values", t.targets)
}

func compileTreeRegressor(n *node) kernel {
	t, transform := compileEnsemble(n, "target", n.count("n_targets", 1)), compileTransform(n)
	base, divisor := t.baseValues(n), 1.0
	switch name := n.text("aggregate_function", "SUM"); name {
	case "SUM":
	case "AVERAGE":
		divisor = float64(len(t.roots))
	default:
		fail("unsupported aggregate_function %.80q", name)
	}
	return func(e *evaluation, in []*tensor) []*tensor {
		y := t.sums(e, in[0])
		for i, v := range y.data {
			y.data[i] = y.typ.round(v/divisor) + base[i%len(base)]
		}
		y.typ = typeFloat
		return one(transform(y))
	}
}

func compileTreeClassifier(n *node) kernel {
	classes := requireClasses(n)
	t, transform := compileEnsemble(n, "class", len(classes.data)), compileTransform(n)
	if t.targets == 2 && !slices.ContainsFunc(t.weights, func(w weight) bool { return w.target != 0 }) {
		return compileBinaryTrees(n, t, classes)
	}
	base := t.baseValues(n)
	return func(e *evaluation, in []*tensor) []*tensor {
		y := t.sums(e, in[0])
		for i, v := range y.data {
			y.data[i] = y.typ.round(v + base[i%len(base)])
		}
		labels := e.labels(classes, y, argMax)
		y.typ = typeFloat
		return []*tensor{labels, transform(y)}
	}
}

// compileBinaryTrees handles two classes with one score, that of the second class. The specification leaves this case open.
// The score is a margin if the model declares a transform or has a negative weight, and otherwise a probability.
// onnxruntime 1.24 looks only at the weights, and then returns probabilities outside 0 to 1.
func compileBinaryTrees(n *node, t *ensemble, classes *tensor) kernel {
	base, transform := n.number("base_values", n.number("base_values_as_tensor", 0)), compileTransform(n)
	probability := n.text("post_transform", "NONE") == "NONE" && !slices.ContainsFunc(t.weights, func(w weight) bool { return w.value < 0 })
	return func(e *evaluation, in []*tensor) []*tensor {
		y := t.sums(e, in[0])
		eachRow(y, func(_ int, row []float64) {
			row[1] = y.typ.round(row[0] + base)
			row[0] = truth(probability) - row[1]
		})
		labels := e.labels(classes, y, argMax)
		if y.typ = typeFloat; probability {
			return []*tensor{labels, e.apply(typeFloat, y, single)}
		}
		return []*tensor{labels, transform(y)}
	}
}

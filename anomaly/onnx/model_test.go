package onnx

import (
	"context"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
)

var pairs = inputOf("x", typeFloat, 0, 2)

func mustLoad(t *testing.T, data []byte) *Model {
	t.Helper()
	m, err := Load(data)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// named returns the reference models whose names start with prefix.
func named(tb testing.TB, prefix string) []referenceCase {
	list := slices.DeleteFunc(references(tb), func(r referenceCase) bool { return !strings.HasPrefix(r.Name, prefix) })
	if len(list) == 0 {
		tb.Fatalf("no reference model %s", prefix)
	}
	return list
}

func TestUnusedTextInputIsNoColumn(t *testing.T) {
	m := mustLoad(t, modelOf(inputOf("device_id", typeString, 0, 1), inputOf("x", typeFloat, 0, 1), nodeOf("Abs", "x", "y")))
	if got, err := m.Run(t.Context(), [][]float64{{-2}}); err != nil || got[0][0] != 2 || !slices.Equal(m.Inputs(), []string{"x"}) {
		t.Errorf("inputs %q give %v, %v", m.Inputs(), got, err)
	}
}

func TestColumnNames(t *testing.T) {
	const matrix = "X[0] X[1] X[2] X[3] X[4]"
	for prefix, want := range map[string]string{
		"LinearRegression/":    matrix + " -> variable",
		"PCA/":                 matrix + " -> variable_0 variable_1 variable_2",
		"IsolationForest/":     matrix + " -> label scores",
		"OneClassSVM/":         matrix + " -> label scores",
		"columns-mixed/":       "sensor0 sensor1 sensor2 sensor3 mode -> variable",
		"SVC-binary/opsetdefa": matrix + " -> label probability_0 probability_1",
	} {
		m, _ := named(t, prefix)[0].load(t)
		if got := strings.Join(m.Inputs(), " ") + " -> " + strings.Join(m.Outputs(), " "); got != want {
			t.Errorf("%s: %s, want %s", prefix, got, want)
		}
	}
}

func TestClassifiersHaveTheSameColumnsWithAndWithoutZipMap(t *testing.T) {
	for _, r := range references(t) {
		if !strings.Contains(r.Name, "-classes/") {
			continue
		}
		want := []string{"label", "probability_2", "probability_5", "probability_7"}
		var labels []string
		if strings.Contains(r.Name, "strings") {
			want, labels = []string{"label", "probability_broken", "probability_ok", "probability_worn"}, []string{"broken", "ok", "worn"}
		}
		if m, _ := r.load(t); !slices.Equal(m.Outputs(), want) || !slices.Equal(m.Labels(0), labels) {
			t.Errorf("%s: outputs %q with labels %q, want %q and %q", r.Name, m.Outputs(), m.Labels(0), want, labels)
		}
	}
}

func TestMetadata(t *testing.T) {
	m := mustLoad(t, append(modelOf(pairs, nodeOf("Abs", "x", "y")), nested(14, text(1, "unit"), text(2, "°C"))...))
	if got := m.Metadata(); !reflect.DeepEqual(got, map[string]string{"unit": "°C"}) {
		t.Errorf("metadata is %v", got)
	}
}

func TestRowsAreIndependent(t *testing.T) {
	rows := [][]float64{{1, -2}, {-3, 4}, {5, 6}, {-7, -8}}
	for name, data := range map[string][]byte{
		"a vector as input":  modelOf(inputOf("x", typeFloat, 2), nodeOf("Abs", "x", "y")),
		"a fixed batch size": modelOf(inputOf("x", typeFloat, 1, 2), constantOf("s", []int{2}, 1, 2), nodeOf("Reshape", "x,s", "r"), nodeOf("Abs", "r", "y")),
		"a graph that mixes rows": modelOf(pairs, nodeOf("ReduceMean", "x", "m", intsOf("axes", 0)),
			nodeOf("Max", "x,m", "r"), nodeOf("Abs", "r", "y")),
	} {
		got, err := mustLoad(t, data).Run(t.Context(), rows)
		if want := [][]float64{{1, 2}, {3, 4}, {5, 6}, {7, 8}}; err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %v, %v, want %v", name, got, err, want)
		}
	}
}

func TestConcurrentRunsOfManyRows(t *testing.T) {
	for _, prefix := range []string{"IsolationForest/", "MLPClassifier-classes/", "GradientBoostingClassifier-binary/"} {
		m, rows := named(t, prefix)[0].load(t)
		want, _ := m.Run(t.Context(), rows)
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				if got, err := m.Run(t.Context(), slices.Repeat(rows, 25)); err != nil || !reflect.DeepEqual(got, slices.Repeat(want, 25)) {
					t.Errorf("%s: the results differ: %v", prefix, err)
				}
			})
		}
		wg.Wait()
	}
}

func TestMissingIntegerIsImputed(t *testing.T) {
	m := mustLoad(t, modelOf(inputOf("x", typeInt64, 0, 1), nodeOf("Imputer", "x", "y", intsOf("imputed_value_int64s", 7))))
	if got, err := m.Run(t.Context(), [][]float64{{math.NaN()}, {2.5}}); err != nil || !reflect.DeepEqual(got, [][]float64{{7}, {2.5}}) {
		t.Errorf("%v, %v", got, err)
	}
}

func TestRunNamesTheFailingRow(t *testing.T) {
	m := mustLoad(t, modelOf(pairs, nodeOf("OneHotEncoder", "x", "y", intsOf("cats_int64s", 1, 2), intsOf("zeros", 0))))
	for want, rows := range map[string][][]float64{
		`row 3: node "y" (OneHotEncoder): unknown category 9`: {{1, 2}, {2, 2}, {1, 9}, {1, 1}},
		"row 2 has 1 values, expected 2":                      {{1, 2}, {2}},
	} {
		if _, err := m.Run(t.Context(), rows); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error is %v, want %s", err, want)
		}
	}
}

// squareOf multiplies a matrix of n by n zeros with itself.
func squareOf(n int) []byte {
	return modelOf(pairs, constantOf("s", []int{2}, n, n), nodeOf("ConstantOfShape", "s", "a"), nodeOf("MatMul", "a,a", "b"), nodeOf("ReduceSum", "b", "y"))
}

// countdown is done after a number of polls.
type countdown struct {
	context.Context
	polls int
}

func (c *countdown) Err() error {
	if c.polls--; c.polls < 0 {
		return context.Canceled
	}
	return nil
}

func TestRunStopsWithinAnOperator(t *testing.T) {
	m := mustLoad(t, squareOf(150))
	if m.Work() < 150*150*150 {
		t.Errorf("work is %d", m.Work())
	}
	if _, err := m.Run(&countdown{t.Context(), 10}, [][]float64{{1, 2}}); !errors.Is(err, context.Canceled) {
		t.Errorf("error is %v", err)
	}
}

func TestInvalidModelsAreExplained(t *testing.T) {
	abs := nodeOf("Abs", "x", "y")
	tree := func(yes, feature int) []byte {
		return modelOf(pairs, nodeOf("TreeEnsembleRegressor", "x", "y", intsOf("nodes_treeids", 0, 0, 0), intsOf("nodes_nodeids", 0, 1, 2),
			attributeOf("nodes_modes", text(9, "BRANCH_LEQ"), text(9, "LEAF"), text(9, "LEAF")), intsOf("nodes_featureids", feature, 0, 0),
			attributeOf("nodes_values", floats(7, 0, 0, 0)), intsOf("nodes_truenodeids", yes, 0, 0), intsOf("nodes_falsenodeids", 2, 0, 0)))
	}
	valid := tree(1, 0)
	mustLoad(t, valid)
	var doubling []byte
	for i := range 40 {
		doubling = append(doubling, nodeOf("Concat", fmt.Sprintf("x%d,x%[1]d", i), fmt.Sprint("x", i+1), intsOf("axis", 1))...)
	}
	for _, c := range []struct {
		data []byte
		want string
	}{
		{nil, "not an ONNX model"},
		{[]byte("time,flow\n1,2\n"), "not an ONNX model"},
		{valid[:len(valid)/2], "truncated"},
		{[]byte("\x80\x04\x95"), "Python pickle"},
		{make([]byte, FileBytesMax+1), "limit of 64 MiB"},
		{modelOf(pairs, nodeOf("Unique", "x", "a"), nodeOf("Scan", "a", "b"), nodeOf("CDist", "b", "y", text(7, "com.microsoft"))), `unsupported operators: "Scan", "Unique", "com.microsoft.CDist"`},
		{modelOf(inputOf("x", typeString, 0, 1), abs), `input "x" is text`},
		{modelOf(inputOf("x", 10, 0, 1), abs), "unsupported element type 10"},
		{modelOf(inputOf("x", typeFloat, 0, 0), abs), "no fixed number of columns"},
		{modelOf(inputOf("x", typeFloat, 0, 5000), abs), "more than 4096 input columns"},
		{modelOf(inputOf("x", typeFloat, 0, 2000), abs), "more than 1024 output columns"},
		{modelOf(constantOf("x", nil, 1), abs), "no inputs"},
		{modelOf(pairs, nodeOf("Abs", "y", "y")), `"y" is used before it is defined`},
		{modelOf(pairs, abs, abs), `"y" is defined twice`},
		{modelOf(pairs, nested(5, nested(13)), abs), "external data"},
		{modelOf(pairs, constantOf("c", []int{3}, 1), abs), `"c" has 1 values for shape [3]`},
		{modelOf(pairs, constantOf("c", []int{3}, 1, 2, 3), nodeOf("Add", "x,c", "y")), `node "y" (Add): cannot broadcast shapes [1 2] and [3]`},
		{modelOf(pairs, slices.Repeat(abs, nodesMax+1)), "more than 50000 nodes"},
		{modelOf(inputOf("x0", typeFloat, 0, 2), doubling, nodeOf("ReduceSum", "x40", "y")), "more than 4000000 intermediate values"},
		{squareOf(300), "more than 20000000 operations"},
		{squareOf(1 << 40), "exceeds the limit"},
		{tree(0, 0), "do not form a tree"},
		{tree(5, 0), "tree 0 has no node 5"},
		{tree(1, 2), "has 2 columns, expected 3"},
	} {
		if _, err := Load(c.data); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("error is %v, want %s", err, c.want)
		}
	}
}

// BenchmarkRun reports the time per row. ONNX_MODELS can name the larger models of "make test-onnx".
func BenchmarkRun(b *testing.B) {
	for _, name := range []string{"LinearRegression", "GradientBoostingRegressor", "RandomForestRegressor", "IsolationForest", "OneClassSVM", "MLPRegressor-relu"} {
		m, rows := named(b, name+"/")[0].load(b)
		for _, n := range []int{1, len(rows)} {
			b.Run(fmt.Sprintf("%s/rows=%d", name, n), func(b *testing.B) {
				for b.Loop() {
					if _, err := m.Run(b.Context(), rows[:n]); err != nil {
						b.Fatal(err)
					}
				}
				b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/row")
			})
		}
	}
}

func TestDeclaredTransformAppliesWhenNoLeafIsNegative(t *testing.T) {
	attributes := [][]byte{
		attributeOf("post_transform", text(4, "LOGISTIC")), intsOf("classlabels_int64s", 0, 1), attributeOf("nodes_modes", text(9, "LEAF")),
		attributeOf("nodes_values", floats(7, 0)), attributeOf("class_weights", floats(7, 1.45)), text(2, "y"),
	}
	for name := range strings.FieldsSeq("nodes_treeids nodes_nodeids nodes_featureids nodes_truenodeids nodes_falsenodeids class_treeids class_nodeids class_ids") {
		attributes = append(attributes, intsOf(name, 0))
	}
	got, err := mustLoad(t, modelOf(pairs, nodeOf("TreeEnsembleClassifier", "x", "label", attributes...))).Run(t.Context(), [][]float64{{1, 2}})
	if err != nil || math.Abs(got[0][0]-0.19) > 1e-4 || math.Abs(got[0][1]-0.81) > 1e-4 {
		t.Errorf("probabilities are %v (%v), want 0.19 and 0.81", got, err)
	}
}

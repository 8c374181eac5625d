package onnx

import (
	"cmp"
	"os"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/anomaly/onnx/reference"
)

type referenceCase struct{ reference.Case }

func references(tb testing.TB) (list []referenceCase) {
	tb.Helper()
	cases, err := reference.Read(cmp.Or(os.Getenv("ONNX_MODELS"), "testdata/models.zip"))
	if err != nil {
		tb.Fatal(err)
	}
	for _, c := range cases {
		list = append(list, referenceCase{c})
	}
	return list
}

func (r referenceCase) load(tb testing.TB) (*Model, [][]float64) {
	tb.Helper()
	m, err := Load(r.Model)
	if err != nil {
		tb.Fatalf("%s: %v", r.Name, err)
	}
	return m, r.Rows
}

func TestResultsMatchONNXRuntime(t *testing.T) {
	for _, r := range references(t) {
		m, _ := r.load(t)
		if d, err := r.Compare(t.Context(), m); err != nil || d.Scaled > reference.Tolerance {
			t.Errorf("%s: difference %+v, error %v", r.Name, d, err)
		}
	}
}

func TestReferencesCoverEveryOperator(t *testing.T) {
	used := map[string]bool{}
	for _, r := range references(t) {
		for _, n := range decode(r.Model).nodes {
			used[n.operator] = true
		}
	}
	page, err := os.ReadFile("../../docs/reference/onnx.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, domain := range operators {
		for name := range domain {
			if !used[name] {
				t.Errorf("no reference model uses %s", name)
			}
			if !strings.Contains(string(page), "`"+name+"`") {
				t.Errorf("docs/reference/onnx.md does not list %s", name)
			}
		}
	}
}

package scoring

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/anomaly/baseline"
	"github.com/sluice-iot/sluice/anomaly/onnx"
)

// The kinds of models.
const (
	KindDetector = "detector"
	KindONNX     = "onnx"
)

// The treatments of a sensor that is absent from a row.
const (
	MissingHold = "hold" // it keeps its latest value
	MissingNaN  = "nan"
)

// The outputs of a detector.
const (
	OutputScore = "score" // above 1 is abnormal
	OutputAlert = "alert" // 1 from an abnormal row until the fault has cleared, otherwise 0
)

const (
	// Discard in place of a name drops an output.
	Discard = "_"
	// OutputsMax bounds the series that a model adds to a device.
	OutputsMax = 64

	outputBytesMax = 64 // with the model's name, it fits a sensor name
)

var notInOutput = regexp.MustCompile(`[^\pL\pM\pN_-]+`)

// ErrUnnamed means that the sensors of an ONNX model are unknown.
var ErrUnnamed = errors.New("list their sensors in order with --features, or in the model's metadata under sluice.features")

// Spec connects an ONNX model to sensors. Empty fields are taken from the model's metadata, or else from its graph.
type Spec struct {
	Features []string // one for each input column
	Outputs  []string // one for each output column
	Missing  string
}

// Model is a loaded model of either kind.
type Model struct {
	Kind     string
	Spec     Spec // complete
	Features *Features
	Outputs  []string // without the discarded ones

	namedByInputs bool
	labels        [][]string // of Outputs; see Label
	graph         *onnx.Model
	detector      *baseline.Model
}

// Load reads an ONNX file or a trained detector.
func Load(data []byte, spec Spec) (*Model, error) {
	if baseline.Is(data) {
		return loadDetector(data, spec)
	}
	graph, err := onnx.Load(data)
	if err != nil {
		return nil, err
	}
	m := &Model{Kind: KindONNX, Spec: spec, graph: graph}
	m.Spec.Missing = cmp.Or(spec.Missing, graph.Metadata()["sluice.missing"], MissingHold)
	if err := cmp.Or(m.nameFeatures(), m.nameOutputs()); err != nil {
		return nil, err
	}
	if err := m.findLabels(); err != nil {
		return nil, err
	}
	return m, nil
}

func loadDetector(data []byte, spec Spec) (*Model, error) {
	detector, err := baseline.Load(data)
	if err != nil {
		return nil, err
	}
	own := Spec{Features: detector.Sensors(), Outputs: []string{OutputScore, OutputAlert}, Missing: MissingHold}
	differs := func(given, own []string) bool { return len(given) > 0 && !slices.Equal(given, own) }
	if differs(spec.Features, own.Features) || differs(spec.Outputs, own.Outputs) || cmp.Or(spec.Missing, own.Missing) != own.Missing {
		return nil, errors.New("features, outputs and the treatment of missing values cannot be set for a trained detector")
	}
	m := &Model{Kind: KindDetector, Spec: own, Features: LatestValues(own.Features), Outputs: own.Outputs, detector: detector}
	m.Features.window = detector.Window()
	return m, nil
}

func (m *Model) nameFeatures() (err error) {
	inputs, names := m.graph.Inputs(), m.Spec.Features
	if len(names) == 0 {
		names = SplitList(m.graph.Metadata()["sluice.features"])
	}
	if len(names) == 0 {
		m.namedByInputs = true
		if names = inputs; slices.ContainsFunc(inputs, func(name string) bool { return strings.HasSuffix(name, "[0]") }) {
			return fmt.Errorf("the model's %d input columns have no names: %w", len(inputs), ErrUnnamed)
		}
	}
	if len(names) != len(inputs) {
		return fmt.Errorf("the model has %d input columns, but %d features are given", len(inputs), len(names))
	}
	m.Spec.Features = names
	m.Features, err = ParseFeatures(names, m.Spec.Missing)
	return err
}

func (m *Model) nameOutputs() error {
	columns, names := m.graph.Outputs(), m.Spec.Outputs
	if len(names) == 0 {
		names = SplitList(m.graph.Metadata()["sluice.outputs"])
	}
	if len(names) == 0 {
		names = defaultOutputs(columns)
	}
	if len(names) != len(columns) {
		return fmt.Errorf("the model has %d outputs (%.200s), but %d names are given: name each, or discard it with %s", len(columns), strings.Join(columns, ", "), len(names), Discard)
	}
	for _, name := range names {
		if name == Discard {
			continue
		}
		if !validOutput(name) || slices.Contains(m.Outputs, name) {
			return fmt.Errorf("invalid output name %.80q: give each output its own name of letters, digits, _ and -, up to 64 bytes, with --outputs", name)
		}
		if m.Outputs = append(m.Outputs, name); len(m.Outputs) > OutputsMax {
			return fmt.Errorf("the model has more than %d outputs: discard some with %s in --outputs", OutputsMax, Discard)
		}
	}
	if len(m.Outputs) == 0 {
		return errors.New("all outputs of the model are discarded")
	}
	m.Spec.Outputs = names
	return nil
}

// Result is what a model makes of a row.
type Result struct {
	Values  []float64        // of Model.Outputs; [Alerts.Observe] sets OutputAlert, and [Model.Label] decodes texts
	Verdict *baseline.Result // only from a detector
}

// Run returns a result for each row, which does not depend on the other rows.
func (m *Model) Run(ctx context.Context, rows []Row) ([]Result, error) {
	results := make([]Result, len(rows))
	if m.detector != nil {
		for i := range rows {
			verdict := m.detector.Score(rows[i].Window)
			results[i] = Result{Values: []float64{verdict.Score, 0}, Verdict: &verdict}
		}
		return results, nil
	}
	inputs := make([][]float64, len(rows))
	for i := range rows {
		inputs[i] = rows[i].Values()
	}
	outputs, err := m.graph.Run(ctx, inputs)
	if err != nil {
		return nil, err
	}
	for i, columns := range outputs {
		for k, name := range m.Spec.Outputs {
			if name != Discard {
				results[i].Values = append(results[i].Values, columns[k])
			}
		}
	}
	return results, nil
}

package trained

import (
	"context"
	"fmt"
	"strings"

	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/internal/model/onnx"
	"github.com/sluice-iot/sluice/internal/model/onnx/reference"
)

// Estimator is the greatest difference from onnxruntime among the exports of one estimator.
type Estimator struct {
	Name   string `json:"name"`
	Models int    `json:"models"`
	reference.Difference
}

// ONNXResult compares the ONNX interpreter with onnxruntime.
type ONNXResult struct {
	Estimators     []Estimator          `json:"estimators"`
	Models         int                  `json:"models"`
	WithinAbsolute int                  `json:"models_within_absolute_tolerance"`
	Greatest       reference.Difference `json:"greatest_difference"`
}

// RunONNX runs the models of an archive in the format of [reference.Read].
func RunONNX(ctx context.Context, archive string) (*ONNXResult, error) {
	cases, err := reference.Read(archive)
	if err != nil {
		return nil, err
	}
	r := &ONNXResult{Models: len(cases)}
	for _, c := range cases {
		model, err := onnx.Load(c.Model)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.Name, err)
		}
		d, err := c.Compare(ctx, model)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.Name, err)
		}
		if name, _, _ := strings.Cut(c.Name, "/"); len(r.Estimators) == 0 || r.Estimators[len(r.Estimators)-1].Name != name {
			r.Estimators = append(r.Estimators, Estimator{Name: name})
		}
		e := &r.Estimators[len(r.Estimators)-1]
		e.Models++
		e.Merge(d)
		if r.Greatest.Merge(d); d.Absolute <= reference.Tolerance {
			r.WithinAbsolute++
		}
	}
	return r, nil
}

// Report presents the result.
func (r *ONNXResult) Report() *report.Report {
	out := &report.Report{Title: "ONNX models", Summary: "The output of each estimator that differs most from onnxruntime's. The scaled difference is relative for values above 1."}
	t := out.Table("Greatest differences", "estimator", ">models", ">Sluice", ">onnxruntime", ">absolute", ">scaled")
	for _, e := range r.Estimators {
		t.Row(e.Name, e.Models, fmt.Sprintf("%.9g", e.Got), fmt.Sprintf("%.9g", e.Want), fmt.Sprintf("%.2g", e.Absolute), fmt.Sprintf("%.2g", e.Scaled))
	}
	out.Check("The results match onnxruntime", r.Greatest.Scaled <= reference.Tolerance,
		"scaled difference %.2g, at most %g allowed; %d of %d models are also within that absolute difference", r.Greatest.Scaled, reference.Tolerance, r.WithinAbsolute, r.Models)
	return out
}

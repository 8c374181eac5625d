package reference

import (
	"archive/zip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"strconv"
	"strings"
)

// Tolerance is the greatest acceptable Difference.Scaled.
const Tolerance = 1e-5

// A Case is a model with onnxruntime's results.
type Case struct {
	Name  string // ESTIMATOR/OPTIONS
	Model []byte
	Rows  [][]float64

	results [][]string
}

// Read returns the cases of an archive.
func Read(path string) (cases []Case, err error) {
	archive, err := zip.OpenReader(path)
	if err != nil {
		return nil, fmt.Errorf("read the reference models: %w", err)
	}
	defer archive.Close()
	for _, f := range archive.File {
		if name, ok := strings.CutSuffix(f.Name, ".onnx"); ok {
			c := Case{Name: name}
			if err := c.read(archive); err != nil {
				return nil, fmt.Errorf("read %s in %s: %w", name, path, err)
			}
			cases = append(cases, c)
		}
	}
	if len(cases) == 0 {
		return nil, fmt.Errorf("%s has no ONNX models", path)
	}
	return cases, nil
}

func (c *Case) read(archive fs.FS) error {
	text, err := fs.ReadFile(archive, c.Name+".json")
	if err != nil {
		return err
	}
	var recorded struct{ Rows, Results [][]string }
	if err := json.Unmarshal(text, &recorded); err != nil {
		return err
	}
	if c.results = recorded.Results; len(c.results) == 0 || len(c.results) != len(recorded.Rows) {
		return errors.New("expected rows, and a result for each")
	}
	for _, cells := range recorded.Rows {
		row := make([]float64, len(cells))
		for i, cell := range cells {
			if row[i], err = strconv.ParseFloat(cell, 64); err != nil {
				return err
			}
		}
		c.Rows = append(c.Rows, row)
	}
	c.Model, err = fs.ReadFile(archive, c.Name+".onnx")
	return err
}

// Model is implemented by *onnx.Model.
type Model interface {
	Run(ctx context.Context, rows [][]float64) ([][]float64, error)
	Labels(output int) []string
}

// Difference is the greatest deviation from onnxruntime.
type Difference struct {
	Scaled   float64 `json:"scaled"` // absolute for values up to 1, and relative above: float32 values near 200 are 1.5e-5 apart
	Absolute float64 `json:"absolute"`
	// Got and Want are the values with the greatest absolute difference.
	Got  float64 `json:"sluice"`
	Want float64 `json:"onnxruntime"`
}

// Merge keeps the greater deviations.
func (d *Difference) Merge(other Difference) {
	if d.Scaled = max(d.Scaled, other.Scaled); other.Absolute >= d.Absolute {
		d.Absolute, d.Got, d.Want = other.Absolute, other.Got, other.Want
	}
}

// Compare runs the loaded model of the case. A different label, NaN or infinity is an error.
func (c *Case) Compare(ctx context.Context, m Model) (d Difference, err error) {
	results, err := m.Run(ctx, c.Rows)
	if err != nil {
		return d, err
	}
	for i, cells := range c.results {
		if len(results[i]) != len(cells) {
			return d, fmt.Errorf("%d outputs, expected %d", len(results[i]), len(cells))
		}
		for j, cell := range cells {
			if got := results[i][j]; !d.add(got, m.Labels(j), cell) {
				return d, fmt.Errorf("row %d: output %d is %v, expected %s", i+1, j+1, got, cell)
			}
		}
	}
	return d, nil
}

// add reports whether a value equals the recorded one, or has a finite difference from it.
func (d *Difference) add(got float64, labels []string, recorded string) bool {
	if labels != nil {
		return got >= 0 && got < float64(len(labels)) && labels[int(got)] == recorded
	}
	want, err := strconv.ParseFloat(recorded, 64)
	absolute := math.Abs(got - want)
	if math.IsNaN(absolute) || math.IsInf(absolute, 0) {
		return got == want || math.IsNaN(got) && math.IsNaN(want)
	}
	d.Merge(Difference{absolute / max(1, math.Abs(want)), absolute, got, want})
	return err == nil
}

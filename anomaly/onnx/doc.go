// Package onnx interprets the ONNX graphs that skl2onnx exports from scikit-learn pipelines.
//
//	model, err := onnx.Load(data)
//	...
//	results, err := model.Run(ctx, rows) // a row has len(model.Inputs()) values, a result len(model.Outputs())
//
// A model is a function from one row of numbers to another. The result of a row does not depend on the other rows of a
// call. A Model is immutable and safe for concurrent use. The package starts no goroutines and opens no files.
//
// Model files are untrusted. Load refuses unknown operators by name and runs the graph once, so that wrong shapes and
// excessive work are reported before the model is used. Neither Load nor Run panics.
//
// Every element is held as a float64 and rounded to its ONNX type after each operation; a string is held as its index in
// a table. Integers are therefore exact up to 2^53. Sums of float32 values are accumulated in onnxruntime's order, because
// their rounding errors alone can exceed 1e-5.
//
// docs/reference/onnx.md lists the operators and limits.
package onnx

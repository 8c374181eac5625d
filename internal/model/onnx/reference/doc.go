// Package reference compares an ONNX interpreter with the results of onnxruntime that ../testdata/generate.py has recorded.
// The interpreter's tests and "sluice bench onnx" use it.
package reference

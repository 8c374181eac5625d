// Package reference compares an ONNX interpreter with the results of onnxruntime that ../testdata/generate.py has recorded.
// The tests of the interpreter and of model serving use it.
package reference

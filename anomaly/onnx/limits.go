package onnx

import (
	"errors"
	"fmt"
)

// FileBytesMax is the size of the largest model, about 1.6 million tree nodes.
const FileBytesMax = 64 << 20

const (
	// constantsMax bounds the memory of decoding. A tree node takes 11 constants.
	constantsMax = 20_000_000
	// nodesMax allows an IsolationForest of 1,800 trees, which take 27 graph nodes each.
	nodesMax = 50_000
	// namesMax bounds the tensors, attributes, distinct strings and references to tensors of a file together.
	namesMax     = 1_000_000
	nameBytesMax = 1024
	rankMax      = 8
	inputsMax    = 4096
	outputsMax   = 1024
	// workMax is the number of elementary operations for one row, some tens of milliseconds.
	workMax = 20_000_000
	// valuesMax is the number of intermediate values of one evaluation: 32 MB.
	valuesMax = 4_000_000
	// batchRowsMax rows amortize the dispatch of a node.
	batchRowsMax = 128
)

// errInternal marks a bug in the interpreter, as opposed to an invalid model.
var errInternal = errors.New("internal error in the ONNX interpreter")

// A failure unwinds the decoder or an operator. It never leaves the package.
type failure struct{ err error }

func fail(format string, args ...any) { panic(failure{fmt.Errorf(format, args...)}) }

// catch calls f and returns the error with which it fails.
func catch(f func()) (err error) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case failure:
			err = r.err
		default:
			err = fmt.Errorf("%w: %v", errInternal, r)
		}
	}()
	f()
	return nil
}

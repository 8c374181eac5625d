package aggregate

import (
	"context"
	"sync/atomic"

	"github.com/sluice-iot/sluice/internal/querymem"
)

// Approximate sizes, without the values of the aggregates.
const (
	cellBytes  = 240 // with its entry in a table
	rowBytes   = 64
	valueBytes = 8
)

// account counts the bytes of a request, and those of one of its calls.
type account struct {
	allowance     *querymem.Allowance
	request, call *atomic.Int64
}

// add is called before an allocation. It may wait for other requests.
func (a account) add(ctx context.Context, bytes int64) error {
	a.call.Add(bytes)
	return a.allowance.Reserve(ctx, a.request.Add(bytes))
}

func (a account) free(bytes int64) {
	a.call.Add(-bytes)
	a.request.Add(-bytes)
}

func (e *Evaluator) rowsBytes(rows int) int64 {
	return int64(rows) * int64(rowBytes+valueBytes*len(e.Funcs))
}

// Release reports that the caller has discarded that many of the rows that Rows returned.
func (e *Evaluator) Release(rows int) { e.memory.free(e.rowsBytes(rows)) }

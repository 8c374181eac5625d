package aggregate

import (
	"context"

	"github.com/sluice-iot/sluice/shard/query/querymem"
)

// Approximate sizes, including spare capacity.
const (
	cellBytes   = 200
	columnBytes = 400
	rowBytes    = 100
	valueBytes  = 12

	reserveStep = 256 << 10
)

// account counts the bytes of a query on one node or shard.
type account struct {
	reserve        func(total int64) error
	used, reserved int
}

func newAccount(ctx context.Context, allowance *querymem.Allowance) *account {
	return &account{reserve: func(total int64) error { return allowance.Reserve(ctx, total) }}
}

// add may wait for other queries. The bytes count even if it fails.
func (a *account) add(bytes int) error {
	if a.used += bytes; a.used <= a.reserved {
		return nil
	}
	return a.grow()
}

func (a *account) grow() error {
	err := a.reserve(int64(a.used))
	if err == nil {
		a.reserved = a.used + reserveStep
	}
	return err
}

func (a *account) free(bytes int) { a.used -= bytes }

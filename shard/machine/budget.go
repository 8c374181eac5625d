package machine

import (
	"fmt"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// budgetKind is the number of the component that replicates the device.Budget.
const budgetKind device.Kind = 40

// The first byte of its requests.
const (
	opLimit          = 1
	opUnlimit        = 2
	opCompactNames   = 3
	opExpireRetained = 4
	opQuota          = 5
	opReleaseIdle    = 6
	opForgetSilent   = 7
)

func budgetRequest(op byte) []byte { return append(device.Request(budgetKind, feature.Safeguards), op) }

// Limit is a request that sets the ceilings of the budget.
func Limit(ceilings [device.GrowthClasses]int64) []byte {
	return appendCeilings(budgetRequest(opLimit), ceilings)
}

// Unlimit is a request that removes them.
func Unlimit() []byte { return budgetRequest(opUnlimit) }

// ExpireRetained is a request that frees expired retained messages.
func ExpireRetained() []byte { return budgetRequest(opExpireRetained) }

// SetQuota is a request that replaces the quota of a holder, except for the amount that it has spent.
func SetQuota(h device.Holder, q device.Quota) []byte {
	return appendQuota(append(device.Request(budgetKind, feature.Version13), opQuota, byte(h)), q)
}

func appendQuota(b []byte, q device.Quota) []byte {
	b = wire.AppendBool(wire.AppendBool(b, q.Limited), q.Closed)
	return wire.AppendString(wire.AppendInt(wire.AppendInt(b, q.Spent), q.Ceiling), q.Prefix)
}

func readQuota(r *wire.Reader) device.Quota {
	return device.Quota{Limited: r.Bool(), Closed: r.Bool(), Spent: r.Int(), Ceiling: r.Int(), Prefix: r.String()}
}

func (b budget) setQuota(at device.At, r *wire.Reader) error {
	h, q := device.Holder(r.Byte()), readQuota(r)
	if r.Err() != nil || h >= device.Holders || replaysWithoutQuotas(at.Level) {
		return fmt.Errorf("quota %d at feature level %d: %w", h, at.Level, device.ErrInvalid)
	}
	q.Spent = b.Quotas[h].Spent
	if !q.Limited {
		q = device.Quota{}
	}
	b.Quotas[h] = q
	return nil
}

func appendCeilings(b []byte, ceilings [device.GrowthClasses]int64) []byte {
	return wire.AppendInt(wire.AppendInt(b, ceilings[device.FleetGrowth]), ceilings[device.QueueGrowth])
}

func readCeilings(r *wire.Reader) [device.GrowthClasses]int64 { return [...]int64{r.Int(), r.Int()} }

// Budget returns a copy of the shard's budget.
func (m *Machine) Budget() device.Budget {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.devices.Budget
}

// budget is the component. It comes after those that charge the budget while they are restored.
type budget struct {
	*device.Budget
	state *state
}

// Apply implements device.Component.
func (b budget) Apply(at device.At, request []byte) ([]byte, error) {
	if replaysWithoutBudget(at.Level) {
		return nil, fmt.Errorf("memory budget at feature level %d: %w", at.Level, device.ErrInvalid)
	}
	r := wire.NewReader(request)
	switch op := r.Byte(); op {
	case opLimit:
		ceilings := readCeilings(r)
		if r.Err() != nil {
			return nil, fmt.Errorf("decode memory budget: %w", r.Err())
		}
		b.Limited = true
		b.Ceilings = ceilings
	case opUnlimit:
		b.Limited = false
		b.Spent = 0
	case opCompactNames:
		b.state.compactNames()
	case opExpireRetained:
		b.state.sessions.ExpireRetained(at.Now)
	case opQuota:
		return nil, b.setQuota(at, r)
	case opForgetSilent:
		return b.state.forgetSilent(at, r.Rest())
	case opReleaseIdle:
		return nil, b.state.releaseIdle(at, r)
	default:
		return nil, format.Unknown("memory budget operation %d", op)
	}
	return nil, nil
}

// Query implements device.Component. The request is a SilentQuery.
func (b budget) Query(lock sync.Locker, request []byte) ([]byte, error) {
	return b.state.querySilent(lock, request)
}

// Due implements device.Component.
func (budget) Due(int64, int64) bool { return false }

// Tick implements device.Component.
func (budget) Tick(device.At, int64) {}

// Empty implements device.Sparse.
func (b budget) Empty() bool { return !b.Limited && !b.hasQuotas() }

func (b budget) hasQuotas() bool { return b.Quotas != [device.Holders]device.Quota{} }

// quotasVersion is written while the budget has a quota.
const quotasVersion = 2

// View implements device.Component.
func (b budget) View(sync.Locker, uint32) (device.View, uint64) {
	v := appendCeilings(wire.AppendInt(nil, b.Spent), b.Ceilings)
	if !b.hasQuotas() {
		return budgetView(v), 1
	}
	if !b.Limited { // as after a restore from a snapshot without the budget
		v = appendCeilings(wire.AppendInt(nil, 0), [device.GrowthClasses]int64{})
	}
	v = wire.AppendBool(v, b.Limited)
	for _, q := range b.Quotas {
		v = appendQuota(v, q)
	}
	return budgetView(v), quotasVersion
}

type budgetView []byte

// Write implements device.View.
func (v budgetView) Write(w device.Writer) error { return w.Section(v) }

// Release implements device.View.
func (budgetView) Release() {}

// Restore implements device.Component.
func (b budget) Restore(version uint64, r device.Reader) error {
	return r.Section("memory budget", func(in *wire.Reader) error {
		b.Limited = true
		b.Spent = in.Int()
		b.Ceilings = readCeilings(in)
		if version < quotasVersion {
			return nil
		}
		b.Limited = in.Bool()
		for h := range b.Quotas {
			b.Quotas[h] = readQuota(in)
		}
		return nil
	})
}

// Take implements device.Taker.
func (b budget) Take(from device.Component, m *device.Move) {
	if other := from.(budget); m.Own {
		b.Limited, b.Spent, b.Ceilings = other.Limited, other.Spent, other.Ceilings
		b.Quotas = other.Quotas
	}
}

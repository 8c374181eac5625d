package testenv

import (
	"errors"
	"testing"
	"time"
)

// Timeout is the default limit of [Eventually]. It allows for a machine that is many times slower than usual.
const Timeout = 3 * time.Minute

// The pause between attempts grows from pauseMin to pauseMax.
const (
	pauseMin = 10 * time.Millisecond
	pauseMax = 500 * time.Millisecond
)

// ErrNotYet is the result of a condition that has no better explanation.
var ErrNotYet = errors.New("the condition is false")

// Condition is a function that [Eventually] waits for. An error explains a timeout, so prefer it.
type Condition interface {
	func() error | func() bool
}

// Eventually calls condition until it returns nil or true. After [Timeout], or the given limit, it ends the test with the last error.
func Eventually[C Condition](tb testing.TB, what string, condition C, limit ...time.Duration) {
	tb.Helper()
	timeout := Timeout
	if len(limit) > 0 {
		timeout = limit[0]
	}
	for first := time.Now(); ; {
		began := time.Now()
		err := check(condition)
		if err == nil {
			return
		}
		waited := time.Since(first)
		if waited > timeout {
			tb.Fatalf("not within %v: %s: %v", timeout, what, err)
			return
		}
		// A slow attempt, such as one that starts a process, leaves the CPU to others for longer.
		time.Sleep(min(max(pauseMin, waited/20, 4*time.Since(began)), pauseMax))
	}
}

func check[C Condition](condition C) error {
	if explaining, ok := any(condition).(func() error); ok {
		return explaining()
	}
	return Expect(any(condition).(func() bool)())
}

// Expect returns [ErrNotYet] unless ok is true.
func Expect(ok bool) error {
	if ok {
		return nil
	}
	return ErrNotYet
}

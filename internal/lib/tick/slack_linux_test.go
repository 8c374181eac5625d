//go:build !cgo

package tick

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestSlacken(t *testing.T) {
	Slacken()
	if got, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); err != nil || time.Duration(got) != slack {
		t.Errorf("the slack is %v: %v", time.Duration(got), err)
	}
}

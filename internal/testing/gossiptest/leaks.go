package gossiptest

import (
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"
)

// VerifyTestMain is that of goleak, once memberlist's last probes are over. Its Shutdown neither ends nor awaits the probe of a
// member that has gone, and that takes longer than goleak waits.
func VerifyTestMain(m *testing.M) { goleak.VerifyTestMain(untilProbesEnd{m}) }

type untilProbesEnd struct{ m *testing.M }

func (u untilProbesEnd) Run() int {
	code := u.m.Run()
	for end := time.Now().Add(time.Minute); probing() && time.Now().Before(end); {
		time.Sleep(50 * time.Millisecond)
	}
	return code
}

func probing() bool {
	err := goleak.Find()
	return err != nil && strings.Contains(err.Error(), "memberlist.(*Memberlist).probeNode")
}

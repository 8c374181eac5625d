package pgtest

import (
	"fmt"
	"math/rand/v2"
	"net"
	"syscall"
)

// The ports lie below those of devcluster, and below the ephemeral ones, which any connection could take before the server binds.
const (
	portsFrom = 10_000
	portsTo   = 20_000
	portTries = 100
)

func freePort() (int, error) {
	// A child that is forked meanwhile would keep the probe listening until its exec.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	for range portTries {
		port := portsFrom + rand.IntN(portsTo-portsFrom)
		if l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port)); err == nil {
			return port, l.Close()
		}
	}
	return 0, fmt.Errorf("find a free port between %d and %d", portsFrom, portsTo)
}

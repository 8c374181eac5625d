//go:build !linux

package poll

import (
	"errors"
	"net"
	"time"
)

// Poller exists on Linux only.
type Poller struct{}

// Socket exists on Linux only.
type Socket struct{}

// New answers errors.ErrUnsupported.
func New() (*Poller, error) { return nil, errors.ErrUnsupported }

// Socket is never reached without a poller.
func (*Poller) Socket(*net.TCPConn, func()) (*Socket, error) { return nil, errors.ErrUnsupported }

// Close does nothing.
func (*Poller) Close() error { return nil }

// TryRead is never reached without a poller.
func (*Socket) TryRead([]byte) (int, error) { return 0, errors.ErrUnsupported }

// TryWrite is never reached without a poller.
func (*Socket) TryWrite([]byte) int { return 0 }

// Arm is never reached without a poller.
func (*Socket) Arm() error { return errors.ErrUnsupported }

// Release is never reached without a poller.
func (*Socket) Release() {}

// Forget is never reached without a poller.
func (*Socket) Forget() {}

// Ended does not know.
func Ended(*net.TCPConn) bool { return false }

// InputAge does not know.
func InputAge(*net.TCPConn) time.Duration { return 0 }
